//! `portolan timeline`, and beside it `incident` and `availability`.

mod availability;
mod incident;

use clap::Args;
use portolan_api_types::client::Reply;
use portolan_api_types::timeline::{self, Entry, TimelinePage, TimelineQuery};

pub(crate) use self::availability::Availability;
pub(crate) use self::incident::IncidentCommand;
use crate::dns::changes::local_time_zone;
use crate::follow::{self, StreamItem};
use crate::table::time;
use crate::{ClientError, Run, Session};

/// The flags of `portolan timeline`, which select the entries to show.
#[derive(Debug, Args)]
pub struct Timeline {
    /// Only from this time on, such as "2h ago", "yesterday 18:00" or "2026-03-01 14:30"
    #[arg(long, value_name = "TIME")]
    since: Option<String>,
    /// Only before this time
    #[arg(long, value_name = "TIME", conflicts_with = "watch")]
    until: Option<String>,
    /// Only entries about this site, service, zone, cluster, node or client
    #[arg(long, value_name = "NAME")]
    subject: Option<String>,
    /// Only these kinds: incident, site, line, record, database, member, plan, plugin, webhook, change
    #[arg(long, value_name = "KIND,...")]
    kind: Vec<String>,
    /// How many of the last entries to show, up to 1,000 [default: 100]
    #[arg(long, value_name = "N")]
    limit: Option<usize>,
    /// Show earlier entries, with the value that the previous page printed
    #[arg(long, value_name = "PAGE", conflicts_with = "watch")]
    before: Option<String>,
    /// Keep printing new entries until Ctrl-C; with --json one object per line
    #[arg(long, short = 'f', visible_alias = "follow")]
    watch: bool,
}

impl StreamItem for Entry {
    fn id(&self) -> String {
        self.number.to_string()
    }

    fn is_after(&self, last: &Self) -> bool {
        self.number > last.number
    }

    fn line(&self) -> String {
        let kind = self.kind.to_string();
        let mut line = format!("{} {kind:<8} ", time(self.at_ms));
        if !self.text.contains(&self.subject) {
            line += &format!("{}: ", self.subject);
        }
        line += &self.text;
        line.extend(self.incident.map(|number| format!(" (incident {number})")));
        line
    }
}

impl Run for Timeline {
    async fn run(self, session: &Session) -> Result<(), ClientError> {
        let query = TimelineQuery {
            time_zone: self.since.as_ref().or(self.until.as_ref()).map(|_| local_time_zone()),
            since: self.since,
            until: self.until,
            subject: self.subject,
            kind: (!self.kind.is_empty()).then(|| self.kind.join(",")),
            before: self.before,
            limit: self.limit,
            watch: None,
        };
        let reply = session.api.call(timeline::entries(&query)).await?;
        if !self.watch {
            if let Some(earlier) = reply.json()["earlier"].as_str().filter(|_| !session.json()) {
                session.note(&format!("there are earlier entries: add --before {earlier}"));
            }
            return follow::print::<Entry, _>(session, &reply, "entries", None).await;
        }
        // Sort the entries by sequence number, not by time, because the stream resumes after the last number. An event
        // that was noticed late has an early time but a high number.
        let mut page = reply.json().clone();
        if let Some(entries) = page["entries"].as_array_mut() {
            entries.sort_by_key(|it| it["number"].as_u64());
        }
        let stream = timeline::entries(&TimelineQuery { watch: Some(true), ..query }).path;
        follow::print::<Entry, TimelinePage>(session, &Reply::from(page), "entries", Some(&stream))
            .await
    }
}
