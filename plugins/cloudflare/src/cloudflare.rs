//! The DNS provider for Cloudflare.

use std::sync::LazyLock;

use portolan_plugin::{
    Each, Endpoint, EndpointSettings, Host, Provider,
    content::all::canonical,
    dns::{Caps, Change, Error, Features, Outcome, RecordPage, RecordSet, Zone, ZonePage},
    pages,
    records::{concerned, of_key, set, sets},
    sets::{normalize_with, show, standing},
};

use crate::{
    apply::Apply,
    client::{Client, FREE_BATCH, ServiceZone, ZoneHandle},
    plan::{Planned, units},
    record::{ALIAS, AUTOMATIC_TTL, PROXIABLE, PROXIED, RECORD_TYPES, Writing, is_proxied, served},
};

/// The host of the public API.
pub(crate) const HOST: &str = "api.cloudflare.com";
/// The highest TTL, in seconds.
const MAX_TTL: u32 = 86_400;
/// The maximum total length of all contents in a record set, in characters.
const MAX_CONTENT: usize = 8_192;

/// The zones that a Cloudflare token can access.
pub struct Cloudflare {
    client: Client,
}

/// The provider's capabilities, built once rather than for each record set.
static CAPS: LazyLock<Caps> = LazyLock::new(Cloudflare::describe);

impl Provider for Cloudflare {
    type Settings = EndpointSettings;

    fn describe() -> Caps {
        Caps {
            // Do not declare the feature `comment`, because the service has a comment per record, not per set. Do not
            // declare `atomic-zone`, because this plugin still applies the valid changes of a refused batch.
            features: Features::ATOMIC_RRSET,
            // Allow no more values in a record set than fit into one batch of Cloudflare's free plan. One batch can
            // then change the set on every pricing plan.
            max_values: u32::try_from(FREE_BATCH).unwrap_or(u32::MAX),
            changes_per_call: 1_000,
            ..Caps::of(RECORD_TYPES)
        }
    }

    fn new(settings: EndpointSettings) -> Result<Self, Error> {
        let endpoint = Endpoint::of(settings.endpoint, HOST)?;
        Ok(Self { client: Client { endpoint } })
    }

    fn zones(&self, host: &dyn Host, cursor: Option<&str>) -> Result<ZonePage, Error> {
        let page: usize = pages::start(cursor, 1)?;
        let (zones, more) = self.client.zones(host, page)?;
        let writable = zones.iter().filter(|zone| zone.is_writable());
        let zone =
            |zone: &ServiceZone| Zone { name: zone.name(), min_ttl: Some(zone.handle().min_ttl()) };
        Ok(ZonePage {
            zones: writable.map(zone).collect(),
            next: more.then(|| (page + 1).to_string()),
        })
    }

    fn find_zone(&self, host: &dyn Host, zone: &str) -> Result<String, Error> {
        Ok(self.client.zone(host, zone)?.handle().0)
    }

    fn read(
        &self,
        host: &dyn Host,
        zone: &str,
        name: Option<&str>,
        _: Option<&str>,
    ) -> Result<RecordPage, Error> {
        let service_zone = ZoneHandle(self.zone_handle(host, zone)?);
        let at = (zone, service_zone.id());
        let records = self.client.records(host, at, name, false)?;
        let sets = sets(records, RECORD_TYPES).into_iter().map(|set| {
            let is_proxied = set.shared_attribute(PROXIED).is_some();
            served(set, is_proxied)
        });
        Ok(RecordPage::whole(sets.collect()))
    }

