//! `portolan dns record`: one record set at a time.

mod list;
mod text;

use clap::{Args, Subcommand};
use portolan_api_types::dns::ValueSpec;
use portolan_api_types::record_sets::{self, RecordSetView, SetAddress, SetPatch};
use portolan_api_types::{Call, Precondition};
use portolan_dns::{LineCode, RecordType, RecordValue, SetId, Ttl, ZoneName};

use self::list::{RecordList, RecordShow};
use super::attributes::AttributeFlags;
use crate::{ClientError, Run, Session};

/// The subcommands of `portolan dns record`.
#[derive(Debug, Subcommand)]
pub enum RecordCommand {
    /// List the record sets of a zone, or search them
    List(RecordList),
    /// Show the record sets at a name, with their ETags
    Show(RecordShow),
    /// Create a record set, or replace its values; without values, change only its TTL or its attributes
    Set {
        #[command(flatten)]
        set: OneSet,
        /// The values, as in a zone file: 192.0.2.1, '10 mail', 'v=spf1 -all'
        #[arg(value_name = "VALUE", required_unless_present_any = ["ttl", "adopt", "attribute"])]
        values: Vec<String>,
        #[command(flatten)]
        flags: ValueFlags,
    },
    /// Add values to a record set, which is created if it does not exist
    Add {
        #[command(flatten)]
        set: OneSet,
        /// The values, as in a zone file
        #[arg(value_name = "VALUE", required = true)]
        values: Vec<String>,
        #[command(flatten)]
        flags: ValueFlags,
    },
    /// Stop serving a record set, or one of its values, but keep it
    Pause {
        #[command(flatten)]
        set: OneSet,
        /// Pause only this value
        value: Option<String>,
    },
    /// Serve a paused record set again, or one of its values
    Resume {
        #[command(flatten)]
        set: OneSet,
        /// Resume only this value
        value: Option<String>,
    },
    /// Delete a record set, or some of its values
    Delete {
        #[command(flatten)]
        set: OneSet,
        /// Delete only these values
        #[arg(value_name = "VALUE")]
        values: Vec<String>,
    },
}

/// The record set that a command changes.
#[derive(Debug, Args)]
pub struct OneSet {
    /// The zone
    #[arg(value_parser = ZoneName::parse)]
    zone: ZoneName,
    /// The name: www, www.example.com, or @ for the zone apex
    name: String,
    /// The type: A, AAAA, CNAME, MX, TXT, …
    #[arg(value_name = "TYPE", value_parser = RecordType::parse)]
    rtype: RecordType,
    /// The ISP line of the record set
    #[arg(long, value_parser = LineCode::meant_by, default_value = "default")]
    line: LineCode,
    /// The set identifier, for providers that allow several record sets with the same name, type and line
    #[arg(long, value_name = "ID", value_parser = SetId::parse)]
    set_id: Option<SetId>,
    /// Change the record set only if it still has this ETag; with 0, only if it does not exist
    #[arg(long, value_name = "ETAG")]
    if_match: Option<u64>,
}

/// The flags that `record set` and `record add` take besides the values.
#[derive(Debug, Args)]
pub struct ValueFlags {
    /// The TTL; if omitted, a new set gets 300 and an existing set keeps its TTL
    #[arg(long, value_name = "SECONDS", value_parser = parse_ttl)]
    ttl: Option<Ttl>,
    #[command(flatten)]
    attributes: AttributeFlags,
    /// The weight of each of these values
    #[arg(long, requires = "values")]
    weight: Option<u32>,
    /// Store these values, but do not serve them yet
    #[arg(long, requires = "values")]
    paused: bool,
    /// Take over a set that the provider has already, and replace its values
    #[arg(long)]
    adopt: bool,
}

fn parse_ttl(text: &str) -> Result<Ttl, String> {
    let seconds = text.parse().map_err(|_| "a TTL is a number of seconds")?;
    Ok(Ttl::new(seconds)?)
}

impl Run for RecordCommand {
    async fn run(self, session: &Session) -> Result<(), ClientError> {
        let (call, set) = match self {
            Self::List(list) => return list.run(session).await,
            Self::Show(show) => return show.run(session).await,
            Self::Set { set, values, flags } => {
                let patch = SetPatch {
                    values: (!values.is_empty()).then(|| flags.values(values)),
                    ..flags.patch()
                };
                (record_sets::patch(&set.address(), &patch), set)
            }
            Self::Add { set, values, flags } => {
                let patch = SetPatch { add: flags.values(values), ..flags.patch() };
                (record_sets::patch(&set.address(), &patch), set)
            }
            Self::Pause { set, value } => (record_sets::pause(&set.address(), value), set),
            Self::Resume { set, value } => (record_sets::resume(&set.address(), value), set),
            Self::Delete { set, values } if values.is_empty() => {
                let call = set.guarded(record_sets::delete(&set.address()));
                let (name, rtype, line) = (&set.name, &set.rtype, &set.line);
                let sentence = format!("{name} {rtype} on the line {line} is deleted");
                return session.change(call, &sentence).await;
            }
            Self::Delete { set, values } => {
                let patch = SetPatch { remove: values, ..SetPatch::default() };
                (record_sets::patch(&set.address(), &patch), set)
            }
        };
        let shown = |after: RecordSetView| text::changed(&after, session.width());
        session.query(set.guarded(call), shown).await
    }
}

impl OneSet {
    fn address(&self) -> SetAddress {
        SetAddress {
            zone: self.zone.to_string(),
            name: self.name.clone(),
            rtype: self.rtype.to_string(),
            line: self.line.to_string(),
            set_id: self.set_id.clone().map(String::from).unwrap_or_default(),
        }
    }

    fn guarded<A>(&self, call: Call<A>) -> Call<A> {
        call.only_if(self.if_match.map(|tag| Precondition::Unchanged(format!("\"{tag}\""))))
    }
}

impl ValueFlags {
    fn patch(&self) -> SetPatch {
        SetPatch {
            ttl: self.ttl,
            attributes: self.attributes.all(),
            adopt: self.adopt.then_some(true),
            ..SetPatch::default()
        }
    }

    fn values(&self, contents: Vec<String>) -> Vec<ValueSpec> {
        let value = |content| {
            ValueSpec(RecordValue { content, weight: self.weight, enabled: !self.paused })
        };
        contents.into_iter().map(value).collect()
    }
}
