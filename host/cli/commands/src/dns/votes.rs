//! `portolan dns check`.

use clap::Args;
use portolan_api_types::dns::{self, CheckList};
use portolan_types::Joined as _;

use crate::table::{labelled_table, word};
use crate::{ClientError, Run, Session};

/// The arguments that select the health checks for which the members' votes are shown.
#[derive(Debug, Args)]
pub struct Votes {
    /// Show only checks whose site, service or address contains this text
    text: Option<String>,
}

impl Run for Votes {
    async fn run(self, session: &Session) -> Result<(), ClientError> {
        let table = |list: CheckList| {
            let votes = list
                .checks
                .iter()
                .flat_map(|check| check.members.iter().map(move |vote| (check, vote)));
            let rows = votes.map(|(check, vote)| {
                [
                    ("FOR", check.purposes.first_few(3, ", ").to_string()),
                    ("CHECK", check.target.to_string()),
                    ("MEMBER", vote.member.to_string()),
                    ("STATE", word(&vote.state)),
                    ("REASON", vote.reason.to_string()),
                ]
            });
            labelled_table(rows, session.width())
        };
        session.query(dns::checks(&self.text.unwrap_or_default()), table).await
    }
}
