//! Converts record sets to and from Azure's JSON, where each type has its own property and each part of a record its
//! own field.

use portolan_plugin::attributes::{AttributeValue, Restriction};
use portolan_plugin::{
    content::{canonical, txt_strings},
    dns::{RecordKey, RecordSet, RecordValue},
    names::{absolute, without_dot},
    rdata::quote,
    sets::DEFAULT_LINE,
};
use serde_json::{Value, json};

/// A record type, its JSON property, and a record's fields in zone file order. All fields but the last are numbers,
/// except the tag of CAA.
type Layout = (&'static str, &'static str, &'static [&'static str]);

pub(crate) const TYPES: [Layout; 9] = [
    ("A", "ARecords", &["ipv4Address"]),
    ("AAAA", "AAAARecords", &["ipv6Address"]),
    ("CAA", "caaRecords", &["flags", "tag", "value"]),
    ("CNAME", "CNAMERecord", &["cname"]),
    ("MX", "MXRecords", &["preference", "exchange"]),
    ("NS", "NSRecords", &["nsdname"]),
    ("PTR", "PTRRecords", &["ptrdname"]),
    ("SRV", "SRVRecords", &["priority", "weight", "port", "target"]),
    ("TXT", "TXTRecords", &["value"]),
];

/// The most records in a set of TXT.
pub(crate) const MAX_TEXTS: u32 = 400;
/// The most records in a set of any type other than TXT.
const MAX_RECORDS: usize = 20;

/// Whether the set follows an Azure resource, such as a public address or a Traffic Manager.
pub(crate) fn is_alias(set: &Value) -> bool {
    set["properties"]["targetResource"]["id"].is_string()
}

/// Converts an Azure record set to the SDK's form. `None` if its type is unsupported, or if it is empty and not an
/// alias.
pub(crate) fn read(zone: &str, set: &Value) -> Option<RecordSet> {
    let (_, rtype) = set["type"].as_str()?.rsplit_once('/')?;
    let (rtype, property, fields) = TYPES.iter().find(|it| it.0 == rtype)?;
    let records = match &set["properties"][property] {
        Value::Array(records) => records.as_slice(),
        only => std::slice::from_ref(only),
    };
    let mut values = Vec::new();
    for record in records {
        let words = fields.iter().map(|field| word(rtype, field, &record[field]));
        let Some(words) = words.collect::<Option<Vec<String>>>() else {
            continue;
        };
        let text = words.join(" ");
        let value = RecordValue::new(canonical(rtype, &text).unwrap_or(text));
        if !values.contains(&value) {
            values.push(value);
        }
    }
    let name = absolute(&without_dot(set["name"].as_str()?), zone);
    let key = RecordKey::new(name, (*rtype).to_owned(), DEFAULT_LINE);
    let ttl = u32::try_from(set["properties"]["TTL"].as_u64()?).ok()?;
    let metadata = set["properties"]["metadata"].as_object().into_iter().flatten();
    let metadata =
        metadata.map(|(name, value)| format!("{name}={}", value.as_str().unwrap_or_default()));
    let alias = set["properties"]["targetResource"]["id"].as_str();
    (!values.is_empty() || alias.is_some()).then(|| {
        RecordSet::new(key, ttl, values)
            .with_shared_attribute("metadata", &AttributeValue::Texts(metadata.collect()))
            .restricted(alias.map(|id| Restriction::Alias(format!("is an alias of {id}"))))
    })
}

/// Formats one field of a record as in a zone file.
fn word(rtype: &str, field: &str, value: &Value) -> Option<String> {
    let quoted = |text: &str| quote(text.as_bytes());
    Some(match value {
        Value::Array(strings) => {
            Vec::from_iter(strings.iter().filter_map(Value::as_str).map(quoted)).join(" ")
        }
        Value::String(text) if (rtype, field) == ("CAA", "value") => quoted(text),
        Value::String(text) => text.clone(),
        number => number.as_u64()?.to_string(),
    })
}

