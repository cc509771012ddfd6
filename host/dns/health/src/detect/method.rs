//! The methods that detect a site's address, as operators write them.

use std::collections::BTreeMap;
use std::fmt;
use std::net::Ipv6Addr;

use hickory_proto::rr::Name;
use portolan_dns::{Family, InvalidField};
use portolan_types::{Message, ToMessage, message};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use url::Url;

use super::admissible::admissible;
use super::interface::is_interface_name;
use super::uplink::Uplink;

/// How many external sources a detection method may list. It needs at least two, because two must agree on the address.
/// The upper limit bounds the time that asking them takes.
const SOURCES: std::ops::RangeInclusive<usize> = 2..=16;
/// The length of the network part in autoconfigured IPv6 addresses (RFC 4291 §2.5.4). Bits.
pub(super) const DEFAULT_PREFIX_LENGTH: u8 = 64;
const DNS_PORT: u16 = 53;

/// A method that detects a site's address of one family. A site has a list of them per family, and the first that finds
/// an address wins. The usual order is the interface first, then web pages that show the client's address (`sources`):
///
/// ```json
/// [{"method": "interface", "name": "eth0"},
///  {"method": "sources"}]
/// ```
///
/// Each address detection method accepts `"allow_private": true`. Then addresses that are not global count too, and the
/// web pages and name servers that are asked may themselves have such addresses. This is for private networks and
/// tests.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(tag = "method", rename_all = "lowercase")]
pub enum Detection {
    /// An address of one of the member's network interfaces.
    Interface(#[serde(deserialize_with = "portolan_types::object")] ByInterface),
    /// Web pages that show the client's address. Two must agree.
    Sources(#[serde(deserialize_with = "portolan_types::object")] BySources),
    /// Asks name servers that answer with the IP address from which the query came. Two of them must agree.
    Dns(#[serde(deserialize_with = "portolan_types::object")] ByDns),
    /// A command that prints the address.
    Command(#[serde(deserialize_with = "portolan_types::object")] ByCommand),
    /// The site's router pushes the address with the dyndns2 protocol. This method needs no member at the site, and
    /// must be the only one in its list.
    Push(#[serde(deserialize_with = "portolan_types::object")] ByPush),
}

/// Takes the address from a network interface of the member:
/// `{"method": "interface", "name": "eth0", "index": 0, "suffix": "::1234", "prefix_length": 64}`.
///
/// An interface's address counts only if it is global, and not temporary (RFC 8981), deprecated, tentative or
/// duplicate. Addresses of the newest IPv6 network come first, because the old network stops working when the uplink
/// reconnects. Within a network they are sorted by value.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct ByInterface {
    /// The interface's name.
    pub name: String,
    /// The index among the interface's usable addresses, from 0.
    #[serde(default, skip_serializing_if = "is_default")]
    pub index: usize,
    /// IPv6 only: the last bits of the address. If the interface has an address with this suffix, that address is used.
    /// Otherwise the suffix is appended to the prefix of the address at `index`. This lets a member publish another
    /// host in its network, behind a router whose prefix changes.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub suffix: Option<Ipv6Addr>,
    /// How many bits of the interface's address stay in front of a suffix. Defaults to 64.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub prefix_length: Option<u8>,
    /// Also accepts addresses that are not global. For private networks and tests.
    #[serde(default, skip_serializing_if = "is_default")]
    pub allow_private: bool,
}

/// Asks web pages that show the client's address:
/// `{"method": "sources", "urls": ["https://api.ipify.org", "https://4.ipw.cn"]}`.
///
/// The pages are requested two at a time, only over the address family being detected, until two agree. A page counts
/// if it contains exactly one address. Plain `http` is allowed: an attacker on the path would have to change two
/// answers in the same way.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct BySources {
    /// The URLs of pages that show the client's address. Defaults to a list of well-known ones.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub urls: Option<Vec<String>>,
    /// The uplink through which the pages are requested: an interface (`ppp0`), or a source address of the member.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(with = "Option<String>")]
    pub via: Option<Uplink>,
    /// Also accepts addresses that are not global, and pages served from such addresses. For private networks and
    /// tests.
    #[serde(default, skip_serializing_if = "is_default")]
    pub allow_private: bool,
}

/// Asks name servers that answer with the client's address:
/// `{"method": "dns", "resolvers": [{"server": "resolver1.opendns.com", "name": "myip.opendns.com"}]}`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct ByDns {
    /// The name servers. Defaults to those of OpenDNS, Google and Akamai.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub resolvers: Option<Vec<Reflector>>,
    /// The uplink through which the name servers are queried: an interface (`ppp0`), or a source address of the member.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(with = "Option<String>")]
    pub via: Option<Uplink>,
    /// Also accepts addresses that are not global, and name servers at such addresses. For private networks and tests.
    #[serde(default, skip_serializing_if = "is_default")]
    pub allow_private: bool,
}

/// A name server that answers with the client's address, and the query for it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Reflector {
    /// A host, or a host and port: `resolver1.opendns.com`, `192.0.2.1:5353`, `[2001:db8::1]:53`.
    pub server: String,
    /// The name to query.
    pub name: String,
    /// The type of the record in which the name server returns the client's own address.
    #[serde(default, skip_serializing_if = "is_default")]
    pub record: AddressRecord,
}

/// The type of the record in which a name server returns the client's own address.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
pub enum AddressRecord {
    /// A or AAAA, depending on the family.
    #[default]
    Address,
    /// A TXT record whose text is the address.
    Txt,
}

/// Runs a command that prints the address: `{"method": "command", "command": "router-address"}`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct ByCommand {
    /// The name of a command that the member's configuration enables. The environment variable
    /// `PORTOLAN_FAMILY` tells it the family, `ipv4` or `ipv6`. The command prints the addresses.
    pub command: String,
    /// The uplink that the command must use: an interface (`ppp0`), or a source address of the member. The command gets
    /// it in `PORTOLAN_VIA_INTERFACE` and `PORTOLAN_VIA_ADDRESS`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(with = "Option<String>")]
    pub via: Option<Uplink>,
    /// Also accepts addresses that are not global. For private networks and tests.
    #[serde(default, skip_serializing_if = "is_default")]
    pub allow_private: bool,
}

