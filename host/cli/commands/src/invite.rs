//! `portolan member invite`.

use clap::Args;
use portolan_api_types::group;

use crate::{ClientError, Run, Session};

/// The flags of `portolan member invite`.
#[derive(Debug, Args)]
pub struct Invite {
    /// Let the new member stay a learner: it has all data, and never votes
    #[arg(long)]
    learner: bool,
    /// How long the invitation is valid
    #[arg(long, value_name = "DURATION", default_value = "1h")]
    expires: humantime::Duration,
}

impl Run for Invite {
    /// Prints the invitation and nothing else, so that a script can pass it on.
    async fn run(self, session: &Session) -> Result<(), ClientError> {
        let valid_ms = u64::try_from(self.expires.as_millis()).unwrap_or(u64::MAX);
        let learner = self.learner;
        let invite = group::invite(&group::Invite { learner, valid_ms });
        session.query(invite, |it| it.invitation).await
    }
}
