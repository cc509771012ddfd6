//! All zones in memory: one immutable catalog per version of the store.

use std::borrow::Cow;
use std::sync::Arc;

use hickory_proto::rr::{LowerName, RecordType};
use imbl::{HashMap, OrdMap};
use portolan_consensus::documents::{DocumentError, decode};
use portolan_consensus::{Key, Record};
use portolan_dns::{ZoneName, from_key_part};
use portolan_dnssec::ZoneKeys;
use portolan_types::ToMessage;

use crate::documents::{self, SetDocument, ZoneDocument};
use crate::node::Node;
use crate::signing::SignedZone;
use crate::wire;
use crate::zone::{Apex, Zone};

/// All zones at one revision of the store. Clones share their unchanged parts.
#[derive(Clone, Default)]
pub(crate) struct Catalog {
    zones: HashMap<LowerName, Zone>,
    /// The stored zone and record set documents that cannot be served, by key, each with the reason.
    unusable: OrdMap<Key, String>,
}

/// Why a document in the store is not served.
#[derive(Debug, PartialEq, Eq, thiserror::Error, ToMessage)]
pub(crate) enum Unusable {
    /// The stored document of a zone or record set cannot be decoded.
    #[error(transparent)]
    Document(#[from] DocumentError),
    /// The stored document of a zone or record set can be decoded, but its content cannot be served.
    #[error("the document {key} in the store cannot be served: {reason}")]
    Content { key: String, reason: String },
}

impl Catalog {
    /// The record sets of all names.
    pub(crate) fn nodes(&self) -> impl Iterator<Item = Node> {
        self.zones.values().flat_map(Zone::nodes)
    }

    /// Updates the catalog with one document from the store; `record` is `None` if it was deleted. A document that
    /// cannot be used changes nothing, and its previous version is still served.
    pub(crate) fn take(&mut self, key: &Key, record: Option<&Record>) -> Result<(), Unusable> {
        let taken = self.try_take(key, record);
        match &taken {
            Err(why) if record.is_some() => self.unusable.insert(key.clone(), why.to_string()),
            _ => self.unusable.remove(key),
        };
        taken
    }

    /// The zone name and the reason for each stored zone or record set document that cannot be served.
    pub(crate) fn faults(&self) -> impl Iterator<Item = (Cow<'_, str>, &str)> {
        let faults = self.unusable.iter();
        faults.map(|(key, why)| (from_key_part(key.split('/').nth(1).unwrap_or(key)), why.as_str()))
    }

    fn try_take(&mut self, key: &Key, record: Option<&Record>) -> Result<(), Unusable> {
        let unusable = |reason| Unusable::Content { key: key.to_string(), reason };
        if let Some(zone) = documents::zone_of(key) {
            let document = record.map(|record| decode::<ZoneDocument>(key, &record.value));
            return self.take_zone(&zone, document.transpose()?).map_err(unusable);
        }
        if let Some(name) = ZoneKeys::zone_of(key) {
            let keys = record.map(|record| decode::<ZoneKeys>(key, &record.value));
            let signed = keys.transpose()?.map(|keys| SignedZone::new(name.clone(), keys));
            let sign = |zone: &mut Zone| {
                zone.signed = signed.map(Into::into);
                Ok(())
            };
            return self.change(&name, sign).map_err(unusable);
        }
        let Some((zone, set)) = documents::set_of(key) else {
            return Err(unusable("its key names no record set".to_owned()));
        };
        let document = record.map(|record| decode::<SetDocument>(key, &record.value));
        let document = document.transpose()?;
        self.change(&zone, |zone| zone.set(&set, document.as_ref())).map_err(unusable)
    }

    fn take_zone(&mut self, zone: &ZoneName, document: Option<ZoneDocument>) -> Result<(), String> {
        let apex = document.map(|document| Apex::new(zone, &document));
        let apex = apex.transpose()?;
        self.change(zone, |zone| {
            zone.configure(apex);
            Ok(())
        })
    }

    fn change(
        &mut self,
        zone: &ZoneName,
        change: impl FnOnce(&mut Zone) -> Result<(), String>,
    ) -> Result<(), String> {
        let name = LowerName::from(wire::name(zone.as_str())?);
        let zone = self.zones.entry(name.clone()).or_default();
        change(zone)?;
        if zone.is_empty() {
            self.zones.remove(&name);
        }
        Ok(())
    }

    /// Returns the apex data of the zone whose settings are stored at `key`. `None` if `key` is not such a key, or the
    /// zone is not served.
    pub(crate) fn apex_at(&self, key: &Key) -> Option<Arc<Apex>> {
        let name = wire::name(documents::zone_of(key)?.as_str()).ok()?;
        self.zones.get(&LowerName::from(name))?.apex.clone()
    }

    /// The zone with this name, if it is served.
    pub(crate) fn zone(&self, name: &LowerName) -> Option<(&Zone, &Apex)> {
        let zone = self.zones.get(name)?;
        Some((zone, zone.apex.as_deref()?))
    }

    /// The zone that answers for a name: the closest enclosing zone. For a DS query, that is the
    /// parent of the zone with this name.
    pub(crate) fn authority(&self, name: &LowerName, rtype: RecordType) -> Option<(&Zone, &Apex)> {
        let labels = name.iter().count();
        let above = match rtype {
            RecordType::DS => labels.saturating_sub(1),
            _ => labels,
        };
        let at = |depth| self.zone(&LowerName::from(name.trim_to(depth)));
        (0..=above).rev().find_map(at).or_else(|| at(labels))
    }

    /// Whether the zone with this name is signed.
    pub(crate) fn is_signed(&self, name: &LowerName) -> bool {
        self.zones.get(name).is_some_and(|zone| zone.signed.is_some())
    }

    /// The zones that are served.
    pub(crate) fn served(&self) -> impl Iterator<Item = &Apex> {
        self.zones.values().filter_map(|zone| zone.apex.as_deref())
    }
}
