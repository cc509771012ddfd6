//! Which providers serve a zone. Each provider has its own copy of the zone, with separate ownership, status and
//! findings documents.

use std::collections::BTreeMap;
use std::fmt;

use portolan_consensus::Consistency::{self, Linearizable};
use portolan_consensus::documents::PutDocument as _;
use portolan_consensus::{Space, Txn};
use portolan_dns::{BindingName, ZoneName};
use portolan_types::{Document, Message, message};
use serde::{Deserialize, Serialize};

use crate::{SteeringError, SteeringStore, keys};

/// How many providers may serve a zone: two, and a third while one of them is being replaced.
pub const MAX_COPIES: u8 = 3;

/// Identifies one hosted copy of a DNS zone. A zone has one copy for each provider that serves it.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct ZoneCopy {
    pub zone: ZoneName,
    /// The number that tells this provider's copy of the zone from the other providers' copies; below [`MAX_COPIES`]. A
    /// provider keeps its number as long as it serves the zone, so no store key changes when another provider leaves.
    pub slot: u8,
}

impl ZoneCopy {
    /// Each provider that serves a zone holds a numbered copy of it. Returns copy 0, which is the only one unless the
    /// zone has ever had two providers at once.
    pub fn first(zone: &ZoneName) -> Self {
        let zone = zone.clone();
        Self { zone, slot: 0 }
    }

    /// Each provider that serves a zone holds a numbered copy of it. Returns all `MAX_COPIES` possible copies, whether
    /// in use or not.
    pub fn all(zone: &ZoneName) -> impl Iterator<Item = Self> + use<> {
        let zone = zone.clone();
        (0..MAX_COPIES).map(move |slot| Self { zone: zone.clone(), slot })
    }

    /// Parses the part of a store key that names a zone copy, such as `example.com#1`.
    pub fn from_key(part: &str) -> Option<Self> {
        let zone = ZoneName::parse(part.split('#').next()?).ok()?;
        Self::all(&zone).find(|copy| copy.to_string() == part)
    }
}

impl fmt::Display for ZoneCopy {
    /// Formats one provider's copy of a zone for store keys: `example.com` for copy number 0, `example.com#1` for copy
    /// number 1. No zone name contains `#`.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.slot {
            0 => write!(f, "{}", self.zone),
            slot => write!(f, "{}#{slot}", self.zone),
        }
    }
}

/// One of the DNS providers that serve a zone. Each has its own [`ZoneCopy`], which a number identifies in store keys.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct CopyHolder {
    pub binding: BindingName,
    /// The number that identifies this provider's copy of the zone in store keys.
    #[serde(default, skip_serializing_if = "is_first")]
    pub slot: u8,
}

impl CopyHolder {
    /// This provider's copy of the zone.
    pub fn copy(&self, zone: &ZoneName) -> ZoneCopy {
        let (zone, slot) = (zone.clone(), self.slot);
        ZoneCopy { zone, slot }
    }
}

fn is_first(slot: &u8) -> bool {
    *slot == 0
}

/// The providers that serve a zone.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Serves {
    /// The provider that has served the zone longest. API responses that name only one provider name this one.
    #[serde(flatten)]
    pub first: CopyHolder,
    /// The other providers that serve the zone.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub mirrors: Vec<CopyHolder>,
}

impl Document for Serves {}

impl Serves {
    /// Builds the list of a zone's providers as it is stored. `None` if `holders` is empty.
    pub fn new(holders: impl IntoIterator<Item = CopyHolder>) -> Option<Self> {
        let mut holders = holders.into_iter();
        let first = holders.next()?;
        let mirrors = holders.collect();
        Some(Self { first, mirrors })
    }

    /// All providers of the zone, in the order in which they were added.
    pub fn holders(&self) -> impl Iterator<Item = &CopyHolder> {
        std::iter::once(&self.first).chain(&self.mirrors)
    }