/// Converts a canonical record set to the JSON `properties` of Azure's API, or says why Azure cannot store the set.
pub(crate) fn properties(set: &RecordSet) -> Result<Value, String> {
    let layout = TYPES.iter().find(|it| it.0 == set.key.rtype);
    let &(rtype, property, fields) = layout.ok_or("Azure does not have this type")?;
    if rtype != "TXT" && set.values.len() > MAX_RECORDS {
        return Err(format!("Azure holds at most {MAX_RECORDS} values in such a set"));
    }
    let records = set.values.iter().map(|it| record(rtype, fields, &it.content));
    let mut records = records.collect::<Result<Vec<Value>, String>>()?;
    let records = match rtype {
        "CNAME" => records.pop().unwrap_or_default(),
        _ => records.into(),
    };
    let mut properties = json!({"TTL": set.ttl, property: records});
    if let Some(metadata) = set.shared_attribute("metadata") {
        properties["metadata"] = json!({});
        for entry in metadata.into_texts() {
            let (name, value) = entry
                .split_once('=')
                .filter(|(name, _)| properties["metadata"].get(name).is_none())
                .ok_or("each entry of `metadata` is name=value, each name once")?;
            properties["metadata"][name] = value.into();
        }
    }
    Ok(properties)
}

fn record(rtype: &str, fields: &[&str], content: &str) -> Result<Value, String> {
    if matches!((rtype, content), ("MX", "0 .") | ("TXT", "\"\"")) {
        return Err(format!("Azure does not take the value `{content}`"));
    }
    let mut record = json!({});
    for (&field, word) in fields.iter().zip(content.splitn(fields.len(), ' ')) {
        record[field] = match (rtype, field) {
            ("TXT", _) => texts(word)?.into(),
            ("CAA", "value") => texts(word)?.concat().into(),
            (_, "flags" | "preference" | "priority" | "weight" | "port") => {
                word.parse::<u16>().ok().into()
            }
            _ => word.into(),
        };
    }
    Ok(record)
}

/// Splits quoted TXT content into strings. Only printable ASCII is accepted, because the API does not specify which
/// bytes it serves for other characters.
fn texts(quoted: &str) -> Result<Vec<String>, String> {
    let text = |octets: Vec<u8>| match octets.iter().all(|it| (b' '..=b'~').contains(it)) {
        true => Ok(octets.into_iter().map(char::from).collect()),
        false => Err(format!("{quoted} has other characters than printable ASCII")),
    };
    txt_strings(quoted)?.into_iter().map(text).collect()
}

#[cfg(test)]
mod tests {
    use portolan_plugin::testing::set;

    use super::*;

    #[test]
    fn unsupported_values_are_refused_before_sending() {
        let numbers: Vec<String> = (1..=21).map(|it| format!("192.0.2.{it}")).collect();
        let addresses: Vec<&str> = numbers.iter().map(String::as_str).collect();
        let written = |rtype, contents: &[&str]| properties(&set("example.com", rtype, contents));
        assert!(written("A", &addresses[..20]).is_ok());
        for (rtype, contents, reason) in [
            ("A", &addresses[..], "at most 20"),
            ("MX", &["0 ."], "`0 .`"),
            ("TXT", &["\"\""], "does not take"),
            ("TXT", &[r#""a\009b""#], "printable ASCII"),
        ] {
            let refused = written(rtype, contents).unwrap_err();
            assert!(refused.contains(reason), "{refused}");
        }
    }

    #[test]
    fn a_caa_value_keeps_its_spaces() {
        let wanted = set("example.com", "CAA", &["128 issue \"ca.example; account=7\""]);
        let properties = properties(&wanted).unwrap();
        assert_eq!(
            properties["caaRecords"],
            json!([{"flags": 128, "tag": "issue", "value": "ca.example; account=7"}])
        );
        let listed = json!({"name": "@", "type": "Microsoft.Network/dnszones/CAA", "properties": properties});
        assert_eq!(read("example.com", &listed), Some(wanted));
    }
}