/// The site's router pushes the address with the dyndns2 protocol: `{"method": "push"}`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct ByPush {
    /// Also accepts addresses that are not global. For private networks and tests.
    #[serde(default, skip_serializing_if = "is_default")]
    pub allow_private: bool,
}

/// Checks a family's list of methods. The error is the path of the wrong field, such as `[1].urls[0]`, and a
/// message.
pub fn validate_methods(family: Family, methods: &[Detection]) -> Result<(), InvalidField> {
    let uplink = methods.iter().find_map(Detection::via);
    for (index, method) in methods.iter().enumerate() {
        if matches!(method, Detection::Push(_)) && methods.len() > 1 {
            return wrong(
                &format!("[{index}].method"),
                &message!(
                    "check-push-must-only-method",
                    "is `push`, which must be the only method"
                ),
            );
        }
        if let Some(uplink) = uplink
            && (method.goes_out() || method.via().is_some())
            && method.via() != Some(uplink)
        {
            let message = message!(
                "check-must-other-methods-could-find",
                "must be {uplink}, as in the other methods, or it could find the address of another uplink"
            );
            return wrong(&format!("[{index}].via"), &message);
        }
        method.validate(family).map_err(|error| error.within(&format!("[{index}].")))?;
    }
    Ok(())
}

impl Detection {
    /// The uplink that the method is bound to, if any.
    pub fn via(&self) -> Option<&Uplink> {
        match self {
            Self::Sources(BySources { via, .. })
            | Self::Dns(ByDns { via, .. })
            | Self::Command(ByCommand { via, .. }) => via.as_ref(),
            Self::Interface(_) | Self::Push(_) => None,
        }
    }

    /// Whether the method makes the member query external servers. Their answers show that the uplink works.
    pub fn goes_out(&self) -> bool {
        matches!(self, Self::Sources(_) | Self::Dns(_))
    }

    /// The options of the detection method `push` (the site's router reports the address), if that is the method in
    /// this list.
    pub fn pushed(methods: &[Self]) -> Option<&ByPush> {
        match methods {
            [Self::Push(by)] => Some(by),
            _ => None,
        }
    }

