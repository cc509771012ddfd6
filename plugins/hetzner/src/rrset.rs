//! Translates record sets between the service's form and ours. Pure.

use std::collections::BTreeMap;

use portolan_plugin::attributes::{AttributeValue, Restriction};
use portolan_plugin::{
    content::all::{canonical_in, with_dots},
    dns::{Error, RecordKey, RecordSet, RecordValue},
    names::absolute,
    sets::DEFAULT_LINE,
};

use crate::api::{Record, RrSet};
use crate::failure::UNPROTECT;

/// All of the service's types except SOA, which the service manages itself.
pub(crate) const RECORD_TYPES: [&str; 15] = [
    "A", "AAAA", "CAA", "CNAME", "DS", "HINFO", "HTTPS", "MX", "NS", "PTR", "RP", "SRV", "SVCB",
    "TLSA", "TXT",
];

/// Converts a Hetzner record set to the SDK's form. `None` if it is empty or its type is unsupported. `default_ttl` is
/// the zone's TTL.
pub(crate) fn read(zone: &str, rrset: &RrSet, default_ttl: u32) -> Option<RecordSet> {
    if !RECORD_TYPES.contains(&rrset.rtype.as_str()) || rrset.records.is_empty() {
        return None;
    }
    let mut values: Vec<RecordValue> = Vec::with_capacity(rrset.records.len());
    for record in &rrset.records {
        let value = RecordValue::new(content(zone, &rrset.rtype, &record.value));
        // Deduplicate, because the service can store several spellings of the same value.
        if !values.contains(&value) {
            values.push(value);
        }
    }
    let name = absolute(&rrset.name, zone);
    let key = RecordKey::new(name, rrset.rtype.clone(), DEFAULT_LINE);
    let ttl = rrset.ttl.unwrap_or(default_ttl);
    let labels = rrset.labels.iter().map(|(name, value)| {
        if value.is_empty() { name.clone() } else { format!("{name}={value}") }
    });
    let mut set = RecordSet::new(key, ttl, values)
        .with_shared_attribute("labels", &AttributeValue::Texts(labels.collect()));
    for record in
        rrset.records.iter().filter(|it| it.comment.as_ref().is_some_and(|it| !it.is_empty()))
    {
        let content = content(zone, &rrset.rtype, &record.value);
        set = set.with_attribute(&content, "comment", &record.comment.clone().into());
    }
    Some(
        set.restricted(
            rrset
                .protection
                .change
                .then(|| Restriction::Locked(format!("is protected at Hetzner: {UNPROTECT}"))),
        ),
    )
}

/// Parses the desired set's attribute `labels`, whose entries are `name=value`. `None` if the set does not have that
/// attribute.
pub(crate) fn labels(wanted: &RecordSet) -> Option<BTreeMap<String, String>> {
    let mut all = BTreeMap::new();
    for entry in wanted.shared_attribute("labels")?.into_texts() {
        let (name, value) = entry.split_once('=').unwrap_or((&entry, ""));
        all.insert(name.to_owned(), value.to_owned());
    }
    Some(all)
}

/// Refuses labels that would not read back unchanged: a duplicate name, or `name=` with an empty value.
pub(crate) fn check_labels(wanted: &RecordSet) -> Result<(), Error> {
    let entries =
        wanted.shared_attribute("labels").map(AttributeValue::into_texts).unwrap_or_default();
    match entries.iter().any(|it| it.ends_with('='))
        || labels(wanted).is_some_and(|it| it.len() < entries.len())
    {
        true => Err(Error::Invalid("each label is `name` or `name=value`, each name once".into())),
        false => Ok(()),
    }
}

/// Whether the set has this key.
pub(crate) fn is(zone: &str, rrset: &RrSet, key: &RecordKey) -> bool {
    rrset.rtype == key.rtype && absolute(&rrset.name, zone) == key.name
}

/// The records to write for a desired set. `standing` are the existing records.
///
/// A write also replaces the records' comments. A value that stays keeps its comment. A new value inherits the comment
/// of a removed one, because people see a changed address as the same record.
pub(crate) fn records(zone: &str, wanted: &RecordSet, standing: &[Record]) -> Vec<Record> {
    let rtype = &wanted.key.rtype;
    let mut left: Vec<(String, &Record)> =
        standing.iter().map(|record| (content(zone, rtype, &record.value), record)).collect();
    let staying: Vec<Option<&Record>> = wanted
        .values
        .iter()
        .map(|value| {
            let place = left.iter().position(|(known, _)| *known == value.content)?;
            Some(left.remove(place).1)
        })
        .collect();
    let comment = |record: &Record| record.comment.clone().filter(|text| !text.is_empty());
    let mut going = left.into_iter().filter_map(|(_, record)| comment(record));
    let written = wanted.values.iter().zip(staying);
    written
        .map(|(value, staying)| Record {
            value: with_dots(rtype, &value.content),
            comment: wanted
                .attribute(&value.content, "comment")
                .map(AttributeValue::into_text)
                .or_else(|| match staying {
                    Some(record) => comment(record),
                    None => going.next(),
                }),
        })
        .collect()
}

