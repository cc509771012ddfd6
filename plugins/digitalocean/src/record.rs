//! Converts records between DigitalOcean's JSON and the canonical content.

use portolan_plugin::{
    content::{txt_content, txt_octets},
    names::{absolute, with_dot},
    sets::DEFAULT_LINE,
    single::{DnsRecord, Facts},
};
use serde::{Deserialize, Serialize};

/// The supported record types. The service also returns the zone's SOA, which is not among them.
pub(crate) const TYPES: [&str; 8] = ["A", "AAAA", "CAA", "CNAME", "MX", "NS", "SRV", "TXT"];

/// The CAA tags that the service accepts.
const TAGS: [&str; 3] = ["issue", "issuewild", "iodef"];

/// The longest TXT value in presentation format, in octets. The service refuses more than 512, and counts quotation
/// marks, escapes and the spaces between strings in an undocumented way. DNSControl found that 509 octets pass (its
/// issue 370).
const MAX_TXT: usize = 509;

/// The TTL of records that have none of their own, in seconds.
const DEFAULT_TTL: u32 = 1_800;

/// The text that the service uses for the zone apex in a record's value.
const APEX: &str = "@";

/// A record as the service returns it.
#[derive(Clone, Debug, Deserialize)]
pub(crate) struct Record {
    id: u64,
    #[serde(rename = "type")]
    rtype: String,
    name: String,
    data: Option<String>,
    priority: Option<u32>,
    port: Option<u32>,
    ttl: Option<u32>,
    weight: Option<u32>,
    flags: Option<u32>,
    tag: Option<String>,
}

impl Record {
    pub(crate) fn seen(&self, zone: &str) -> DnsRecord {
        DnsRecord {
            id: self.id.to_string(),
            name: absolute(&self.name, zone),
            rtype: self.rtype.to_ascii_uppercase(),
            line: DEFAULT_LINE.to_owned(),
            ttl: self.ttl.unwrap_or(DEFAULT_TTL),
            content: self.content(zone),
            weight: None,
            paused: false,
            attributes: Vec::new(),
            facts: Facts::NONE,
        }
    }

    fn content(&self, zone: &str) -> String {
        let data = self.data.as_deref().unwrap_or_default();
        let host = if data == APEX { zone } else { data };
        let number = |number: Option<u32>| number.unwrap_or_default();
        let priority = number(self.priority);
        match self.rtype.as_str() {
            "CNAME" | "NS" => host.to_owned(),
            "MX" => format!("{priority} {host}"),
            "SRV" => {
                let (weight, port) = (number(self.weight), number(self.port));
                format!("{priority} {weight} {port} {host}")
            }
            "CAA" => {
                let tag = self.tag.as_deref().unwrap_or_default();
                format!(
                    "{} {tag} \"{}\"",
                    number(self.flags),
                    data.trim_end_matches('.').trim_matches('"')
                )
            }
            _ => data.to_owned(),
        }
    }
}

/// A record to write. Every request contains every field, with null for those that the type does not
/// have.
#[derive(Debug, Default, PartialEq, Eq, Serialize)]
pub(crate) struct Written<'a> {
    #[serde(rename = "type")]
    rtype: &'a str,
    /// The record's name relative to the zone, or `@` for the apex.
    name: &'a str,
    data: String,
    priority: Option<u16>,
    port: Option<u16>,
    ttl: u32,
    weight: Option<u16>,
    flags: Option<u16>,
    tag: Option<&'a str>,
}

/// Converts a record's content from Portolan's canonical form to the form of DigitalOcean's API, or says why
/// DigitalOcean cannot store it.
pub(crate) fn write<'a>(
    rtype: &'a str,
    name: &'a str,
    ttl: u32,
    content: &'a str,
) -> Result<Written<'a>, String> {
    let mut written = Written { rtype, name, ttl, ..Written::default() };
    let parts: Vec<&str> = content.split(' ').collect();
    let number = |text: &str| text.parse().ok();
    match (rtype, parts.as_slice()) {
        ("CNAME" | "NS", [host]) => written.data = host_to_service(host)?,
        ("MX", [priority, host]) => {
            written.priority = number(priority);
            written.data = host_to_service(host)?;
        }
        ("SRV", [priority, weight, port, host]) => {
            written.priority = number(priority);
            written.weight = number(weight);
            written.port = number(port);
            // An SRV target may be a single dot, which means "not available at this domain" (RFC 2782). The API accepts
            // it for this type.
            written.data = with_dot(host);
        }
        ("CAA", [flags, tag, ..]) => {
            written.flags = number(flags);
            written.tag = Some(tag);
            let value = authority(tag, content)?;
            // An `iodef` value is an address for reports and not a host name, so it gets no dot.
            written.data = match *tag {
                "iodef" => value,
                _ => with_dot(&value),
            };
        }
        ("TXT", _) => written.data = txt_to_service(content)?,
        ("A" | "AAAA", _) => content.clone_into(&mut written.data),
        _ => return Err(format!("`{content}` is not a value of type {rtype}")),
    }
    Ok(written)
}

/// Host names are sent with a trailing dot and come back without it.
fn host_to_service(host: &str) -> Result<String, String> {
    match host {
        "." => Err("this service cannot hold the root as a host".to_owned()),
        host => Ok(with_dot(host)),
    }
}

