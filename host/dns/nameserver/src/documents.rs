//! The server's data in the store: versioned JSON documents under `steering`.
//!
//! | key | document |
//! |---|---|
//! | `local-zone/<zone>` | [`ZoneDocument`]: the zone's serial, SOA and name servers |
//! | `local-set/<zone>/<name>/<type>/<line>/<set>` | [`SetDocument`]: one record set |
//! | `local-keys/<zone>` | [`portolan_dnssec::ZoneKeys`]: the keys of a signed zone |
//!
//! Every write of a record set also updates the zone's document, in the same conditional transaction. So the revision
//! of that document shows whether anything in the zone has changed. Each version of the zone also gets its own SOA
//! serial.

use portolan_dns::{
    DomainName, LineCode, RecordData, RecordKey, RecordType, RecordValue, SetId, ZoneName,
    from_key_part, to_key_part,
};
use portolan_types::Document;
use serde::{Deserialize, Serialize};

use crate::serial::Serial;

/// The common prefix of all store keys of the embedded DNS server, used to watch them for changes.
pub(crate) const ALL: &str = "local-";
/// The prefix of all zones.
pub(crate) const ZONES: &str = "local-zone/";
const SETS: &str = "local-set/";

/// A zone, without its record sets.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct ZoneDocument {
    /// Increases with every change of the zone.
    pub(crate) serial: Serial,
    /// The contents of the zone's SOA and NS records, from the settings of the `local` provider that the zone is bound
    /// to.
    pub(crate) authority: Authority,
}

/// The contents of a zone's SOA and NS records.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Authority {
    /// The zone's name servers, absolute; the first is the SOA's primary.
    pub(crate) ns: Vec<DomainName>,
    /// The SOA's RNAME in presentation format, without the trailing dot.
    pub(crate) contact: String,
    /// How often a secondary checks for a new serial. Seconds.
    pub(crate) refresh: u32,
    /// How soon a secondary checks again if it got no response. Seconds.
    pub(crate) retry: u32,
    /// How long a secondary serves the zone without reaching a primary. Seconds.
    pub(crate) expire: u32,
    /// How long resolvers cache negative answers. Seconds.
    pub(crate) minimum: u32,
    /// The TTL of the SOA and NS records. Seconds.
    pub(crate) ttl: u32,
}

/// A stored record set. Its name, type, line and set ID are in the document's key.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub(crate) struct SetDocument {
    /// The TTL in seconds.
    pub(crate) ttl: u32,
    /// The values in canonical form.
    pub(crate) values: Vec<RecordValue>,
}

impl Document for ZoneDocument {}
impl Document for SetDocument {}

impl SetDocument {
    pub(crate) fn new(data: &RecordData) -> Self {
        Self { ttl: data.ttl, values: data.values.clone() }
    }

    pub(crate) fn into_data(self) -> RecordData {
        RecordData { ttl: self.ttl, values: self.values }
    }
}

/// The key of a [`ZoneDocument`].
pub(crate) fn zone_key(zone: &ZoneName) -> String {
    format!("{ZONES}{}", to_key_part(zone.as_str()))
}

/// The zone that a key of a [`ZoneDocument`] names.
pub(crate) fn zone_of(key: &str) -> Option<ZoneName> {
    ZoneName::parse(&from_key_part(key.strip_prefix(ZONES)?)).ok()
}

/// The prefix of a zone's record sets.
pub(crate) fn sets_of(zone: &ZoneName) -> String {
    format!("{SETS}{}/", to_key_part(zone.as_str()))
}

/// The store key prefix of the record sets at a domain name.
pub(crate) fn sets_at(zone: &ZoneName, name: &DomainName) -> String {
    let [zone, name] = [zone.as_str(), name.as_str()].map(to_key_part);
    [SETS, &zone, "/", &name, "/"].concat()
}

/// The key of a [`SetDocument`].
pub(crate) fn set_key(zone: &ZoneName, key: &RecordKey) -> String {
    format!(
        "{}{}/{}/{}",
        sets_at(zone, &key.name),
        key.rtype,
        to_key_part(key.line.as_str()),
        to_key_part(key.set_id.as_str())
    )
}

/// The zone and the record set that a key of a [`SetDocument`] names.
pub(crate) fn set_of(key: &str) -> Option<(ZoneName, RecordKey)> {
    let (zone, _) = key.strip_prefix(SETS)?.split_once('/')?;
    let zone = ZoneName::parse(&from_key_part(zone)).ok()?;
    Some((zone, set_near(key, None)?))
}

/// Parses the record key out of the store key of a [`SetDocument`]. If its name equals `near`, that name is cloned,
/// which is cheaper than parsing it again.
pub(crate) fn set_near(key: &str, near: Option<&DomainName>) -> Option<RecordKey> {
    let parts = key.strip_prefix(SETS)?.split('/').map(from_key_part);
    let mut parts = parts.skip(1);
    let name = parts.next()?;
    let key = RecordKey {
        name: match near.filter(|near| near.as_str() == name) {
            Some(near) => near.clone(),
            None => DomainName::parse(&name).ok()?,
        },
        rtype: RecordType::parse(&parts.next()?).ok()?,
        line: LineCode::parse(&parts.next()?).ok()?,
        set_id: SetId::parse(&parts.next()?).ok()?,
    };
    parts.next().is_none().then_some(key)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn set_key_round_trips_whatever_its_parts_contain() {
        let zone = ZoneName::parse("0/25.2.0.192.in-addr.arpa").unwrap();
        let sets = [("default", ""), ("a/b", "x/y%2Fz"), ("10=0", "%/ é")];
        for (line, set_id) in sets {
            let key = RecordKey {
                name: DomainName::in_zone("1", &zone).unwrap(),
                rtype: RecordType::parse("PTR").unwrap(),
                line: LineCode::parse(line).unwrap(),
                set_id: SetId::parse(set_id).unwrap(),
            };
            let text = set_key(&zone, &key);
            assert!(text.starts_with(&sets_at(&zone, &key.name)), "{text}");
            assert_eq!(set_of(&text), Some((zone.clone(), key)), "{text}");
        }
        assert_eq!(zone_of(&zone_key(&zone)), Some(zone));
        for odd in ["local-set/example.com/x", "local-zone/", "zone/example.com"] {
            assert!(set_of(odd).is_none() && zone_of(odd).is_none(), "{odd}");
        }
    }
}