/// A value in the canonical spelling. Names without a trailing dot are relative to the zone, as in zone
/// files.
fn content(zone: &str, rtype: &str, value: &str) -> String {
    let in_zone = |name: &str| match name.ends_with('.') {
        true => Ok(name.to_owned()),
        false => Ok(absolute(name, zone)),
    };
    canonical_in(rtype, value, &in_zone).unwrap_or_else(|_| value.trim_ascii().to_owned())
}

#[cfg(test)]
mod tests {
    use portolan_plugin::testing;

    use super::*;
    use crate::api::Protection;

    const ZONE: &str = "example.com";

    fn record(value: &str, comment: Option<&str>) -> Record {
        Record { value: value.to_owned(), comment: comment.map(str::to_owned) }
    }

    fn rrset(name: &str, rtype: &str, values: &[&str]) -> RrSet {
        RrSet {
            name: name.to_owned(),
            rtype: rtype.to_owned(),
            ttl: None,
            protection: Protection::default(),
            labels: Default::default(),
            records: values.iter().map(|value| record(value, None)).collect(),
        }
    }

    #[test]
    fn names_become_absolute_and_a_missing_ttl_is_the_zones() {
        let set = read(ZONE, &rrset("@", "MX", &["10 mail", "20 @", "30 Mx.Example.NET."]), 3600);
        let set = set.unwrap();
        assert_eq!((set.key.name.as_str(), set.ttl), ("example.com", 3600));
        let contents: Vec<&str> = set.values.iter().map(|v| v.content.as_str()).collect();
        assert_eq!(contents, ["10 mail.example.com", "20 example.com", "30 mx.example.net"]);
        let service = read(ZONE, &rrset("www", "HTTPS", &["1 web alpn=\"h2\"", "2 ."]), 60);
        let values = service.unwrap().values;
        assert_eq!(values[0].content, "1 web.example.com alpn=h2");
        assert_eq!(values[1].content, "2 .");
        let alias = read(ZONE, &rrset("www", "CNAME", &["web"]), 60).unwrap();
        assert_eq!(alias.values[0].content, "web.example.com");
        assert!(is(ZONE, &rrset("www", "CNAME", &["web"]), &alias.key));
    }

    #[test]
    fn other_types_are_left_out_and_equal_values_count_once() {
        assert_eq!(read(ZONE, &rrset("@", "SOA", &["a. b. 1 2 3 4 5"]), 60), None);
        assert_eq!(read(ZONE, &rrset("www", "A", &[]), 60), None);
        let twice = rrset("www", "AAAA", &["2001:db8::1", "2001:DB8:0::1"]);
        assert_eq!(read(ZONE, &twice, 60).unwrap().values.len(), 1);
    }

    #[test]
    fn comments_stay_with_their_values_or_pass_to_replacements() {
        let standing = [record("192.0.2.1", Some("first")), record("192.0.2.2", Some("second"))];
        let written = |contents: &[&str]| {
            let wanted = testing::set("www.example.com", "A", contents);
            let comment = |record: Record| record.comment.unwrap_or_default();
            let records = records(ZONE, &wanted, &standing);
            records.into_iter().map(comment).collect::<Vec<String>>()
        };
        assert_eq!(written(&["192.0.2.2", "192.0.2.1"]), ["second", "first"]);
        assert_eq!(written(&["192.0.2.9", "192.0.2.2"]), ["first", "second"]);
        assert_eq!(written(&["192.0.2.2"]), ["second"]);
        assert_eq!(written(&["192.0.2.1", "192.0.2.2", "192.0.2.3"]), ["first", "second", ""]);
    }

    #[test]
    fn host_names_are_written_with_a_trailing_dot() {
        let wanted = testing::set("www.example.com", "CNAME", &["web.example.net"]);
        assert_eq!(records(ZONE, &wanted, &[])[0].value, "web.example.net.");
    }
}
