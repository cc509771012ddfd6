//! The detected addresses of a site.

use std::collections::BTreeMap;
use std::net::IpAddr;

use portolan_dns::{DomainName, Family};
use portolan_health::{KnownAddresses, Warning};
use portolan_lines::Site;
use portolan_lines::uplinks::{detected_by_member, pushed_families};
use portolan_types::Document;
use serde::{Deserialize, Serialize};

use crate::SteeringSnapshot;

/// The detected addresses of a site.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct DetectedAddresses {
    /// The detected addresses of each family.
    pub known: BTreeMap<Family, KnownAddresses>,
    /// The host name from which the leader resolved the addresses.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub host: Option<DomainName>,
}

impl Document for DetectedAddresses {}

impl DetectedAddresses {
    /// The site's detected IPv4 or IPv6 addresses that are in use.
    pub fn addresses(&self, family: Family) -> &[IpAddr] {
        self.known.get(&family).map_or(&[], |known| &known.addresses)
    }

    /// Why the detection of a site's public addresses cannot confirm them, for the first address family that has such a
    /// problem.
    pub fn failure(&self) -> Option<&Warning> {
        self.known.values().find_map(|it| it.trouble.as_ref())
    }

    /// Returns a copy without the time of the last detection. The store is updated only when this copy changes.
    pub fn timeless(&self) -> Self {
        let mut timeless = self.clone();
        for known in timeless.known.values_mut() {
            known.checked_ms = 0;
        }
        timeless
    }

    /// Whether a change of the site's detected addresses waits to be confirmed by another detection.
    pub fn is_changing(&self) -> bool {
        self.known.values().any(KnownAddresses::is_changing)
    }
}

impl SteeringSnapshot {
    /// The address families in which a site's uplink is down, each with the time at which it went down.
    pub fn dead_uplinks(&self, site: &Site) -> impl Iterator<Item = (Family, u64)> {
        detected_by_member(site)
            .filter_map(|(family, _)| Some((family, self.known_at(site, family)?.uplink_down_ms?)))
    }

    /// When the site's router last reported its public address to Portolan.
    pub fn pushed_ms(&self, site: &Site) -> Option<u64> {
        let families = pushed_families(site).into_keys();
        families.filter_map(|family| self.known_at(site, family)?.pushed_ms).max()
    }

    fn known_at(&self, site: &Site, family: Family) -> Option<&KnownAddresses> {
        let stored = self.detected.get(&site.code.as_str().to_ascii_lowercase())?;
        stored.document.known.get(&family)
    }
}
