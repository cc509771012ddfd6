//! `portolan dns event`.

use clap::{Args, Subcommand};
use portolan_api_types::dns;

use crate::{ClientError, Run, Session, follow};

/// The subcommands of `portolan dns event`.
#[derive(Debug, Subcommand)]
pub enum DnsEventCommand {
    /// Show the events of sites and lines, oldest first
    List(DnsEvents),
}

impl Run for DnsEventCommand {
    async fn run(self, session: &Session) -> Result<(), ClientError> {
        let Self::List(events) = self;
        events.run(session).await
    }
}

/// The flags of `portolan dns event list`, which shows the events of sites and ISP lines.
#[derive(Debug, Args)]
pub struct DnsEvents {
    /// Keep printing new events until Ctrl-C; with --json one object per line
    #[arg(long, short)]
    follow: bool,
}

impl Run for DnsEvents {
    async fn run(self, session: &Session) -> Result<(), ClientError> {
        let reply = session.api.call(dns::events()).await?;
        follow::events(session, &reply, self.follow.then_some(dns::EVENT_STREAM)).await
    }
}
