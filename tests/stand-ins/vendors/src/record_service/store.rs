//! Zones and their records, with the rules that the services share.

use std::{
    fmt,
    net::{Ipv4Addr, Ipv6Addr},
};

use serde_json::Value;

pub(super) struct Zone {
    pub(super) id: u64,
    pub(super) name: &'static str,
    pub(super) is_paid: bool,
    pub(super) min_ttl: u32,
}

/// A record as a service keeps it.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct StoredRecord {
    /// The service's id; 0 until it is stored.
    pub id: u64,
    /// The id of its zone.
    pub zone: u64,
    /// Relative to the zone; `@` for the apex.
    pub name: String,
    /// `A`, `CNAME`, …
    pub rtype: String,
    /// The service's code.
    pub line: String,
    /// As it was written, without the numbers that have fields of their own.
    pub value: String,
    /// Seconds.
    pub ttl: u32,
    /// Of an MX or SRV record.
    pub priority: u32,
    /// Of an SRV record.
    pub port: u32,
    /// Its share of the answers, or the weight of an SRV record.
    pub weight: u32,
    /// Whether its set has load balancing, where that is a switch.
    pub balanced: bool,
    /// Served?
    pub enabled: bool,
    /// What the daemon does not manage: a remark, a mark.
    pub note: String,
}

impl StoredRecord {
    pub(super) fn new(zone: u64, line: &str) -> Self {
        Self { zone, line: line.to_owned(), enabled: true, ..Self::default() }
    }

    /// What the records of one set have in common.
    pub(super) fn set(&self) -> (u64, &str, &str, &str) {
        (self.zone, &self.name, &self.rtype, &self.line)
    }
}

/// Why a request is refused.
#[derive(Debug)]
pub(super) enum Refusal {
    Signature,
    NoZone,
    NoRecord,
    Duplicate,
    /// A CNAME beside another record of its name and line.
    Clash,
    /// More than the zone's edition allows.
    Edition,
    /// This parameter is missing or wrong.
    Parameter(&'static str),
}

impl fmt::Display for Refusal {
    /// The messages are made up.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Parameter(name) => write!(f, "wrong {name}"),
            other => write!(f, "{other:?}"),
        }
    }
}

pub(super) struct Store {
    pub(super) zones: Vec<Zone>,
    pub(super) records: Vec<StoredRecord>,
    last_id: u64,
}

impl Store {
    pub(super) fn new(zones: Vec<Zone>) -> Self {
        Self { zones, records: Vec::new(), last_id: 0 }
    }

    pub(super) fn zone(&self, is_it: impl Fn(&Zone) -> bool) -> Result<&Zone, Refusal> {
        let mut zones = self.zones.iter();
        zones.find(|zone| is_it(zone)).ok_or(Refusal::NoZone)
    }

    /// The records of a zone whose names contain a text.
    pub(super) fn search(&self, zone: u64, part: &str) -> Vec<&StoredRecord> {
        let matches = |record: &&StoredRecord| record.zone == zone && record.name.contains(part);
        self.records.iter().filter(matches).collect()
    }

    pub(super) fn record(&mut self, id: &str) -> Result<&mut StoredRecord, Refusal> {
        let (mut records, id) = (self.records.iter_mut(), id.parse().ok());
        let record = records.find(|record| Some(record.id) == id);
        record.ok_or(Refusal::NoRecord)
    }

    pub(super) fn delete(&mut self, id: &str) -> Result<(), Refusal> {
        let id = self.record(id)?.id;
        self.records.retain(|record| record.id != id);
        Ok(())
    }

    /// Adds a record without an id, or replaces the one with its id. The rule for CNAMEs is a guess at Volcengine and
    /// Baidu, and stricter than the table that JD Cloud documents.
    pub(super) fn write(&mut self, mut new: StoredRecord) -> Result<StoredRecord, Refusal> {
        if new.ttl < self.zone(|zone| zone.id == new.zone)?.min_ttl {
            return Err(Refusal::Edition);
        }
        let is_valid = match new.rtype.as_str() {
            "A" => new.value.parse::<Ipv4Addr>().is_ok(),
            "AAAA" => new.value.parse::<Ipv6Addr>().is_ok(),
            "CAA" | "CNAME" | "MX" | "NS" | "SRV" | "TXT" => !new.value.is_empty(),
            _ => false,
        };
        if !is_valid || new.name.is_empty() {
            return Err(Refusal::Parameter("name, type or value"));
        }
        let beside = |other: &&StoredRecord| {
            other.name == new.name && (other.zone, &other.line) == (new.zone, &new.line)
        };
        let mut balanced = new.balanced;
        for other in self.records.iter().filter(beside) {
            if other.id != new.id && (&other.rtype, &other.value) == (&new.rtype, &new.value) {
                return Err(Refusal::Duplicate);
            }
            if (other.rtype == "CNAME") != (new.rtype == "CNAME") {
                return Err(Refusal::Clash);
            }
            balanced |= other.balanced && other.rtype == new.rtype;
        }
        new.balanced = balanced;
        if new.id == 0 {
            self.last_id += 1;
            new.id = self.last_id;
            self.records.push(new.clone());
        } else {
            *self.record(&new.id.to_string())? = new.clone();
        }
        Ok(new)
    }
}

/// A parameter that is a string.
pub(super) fn text(body: &Value, name: &'static str) -> Result<String, Refusal> {
    let text = body[name].as_str().map(str::to_owned);
    text.ok_or(Refusal::Parameter(name))
}

/// A parameter that is a number, or `default` if it is optional and missing.
pub(super) fn number(
    body: &Value,
    name: &'static str,
    default: Option<u32>,
) -> Result<u32, Refusal> {
    let number = match &body[name] {
        Value::Null => default,
        value => value.as_u64().and_then(|it| it.try_into().ok()),
    };
    number.ok_or(Refusal::Parameter(name))
}

/// One page of a list, counted from 1, as `show` writes its items; null if it is empty.
pub(super) fn page<T>(items: &[T], number: u32, size: u32, show: impl Fn(&T) -> Value) -> Value {
    let mut pages = items.chunks(size.max(1) as usize);
    let page = pages.nth(number.saturating_sub(1) as usize);
    page.map_or(Value::Null, |page| page.iter().map(show).collect())
}
