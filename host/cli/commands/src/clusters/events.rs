//! `portolan event`.

use clap::{Args, Subcommand};
use portolan_api_types::clusters as api;

use super::listing::{ClusterFilter, each, print_all};
use crate::follow::{self, Event, StreamItem as _};
use crate::{ClientError, Run, Session};

/// The subcommands of `portolan event`.
#[derive(Debug, Subcommand)]
pub enum EventCommand {
    /// Show the events of all clusters, or of some, oldest first
    List(Events),
}

/// The events of clusters.
#[derive(Debug, Args)]
pub struct Events {
    #[command(flatten)]
    filter: ClusterFilter,
    /// Keep printing the new events of one cluster until Ctrl-C; with --json one object per line
    #[arg(long, short)]
    follow: bool,
}

impl Run for EventCommand {
    async fn run(self, session: &Session) -> Result<(), ClientError> {
        let Self::List(events) = self;
        events.run(session).await
    }
}

impl Run for Events {
    async fn run(self, session: &Session) -> Result<(), ClientError> {
        let Some(cluster) = self.filter.one() else {
            if self.follow {
                return Err(ClientError::Usage("--follow needs a cluster, as NS/NAME".to_owned()));
            }
            let all = self.filter.gather(session, api::events, "events").await?;
            return print_all(session, "events", all, |all| lines(&all));
        };
        let call = api::events(cluster);
        let watch = self.follow.then(|| format!("{}?watch=true", call.path));
        let reply = session.api.call(call).await?;
        let data = reply.map(|answer| answer["data"].clone());
        follow::events(session, &data, watch.as_deref()).await
    }
}

/// The events of several clusters in the order of time, each after the name of its cluster.
fn lines(all: &[(String, Vec<Event>)]) -> String {
    let width = all.iter().map(|(name, _)| name.len()).max().unwrap_or_default();
    let mut events = Vec::from_iter(each(all));
    events.sort_by_key(|(_, _, event)| event.at_ms);
    let lines =
        events.iter().map(|(cluster, _, event)| format!("{cluster:<width$}  {}", event.line()));
    Vec::from_iter(lines).join("\n")
}