    fn normalize(&self, host: &dyn Host, zone: &str, wanted: Vec<RecordSet>) -> Each<RecordSet> {
        let Some(first) = wanted.first() else {
            return Ok(Vec::new());
        };
        let service_zone = ZoneHandle(self.zone_handle(host, zone)?);
        let at = (zone, service_zone.id());
        // Look up which records are behind Cloudflare's proxy, because those always have the automatic TTL, whatever
        // TTL is desired.
        let can_be_proxied = |set: &RecordSet| PROXIABLE.contains(&set.key.rtype.as_str());
        let mut proxied = Vec::new();
        if wanted.iter().any(can_be_proxied) {
            let name = first.key.name.as_str();
            let same_name = wanted.iter().all(|set| set.key.name == name);
            proxied = self.client.records(host, at, same_name.then_some(name), true)?;
        }
        let normalize = |set: RecordSet| {
            let is_proxied = proxied.iter().any(|record| record.key == set.key);
            normalize(zone, set, service_zone.min_ttl(), is_proxied)
        };
        Ok(wanted.into_iter().map(normalize).collect())
    }

    fn apply(&self, host: &dyn Host, zone: &str, changes: Vec<Change>) -> Each<Outcome> {
        let service_zone = ZoneHandle(self.zone_handle(host, zone)?);
        let at = (zone, service_zone.id());
        let read = |name: Option<&str>| self.client.records(host, at, name, false);
        let records = concerned(&changes, &read)?;

        let mut results = Vec::with_capacity(changes.len());
        let mut to_make = Vec::with_capacity(changes.len());
        for change in changes {
            let found = of_key(&records, &change.key);
            let proxied = found.iter().any(|record| is_proxied(record));
            let change =
                change.normalized(|set| normalize(zone, set, service_zone.min_ttl(), proxied));
            let index = results.len();
            results.push(change.map(|change| {
                let settled = standing(&change, set(&found).as_ref()).settled();
                settled.unwrap_or_else(|| {
                    to_make.push((index, change, found));
                    Outcome::Applied
                })
            }));
        }

        let mut planned = Vec::with_capacity(to_make.len());
        for (index, change, found) in &to_make {
            match Planned::new(*index, change, found) {
                Ok(change) => planned.push(change),
                Err(reason) => results[*index] = Err(Error::Unsupported(reason)),
            }
        }
        let look = |planned: &Planned| {
            let key = &planned.change.key;
            let records = read(Some(&key.name))?;
            Ok(set(&of_key(&records, key)))
        };
        let mut apply = Apply {
            client: &self.client,
            host,
            zone,
            service_zone: &service_zone,
            look: &look,
            results,
            stopped: None,
        };
        apply.all(&units(planned));
        Ok(apply.results)
    }
}

/// Returns a desired record set as the service will return it after it is written.
fn normalize(
    zone: &str,
    wanted: RecordSet,
    min_ttl: u32,
    is_proxied: bool,
) -> Result<RecordSet, Error> {
    let is_proxied = wanted.shared_attribute(PROXIED).map_or(is_proxied, |it| it.is_set());
    let ttl = match wanted.ttl {
        _ if is_proxied => AUTOMATIC_TTL,
        AUTOMATIC_TTL => AUTOMATIC_TTL,
        seconds => seconds.clamp(min_ttl, MAX_TTL),
    };
    let wanted = RecordSet { ttl, ..wanted };
    let set = normalize_with(zone, wanted, &CAPS, canonical)?;
    let other = match (set.key.rtype.as_str(), set.key.name == zone) {
        ("CNAME", true) => Some("ALIAS at the zone's own name"),
        (ALIAS, false) => Some("CNAME below the zone's own name"),
        _ => None,
    };
    if let Some(other) = other {
        return Err(Error::Unsupported(format!("{}: it is called {other}", show(&set))));
    }
    let length: usize = set.values.iter().map(|value| value.content.len()).sum();
    if length > MAX_CONTENT {
        return Err(Error::Invalid(format!(
            "{}: its contents have {length} characters together and may have {MAX_CONTENT}",
            show(&set)
        )));
    }
    for value in &set.values {
        Writing::new(&set, &value.content)
            .map_err(|reason| Error::Unsupported(format!("{}: {reason}", show(&set))))?;
    }
    Ok(served(set, is_proxied))
}
