//! The DNS provider for Azure DNS.

use std::sync::LazyLock;

use portolan_plugin::{
    Each, Host, Provider,
    dns::{
        Caps, Change, Error, Features, Outcome, RecordKey, RecordPage, RecordSet, Zone, ZonePage,
    },
    names::without_dot,
    sets::{self, MAX_TTL, RANKS, rank, show, standing},
};
use serde_json::Value;

use crate::{
    account::{Account, Settings},
    api::{self, ZoneApi},
    record_set::{self, MAX_TEXTS, TYPES},
};

/// The smallest TTL, in seconds.
const MIN_TTL: u32 = 1;

/// A subscription of Azure.
pub struct Azure(Account);

impl Azure {
    fn api<'a>(&'a self, host: &'a dyn Host, zone: &'a str) -> Result<ZoneApi<'a>, Error> {
        Ok(ZoneApi::new(&self.0, host, &self.zone_handle(host, zone)?, zone))
    }

    /// Applies one change: rereads the set, then writes it conditionally on the ETag just read.
    fn change(&self, api: &ZoneApi, zone: &str, change: Change) -> Result<Outcome, Error> {
        let change = change.normalized(|set| self.normal(zone, set))?;
        let RecordKey { name, rtype, .. } = &change.key;
        let existing = api.get(name, rtype)?;
        let existing = existing.as_ref();
        if existing.is_some_and(record_set::is_alias) {
            return Err(Error::Conflict(format!(
                "{} is an alias of an Azure resource; delete it at Azure, or use another name",
                change.show()
            )));
        }
        let current = existing.and_then(|set| record_set::read(zone, set));
        if let Some(outcome) = standing(&change, current.as_ref()).settled() {
            return Ok(outcome);
        }
        let mut properties = change.after.as_ref().map(properties).transpose()?;
        let metadata = existing.and_then(|set| set["properties"].get("metadata"));
        if let (Some(properties), Some(metadata)) = (&mut properties, metadata)
            && properties["metadata"].is_null()
        {
            properties["metadata"] = metadata.clone();
        }
        api.write(name, rtype, existing, properties)
    }
}

/// The provider's capabilities, built once rather than for each record set.
static CAPS: LazyLock<Caps> = LazyLock::new(Azure::describe);

impl Provider for Azure {
    type Settings = Settings;

    fn describe() -> Caps {
        Caps {
            features: Features::ATOMIC_RRSET,
            max_values: MAX_TEXTS,
            // Keep batches small, because each change takes two sequential requests.
            changes_per_call: 10,
            ..Caps::of(TYPES.map(|(rtype, ..)| rtype))
        }
    }

    fn new(settings: Settings) -> Result<Self, Error> {
        Account::new(settings).map(Self)
    }

    /// Returns all zones as a single page. Zones with the same name are listed once.
    fn zones(&self, host: &dyn Host, _: Option<&str>) -> Result<ZonePage, Error> {
        let mut zones = Vec::new();
        for (name, _) in api::zones(&self.0, host)?.iter().filter_map(public) {
            let zone = Zone { name, min_ttl: Some(MIN_TTL) };
            if !zones.contains(&zone) {
                zones.push(zone);
            }
        }
        Ok(ZonePage { zones, next: None })
    }

    /// Returns the zone's resource group as its handle.
    fn find_zone(&self, host: &dyn Host, zone: &str) -> Result<String, Error> {
        if let Some(group) = &self.0.resource_group {
            return Ok(group.clone());
        }
        let zones = api::zones(&self.0, host)?;
        let named = zones.iter().filter_map(public).filter(|it| it.0 == zone);
        let groups: Vec<&str> = named.map(|(_, group)| group).collect();
        match groups.as_slice() {
            [only] => Ok((*only).to_owned()),
            [] => Err(Error::NotFound(format!(
                "the subscription has no public zone {zone} that the application may read"
            ))),
            several => Err(Error::Invalid(format!(
                "several resource groups have a zone {zone} ({}); name one in the setting `resource_group`",
                several.join(", ")
            ))),
        }
    }

    fn read(
        &self,
        host: &dyn Host,
        zone: &str,
        name: Option<&str>,
        cursor: Option<&str>,
    ) -> Result<RecordPage, Error> {
        let api = self.api(host, zone)?;
        let (found, next) = match name {
            None => api.sets(cursor.or(Some(api::LARGE_PAGES)))?,
            // Fetch each type separately: the listing cannot filter by name, and can lack a new set for a minute.
            Some(name) => {
                let each = TYPES.iter().filter_map(|(rtype, ..)| api.get(name, rtype).transpose());
                (each.collect::<Result<_, _>>()?, None)
            }
        };
        let sets = found.iter().filter_map(|set| record_set::read(zone, set));

        Ok(RecordPage { sets: sets.collect(), next, total: None })
    }

    fn normal(&self, zone: &str, wanted: RecordSet) -> Result<RecordSet, Error> {
        let wanted = wanted.with_ttl_in(MIN_TTL..=MAX_TTL);
        let normal = sets::normalize(zone, wanted, &CAPS)?;
        properties(&normal).map(|_| normal)
    }

    fn apply(&self, host: &dyn Host, zone: &str, changes: Vec<Change>) -> Each<Outcome> {
        let api = self.api(host, zone)?;
        let mut results = vec![Ok(Outcome::Already); changes.len()];
        // After throttling, a denial or an authentication error, send no more requests, because they would fail too.
        let mut ended = None;
        for turn in RANKS {
            for (change, result) in changes.iter().zip(&mut results) {
                if rank(change, &changes) != turn {
                    continue;
                }
                *result = ended.clone().unwrap_or_else(|| self.change(&api, zone, change.clone()));
                if matches!(result, Err(Error::Throttled(_) | Error::Denied(_) | Error::Auth(_))) {
                    ended = Some(result.clone());
                }
            }
        }
        Ok(results)
    }
}

fn properties(set: &RecordSet) -> Result<Value, Error> {
    let refused = |reason| Error::Unsupported(format!("{}: {reason}", show(set)));
    record_set::properties(set).map_err(refused)
}

/// The name and the resource group of a zone, unless it is private.
fn public(zone: &Value) -> Option<(String, &str)> {
    // The zone's id has the form `/subscriptions/ID/resourceGroups/GROUP/providers/…`.
    let group = zone["id"].as_str()?.split('/').nth(4)?;
    let name = without_dot(zone["name"].as_str()?);
    (zone["properties"]["zoneType"] != "Private").then_some((name, group))
}
