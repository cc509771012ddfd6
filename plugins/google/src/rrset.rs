//! Converts record sets between Google's JSON and the SDK's form.

use portolan_plugin::attributes::Restriction;
use portolan_plugin::{
    content::all::with_dots,
    dns::{RecordKey, RecordSet, RecordValue},
    names::{with_dot, without_dot},
    rdata::{as_written, canonical},
    sets::DEFAULT_LINE,
};
use serde_json::{Value, json};

pub(crate) const TYPES: [&str; 16] = [
    "A", "AAAA", "CAA", "CNAME", "DS", "HTTPS", "MX", "NAPTR", "NS", "PTR", "SPF", "SRV", "SSHFP",
    "SVCB", "TLSA", "TXT",
];

pub(crate) fn name(rrset: &Value) -> String {
    without_dot(rrset["name"].as_str().unwrap_or_default())
}

/// Converts a Google record set to the SDK's form. `None` if its type is unsupported, or if it has a routing policy
/// instead of values.
pub(crate) fn read(rrset: &Value) -> Option<RecordSet> {
    let rtype = rrset["type"].as_str().filter(|it| TYPES.contains(it))?;
    let mut values = Vec::new();
    for text in rrset["rrdatas"].as_array()?.iter().filter_map(Value::as_str) {
        let content = canonical(rtype, text, &as_written).unwrap_or_else(|_| text.to_owned());
        let value = RecordValue::new(content);
        if !values.contains(&value) {
            values.push(value);
        }
    }
    let key = RecordKey::new(name(rrset), rtype.to_owned(), DEFAULT_LINE);
    let ttl = u32::try_from(rrset["ttl"].as_u64().unwrap_or(0)).ok()?;
    (!values.is_empty()).then(|| RecordSet::new(key, ttl, values))
}

/// Converts a Cloud DNS record set for the result of reading a zone. A set with a routing policy is included, because
/// clients do get answers from it. It is marked as restricted and has no values.
pub(crate) fn shown(rrset: &Value) -> Option<RecordSet> {
    if rrset["routingPolicy"].is_null() {
        return read(rrset);
    }
    let rtype = rrset["type"].as_str().filter(|it| TYPES.contains(it))?;
    let key = RecordKey::new(name(rrset), rtype.to_owned(), DEFAULT_LINE);
    let set =
        RecordSet::new(key, u32::try_from(rrset["ttl"].as_u64().unwrap_or(0)).ok()?, Vec::new());
    Some(set.restricted(Some(Restriction::Alias("has a routing policy of Cloud DNS".into()))))
}

pub(crate) fn write(set: &RecordSet) -> Value {
    let RecordKey { name, rtype, .. } = &set.key;
    let values = set.values.iter().map(|it| with_dots(rtype, &it.content));
    let values: Vec<String> = values.collect();
    json!({"name": with_dot(name), "type": rtype, "ttl": set.ttl, "rrdatas": values})
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn other_spellings_read_as_canonical_content() {
        let contents = |rtype: &str, values: &[&str]| {
            let set = read(&json!({"name": "A.example.com.", "type": rtype, "rrdatas": values}))?;
            assert_eq!((&*set.key.name, set.ttl), ("a.example.com", 0));
            Some(Vec::from_iter(set.values.into_iter().map(|it| it.content)))
        };
        assert_eq!(contents("TXT", &["v=spf1 -all"]).unwrap(), [r#""v=spf1" "-all""#]);
        assert_eq!(contents("AAAA", &["2001:DB8:0::1", "2001:db8::1"]).unwrap(), ["2001:db8::1"]);
        assert_eq!(contents("SOA", &["a. b. 1 2 3 4 5"]), None);
        assert_eq!(contents("A", &[]), None);
    }
}
