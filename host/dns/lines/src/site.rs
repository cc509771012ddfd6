//! A site: a place with public addresses that serves the clients of some ISP lines.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::net::IpAddr;

use portolan_dns::{DomainName, Family, InvalidField, LineCode, SiteCode};
use portolan_health::{Check, Detection, validate_methods};
use portolan_types::{Document, MemberId, Message, ToMessage, message};
use schemars::JsonSchema;
use serde::de::value::{MapAccessDeserializer, StringDeserializer};
use serde::de::{self, MapAccess, SeqAccess, Visitor};
use serde::{Deserialize, Deserializer, Serialize};

use crate::host::SiteHost;

/// A site's default priority: for an ISP line that is configured without one, and for taking over other sites' lines
/// (`fallback`).
pub const STANDARD_PRIORITY: u32 = 100;
/// The most addresses of one family at a site. More would not fit into one DNS answer.
const MAX_ADDRESSES: usize = 16;
/// The limit of `other_members`: far more members than a group has at one site.
const MAX_OTHER_MEMBERS: usize = 64;
/// The limit of `own_names`. A wildcard covers a whole subdomain, so few entries are needed.
const MAX_OWN_NAMES: usize = 256;
const MAX_ACCEPTED: usize = 256;
const MAX_ID_BYTES: usize = 32;

/// A site, as operators configure it and as it is stored.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Site {
    /// The site's code, by which everything else refers to it.
    pub code: SiteCode,
    /// The site's display name. Defaults to the code.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub name: String,
    /// The member of the group at this site. It detects the site's addresses. A site without a check is up while
    /// its member is alive, unless its uplink is down. A member with several uplinks has a site for each.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub member: Option<MemberId>,
    /// The other members that run at this site. They matter only for predicting what the loss of the site would do, and
    /// for evacuating it.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub other_members: BTreeSet<MemberId>,
    /// The names of operator-defined DNS records that may become unreachable when this site is lost. `*.sh.example.com`
    /// stands for all names below it. The prediction of the site's loss reports a risk for every other such record that
    /// points to the site.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub own_names: BTreeSet<DomainName>,
    /// The differences between this site's web servers and those of other sites that the operator accepts as harmless,
    /// by the IDs under which they are reported.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub accepted_differences: BTreeSet<String>,
    /// The ISP lines whose clients the site serves.
    #[serde(default)]
    pub lines: Vec<SiteLine>,
    /// The site's rank as a fallback for ISP lines whose own sites cannot serve them. The site with the lowest number
    /// takes over first. `null` if the site never takes over a line.
    #[serde(default = "readiness")]
    pub fallback: Option<u32>,
    /// The site's addresses, by family.
    #[serde(default, deserialize_with = "by_family")]
    #[schemars(extend("propertyNames" = {"enum": ["ipv4", "ipv6"]}))]
    pub addresses: BTreeMap<Family, Addresses>,
    /// A host name that the site has in place of `addresses`, such as that of a CDN, a WAF or a load balancer.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub host: Option<SiteHost>,
    /// The address that health checks probe, if it differs from the addresses in the site's records.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub check_address: Option<IpAddr>,
    /// The health check of the site as a whole. Without one, a site with a member is up as long as that
    /// member is alive, and any other site counts as up.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub check: Option<Check>,
    /// How many addresses of a family must be healthy. With fewer, the site is down for that family. A family
    /// that has fewer addresses needs all of them. Defaults to 1.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub min_healthy: Option<usize>,
    /// The site's weight where several sites serve a line at the same time.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub weight: Option<u32>,
    /// Whether health checks decide if the site is used, or an operator has drained it or forced its state.
    #[serde(default, skip_serializing_if = "Intent::is_auto")]
    pub intent: Intent,
}

fn readiness() -> Option<u32> {
    Some(STANDARD_PRIORITY)
}

