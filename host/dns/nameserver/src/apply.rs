//! Applies changes to the embedded server's record sets, one after another, and decides the outcome of each. Pure.

use std::collections::BTreeMap;

use hickory_proto::rr::{Name, Record};
use hickory_proto::serialize::binary::BinEncodable;
use portolan_dns::{
    Change, Outcome, ProviderError, RecordData, RecordKey, RecordSet, ZoneName, at_name, canonical,
};
use portolan_types::{Message, Revision, message};

use crate::wire;

/// The most values of one record set.
pub(crate) const MAX_VALUES: u32 = 256;
/// The most bytes that the records of one set may take in a message of 65,535 bytes. The rest is
/// for the question, an OPT record and the CNAMEs that lead to the set.
const MAX_SET_BYTES: usize = 60_000;

/// A record set in the store, with its revision.
#[derive(Debug, Clone, PartialEq)]
pub(crate) struct StoredSet {
    pub(crate) data: RecordData,
    /// The revision that last wrote the set; `None` if the current transaction writes it.
    pub(crate) modified: Option<Revision>,
}

/// DNS record sets by key: the sets that a transaction changes, and the existing sets that the changes are checked
/// against for conflicts.
pub(crate) type Sets = BTreeMap<RecordKey, StoredSet>;

/// Returns the handle of a record set: an opaque version ID, made from the store revision that last wrote the set.
pub(crate) fn handle(modified: Revision) -> String {
    modified.to_string()
}

/// Decides the outcome of one requested change of a record set, and applies it to `sets`.
pub(crate) fn decide(
    zone: &ZoneName,
    sets: &mut Sets,
    change: &Change,
) -> Result<Outcome, ProviderError> {
    let key = &change.key;
    let after = change.after.as_ref();
    let after = after.map(|set| normal(zone, set)).transpose()?;
    let current = sets.get(key);
    if current.map(|it| &it.data) == after.as_ref().map(|set| &set.data) {
        return Ok(Outcome::Already);
    }
    let revision = current.and_then(|it| it.modified);
    let as_read = match &change.before {
        Some(before) => revision.is_some_and(|revision| handle(revision) == before.handle),
        None => current.is_none(),
    };
    if !as_read {
        return Ok(Outcome::Stale);
    }
    match after {
        None => {
            sets.remove(key);
        }
        Some(set) => {
            let mut others = at_name(sets, &key.name);
            if let Some((other, _)) = others.find(|(other, _)| clash(key, other)) {
                return Err(ProviderError::Conflict(message!(
                    "local-cname-cannot-share-name-other",
                    "{key}: a CNAME cannot share its name with other records, and {other} exists"
                )));
            }
            drop(others);
            let current = StoredSet { data: set.data, modified: None };
            sets.insert(key.clone(), current);
        }
    }
    Ok(Outcome::Applied)
}

/// Whether two record sets of a name exclude each other: one is a CNAME and they are on the same ISP line. A delegation
/// and a DNAME count for all lines.
pub(crate) fn clash(one: &RecordKey, other: &RecordKey) -> bool {
    let cuts = [one, other].iter().any(|it| it.rtype.is("NS") || it.rtype.is("DNAME"));
    one != other
        && (one.line == other.line || cuts)
        && (one.rtype.is("CNAME") || other.rtype.is("CNAME"))
}

/// A record set in the form in which the embedded server stores it, or why it cannot be written.
pub(crate) fn normal(zone: &ZoneName, set: &RecordSet) -> Result<RecordSet, ProviderError> {
    check_key(zone, &set.key)?;
    let mut normal = set.clone();
    for value in &mut normal.data.values {
        value.content = canonical(&set.key.rtype, &value.content)
            .map_err(|reason| invalid(&set.key, reason.0))?;
    }
    normal.data.values.sort();
    check_values(&normal).map_err(|reason| invalid(&set.key, reason))?;
    // The embedded server stores neither comments nor extras.
    normal.comment = None;
    normal.extras = String::new();
    Ok(normal)
}

fn check_key(zone: &ZoneName, key: &RecordKey) -> Result<(), ProviderError> {
    if wire::wire_type(&key.rtype).is_none() {
        return Err(ProviderError::Unsupported(message!(
            "local-dns-server-not-serve-records",
            "{key}: the dns server does not serve {rtype} records",
            rtype = key.rtype
        )));
    }
    if !key.name.is_within(zone) {
        return Err(invalid(
            key,
            message!("local-not-within-zone", "is not within the zone {zone}"),
        ));
    }
    let at_apex = key.name.is_apex(zone);
    let reason = match key.rtype.as_str() {
        "NS" if !key.line.is_default() => message!(
            "local-delegation-same-all-lines",
            "a delegation is the same on all lines; use `default`"
        ),
        "NS" if key.name.as_str().starts_with('*') => {
            message!("local-wildcard-cannot-delegated", "a wildcard cannot be delegated")
        }
        "DNAME" | "DNSKEY" if !key.line.is_default() || !key.set_id.is_none() => {
            message!(
                "local-same-all-clients",
                "is the same for all clients; use the line `default`, and no set id"
            )
        }
        "DNAME" if key.name.as_str().starts_with('*') => {
            message!("local-wildcard-cannot-dname", "a wildcard cannot have a DNAME")
        }
        "CNAME" if at_apex => message!(
            "local-zone-own-name-cannot-cname",
            "the zone's own name cannot be a CNAME: it has an SOA"
        ),
        _ => return Ok(()),
    };
    Err(invalid(key, reason.to_owned()))
}

fn check_values(set: &RecordSet) -> Result<(), Message> {
    let values = &set.data.values;
    if values.is_empty() {
        return Err(message!("local-has-no-values", "has no values"));
    }
    let most = if set.key.rtype.is("CNAME") || set.key.rtype.is("DNAME") {
        1
    } else {
        MAX_VALUES as usize
    };
    if values.len() > most {
        return Err(message!(
            "local-values-more-than",
            "has {count} values, more than {most}",
            count = values.len()
        ));
    }
    if set.data.contents().len() < values.len() {
        return Err(message!("local-has-value-twice", "has a value twice"));
    }
    let bytes = records(set)?.iter().try_fold(0, |sum, record| {
        let bytes = record.to_bytes().map_err(Message::verbatim)?;
        Ok::<usize, Message>(sum + bytes.len())
    })?;
    match bytes > MAX_SET_BYTES {
        true => Err(message!(
            "local-bytes-more-than-message-can",
            "has {bytes} bytes, more than a message can hold ({MAX_SET_BYTES})"
        )),
        false => Ok(()),
    }
}

/// Converts a record set to DNS records, only to measure their encoded size. They get the one-byte root name as their
/// owner, which approximates the short compressed names of a real response.
fn records(set: &RecordSet) -> Result<Vec<Record>, Message> {
    let record = |content: &str| {
        let data = wire::rdata(&set.key.rtype, content).map_err(Message::verbatim)?;
        Ok(Record::from_rdata(Name::root(), set.data.ttl, data))
    };
    let values = set.data.values.iter();
    values.map(|value| record(&value.content)).collect()
}

fn invalid(key: &RecordKey, reason: Message) -> ProviderError {
    ProviderError::Invalid(message!("{key}: {reason}"))
}
