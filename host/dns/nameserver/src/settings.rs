//! The settings of a binding of the provider `local`: the contents of its zones' SOA and NS
//! records.

use std::collections::BTreeMap;

use portolan_dns::{ConnectError, DomainName, LineCode, ZoneName};
use portolan_types::{Message, ToMessage as _, message};
use serde::Deserialize;
use serde_json::Value;

use crate::documents::Authority;
use crate::transfer_keys::KeySettings;
use crate::wire;

/// The settings of the provider `local`. All have defaults. Times are in seconds.
#[derive(Debug, Clone, PartialEq, Eq, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub(crate) struct Settings {
    /// The name servers of zones without NS records of their own, the primary first. A name without a dot is relative to the zone.
    ns: Vec<String>,
    /// The contact for the zones: a mail address, or an RNAME as in the SOA.
    contact: Option<String>,
    /// The codes of extra ISP lines for the embedded DNS server, besides the common ones. Spell them as in the files
    /// that assign networks to lines.
    pub(crate) lines: Vec<String>,
    /// The minimum serial of the zones. Set it when secondaries already have a later serial from another primary.
    pub(crate) serial: Option<u32>,
    /// The TSIG keys of secondaries, by the names of the credentials that hold their secrets.
    pub(crate) tsig: BTreeMap<String, KeySettings>,
    /// How often a secondary checks for a new serial.
    refresh: u32,
    /// How soon a secondary checks again if it got no response.
    retry: u32,
    /// How long a secondary serves a zone without reaching a primary.
    expire: u32,
    /// How long resolvers cache negative answers.
    minimum: u32,
    /// The TTL of the SOA and NS records.
    ttl: u32,
}

impl Default for Settings {
    /// The values of RIPE-203, with a shorter negative TTL so that new records are visible soon.
    fn default() -> Self {
        Self {
            ns: vec!["ns".to_owned()],
            contact: None,
            lines: Vec::new(),
            serial: None,
            tsig: BTreeMap::new(),
            refresh: 3_600,
            retry: 600,
            expire: 1_209_600,
            minimum: 60,
            ttl: 3_600,
        }
    }
}

impl Settings {
    /// Parses and checks settings. An error names the path of the wrong value.
    pub(crate) fn parse(settings: Value) -> Result<Self, ConnectError> {
        let settings: Self = serde_path_to_error::deserialize(settings).map_err(|error| {
            let at = match error.path().to_string() {
                root if root == "." => "settings".to_owned(),
                path => format!("settings.{path}"),
            };
            wrong(at, error.into_inner().to_message())
        })?;
        settings.check()?;
        Ok(settings)
    }

    fn check(&self) -> Result<(), ConnectError> {
        if self.ns.is_empty() {
            let message = message!(
                "local-empty-name",
                "is empty; name at least one name server, such as `ns1.example.com`"
            );
            return Err(wrong("settings.ns".to_owned(), message.to_owned()));
        }
        for (index, server) in self.ns.iter().enumerate() {
            let at = format!("settings.ns[{index}]");
            let name =
                DomainName::parse_plain(server).map_err(|reason| wrong(at.clone(), reason.0))?;
            if name.as_str().starts_with('*') {
                return Err(wrong(
                    at,
                    message!("local-wildcard-not-host", "`{server}` is a wildcard, not a host"),
                ));
            }
        }
        for (index, line) in self.lines.iter().enumerate() {
            let at = format!("settings.lines[{index}]");
            LineCode::parse(line).map_err(|reason| wrong(at, reason.0))?;
        }
        if let Some(contact) = &self.contact {
            rname(contact).map_err(|reason| wrong("settings.contact".to_owned(), reason))?;
        }
        let times = [
            ("refresh", self.refresh),
            ("retry", self.retry),
            ("expire", self.expire),
            ("minimum", self.minimum),
            ("ttl", self.ttl),
        ];
        match times.iter().find(|(_, time)| !(1..1 << 31).contains(time)) {
            Some((name, time)) => Err(wrong(
                format!("settings.{name}"),
                message!("local-is-write-to-seconds", "is {time}; write 1 to 2147483647 seconds"),
            )),
            None => Ok(()),
        }
    }

