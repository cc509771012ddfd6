//! The DNS provider for Hetzner.

use std::sync::LazyLock;

use portolan_plugin::{
    Each, Endpoint, EndpointSettings, Host, Provider,
    content::all::canonical,
    dns::{Caps, Change, Error, Outcome, RecordPage, RecordSet, Zone, ZonePage},
    names::without_dot,
    pages,
    sets::{MAX_TTL, normalize_with},
};

use crate::{
    api::{Api, RrSet},
    apply::Apply,
    failure::Failure,
    jobs::{self, CHANGES_PER_CALL, Job},
    rrset,
};

/// The host of the public API.
const HOST: &str = "api.hetzner.cloud";
/// The smallest TTL, in seconds.
const MIN_TTL: u32 = 60;
/// The maximum number of values in one record set, which is the limit of Hetzner's `set_records` action.
const MAX_VALUES: u32 = 50;

/// A project of Hetzner Cloud.
pub struct Hetzner {
    pub(crate) api: Api,
}

/// The provider's capabilities, built once rather than for each record set.
static CAPS: LazyLock<Caps> = LazyLock::new(Hetzner::describe);

impl Provider for Hetzner {
    type Settings = EndpointSettings;

    fn describe() -> Caps {
        // The feature `comment` is omitted, because the service has a comment per record, not per set. `atomic-rrset`
        // is omitted, because contents and TTL are changed by two separate actions.
        Caps {
            max_values: MAX_VALUES,
            changes_per_call: CHANGES_PER_CALL,
            ..Caps::of(rrset::RECORD_TYPES)
        }
    }

    fn new(settings: EndpointSettings) -> Result<Self, Error> {
        let endpoint = Endpoint::of(settings.endpoint, HOST)?;
        Ok(Self { api: Api { endpoint } })
    }

    fn zones(&self, host: &dyn Host, cursor: Option<&str>) -> Result<ZonePage, Error> {
        let (zones, next) = self.api.zones(host, pages::start(cursor, 1)?)?;
        let zones = zones.iter().filter(|zone| zone.is_primary());
        Ok(ZonePage {
            zones: zones
                .map(|zone| Zone { name: without_dot(&zone.name), min_ttl: Some(MIN_TTL) })
                .collect(),
            next: next.map(|page| page.to_string()),
        })
    }

    fn read(
        &self,
        host: &dyn Host,
        zone: &str,
        name: Option<&str>,
        _: Option<&str>,
    ) -> Result<RecordPage, Error> {
        let rrsets = self.api.rrsets(host, zone, name)?;
        let default_ttl = default_ttl(&self.api, host, zone, &rrsets)?;
        let sets = rrsets
            .iter()
            .filter_map(|rrset| rrset::read(zone, rrset, default_ttl))
            .filter(|set| name.is_none_or(|name| set.key.name == name));
        // Return everything as one page, so that concurrent changes between the service's pages can be detected.
        Ok(RecordPage::whole(sets.collect()))
    }

    fn normal(&self, zone: &str, wanted: RecordSet) -> Result<RecordSet, Error> {
        rrset::check_labels(&wanted)?;
        let wanted = wanted.with_ttl_in(MIN_TTL..=MAX_TTL);
        normalize_with(zone, wanted, &CAPS, canonical)
    }

    fn apply(&self, host: &dyn Host, zone: &str, changes: Vec<Change>) -> Each<Outcome> {
        Ok(Apply::begin(self, host, zone, &changes)?.all(changes))
    }

    fn poll(&self, host: &dyn Host, zone: &str, jobs: Vec<String>) -> Each<Outcome> {
        let jobs = jobs.iter().map(|id| Job::parse(id)).collect::<Result<_, _>>()?;
        let outcome = |result| match result {
            Ok(outcome) => Ok(outcome),
            Err(Failure::Overtaken(_)) => Ok(Outcome::Stale),
            Err(Failure::Other(error)) => Err(error),
        };
        let results = jobs::advance(&self.api, host, zone, jobs);
        Ok(results.into_iter().map(outcome).collect())
    }
}

/// The zone's default TTL. It is fetched only if one of the sets has no TTL of its own.
pub(crate) fn default_ttl(
    api: &Api,
    host: &dyn Host,
    zone: &str,
    rrsets: &[RrSet],
) -> Result<u32, Error> {
    if rrsets.iter().any(|rrset| rrset.ttl.is_none()) {
        api.default_ttl(host, zone)
    } else {
        Ok(MIN_TTL)
    }
}