    /// Validates the method's values. The error has the path of the invalid field within the method, and a message.
    pub fn validate(&self, family: Family) -> Result<(), InvalidField> {
        if let Some(Uplink::Source(source)) = self.via()
            && (Family::of(*source) != family || admissible(*source, true).is_err())
        {
            return wrong(
                "via",
                &message!(
                    "check-cannot-source-connections",
                    "{source} cannot be the source of {family} connections"
                ),
            );
        }
        match self {
            Self::Push(_) => Ok(()),
            Self::Interface(by) => by.validate(family),
            Self::Sources(by) => by.validate(),
            Self::Dns(by) => by.validate(),
            Self::Command(by) => by.validate(),
        }
    }
}

impl ByInterface {
    fn validate(&self, family: Family) -> Result<(), InvalidField> {
        if !is_interface_name(&self.name) {
            return wrong(
                "name",
                &message!(
                    "check-not-interface-name-such-eth0",
                    "is not an interface's name, such as eth0"
                ),
            );
        }
        let Some(suffix) = self.suffix else {
            return match self.prefix_length {
                Some(_) => wrong(
                    "prefix_length",
                    &message!(
                        "check-goes-suffix-left-out",
                        "goes with a `suffix`, which is left out"
                    ),
                ),
                None => Ok(()),
            };
        };
        if family == Family::Ipv4 {
            return wrong(
                "suffix",
                &message!(
                    "check-ipv6-ipv4-address-taken",
                    "is for ipv6; an ipv4 address is taken as it is"
                ),
            );
        }
        let length = self.prefix_length();
        if !(1..=127).contains(&length) {
            return wrong("prefix_length", &message!("check-must-be-to", "must be 1 to 127"));
        }
        if suffix.is_unspecified() {
            return wrong(
                "suffix",
                &message!("check-all-zeros", "is all zeros; write the address's end: ::1234"),
            );
        }
        if suffix.to_bits() >> (128 - u32::from(length)) != 0 {
            let message = message!(
                "check-reaches-into-first-bits",
                "reaches into the first {length} bits; write the last ones alone: ::1234"
            );
            return wrong("suffix", &message);
        }
        Ok(())
    }

    pub(super) fn prefix_length(&self) -> u8 {
        self.prefix_length.unwrap_or(DEFAULT_PREFIX_LENGTH)
    }
}

impl BySources {
    fn validate(&self) -> Result<(), InvalidField> {
        let Some(urls) = &self.urls else {
            return Ok(());
        };
        enough("urls", urls.len())?;
        let mut origins = BTreeMap::new();
        for (index, text) in urls.iter().enumerate() {
            let at = format!("urls[{index}]");
            let url = Url::parse(text).map_err(|error| {
                InvalidField::new(&at, message!("check-is-not-url", "is not a URL: {error}"))
            })?;
            if !matches!(url.scheme(), "http" | "https") {
                return wrong(
                    &at,
                    &message!("check-neither-http-nor-https", "is neither http nor https"),
                );
            }
            let origin = url.origin().ascii_serialization();
            if let Some(first) = origins.insert(origin, index) {
                let message = message!(
                    "check-same-server-urls-two-different",
                    "has the same server as urls[{first}]; two different ones must agree"
                );
                return wrong(&at, &message);
            }
        }
        Ok(())
    }

    /// The URLs that are asked for this host's address: the configured ones, or else well-known ones for the address
    /// family. The well-known ones are run by independent operators, in China and elsewhere.
    pub(super) fn urls_for(&self, family: Family) -> Vec<String> {
        let well_known: &[&str] = match family {
            Family::Ipv4 => &[
                "https://api.ipify.org",
                "https://4.ipw.cn",
                "https://myip.ipip.net",
                "https://ip.3322.net",
            ],
            Family::Ipv6 => &["https://api64.ipify.org", "https://6.ipw.cn", "https://v6.ident.me"],
        };
        let well_known = || well_known.iter().map(|url| (*url).to_owned()).collect();
        self.urls.clone().unwrap_or_else(well_known)
    }
}

