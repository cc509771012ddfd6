//! Record sets for services that manage single records, each with an id.
//!
//! Such an API reads, adds, updates and deletes one record at a time, and has no record sets. A provider
//! for it also implements [`Records`]. Then [`read`] groups the records into sets, and [`apply`] finds
//! the calls that turn one set into another and makes them one after the other. For a service that takes
//! many changes in one call, use the parts: [`steps`], [`sets`], [`of_key`] and [`concerned`].
//!
//! A record is updated in place wherever possible. This keeps what else the service stores with it, and
//! leaves no moment without an answer.

mod apply;
mod explain;
mod failure;
mod steps;
mod weights;
mod zone;

use std::cmp::Ordering;

pub use apply::{apply, concerned};
pub use failure::{Failure, half_made};
pub use steps::{Step, steps};
pub use weights::{PLAIN_WEIGHT, hide_weights, takes_weight, weighted};
pub use zone::HostedZone;

use crate::{
    Host, Provider,
    attributes::{Attribute, AttributeValue, Restriction},
    dns::{Error, RecordKey, RecordPage, RecordSet, RecordValue},
    names::{is_international, relative_name},
    pages::{self, Item, Page, sort},
    sets::{DEFAULT_LINE, holds},
};

/// One record of a zone.
#[derive(Clone, Debug, PartialEq)]
pub struct Record {
    /// The service's id for the record.
    pub id: String,
    /// The key of the record set that the record belongs to.
    pub key: RecordKey,
    /// The record's TTL, in seconds.
    pub ttl: u32,
    /// The content in canonical form, the weight, and whether the value is served.
    pub value: RecordValue,
    /// Why the record cannot be changed, as the end of a sentence that begins with the record: `is
    /// locked; unlock it in the console`.
    pub locked: Option<String>,
    /// Other data that the service stores with the record and the daemon does not manage, on one line. Empty if there
    /// is none.
    pub extras: String,
    /// The record's [attributes](crate::attributes), each with its name.
    pub attributes: Vec<(String, AttributeValue)>,
}

impl Item for Record {
    fn id(&self) -> &str {
        &self.id
    }
}

/// The operations of a provider whose DNS service manages individual records instead of record sets.
pub trait Records: Provider {
    /// Set this if the DNS service reports a duplicate record, a conflict with a CNAME or an already deleted record
    /// with the same error code as other bad input. When a write is refused, [`apply`] then reads the name's records
    /// again to find the cause.
    const VAGUE_REFUSALS: bool = false;

    /// All records of the zone or of one name, of any type, or an error if some cannot be read.
    /// [`listed`] reads paged lists.
    fn records(
        &self,
        host: &dyn Host,
        zone: &str,
        name: Option<&str>,
    ) -> Result<Vec<Record>, Error>;

    /// Updates the existing record `standing`, or adds a record if it is `None`. The content and weight come from
    /// `value`, and the TTL from `set`.
    ///
    /// A new record must be enabled or disabled as `value.enabled` says. An existing record is already in that state,
    /// and must keep it along with everything else that the service stores with it.
    fn write(
        &self,
        host: &dyn Host,
        zone: &str,
        standing: Option<&Record>,
        set: &RecordSet,
        value: &RecordValue,
    ) -> Result<(), Failure>;

    /// Enables or disables a record. Never called if all values are enabled.
    fn switch(
        &self,
        host: &dyn Host,
        zone: &str,
        record: &Record,
        enabled: bool,
    ) -> Result<(), Failure> {
        let _ = (host, zone, enabled);
        Err(Failure::Other(Error::Unsupported(format!(
            "record {} of {}: this provider cannot enable or disable it",
            record.id, record.key.name
        ))))
    }

    /// Deletes a record.
    fn delete(&self, host: &dyn Host, zone: &str, record: &Record) -> Result<(), Failure>;

    /// Writes any data that the DNS service stores per record set rather than per record. Called after all records of
    /// the set are written.
    fn finish(&self, host: &dyn Host, zone: &str, set: &RecordSet) -> Result<(), Failure> {
        let _ = (host, zone, set);
        Ok(())
    }
}

/// Reads the record sets of the zone or of one name. The result is always a single page, because the DNS service
/// paginates by individual record, and its pages may split a record set.
pub fn read<R: Records>(
    service: &R,
    host: &dyn Host,
    zone: &str,
    name: Option<&str>,
) -> Result<RecordPage, Error> {
    let records = service.records(host, zone, name)?;
    let types = R::describe().record_types;
    Ok(RecordPage::whole(sets(records, &types)))
}

/// Pauses the record that [`Records::write`] has just added, if `value` is not to be served. It looks the record up, so
/// the service need not return its id.
pub fn pause_added<R: Records>(
    service: &R,
    host: &dyn Host,
    zone: &str,
    set: &RecordSet,
    value: &RecordValue,
) -> Result<(), Failure> {
    if value.enabled {
        return Ok(());
    }
    let pause = || {
        let found = service.records(host, zone, Some(&set.key.name))?;
        let is_new = |it: &&Record| it.key == set.key && it.value.content == value.content;
        let unlisted = || Error::Transient(format!("{} is not listed yet", value.content));
        service.switch(host, zone, found.iter().find(is_new).ok_or_else(unlisted)?, false)
    };
    pause().map_err(|failure| failure.after("after it was added"))
}