/// Extracts the value of a CAA record, or says why DigitalOcean cannot store it. DigitalOcean treats the value like a
/// host name.
fn authority(tag: &str, content: &str) -> Result<String, String> {
    if !TAGS.contains(&tag) {
        return Err(format!("the tag `{tag}` is not one of {}", TAGS.join(", ")));
    }
    let quoted = content.splitn(3, ' ').last().unwrap_or_default();
    let value = String::from_utf8(txt_octets(quoted)?).unwrap_or_default();
    if value.ends_with('.') {
        return Err(format!("this service drops the last dot of {quoted}; leave it out"));
    }
    let fits = |byte: u8| byte.is_ascii_graphic() && !matches!(byte, b'"' | b'\\');
    if value.is_empty() || !value.bytes().all(fits) {
        return Err(format!(
            "this service takes no CAA value with spaces, quotation marks or backslashes, and no empty \
             one: {quoted}"
        ));
    }
    Ok(value)
}

/// Returns a TXT value unchanged, or an error if DigitalOcean might not store it exactly.
fn txt_to_service(text: &str) -> Result<String, String> {
    let octets = text.as_bytes();
    let refuse = |reason: &str| Err(format!("the TXT value `{text}` {reason}"));
    if octets.contains(&b'\\') {
        return refuse("has a backslash, which this service does not keep");
    }
    if !octets.iter().all(|byte| (b' '..=b'~').contains(byte)) {
        return refuse(
            "is not printable ASCII, and it is unknown whether this service keeps other characters",
        );
    }
    let length = txt_content(octets).len();
    if length > MAX_TXT {
        return refuse(&format!(
            "has {length} octets with its quotation marks, and this service takes {MAX_TXT}"
        ));
    }
    Ok(text.to_owned())
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    /// Simulates how the service stores a written record and returns it.
    fn stored(content: &str, written: &Written<'_>) -> Record {
        let mut json = serde_json::to_value(written).unwrap();
        json["id"] = 1.into();
        if written.rtype != "TXT" && written.data != "." {
            let data = written.data.trim_end_matches('.');
            json["data"] = if data == "example.com" { "@" } else { data }.into();
        }
        serde_json::from_value(json).unwrap_or_else(|error| panic!("{content}: {error}"))
    }

    #[test]
    fn record_contents_round_trip() {
        let longest = "x".repeat(504);
        for (rtype, content, data) in [
            ("A", "192.0.2.1", "192.0.2.1"),
            ("AAAA", "2001:db8::1", "2001:db8::1"),
            ("CNAME", "www.example.net", "www.example.net."),
            ("CNAME", "example.com", "example.com."),
            ("NS", "ns1.example.net", "ns1.example.net."),
            ("MX", "10 mail.example.com", "mail.example.com."),
            ("MX", "0 example.com", "example.com."),
            ("SRV", "1 2 443 host.example.com", "host.example.com."),
            ("SRV", "0 0 0 .", "."),
            ("CAA", "0 issue \"letsencrypt.org\"", "letsencrypt.org."),
            ("CAA", "128 issuewild \";\"", ";."),
            ("CAA", "0 iodef \"mailto:ca@example.com\"", "mailto:ca@example.com"),
            ("TXT", "say \"ah\"; + * %20 ", "say \"ah\"; + * %20 "),
            ("TXT", &longest, &longest),
        ] {
            let written = write(rtype, "www", 600, content).unwrap();
            assert_eq!(written.data, data);
            assert_eq!(stored(content, &written).content("example.com"), content);
        }
    }

    #[test]
    fn numbers_have_fields_of_their_own() {
        let written = write("SRV", "_sip._tcp", 60, "1 2 443 host.example.com").unwrap();
        let json = json!({
            "type": "SRV", "name": "_sip._tcp", "data": "host.example.com.", "priority": 1,
            "port": 443, "ttl": 60, "weight": 2, "flags": null, "tag": null,
        });
        assert_eq!(serde_json::to_value(&written).unwrap(), json);
    }

    #[test]
    fn unsupported_contents_are_refused() {
        let too_long = "x".repeat(505);
        for (rtype, content, reason) in [
            ("TXT", r"a\b", "backslash"),
            ("TXT", "é", "ASCII"),
            ("CAA", "0 issue \"ca.example.\"", "last dot"),
            ("TXT", too_long.as_str(), "510 octets"),
            ("MX", "0 .", "root"),
            ("CNAME", ".", "root"),
            ("CAA", "0 contactemail \"ca@example.com\"", "contactemail"),
            ("CAA", "0 issue \"ca.example; a=b\"", "spaces"),
            ("CAA", "0 issue \"\"", "spaces"),
        ] {
            let refused = write(rtype, "www", 600, content).unwrap_err();
            assert!(refused.contains(reason), "{content}: {refused}");
        }
    }

    #[test]
    fn an_unreadable_value_is_shown_as_it_is() {
        let record = json!({ "id": 7, "type": "A", "name": "@", "data": "pending", "ttl": 30 });
        let record: Record = serde_json::from_value(record).unwrap();
        let seen = record.seen("example.com");
        assert_eq!(seen.content, "pending");
        assert_eq!((seen.name.as_str(), seen.id.as_str()), ("example.com", "7"));
    }
}