impl ByDns {
    fn validate(&self) -> Result<(), InvalidField> {
        let Some(resolvers) = &self.resolvers else {
            return Ok(());
        };
        enough("resolvers", resolvers.len())?;
        let mut servers = BTreeMap::new();
        for (index, reflector) in resolvers.iter().enumerate() {
            let at = |field: &str| format!("resolvers[{index}].{field}");
            let (host, port) = reflector
                .host_and_port()
                .map_err(|message| InvalidField::new(at("server"), message))?;
            Name::from_ascii(&reflector.name).map_err(|error| {
                InvalidField::new(
                    at("name"),
                    message!("check-is-not-name", "is not a name: {error}"),
                )
            })?;
            if reflector.name.is_empty() {
                return wrong(&at("name"), &message!("check-is-empty", "is empty"));
            }
            if let Some(first) = servers.insert((host.to_ascii_lowercase(), port), index) {
                let message = message!(
                    "check-same-resolvers-two-different-ones",
                    "is the same as in resolvers[{first}]; two different ones must agree"
                );
                return wrong(&at("server"), &message);
            }
        }
        Ok(())
    }

    pub(super) fn reflectors(&self) -> Vec<Reflector> {
        use AddressRecord::{Address, Txt};
        let well_known = || {
            [
                ("resolver1.opendns.com", "myip.opendns.com.", Address),
                ("ns1.google.com", "o-o.myaddr.l.google.com.", Txt),
                ("ns1-1.akamaitech.net", "whoami.akamai.net.", Address),
            ]
            .map(|(server, name, record)| Reflector {
                server: server.to_owned(),
                name: name.to_owned(),
                record,
            })
            .into()
        };
        self.resolvers.clone().unwrap_or_else(well_known)
    }
}

impl Reflector {
    /// Splits `server` into its host and port. The port defaults to 53.
    pub(super) fn host_and_port(&self) -> Result<(&str, u16), Message> {
        let text = self.server.as_str();
        let bad = || {
            message!(
                "check-not-host-host-port-such",
                "`{text}` is not a host or host:port, such as resolver1.opendns.com"
            )
        };
        let (host, port) = match text.strip_prefix('[') {
            Some(rest) => {
                let (host, port) = rest.split_once(']').ok_or_else(bad)?;
                let port = match port {
                    "" => None,
                    port => Some(port.strip_prefix(':').ok_or_else(bad)?),
                };
                (host, port)
            }
            None if text.matches(':').count() > 1 => (text, None),
            None => match text.split_once(':') {
                Some((host, port)) => (host, Some(port)),
                None => (text, None),
            },
        };
        if host.is_empty() || host.contains(char::is_whitespace) {
            return Err(bad());
        }
        match port {
            None => Ok((host, DNS_PORT)),
            Some(port) => Ok((host, port.parse().map_err(|_| bad())?)),
        }
    }
}

impl ByCommand {
    fn validate(&self) -> Result<(), InvalidField> {
        if self.command.is_empty() {
            return wrong(
                "command",
                &message!(
                    "check-empty-name",
                    "is empty; name one that the daemon's configuration enables"
                ),
            );
        }
        Ok(())
    }
}

impl ToMessage for Detection {
    fn to_message(&self) -> Message {
        let method = match self {
            Self::Interface(by) => message!("check-interface", "interface {name}", name = by.name),
            Self::Sources(_) => "sources".into(),
            Self::Dns(_) => "dns".into(),
            Self::Command(by) => message!("check-command", "command {name}", name = by.command),
            Self::Push(_) => "push".into(),
        };
        let Some(uplink) = self.via() else { return method };
        let via = message!("check-via", " via {uplink}");
        message!("{method}{via}")
    }
}

portolan_types::display_message!(Detection);

impl fmt::Display for Reflector {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} @{}", self.name.trim_end_matches('.'), self.server)
    }
}

fn enough(field: &str, count: usize) -> Result<(), InvalidField> {
    if SOURCES.contains(&count) {
        return Ok(());
    }
    let (least, most) = (SOURCES.start(), SOURCES.end());
    let message = message!(
        "check-holds-give-two-must-agree",
        "holds {count}; give {least} to {most}, for two must agree, or leave it out for well-known \
         ones"
    );
    wrong(field, &message)
}

fn wrong(field: &str, message: &Message) -> Result<(), InvalidField> {
    Err(InvalidField::new(field, message))
}

fn is_default<T: Default + PartialEq>(value: &T) -> bool {
    *value == T::default()
}

#[cfg(test)]
mod tests;