/// Deserializes a map by address family. The keys are read as strings first, because an error's path would show `?` for
/// a key that is read as an enum.
fn by_family<'de, D: Deserializer<'de>>(map: D) -> Result<BTreeMap<Family, Addresses>, D::Error> {
    let mut families = BTreeMap::new();
    for (name, addresses) in BTreeMap::<String, Addresses>::deserialize(map)? {
        let family = Family::deserialize(StringDeserializer::<D::Error>::new(name))?;
        families.insert(family, addresses);
    }
    Ok(families)
}

/// An ISP line that a site serves.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(from = "LineSpec")]
pub struct SiteLine {
    /// The code of the ISP line, such as `CT`.
    pub line: LineCode,
    /// The site with the lowest number serves the ISP line. Among equal numbers, the site's code decides.
    pub priority: u32,
}

/// A line as a request gives it: `"CT"` or `{"line": "CT", "priority": 10}`.
#[derive(Deserialize, JsonSchema)]
#[serde(untagged, expecting = "a line's code, or {\"line\": \"CT\", \"priority\": 10}")]
enum LineSpec {
    Code(LineCode),
    Full { line: LineCode, priority: u32 },
}

impl From<LineSpec> for SiteLine {
    fn from(spec: LineSpec) -> Self {
        match spec {
            LineSpec::Code(line) => Self { line, priority: STANDARD_PRIORITY },
            LineSpec::Full { line, priority } => Self { line, priority },
        }
    }
}

/// Where a site's addresses of one family come from.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, JsonSchema)]
#[serde(untagged)]
pub enum Addresses {
    /// Fixed addresses that the operator has entered.
    Fixed(Vec<IpAddr>),
    /// The site's member detects the addresses, or its router pushes them.
    Detected(Detected),
}

impl<'de> Deserialize<'de> for Addresses {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        struct Either;
        impl<'de> Visitor<'de> for Either {
            type Value = Addresses;

            fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                f.write_str("a list of addresses, or {\"detect\": [...]}")
            }

            fn visit_seq<A: SeqAccess<'de>>(self, mut list: A) -> Result<Addresses, A::Error> {
                let mut addresses = Vec::new();
                while let Some(text) = list.next_element::<String>()? {
                    let address = text.parse();
                    let address = address.map_err(|_| {
                        de::Error::custom(message!(
                            "line-is-not-an-address",
                            "`{text}` is not an address"
                        ))
                    })?;
                    addresses.push(address);
                }
                Ok(Addresses::Fixed(addresses))
            }

            fn visit_map<A: MapAccess<'de>>(self, map: A) -> Result<Addresses, A::Error> {
                let detected = Detected::deserialize(MapAccessDeserializer::new(map));
                detected.map(Addresses::Detected)
            }
        }
        deserializer.deserialize_any(Either)
    }
}

/// The known addresses of sites.
pub type SiteAddresses = BTreeMap<(SiteCode, Family), Vec<IpAddr>>;

/// How a site's addresses of one family are detected.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Detected {
    /// The detection methods. They are tried in this order until one finds an address.
    pub detect: Vec<Detection>,
}

/// Whether health checks decide if a site is used, or an operator has drained it or forced its state.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub enum Intent {
    /// The site is used while it is healthy.
    #[default]
    Auto,
    /// The site gives up each of its ISP lines that another site can serve.
    Draining,
    /// The site counts as up, whatever its checks say.
    ForcedUp,
    /// The site counts as down, whatever its checks say.
    ForcedDown,
}

impl Intent {
    fn is_auto(&self) -> bool {
        *self == Self::Auto
    }
}

impl ToMessage for Intent {
    fn to_message(&self) -> Message {
        match self {
            Self::Auto => Message::word("auto"),
            Self::Draining => Message::word("draining"),
            Self::ForcedUp => message!("line-forced-up", "forced up"),
            Self::ForcedDown => message!("line-forced-down", "forced down"),
        }
    }
}

portolan_types::display_message!(Intent);

impl Document for Site {}

impl Site {
    /// Whether the site's health is monitored: by its own check, or through the liveness of its member.
    pub fn is_checked(&self) -> bool {
        self.check.is_some() || self.member.is_some()
    }

    /// The priority with which the site serves an ISP line. `None` if it is not configured for the line.
    pub fn priority(&self, line: &LineCode) -> Option<u32> {
        let mut lines = self.lines.iter();
        lines.find(|own| own.line == *line).map(|own| own.priority)
    }