    /// The SOA and NS contents for one zone.
    pub(crate) fn authority(&self, zone: &ZoneName) -> Result<Authority, Message> {
        let server = |written: &String| match written.contains('.') {
            true => DomainName::parse(written),
            // Fall back to the zone's own name if it is too long to have a name below it.
            false => DomainName::parse(&format!("{written}.{zone}"))
                .or_else(|_| DomainName::parse(zone.as_str())),
        };
        let contact = match &self.contact {
            Some(contact) => rname(contact)?,
            None => format!("hostmaster.{zone}"),
        };
        Ok(Authority {
            ns: self.ns.iter().map(server).collect::<Result<_, _>>()?,
            contact,
            refresh: self.refresh,
            retry: self.retry,
            expire: self.expire,
            minimum: self.minimum,
            ttl: self.ttl,
        })
    }
}

/// The RNAME for a mail address: dots before the `@` are escaped (RFC 1035 §8).
fn rname(contact: &str) -> Result<String, Message> {
    let spelled = match contact.split_once('@') {
        Some((person, domain)) => {
            let domain = DomainName::parse(domain)?;
            format!("{}.{domain}", person.replace('.', "\\."))
        }
        None => contact.trim_end_matches('.').to_owned(),
    };
    match wire::name(&spelled) {
        Ok(name) if name.iter().count() > 1 => Ok(spelled),
        _ => Err(message!(
            "local-not-mail-address",
            "`{contact}` is not a mail address; write `hostmaster@example.com`"
        )),
    }
}

pub(crate) fn wrong(at: String, message: Message) -> ConnectError {
    ConnectError::Refused { at, message }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn settings_determine_the_soa_and_ns_records() {
        let zone = ZoneName::parse("example.com").unwrap();
        let authority = |settings| Settings::parse(settings).unwrap().authority(&zone).unwrap();
        let plain = authority(json!({}));
        assert_eq!(plain.ns[0].as_str(), "ns.example.com");
        assert_eq!(plain.contact, "hostmaster.example.com");

        let full = authority(json!({
            "ns": ["ns1", "NS.example.net."], "contact": "first.last@example.org", "minimum": 5
        }));
        let servers: Vec<&str> = full.ns.iter().map(DomainName::as_str).collect();
        assert_eq!(servers, ["ns1.example.com", "ns.example.net"]);
        assert_eq!(full.contact, "first\\.last.example.org");
        assert_eq!((full.minimum, full.refresh), (5, 3_600));
    }

    #[test]
    fn invalid_setting_is_refused_with_its_path() {
        let cases = [
            (json!({"ns": []}), "settings.ns: is empty"),
            (json!({"ns": ["a", "b c"]}), "settings.ns[1]: `b c`"),
            (json!({"ns": ["*.example.com"]}), "settings.ns[0]: "),
            (json!({"ns": [1]}), "settings.ns[0]: invalid type"),
            (json!({"contact": "nobody"}), "settings.contact: `nobody`"),
            (json!({"contact": "a@b c"}), "settings.contact: `b c`"),
            (json!({"retry": 0}), "settings.retry: is 0"),
            (json!({"lines": ["a b"]}), "settings.lines[0]: `a b`"),
            (json!({"ttl": 2_147_483_648_u32}), "settings.ttl: is 2147483648"),
            (json!({"serials": 1}), "settings.serials: unknown field"),
            (json!({"serial": -1}), "settings.serial: invalid value"),
        ];
        for (settings, words) in cases {
            let error = Settings::parse(settings.clone()).unwrap_err().to_string();
            assert!(error.starts_with(words), "{settings}: {error}");
        }
    }
}
