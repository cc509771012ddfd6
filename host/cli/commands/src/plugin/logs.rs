//! `portolan plugin log`.

use std::time::Duration;

use clap::Args;
use portolan_api_types::plugins;
use portolan_plugins::{Log, MemberLine};
use serde_json::json;

use crate::table::time;
use crate::terminal::one_line;
use crate::{ClientError, Run, Session};

const ASK_EVERY: Duration = Duration::from_millis(500);

/// The arguments of the command that shows a plugin's log.
#[derive(Debug, Args)]
pub struct Logs {
    /// The plugin's name
    name: String,
    /// Keep printing new lines
    #[arg(long, short)]
    follow: bool,
}

impl Run for Logs {
    async fn run(self, session: &Session) -> Result<(), ClientError> {
        let ask = async |after: &str| session.fetch(plugins::log(&self.name, after)).await;
        let mut log = ask("").await?;
        print(session, &log, &[])?;
        if !self.follow {
            return Ok(());
        }
        let mut is_connected = true;
        loop {
            tokio::time::sleep(ASK_EVERY).await;
            match ask(&log.next).await {
                Ok(newer) => {
                    print(session, &newer, &log.silent)?;
                    (log, is_connected) = (newer, true);
                }
                Err(error) if !error.is_transient() => return Err(error.into()),
                Err(error) if is_connected => {
                    session.note(&format!("{error}; trying again"));
                    is_connected = false;
                }
                Err(_) => {}
            }
        }
    }
}

fn print(session: &Session, log: &Log, silent_before: &[u64]) -> Result<(), ClientError> {
    for member in log.silent.iter().filter(|it| !silent_before.contains(it)) {
        session.note(&format!("member {member} does not answer; its lines are missing"));
    }
    for whole @ MemberLine { member, line } in &log.lines {
        let (at, level) = (time(line.at_us / 1_000), &line.level);
        session.next_line(&match session.json() {
            true => json!(whole).to_string(),
            false => one_line(&format!(
                "{at} {level:<5} member {member}, {}, {}: {}",
                line.binding, line.function, line.text
            )),
        })?;
    }
    Ok(())
}
