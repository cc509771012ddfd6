//! The section for zones: whether each is signed, and whether it is only watched. The module `records` handles their
//! record sets.

use std::collections::BTreeMap;
use std::time::Duration;

use portolan_consensus::Consistency::Linearizable;
use portolan_dns::{InvalidField, ZoneName};
use portolan_dnssec::{DnssecError, SigningPhase};
use portolan_nameserver::PLUGIN;
use portolan_steering::{EditOptions, RecordSpec, SteeringError};
use portolan_steering_store::{keys, zone_name};
use portolan_types::mode::Mode;
use portolan_types::{Message, message};
use schemars::{JsonSchema, SchemaGenerator};
use serde::Deserialize;
use serde_json::{Value, json};
use tokio::time::{Instant, sleep};

use super::ZONES;
use crate::fields::{Fields, parse_with};
use crate::schema::entry_schema;
use crate::section::{
    Entries, EntryChange, Rights, Section, SectionEntry, SectionFuture, SectionInfo,
};
use crate::state::Context;

/// How long enabling DNSSEC waits for a new zone's first reconciliation, after which the embedded DNS server serves the
/// zone.
const FIRST_ROUND: Duration = Duration::from_secs(30);
const POLL: Duration = Duration::from_millis(50);

const MODE: &str = "mode";

pub(super) struct Zones;

static INFO: SectionInfo = SectionInfo {
    rights: Rights::ByName,
    is_settings: true,
    is_implied: true,
    ..SectionInfo::new(ZONES, "zone")
};

/// A zone. It must be listed in the `zones` of a provider.
#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
#[allow(dead_code, reason = "`records` reads the other fields")]
struct ZoneEntry {
    /// Whether the embedded DNS server signs the zone. If omitted, signing is not changed.
    dnssec: Option<Signing>,
    /// Whether Portolan manages the zone or only watches it. If omitted, the mode is not changed.
    mode: Option<Mode>,
    /// The zone's record sets. If omitted, the record sets are not changed.
    records: Option<Vec<Value>>,
    /// The TTL of the record sets that give none, in seconds.
    ttl: Option<u32>,
    /// Names whose record sets are managed elsewhere and are never pruned. `*.k8s` matches all names below `k8s`.
    ignore: Option<Vec<String>>,
}

#[derive(Deserialize, JsonSchema)]
#[serde(untagged, expecting = "true, false, or {parent_servers: [...]}")]
#[serde(deny_unknown_fields)]
enum Signing {
    Switch(bool),
    On {
        /// The parent zone's name servers, if they are not those in the public DNS.
        parent_servers: Vec<String>,
    },
}

/// Reads a zone's DNSSEC setting from its desired-state entry. Returns the setting's `parent_servers`, or `None` if the
/// zone is not to be signed.
fn parent_servers(fields: &Fields) -> Result<Option<Vec<String>>, InvalidField> {
    let zone: ZoneEntry = parse_with(fields, &Value::Null)?;
    Ok(match zone.dnssec {
        None | Some(Signing::Switch(false)) => None,
        Some(Signing::Switch(true)) => Some(Vec::new()),
        Some(Signing::On { parent_servers }) => Some(parent_servers),
    })
}

fn mode_in(fields: &Fields) -> Mode {
    Mode::of(fields.get(MODE) == Some(&json!(Mode::Watch)))
}

/// Whether the zone is in watch-only mode after this change. Portolan does not write to such a zone. This change must
/// then be stored before the changes to the zone's provider and records.
pub(crate) fn is_watching(change: &EntryChange) -> bool {
    change.section.info().key == ZONES
        && change.after.as_ref().is_some_and(|it| mode_in(&it.fields) == Mode::Watch)
}

fn normal(parent_servers: Option<Vec<String>>) -> Fields {
    let dnssec = parent_servers.map(|mut servers| {
        servers.sort();
        match servers.is_empty() {
            true => json!(true),
            false => json!({"parent_servers": servers}),
        }
    });
    dnssec.into_iter().map(|it| ("dnssec".into(), it)).collect()
}