    /// The names of the zone's providers, for a message: `ali and own`.
    pub fn names(&self) -> String {
        let names: Vec<&str> = self.holders().map(|it| it.binding.as_str()).collect();
        names.join(" and ")
    }
}

/// A DNS zone as hosted at one of its providers. The leader keeps the records there in sync with the desired state.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ActiveCopy {
    pub copy: ZoneCopy,
    /// The DNS provider that serves the zone. `None` if the zone has no provider, which the reconciler reports as an
    /// error.
    pub binding: Option<BindingName>,
    /// Whether other providers serve the zone too.
    pub is_mirrored: bool,
}

impl ActiveCopy {
    /// A suffix that names the provider in a message: ` at ali`. Empty if the zone has only one provider.
    pub fn at(&self) -> Message {
        let binding = self.binding.as_ref().filter(|_| self.is_mirrored);
        binding.map_or_else(Message::default, |binding| message!("dns-at", " at {binding}"))
    }

    /// Whether this copy of a zone is at the given provider. `None` matches every copy.
    pub fn is_at(&self, provider: Option<&BindingName>) -> bool {
        provider.is_none() || provider == self.binding.as_ref()
    }
}

/// Which providers serve each zone.
#[derive(Debug, Clone, Default)]
pub struct CopyIndex(BTreeMap<ZoneName, Serves>);

impl CopyIndex {
    /// Returns one entry for each DNS provider that serves the zone. If there is no provider, returns a single
    /// placeholder entry.
    pub fn of(&self, zone: &ZoneName) -> Vec<ActiveCopy> {
        let Some(serves) = self.0.get(zone) else {
            return vec![ActiveCopy {
                copy: ZoneCopy::first(zone),
                binding: None,
                is_mirrored: false,
            }];
        };
        let active = |holder: &CopyHolder| ActiveCopy {
            copy: holder.copy(zone),
            binding: Some(holder.binding.clone()),
            is_mirrored: !serves.mirrors.is_empty(),
        };
        serves.holders().map(active).collect()
    }

    /// Lists the copies of these zones. A zone has one copy at each DNS provider that serves it. If `provider` is
    /// given, lists only the copies there.
    pub fn select<'a>(
        &self,
        zones: impl IntoIterator<Item = &'a ZoneName>,
        provider: Option<&BindingName>,
    ) -> Vec<ActiveCopy> {
        let copies = zones.into_iter().flat_map(|zone| self.of(zone));
        copies.filter(|it| it.is_at(provider)).collect()
    }

    /// Parses the provider filter of a request, and checks that the provider serves the zone.
    ///
    /// # Errors
    /// If the provider does not serve the requested zone, or serves no zone at all. An empty answer would look as if
    /// nothing were wrong.
    pub fn provider(
        &self,
        name: Option<&str>,
        zone: Option<&ZoneName>,
    ) -> Result<Option<BindingName>, SteeringError> {
        let Some(name) = keys::provider_filter(name)? else {
            return Ok(None);
        };
        let asked = self.0.iter();
        let asked = asked.filter(|(it, _)| zone.is_none_or(|zone| zone == *it));
        let mut holders = asked.flat_map(|(_, serves)| serves.holders());
        if holders.any(|it| it.binding == name) {
            return Ok(Some(name));
        }
        let what = zone.map_or(message!("dns-zone", "a zone"), Message::verbatim);
        Err(SteeringError::NotFound(message!(
            "dns-no-provider-called-serves-get",
            "no provider called {name} serves {what}; `portolan dns provider list` shows them with their zones"
        )))
    }

    /// Updates the providers of a zone. `None` removes the zone.
    pub fn set(&mut self, zone: &ZoneName, serves: Option<Serves>) {
        match serves {
            Some(serves) => self.0.insert(zone.clone(), serves),
            None => self.0.remove(zone),
        };
    }
}

