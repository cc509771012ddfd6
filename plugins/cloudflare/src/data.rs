//! Splits and joins the record contents that Cloudflare represents as structured `data`.

use portolan_plugin::{
    content::txt_octets,
    rdata::{Words, quote},
};
use serde::{Serialize, Serializer};
use serde_json::Value;

/// The field names in `data` for each record type, in zone file order. The last field takes the rest of the content.
/// The priority of URI records is outside `data`.
const PIECES: &[(&str, &[&str])] = &[
    ("CAA", &["flags", "tag", "value"]),
    ("CERT", &["type", "key_tag", "algorithm", "certificate"]),
    ("DNSKEY", &["flags", "protocol", "algorithm", "public_key"]),
    ("DS", &["key_tag", "algorithm", "digest_type", "digest"]),
    ("HTTPS", &["priority", "target", "value"]),
    (
        "LOC",
        &[
            "lat_degrees",
            "lat_minutes",
            "lat_seconds",
            "lat_direction",
            "long_degrees",
            "long_minutes",
            "long_seconds",
            "long_direction",
            "altitude",
            "size",
            "precision_horz",
            "precision_vert",
        ],
    ),
    ("NAPTR", &["order", "preference", "flags", "service", "regex", "replacement"]),
    ("SMIMEA", &["usage", "selector", "matching_type", "certificate"]),
    ("SRV", &["priority", "weight", "port", "target"]),
    ("SSHFP", &["algorithm", "type", "fingerprint"]),
    ("SVCB", &["priority", "target", "value"]),
    ("TLSA", &["usage", "selector", "matching_type", "certificate"]),
    ("URI", &["weight", "target"]),
];
/// The fields of `data` that are strings even if they contain only digits.
const TEXTS: &[&str] = &[
    "certificate",
    "digest",
    "fingerprint",
    "public_key",
    "replacement",
    "tag",
    "target",
    "value",
];

/// The named fields of a record's structured `data`.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Pieces(Vec<(&'static str, Piece)>);

#[derive(Clone, Debug, PartialEq, Serialize)]
#[serde(untagged)]
enum Piece {
    Whole(u32),
    Decimal(f64),
    Text(String),
}

impl Serialize for Pieces {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_map(self.0.iter().map(|(name, piece)| (name, piece)))
    }
}

fn names(rtype: &str) -> Option<&'static [&'static str]> {
    let found = PIECES.iter().find(|(known, _)| *known == rtype);
    found.map(|(_, names)| *names)
}

/// Splits a record's canonical content into the structured fields that Cloudflare expects. Returns `None` if Cloudflare
/// takes this type's content as one text. The error says why Cloudflare cannot store the content.
pub(crate) fn split(rtype: &str, content: &str) -> Result<Option<Pieces>, String> {
    let Some(names) = names(rtype) else {
        return Ok(None);
    };
    let wrong = || format!("`{content}` is not a canonical {rtype} content");
    let mut rest = content;
    let mut pieces = Vec::with_capacity(names.len());
    for (place, name) in names.iter().enumerate() {
        let mut words = Words::of(rest);
        let word = words.word()?.unwrap_or_default();
        let is_last = place + 1 == names.len();
        let word = if is_last { rest } else { word };
        // Only `value` may be empty, because an SVCB or HTTPS record may have no parameters.
        if word.is_empty() && *name != "value" {
            return Err(wrong());
        }
        rest = rest[word.len()..].trim_ascii_start();
        pieces.push((*name, piece(name, word)?));
    }
    Ok(Some(Pieces(pieces)))
}

fn piece(name: &str, word: &str) -> Result<Piece, String> {
    if word.starts_with('"') {
        let text = String::from_utf8(txt_octets(word)?);
        return text.map(Piece::Text).map_err(|_| format!("`{word}` is not UTF-8 text"));
    }
    let number = word.strip_suffix('m').unwrap_or(word);
    Ok(match (number.parse(), number.parse()) {
        _ if TEXTS.contains(&name) => Piece::Text(word.to_owned()),
        (Ok(whole), _) => Piece::Whole(whole),
        (_, Ok(decimal)) => Piece::Decimal(decimal),
        _ => Piece::Text(word.to_owned()),
    })
}

/// Builds a record's content text from the structured fields that Cloudflare returns. `None` if a field is missing.
pub(crate) fn join(rtype: &str, priority: Option<u16>, data: &Value) -> Option<String> {
    let mut content = match (rtype, priority) {
        ("URI", priority) => priority?.to_string(),
        _ => String::new(),
    };
    for name in names(rtype)? {
        let word = match data.get(name)? {
            Value::String(text) if is_quoted(rtype, name) => quote(text.as_bytes()),
            Value::String(text) => text.clone(),
            Value::Number(number) => number.to_string(),
            _ => return None,
        };
        if !content.is_empty() {
            content.push(' ');
        }
        content.push_str(&word);
    }
    Some(content)
}

/// Whether the part is a quoted string in the presentation format.
fn is_quoted(rtype: &str, name: &str) -> bool {
    match rtype {
        "CAA" => name == "value",
        "NAPTR" => matches!(name, "flags" | "service" | "regex"),
        "URI" => name == "target",
        _ => false,
    }
}

#[cfg(test)]
mod tests {
    use portolan_plugin::content::all::canonical;
    use serde_json::json;

    use super::*;

    #[test]
    fn contents_round_trip_through_structured_data() {
        for (rtype, content, expected) in [
            (
                "HTTPS",
                "1 . alpn=h2,h3 port=443",
                json!({ "priority": 1, "target": ".", "value": "alpn=h2,h3 port=443" }),
            ),
            ("SVCB", "0 a.example", json!({ "priority": 0, "target": "a.example", "value": "" })),
            (
                "TLSA",
                "3 1 1 0011",
                json!({ "usage": 3, "selector": 1, "matching_type": 1, "certificate": "0011" }),
            ),
            (
                "NAPTR",
                r#"100 10 "u" "E2U+sip" "!^.*$!sip:a\\1@b!" ."#,
                json!({ "order": 100, "preference": 10, "flags": "u", "service": "E2U+sip",
                        "regex": r"!^.*$!sip:a\1@b!", "replacement": "." }),
            ),
            (
                "LOC",
                "42 21 54.500 N 71 6 18.000 W -24.00m 1.00m 10000.00m 10.00m",
                json!({ "lat_degrees": 42, "lat_minutes": 21, "lat_seconds": 54.5, "lat_direction": "N",
                        "long_degrees": 71, "long_minutes": 6, "long_seconds": 18.0,
                        "long_direction": "W", "altitude": -24.0, "size": 1.0,
                        "precision_horz": 10000.0, "precision_vert": 10.0 }),
            ),
        ] {
            assert_eq!(canonical(rtype, content).as_deref(), Ok(content));
            let pieces = split(rtype, content).unwrap();
            let told = serde_json::to_value(pieces).unwrap();
            assert_eq!(told, expected);
            let joined = join(rtype, None, &told).unwrap();
            assert_eq!(canonical(rtype, &joined).as_deref(), Ok(content));
        }
        assert_eq!(split("A", "192.0.2.1"), Ok(None));
        assert!(split("SRV", "1 2 a.example").is_err());
        assert_eq!(join("SRV", None, &json!({ "port": 1 })), None);
    }
}
