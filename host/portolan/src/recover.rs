//! `portolan recover`, for a group that has lost its majority. It either turns one stopped member's data directory into
//! a new group, or tells a member the new addresses of the others.

use std::path::PathBuf;

use anyhow::{Context as _, ensure};
use clap::Args;
use portolan_api::check_address;
use portolan_commands::session::Connection;
use portolan_consensus::{MemberId, NewGroup, Recovery, Relocation};
use serde_json::json;

/// The flags of `portolan recover`.
#[derive(Debug, Args)]
pub struct Recover {
    /// The data directory of a member that has stopped
    #[arg(long, value_name = "DIR")]
    pub data: PathBuf,
    /// The member's new address [default: its old one]
    #[arg(long, value_name = "HOST:PORT")]
    pub advertise: Option<String>,
    /// Keep the group, and give this member the new addresses of members; use this when a majority has moved at once.
    /// Run the same command on every member
    #[arg(
        long,
        value_name = "ID=HOST:PORT",
        value_delimiter = ',',
        value_parser = moved,
        conflicts_with = "advertise"
    )]
    pub moved: Vec<(MemberId, String)>,
    /// Perform the recovery; without this flag, only print what would happen
    #[arg(long)]
    pub yes: bool,
}

impl Recover {
    /// Prints what recovery means for the directory and, with `--yes`, carries it out.
    ///
    /// # Errors
    /// When the directory cannot be recovered, and always without `--yes`.
    pub fn run(self, connection: &Connection) -> anyhow::Result<()> {
        if !self.moved.is_empty() {
            return self.relocate(connection);
        }
        let runtime = tokio::runtime::Builder::new_current_thread()
            .enable_all()
            .build()
            .context("cannot start the runtime")?;
        runtime.block_on(async {
            let recovery = Recovery::examine(&self.data).await?;
            eprintln!("{recovery}\n");
            self.confirm()?;
            let NewGroup { id, authority } = recovery.carry_out(self.advertise).await?;
            eprintln!(
                "The new group is {id}. Start this member as before, without --join; the others join it \
                 with empty data directories.\n\
                 Its certificate authority is new. Give it to clients: PORTOLAN_CA={authority}"
            );
            let json = json!({"group": id.to_string(), "ca": authority.to_string()});
            Ok(connection.print("", &json)?)
        })
    }

    fn relocate(self, connection: &Connection) -> anyhow::Result<()> {
        let moved = self.moved.iter().cloned().collect();
        let relocation = Relocation::examine(&self.data, moved)?;
        eprintln!("{relocation}\n");
        self.confirm()?;
        relocation.carry_out()?;
        eprintln!("Start this member at its new address.");
        Ok(connection.print("", &json!({"moved": self.moved.len()}))?)
    }

    fn confirm(&self) -> anyhow::Result<()> {
        ensure!(self.yes, "nothing was changed; add --yes to carry it out");
        Ok(())
    }
}

/// Parses a member's new address, such as `2=10.0.0.2:8420`.
fn moved(text: &str) -> Result<(MemberId, String), String> {
    let expected = || "expected ID=HOST:PORT".to_owned();
    let (id, address) = text.split_once('=').ok_or_else(expected)?;
    let id = id.parse().map_err(|_| expected())?;
    check_address(address).map_err(|error| error.to_string())?;
    Ok((id, address.to_owned()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_move_names_a_member_and_its_address() {
        assert_eq!(moved("2=m2.example:8420"), Ok((2, "m2.example:8420".into())));
        for wrong in ["", "2", "m2.example:8420", "a=m2.example:8420", "2=m2.example"] {
            assert!(moved(wrong).is_err(), "{wrong}");
        }
    }
}
