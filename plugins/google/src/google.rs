//! The DNS provider for Google Cloud DNS.

use std::sync::LazyLock;

use portolan_plugin::{
    Each, Host, Provider,
    content::all::canonical,
    dns::{Caps, Change, Error, Features, Outcome, RecordPage, RecordSet, Zone, ZonePage},
    names::without_dot,
    sets::{MAX_TTL, normalize_with},
};
use serde_json::Value;

use crate::{
    account::{Account, Settings},
    api::Api,
    apply::apply,
    rrset,
};

/// A project of Google Cloud.
pub struct Google(Account);

impl Google {
    fn api<'a>(&'a self, host: &'a dyn Host) -> Api<'a> {
        Api { account: &self.0, host }
    }

    /// Returns a managed zone's DNS name and its Google Cloud name, if the plugin may use it. If the settings select a
    /// managed zone for that DNS name, only that one is usable; otherwise any public one is.
    fn usable<'a>(&self, managed: &'a Value) -> Option<(String, &'a str)> {
        let zone = without_dot(managed["dnsName"].as_str()?);
        let name = managed["name"].as_str()?;
        let is_usable = match self.0.chosen(&zone) {
            Some(chosen) => chosen == name,
            None => managed["visibility"] != "private",
        };
        is_usable.then_some((zone, name))
    }
}

/// The provider's capabilities, built once rather than for each record set.
static CAPS: LazyLock<Caps> = LazyLock::new(Google::describe);

impl Provider for Google {
    type Settings = Settings;

    fn describe() -> Caps {
        Caps {
            features: Features::ATOMIC_RRSET,
            // Allow time for changes to settle: a change is `pending` at first, and the documentation does not say when
            // lists show it.
            settle_ms: 2000,
            ..Caps::of(rrset::TYPES)
        }
    }

    fn new(settings: Settings) -> Result<Self, Error> {
        Account::new(settings).map(Self)
    }

    /// Returns all zones as a single page. Zones with the same name are listed once.
    fn zones(&self, host: &dyn Host, _: Option<&str>) -> Result<ZonePage, Error> {
        let (managed, mut zones) = (self.api(host).zones(None)?, Vec::new());
        for (name, _) in managed.iter().filter_map(|it| self.usable(it)) {
            let zone = Zone { name, min_ttl: None };
            if !zones.contains(&zone) {
                zones.push(zone);
            }
        }
        Ok(ZonePage { zones, next: None })
    }

    fn find_zone(&self, host: &dyn Host, zone: &str) -> Result<String, Error> {
        if let Some(chosen) = self.0.chosen(zone) {
            return Ok(chosen.to_owned());
        }
        let managed = self.api(host).zones(Some(zone))?;
        let usable = managed.iter().filter_map(|it| self.usable(it));
        let names: Vec<&str> = usable.filter(|it| it.0 == zone).map(|it| it.1).collect();
        let project = &self.0.project;
        match names.as_slice() {
            [only] => Ok((*only).to_owned()),
            [] => Err(Error::NotFound(format!(
                "the project {project} has no public zone {zone}; name a private one in the setting `managed_zones`"
            ))),
            several => Err(Error::Invalid(format!(
                "the project {project} has several zones {zone} ({}); name one in the setting `managed_zones`",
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
        let managed = self.zone_handle(host, zone)?;
        let (rrsets, next) = self.api(host).rrsets(&managed, name, cursor)?;
        let sets = rrsets.iter().filter_map(rrset::shown).collect();
        Ok(RecordPage { sets, next, total: None })
    }

    fn normal(&self, zone: &str, wanted: RecordSet) -> Result<RecordSet, Error> {
        let wanted = wanted.with_ttl_in(0..=MAX_TTL);
        normalize_with(zone, wanted, &CAPS, canonical)
    }

    fn apply(&self, host: &dyn Host, zone: &str, changes: Vec<Change>) -> Each<Outcome> {
        let managed = self.zone_handle(host, zone)?;
        apply(&self.api(host), &managed, &changes, &|set| self.normal(zone, set))
    }
}
