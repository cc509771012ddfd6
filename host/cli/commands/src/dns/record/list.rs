//! `portolan dns record list` and `show`.

use std::num::NonZeroUsize;

use clap::Args;
use portolan_api_types::client::Reply;
use portolan_api_types::record_sets::{self, RecordSetPage, SetFilter, SetSource};
use portolan_dns::{LineCode, RecordType, ZoneName};
use serde_json::{Value, json};

use super::text;
use crate::{ClientError, Run, Session};

/// Which record sets to list.
#[derive(Debug, Args)]
pub struct RecordList {
    /// The zone
    #[arg(value_parser = ZoneName::parse)]
    zone: ZoneName,
    /// Only record sets whose name or a value contains this text
    #[arg(long, visible_alias = "search", value_name = "TEXT")]
    find: Option<String>,
    /// Only record sets of this type
    #[arg(long = "type", value_name = "TYPE", value_parser = RecordType::parse)]
    rtype: Option<RecordType>,
    /// Only record sets on this line
    #[arg(long, value_parser = LineCode::meant_by)]
    line: Option<LineCode>,
    /// Only record sets with a paused value
    #[arg(long)]
    paused: bool,
    /// Only fixed record sets, or only those that a service steers
    #[arg(long, value_parser = ["fixed", "service"])]
    source: Option<String>,
    /// Show at most this many record sets
    #[arg(long, value_name = "COUNT")]
    limit: Option<NonZeroUsize>,
    /// Continue from the cursor that an earlier list with --limit printed
    #[arg(long, value_name = "CURSOR")]
    after: Option<String>,
}

/// The name whose record sets to show.
#[derive(Debug, Args)]
pub struct RecordShow {
    /// The zone
    #[arg(value_parser = ZoneName::parse)]
    zone: ZoneName,
    /// The name: www, www.example.com, or @ for the zone apex
    name: String,
    /// Only record sets of this type
    #[arg(value_name = "TYPE", value_parser = RecordType::parse)]
    rtype: Option<RecordType>,
    /// Only record sets on this line
    #[arg(long, value_parser = LineCode::meant_by)]
    line: Option<LineCode>,
}

impl Run for RecordList {
    async fn run(self, session: &Session) -> Result<(), ClientError> {
        let filter = SetFilter {
            find: self.find,
            rtype: self.rtype,
            line: self.line,
            paused: self.paused.then_some(true),
            source: self.source.map(|word| match word.as_str() {
                "fixed" => SetSource::Fixed,
                _ => SetSource::Service,
            }),
            after: self.after,
            ..SetFilter::default()
        };
        let most = self.limit.map_or(usize::MAX, NonZeroUsize::get);
        let reply = pages(session, &self.zone, filter, most).await?;
        session.print(&reply, |page| text::table(&page.sets, false, session.width()))?;
        if let Some(next) = reply.json()["next"].as_str().filter(|_| !session.json()) {
            let total = &reply.json()["total"];
            session.note(&format!("{total} in all; for the next ones, add --after {next}"));
        }
        Ok(())
    }
}

impl Run for RecordShow {
    async fn run(self, session: &Session) -> Result<(), ClientError> {
        let (zone, name) = (&self.zone, &self.name);
        let filter = SetFilter {
            name: Some(name.clone()),
            rtype: self.rtype,
            line: self.line,
            ..SetFilter::default()
        };
        let reply = pages(session, zone, filter, usize::MAX).await?;
        if reply.json()["total"] == 0 {
            let message = format!(
                "{zone} has no such record set at {name}; if the provider has it, take it over with `portolan dns \
                 adopt {zone} {name}`"
            );
            return Err(ClientError::refused(404, message));
        }
        session.print(&reply, |page| text::table(&page.sets, true, session.width()))
    }
}

/// Fetches pages of record sets, up to `most` sets, and merges them into one reply.
async fn pages(
    session: &Session,
    zone: &ZoneName,
    mut filter: SetFilter,
    most: usize,
) -> Result<Reply<RecordSetPage>, ClientError> {
    let mut sets: Vec<Value> = Vec::new();
    loop {
        filter.limit = Some(SetFilter::MAX_LIMIT.min(most - sets.len()));
        let reply = session.api.call(record_sets::list(zone, &filter)).await?;
        sets.extend(reply.json()["sets"].as_array().into_iter().flatten().cloned());
        filter.after = reply.json()["next"].as_str().map(str::to_owned);
        if filter.after.is_none() || sets.len() >= most {
            return Ok(reply.map(|last| {
                let mut all = last.clone();
                if let Some(members) = all.as_object_mut() {
                    members.insert("sets".to_owned(), json!(sets));
                }
                all
            }));
        }
    }
}