/// The records of the zone or of one name, from a paged list: see [`pages::all`]. `read` also gets a
/// description of the read, for messages.
pub fn listed(
    zone: &str,
    name: Option<&str>,
    mut read: impl FnMut(&str, Page) -> Result<(usize, Vec<Record>), Error>,
) -> Result<Vec<Record>, Error> {
    let what = format!("reading the records of {}", name.unwrap_or(zone));
    let mut records = pages::all(&what, |page| read(&what, page))?;
    records.retain(|record| name.is_none_or(|name| record.key.name == name));
    Ok(records)
}

/// The name, relative to the zone, by which the DNS service should filter the records for [`listed`]. `None` for an
/// internationalized name. The service may expect another spelling of it, and its records would then look deleted.
pub fn name_filter<'a>(zone: &str, name: Option<&'a str>) -> Result<Option<&'a str>, Error> {
    let relative = name.map(|name| relative_name(name, zone)).transpose()?;
    Ok(relative.filter(|name| !is_international(name)))
}

/// Groups records into sets, in an order that does not depend on the service's. Records of other types
/// are left out.
pub fn sets<T: AsRef<str>>(records: Vec<Record>, types: &[T]) -> Vec<RecordSet> {
    let managed = |record: &&Record| holds(types, &record.key.rtype);
    let mut records: Vec<&Record> = records.iter().filter(managed).collect();
    sort(&mut records, by_key);
    records.chunk_by(|one, other| one.key == other.key).filter_map(set).collect()
}

/// The records that have this key, sorted by id.
pub fn of_key<'a>(records: &'a [Record], key: &RecordKey) -> Vec<&'a Record> {
    let mut found: Vec<&Record> = Vec::new();
    for record in records.iter().filter(|record| record.key == *key) {
        let place = found.partition_point(|other| other.id < record.id);
        found.insert(place, record);
    }
    found
}

/// The records of one key as a set, or `None` if there are none. Its handle lists the ids of all
/// records, duplicates included.
pub fn set(records: &[&Record]) -> Option<RecordSet> {
    let first = records.first()?;
    let ids: Vec<&str> = records.iter().map(|record| record.id.as_str()).collect();
    let (mut extras, mut attributes) = (String::new(), Vec::new());
    for record in records {
        if !record.extras.is_empty() {
            extras.push_str(&format!("{} {}\n", record.id, record.extras));
        }
        for (name, value) in &record.attributes {
            attributes.push(Attribute::new(&record.value.content, name, value));
        }
    }
    // Deduplicate the values, because some services store the same value twice.
    let mut values: Vec<RecordValue> = Vec::with_capacity(records.len());
    for record in records {
        if !values.contains(&record.value) {
            values.push(record.value.clone());
        }
    }
    // The records of a set can have different TTLs, so report the shortest. A change gives them all the same TTL.
    let ttl = records.iter().map(|record| record.ttl).min()?;
    let locked = records.iter().find_map(|record| record.locked.clone());
    let set = RecordSet::new(first.key.clone(), ttl, values);
    let set = RecordSet { handle: ids.join(","), extras, attributes, ..set };
    Some(set.restricted(locked.map(Restriction::Locked)))
}

/// Orders by name, type and line, with the default line first.
fn by_key(one: &Record, other: &Record) -> Ordering {
    fn parts(record: &Record) -> [&str; 6] {
        let key = &record.key;
        let default_first = if key.line == DEFAULT_LINE { "" } else { "-" };
        [&key.name, &key.rtype, default_first, &key.line, &key.set_id, &record.id]
    }
    parts(one).cmp(&parts(other))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn record(id: &str, name: &str, rtype: &str, line: &str) -> Record {
        Record {
            id: id.to_owned(),
            key: RecordKey::new(name.to_owned(), rtype.to_owned(), line),
            ttl: 600,
            value: RecordValue::new(id.to_owned()),
            locked: None,
            extras: String::new(),
            attributes: Vec::new(),
        }
    }

    #[test]
    fn records_of_one_key_are_one_set() {
        let records = vec![
            record("3", "www.example.com", "A", "CT"),
            Record { ttl: 60, ..record("2", "www.example.com", "A", "default") },
            record("4", "www.example.com", "REDIRECT", "default"),
            Record {
                extras: "remark eu".to_owned(),
                ..record("1", "www.example.com", "A", "default")
            },
            record("5", "example.com", "MX", "default"),
        ];
        let sets = sets(records, &["A", "MX"]);
        let shown: Vec<_> = sets
            .iter()
            .map(|set| (set.key.name.as_str(), set.key.line.as_str(), set.handle.as_str(), set.ttl))
            .collect();
        assert_eq!(
            shown,
            [
                ("example.com", "default", "5", 600),
                ("www.example.com", "default", "1,2", 60),
                ("www.example.com", "CT", "3", 600),
            ]
        );
        assert_eq!(sets[1].extras, "1 remark eu\n");
        assert_eq!(sets[2].extras, "");
    }

    #[test]
    fn records_that_are_equal_are_one_value() {
        let twin = |id: &str| Record {
            id: id.to_owned(),
            ..record("1", "www.example.com", "A", "default")
        };
        let sets = sets(vec![twin("2"), twin("1")], &["A"]);
        assert_eq!((sets[0].values.len(), sets[0].handle.as_str()), (1, "1,2"));
    }
}
