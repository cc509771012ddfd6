//! The commands that a user can type in the demo.

use std::str::FromStr;

use anyhow::{Context as _, bail};
use portolan_types::mode::Mode;

use crate::demo::layout::Location;

pub(crate) const HELP: &str = "\
Type a command, for east or west:
  check east      what if the site died now?
  break west      give its database too little memory; `mend west` undoes that
  evacuate east   move its traffic and data away; `return east` brings them back
  kill east       kill all its servers; `start east` starts them again
  watch           only say what Portolan would do; `manage` takes over again
  status          what the clients get (or just Enter)
  quit            remove everything (or Ctrl-C)";

/// The commands that `portolan demo --play` runs in order, each with a caption to print.
pub(crate) const STORY: [(&str, &str); 8] = [
    ("check east", "what if east died now?"),
    ("break west", "a setting that nothing notices before a failover"),
    ("check east", "and now?"),
    ("mend west", "safe again"),
    ("evacuate east", "a planned move, while the clients go on"),
    ("return east", "and back"),
    ("kill east", "now without warning"),
    ("start east", "the power is back"),
];

#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Command {
    /// Forecasts the loss of the given site, or of each site.
    Check(Option<Location>),
    Break(Location),
    Mend(Location),
    Evacuate(Location),
    Return(Location),
    Kill(Location),
    Start(Location),
    SetMode(Mode),
    Status,
    Help,
    Quit,
}

impl FromStr for Command {
    type Err = anyhow::Error;

    fn from_str(line: &str) -> anyhow::Result<Self> {
        let line = line.trim().to_lowercase();
        let (verb, rest) = line.split_once(char::is_whitespace).unwrap_or((&line, ""));
        let site = || {
            Location::site(rest.trim())
                .with_context(|| format!("type `{verb} east` or `{verb} west`"))
        };
        Ok(match (verb, rest) {
            ("check", "") => Self::Check(None),
            ("check", _) => Self::Check(Some(site()?)),
            ("break", _) => Self::Break(site()?),
            ("mend", _) => Self::Mend(site()?),
            ("evacuate", _) => Self::Evacuate(site()?),
            ("return", _) => Self::Return(site()?),
            ("kill", _) => Self::Kill(site()?),
            ("start", _) => Self::Start(site()?),
            ("watch" | "manage", "") => Self::SetMode(verb.parse()?),
            ("status" | "", "") => Self::Status,
            ("help" | "?", _) => Self::Help,
            ("quit" | "exit" | "q", "") => Self::Quit,
            _ => bail!("`{line}` is no command of the demo; `help` lists them"),
        })
    }
}