impl Section for Zones {
    fn info(&self) -> &'static SectionInfo {
        &INFO
    }

    fn schema(&self, generator: &mut SchemaGenerator) -> Value {
        let mut record = entry_schema::<RecordSpec>(generator, &[]);
        if let Some(required) = record["required"].as_array_mut() {
            required.retain(|field| field != "ttl");
        }
        let mut schema = entry_schema::<ZoneEntry>(generator, &[]);
        schema["properties"]["records"]["items"] = record;
        schema
    }

    fn name(&self, written: &str) -> Result<String, Message> {
        Ok(ZoneName::parse(written)?.into())
    }

    fn normalize(&self, _name: &str, given: &mut Fields) -> Result<Fields, InvalidField> {
        let mut fields = normal(parent_servers(given)?);
        if mode_in(given) == Mode::Watch {
            fields.insert(MODE.into(), json!(Mode::Watch));
        }
        Ok(fields)
    }

    fn load<'a>(&'a self, context: &'a Context<'a>) -> SectionFuture<'a, Entries> {
        Box::pin(async move {
            let mut zones = context.state.signing.list().await?;
            zones.retain(|it| {
                !matches!(it.phase, SigningPhase::AwaitingDsRemoval | SigningPhase::Unsigning)
            });
            let signed =
                zones.into_iter().map(|it| (it.zone.into(), normal(Some(it.parent_servers))));
            let mut all = BTreeMap::<String, Fields>::from_iter(signed);
            let watched = context.state.steering.store.names(keys::WATCHED, Linearizable).await;
            for zone in watched.map_err(SteeringError::from)?.0 {
                all.entry(zone).or_default().insert(MODE.into(), json!(Mode::Watch));
            }
            Ok(all
                .into_iter()
                .map(|(zone, it)| (zone, SectionEntry::stored(&INFO, it, None)))
                .collect())
        })
    }

    fn write<'a>(
        &'a self,
        context: &'a Context<'a>,
        change: &'a EntryChange,
    ) -> SectionFuture<'a, ()> {
        Box::pin(async move {
            let (catalogue, signing) = (&context.state.steering.catalogue, &context.state.signing);
            let store = &context.state.steering.store;
            let zone = zone_name(&change.name)?;
            let had = change.before.as_ref().map_or(Mode::Manage, |it| mode_in(&it.fields));
            let mode = change.after.as_ref().map_or(had, |it| mode_in(&it.fields));
            if mode != had {
                store.set_mode(&zone, mode).await?;
            }
            let [before, after] =
                [&change.before, &change.after].map(|it| it.as_ref()?.fields.get("dnssec"));
            if before == after {
                return Ok(());
            }
            if before.is_none() && mode == Mode::Watch {
                let reason = message!(
                    "apply-signing-while-watched",
                    "signing would change a zone that is only watched; add `dnssec` together with `mode: manage`"
                );
                return Err(InvalidField::new("dnssec", reason).into());
            }
            let (zone, local) = catalogue.bindings.serving(&change.name, PLUGIN).await?;
            let wanted = change.after.as_ref().map(|it| parent_servers(&it.written));
            let Some(servers) = wanted.transpose()?.flatten() else {
                signing.disable(&zone).await?;
                return Ok(());
            };
            catalogue.bindings.check_signable(&zone).await?;
            if !store.desired_zones(Linearizable).await?.contains(&zone) {
                // Store an empty list of desired records for the zone, because the reconciler ignores a zone that has
                // no such list.
                let options = EditOptions::default();
                catalogue.records.edit(&zone, &[], options).await?;
            }
            let deadline = Instant::now() + FIRST_ROUND;
            loop {
                match signing.enable(&zone, Some(&servers)).await {
                    Err(DnssecError::NotServed(_)) if local.is_some() && context.is_rehearsal => {
                        return Ok(());
                    }
                    Err(DnssecError::NotServed(_))
                        if local.is_some() && Instant::now() < deadline => {}
                    Err(DnssecError::Invalid { at, message }) => {
                        return Err(InvalidField::new(at, message).within("dnssec.").into());
                    }
                    enabled => return Ok(enabled.map(drop)?),
                }
                sleep(POLL).await;
            }
        })
    }
}