    /// The site's addresses of a family that the operator has entered. Empty if they are detected.
    pub fn fixed(&self, family: Family) -> &[IpAddr] {
        match self.addresses.get(&family) {
            Some(Addresses::Fixed(addresses)) => addresses,
            Some(Addresses::Detected(_)) | None => &[],
        }
    }

    /// How many addresses of a family must be healthy.
    pub fn needs_healthy(&self) -> usize {
        self.min_healthy.unwrap_or(1)
    }

    /// Whether the site's addresses of a family are detected, or resolved from its host name.
    pub fn detects(&self, family: Family) -> bool {
        self.host.is_some() || matches!(self.addresses.get(&family), Some(Addresses::Detected(_)))
    }

    /// The address families in which the site's addresses are detected automatically, each with its detection methods.
    pub fn detections(&self) -> impl Iterator<Item = (Family, &[Detection])> {
        let families = self.addresses.iter();
        families.filter_map(|(family, addresses)| match addresses {
            Addresses::Detected(detected) => Some((*family, detected.detect.as_slice())),
            Addresses::Fixed(_) => None,
        })
    }

    /// Validates the site's fields.
    pub fn check(&self) -> Result<(), InvalidField> {
        for (index, own) in self.lines.iter().enumerate() {
            own.line
                .check_spelling()
                .map_err(|sentence| InvalidField::new(format!("lines[{index}]"), sentence))?;
            if self.lines[..index].iter().any(|other| other.line == own.line) {
                let sentence =
                    message!("line-is-listed", "the line {line} is listed twice", line = own.line);
                return Err(InvalidField::new(format!("lines[{index}]"), sentence));
            }
        }
        if let Some(host) = &self.host {
            host.check(self)?;
        }
        for (family, addresses) in &self.addresses {
            check_addresses(*family, addresses)
                .map_err(|error| error.within(&format!("addresses.{family}")))?;
        }
        if self.member.is_none() && crate::uplinks::detected_by_member(self).next().is_some() {
            let sentence = message!(
                "line-detected-only-member-site-can",
                "are to be detected, which only a member at the site can do; give `member`"
            );
            return Err(InvalidField::new("addresses", sentence));
        }
        if !(1..=MAX_ADDRESSES).contains(&self.needs_healthy()) {
            let sentence = message!(
                "line-is-write-to",
                "is {needs_healthy}; write 1 to {MAX_ADDRESSES}",
                needs_healthy = self.needs_healthy()
            );
            return Err(InvalidField::new("min_healthy", sentence));
        }
        if self.other_members.len() > MAX_OTHER_MEMBERS {
            let count = self.other_members.len();
            let sentence = message!(
                "line-has-entries-most-is-count-max-other-members",
                "has {count} entries; the most is {MAX_OTHER_MEMBERS}"
            );
            return Err(InvalidField::new("other_members", sentence));
        }
        if self.own_names.len() > MAX_OWN_NAMES {
            let count = self.own_names.len();
            let sentence = message!(
                "line-has-entries-the-most-is",
                "has {count} entries; the most is {MAX_OWN_NAMES}"
            );
            return Err(InvalidField::new("own_names", sentence));
        }
        let is_id = |it: &String| {
            it.len() <= MAX_ID_BYTES
                && it.contains('-')
                && it.bytes().all(|it| it.is_ascii_alphanumeric() || it == b'-')
        };
        if self.accepted_differences.len() > MAX_ACCEPTED
            || !self.accepted_differences.iter().all(is_id)
        {
            return Err(InvalidField::new(
                "accepted_differences",
                message!(
                    "line-bad-differences",
                    "must be at most {MAX_ACCEPTED} ids such as `title-3fa9c1`, as `portolan site check` shows them"
                ),
            ));
        }
        if self.weight == Some(0) {
            let sentence = message!(
                "line-serve-nobody-drain",
                "is 0, which would serve nobody; drain the site instead"
            );
            return Err(InvalidField::new("weight", sentence));
        }
        if let Some(check) = &self.check {
            check.validate().map_err(|error| error.within("check."))?;
            let nowhere = self.check_address.is_none() && self.addresses.is_empty();
            if nowhere && self.host.is_none() {
                let sentence = message!(
                    "line-no-address-go-give-addresses",
                    "has no address to go to; give `addresses` or `check_address`"
                );
                return Err(InvalidField::new("check", sentence));
            }
        }
        Ok(())
    }
}

