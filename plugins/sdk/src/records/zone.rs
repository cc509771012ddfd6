//! Zones whose limits depend on the edition that the account pays for.

use crate::{
    Each, Host, Provider,
    dns::{Error, RecordSet, Zone, ZonePage},
    names::{to_a_labels, without_dot},
    pages::Item,
};

/// A zone as its service lists it. It is encoded in the zone's handle, so later calls have it without a request.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct HostedZone {
    /// The zone's name, in A-labels or in Unicode.
    pub name: String,
    /// The id by which requests address the zone.
    pub id: String,
    /// A number for the zone's edition (its paid plan), which only the plugin interprets.
    pub edition: u32,
    /// The smallest TTL that the zone's edition allows, in seconds.
    pub min_ttl: u32,
}

impl Item for HostedZone {
    fn id(&self) -> &str {
        &self.id
    }
}

impl HostedZone {
    /// The result of [`Provider::zones`] for all zones of an account.
    pub fn page(zones: &[Self]) -> ZonePage {
        let zone = |zone: &Self| Zone { name: zone.canonical_name(), min_ttl: Some(zone.min_ttl) };
        ZonePage { zones: zones.iter().map(zone).collect(), next: None }
    }

    /// Picks the zone `name` from `zones`, which may also contain zones with similar names, and builds the handle that
    /// [`Provider::find_zone`] returns for it.
    pub fn handle(zones: &[Self], name: &str) -> Result<String, Error> {
        match zones.iter().find(|zone| zone.canonical_name() == name) {
            Some(zone) => Ok(format!("{} {} {}", zone.edition, zone.min_ttl, zone.id)),
            None => Err(Error::NotFound(format!(
                "the account has no zone {name}, or the access key may not list it"
            ))),
        }
    }

    /// Looks up the zone `name` and parses its handle. The provider must have built the handle with [`Self::handle`].
    pub fn of(provider: &impl Provider, host: &dyn Host, name: &str) -> Result<Self, Error> {
        let handle = provider.zone_handle(host, name)?;
        let mut words = handle.splitn(3, ' ');
        let mut number = || words.next()?.parse().ok();
        match (number(), number(), words.next()) {
            (Some(edition), Some(min_ttl), Some(id)) => {
                Ok(Self { name: name.to_owned(), id: id.to_owned(), edition, min_ttl })
            }
            _ => Err(Error::Invalid(format!("`{handle}` is not a zone's handle"))),
        }
    }

    /// Implements [`Provider::normalize`]: clamps each set's TTL to what the zone's edition allows, and then calls
    /// [`Provider::normal`].
    pub fn normalize(
        &self,
        provider: &impl Provider,
        wanted: Vec<RecordSet>,
        max_ttl: u32,
    ) -> Each<RecordSet> {
        let ttls = self.min_ttl.min(max_ttl)..=max_ttl;
        let normal = |set: RecordSet| provider.normal(&self.name, set.with_ttl_in(ttls.clone()));
        Ok(wanted.into_iter().map(normal).collect())
    }

    fn canonical_name(&self) -> String {
        to_a_labels(&without_dot(&self.name))
    }
}
