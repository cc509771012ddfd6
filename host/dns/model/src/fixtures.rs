//! Builds record sets of the zone `example.com` from short texts, for the tests of this crate and of its dependents.

#![allow(clippy::unwrap_used, reason = "helpers of tests fail like tests")]

use crate::names::{DomainName, LineCode, RecordType, SetId, Ttl, ZoneName};
use crate::plan::Desired;
use crate::record::{RecordData, RecordKey, RecordSet, RecordValue};

/// The test zone `example.com`.
pub fn zone() -> ZoneName {
    ZoneName::parse("example.com").unwrap()
}

/// Parses a record key from a name, a type and an optional line: `www A`, `www A CT`, `@ NS`.
pub fn key(text: &str) -> RecordKey {
    let words: Vec<&str> = text.split(' ').collect();
    RecordKey {
        name: DomainName::in_zone(words[0], &zone()).unwrap(),
        rtype: RecordType::parse(words[1]).unwrap(),
        line: LineCode::parse(words.get(2).unwrap_or(&"default")).unwrap(),
        set_id: SetId::none(),
    }
}

/// Record data with this TTL and these values, all of them enabled and without weights.
pub fn data(ttl: u32, contents: &[&str]) -> RecordData {
    let value = |content: &&str| RecordValue::plain((*content).to_owned());
    RecordData { ttl, values: contents.iter().map(value).collect() }
}

/// A set as a provider has it, with a TTL of 300 seconds.
pub fn set(text: &str, contents: &[&str]) -> RecordSet {
    RecordSet::desired(key(text), data(300, contents))
}

/// A desired record set with these contents and a TTL of 300 seconds.
pub fn desired(text: &str, contents: &[&str]) -> Desired {
    Desired::new(key(text), Ttl::new(300).unwrap(), data(300, contents).values)
}