fn check_addresses(family: Family, addresses: &Addresses) -> Result<(), InvalidField> {
    let addresses = match addresses {
        Addresses::Fixed(addresses) => addresses,
        Addresses::Detected(Detected { detect }) => {
            return validate_methods(family, detect).map_err(|error| error.within(".detect"));
        }
    };
    if addresses.len() > MAX_ADDRESSES {
        let sentence =
            message!("line-more-than-addresses", "has more than {MAX_ADDRESSES} addresses");
        return Err(InvalidField::new(String::new(), sentence));
    }
    for (index, address) in addresses.iter().enumerate() {
        let wrong = if Family::of(*address) != family {
            message!("line-is-not-address", "{address} is not an {family} address")
        } else if address.is_unspecified() || address.is_multicast() {
            message!("line-not-address-server", "{address} is not the address of a server")
        } else if addresses[..index].contains(address) {
            message!("line-is-listed-twice", "{address} is listed twice")
        } else {
            continue;
        };
        return Err(InvalidField::new(format!("[{index}]"), wrong));
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;

    fn site(body: Value) -> Result<Site, (String, String)> {
        let site: Site =
            serde_json::from_value(body).map_err(|e| (String::new(), e.to_string()))?;
        site.check().map(|()| site).map_err(|it| (it.at, it.message.to_string()))
    }

    #[test]
    fn a_site_is_read_in_both_spellings_of_lines() {
        let site = site(json!({
            "code": "sh", "name": "Shanghai", "member": 1,
            "lines": ["default", {"line": "CT", "priority": 10}],
            "addresses": {"ipv4": ["203.0.113.10"], "ipv6": ["2001:db8::1"]},
        }))
        .unwrap();
        let line = |code| LineCode::parse(code).unwrap();
        assert_eq!(site.priority(&line("CT")), Some(10));
        assert_eq!(site.priority(&line("default")), Some(STANDARD_PRIORITY));
        assert_eq!(site.priority(&line("CU")), None);
        assert_eq!(site.fallback, Some(STANDARD_PRIORITY));
        let kept = serde_json::to_value(&site).unwrap();
        assert_eq!(serde_json::from_value::<Site>(kept).unwrap(), site);
    }

    #[test]
    fn invalid_site_is_refused_with_its_field() {
        let cases = [
            (json!({"code": "a b"}), "", "cannot be a site's code"),
            (json!({"code": "a", "lines": ["CT", "CT"]}), "lines[1]", "twice"),
            (
                json!({"code": "a", "addresses": {"ipv4": ["::1"]}}),
                "addresses.ipv4[0]",
                "not an ipv4",
            ),
            (
                json!({"code": "a", "addresses": {"ipv4": ["0.0.0.0"]}}),
                "addresses.ipv4[0]",
                "not the address of a server",
            ),
            (json!({"code": "a", "weight": 0}), "weight", "drain"),
            (json!({"code": "a", "min_healthy": 0}), "min_healthy", "1 to 16"),
            (
                json!({"code": "a", "addresses": {"ipv4": ["192.0.2.300"]}}),
                "",
                "`192.0.2.300` is not an address",
            ),
            (json!({"code": "a", "lines": ["ct"]}), "lines[0]", "`CT`"),
            (json!({"code": "a", "lines": ["CT:x"]}), "lines[0]", "a priority is a number"),
            (json!({"code": "a", "colour": "red"}), "", "colour"),
        ];
        for (body, at, words) in cases {
            let (found, sentence) = site(body.clone()).unwrap_err();
            assert_eq!(found, at, "{body}");
            assert!(sentence.contains(words), "{body}: {sentence}");
        }
    }
}