impl SteeringStore {
    /// Loads the providers of all zones. An unreadable document is left out; the reconciler reports it for its zone.
    pub async fn copies(&self, consistency: Consistency) -> Result<CopyIndex, SteeringError> {
        let stored = self.list::<Serves>(keys::SERVES, consistency).await?;
        let readable = stored.into_iter().filter_map(|(zone, stored)| {
            Some((ZoneName::parse(&zone).ok()?, stored.ok()?.document))
        });
        Ok(CopyIndex(readable.collect()))
    }

    /// Returns one entry for each DNS provider that serves the zone. If there is no provider, returns a single
    /// placeholder entry.
    pub async fn copies_of(
        &self,
        zone: &ZoneName,
        consistency: Consistency,
    ) -> Result<Vec<ActiveCopy>, SteeringError> {
        let key = keys::serves(zone);
        let stored = self.load::<Serves>(&key, consistency).await?;
        let mut index = CopyIndex::default();
        index.set(zone, stored.map(|it| it.document));
        Ok(index.of(zone))
    }

    /// Each DNS provider of a zone has its own copy of it. Returns the provider that has `copy`, and whether the zone
    /// has other providers too. `None` if no provider has the copy.
    pub async fn holder_of(
        &self,
        copy: &ZoneCopy,
        consistency: Consistency,
    ) -> Result<Option<(BindingName, bool)>, SteeringError> {
        let mut copies = self.copies_of(&copy.zone, consistency).await?.into_iter();
        let active = copies.find(|it| it.copy == *copy);
        Ok(active.and_then(|it| Some((it.binding?, it.is_mirrored))))
    }

    /// Checks that the zone has only one provider, as survivor mode (DNS failover without a quorum) requires. Also
    /// makes `txn` rewrite the zone's provider list. A concurrent request to add a provider then conflicts with `txn`.
    pub async fn check_survivor_zone(
        &self,
        txn: Txn,
        zone: &ZoneName,
    ) -> Result<Txn, SteeringError> {
        let key = keys::serves(zone);
        let stored = self.load::<Serves>(&key, Linearizable).await?;
        let stored = stored.ok_or_else(|| SteeringError::not_served(zone))?;
        if stored.document.mirrors.is_empty() {
            return Ok(txn.put_if(Space::Steering, &key, stored.modified, &stored.document));
        }
        let message = message!(
            "dns-served-survivor-mode-needs-zone",
            "{zone} is served by {names}, and survivor mode needs a zone with one provider, which is its witness; \
             remove the zone from the others first",
            names = stored.document.names()
        );
        Err(SteeringError::invalid("survivor", message))
    }
}

#[cfg(test)]
mod tests {
    use serde_json::{from_value, json, to_value};

    use super::*;

    #[test]
    fn a_zone_with_one_binding_is_stored_as_the_first_release_stores_it() {
        let released = json!({"binding": "ali"});
        let serves: Serves = from_value(released.clone()).unwrap();
        assert_eq!(to_value(&serves).unwrap(), released);
        let zone = ZoneName::parse("example.com").unwrap();
        assert_eq!(keys::status(&ZoneCopy::first(&zone)), "status/example.com");
    }

    #[test]
    fn the_fields_and_keys_of_feature_level_2_stay_as_they_are() {
        let stored = json!({"binding": "own", "slot": 1, "mirrors": [{"binding": "ali"}, {"binding": "dp", "slot": 2}]});
        let serves: Serves = from_value(stored.clone()).unwrap();
        assert_eq!(to_value(&serves).unwrap(), stored);
        let zone = ZoneName::parse("0/25.2.0.192.in-addr.arpa").unwrap();
        let mut index = CopyIndex::default();
        index.set(&zone, Some(serves));
        let copies = index.of(&zone);
        assert_eq!(keys::names_in("ours/", &copies[0].copy), "ours/0%2F25.2.0.192.in-addr.arpa#1/");
        for ActiveCopy { copy, .. } in copies {
            assert_eq!(ZoneCopy::from_key(&copy.to_string()), Some(copy));
        }
        assert_eq!(ZoneCopy::from_key("example.com#3"), None);
    }
}
