//! What `portolan site set` changes, and how its flags say it.

use std::net::IpAddr;

use clap::Args;
use portolan_dns::{DomainName, Family, LineCode};
use serde_json::{Value, json};

use super::check::CheckFlags;
use crate::resource::{Fields, given};

/// The value that clears a field.
pub(super) const NONE: &str = "none";

/// The fields of a site. Those that are not given stay the same.
#[derive(Debug, Default, Args)]
pub struct SiteChanges {
    /// A name for people to read
    #[arg(long)]
    name: Option<String>,
    /// The id of the group's member at the site
    #[arg(long, value_name = "ID|none", value_parser = number)]
    member: Option<Value>,
    /// Another member at the site, for forecasts and evacuations; the flags replace the whole list
    #[arg(long = "other-member", value_name = "ID|none", value_delimiter = ',', value_parser = number)]
    other_members: Vec<Value>,
    /// A name whose fixed records may go down with the site; the flags replace the whole list
    #[arg(long = "own-name", value_name = "NAME|none", value_delimiter = ',', value_parser = own_name)]
    own_names: Vec<Value>,
    /// How its web servers may differ from those of other sites, by the ids that `portolan site check` shows; replaces the list
    #[arg(long = "accept-differences", value_name = "ID,...|none", value_delimiter = ',')]
    accepted_differences: Vec<String>,
    /// A line that it serves, with its priority (the lowest first); the flags replace the whole list, so give
    /// one for each line
    #[arg(long = "line", value_name = "LINE[:PRIORITY]|none", value_parser = line)]
    lines: Vec<Value>,
    /// Its turn when a line of another site needs a new owner (the lowest first); none for never
    #[arg(long, value_name = "N|none", value_parser = number)]
    fallback: Option<Value>,
    /// Its IPv4 addresses; via:INTERFACE or via:ADDRESS to detect them through one uplink; push if its router sends
    /// them; or {"detect":[...]}
    #[arg(long, value_name = "IP,...|via:UPLINK|push|JSON|none", value_parser = ipv4)]
    ipv4: Option<Value>,
    /// Its IPv6 addresses; via:INTERFACE or via:ADDRESS to detect them through one uplink; push if its router sends
    /// them; or {"detect":[...]}
    #[arg(long, value_name = "IP,...|via:UPLINK|push|JSON|none", value_parser = ipv6)]
    ipv6: Option<Value>,
    /// Its host name, in place of addresses: that of a CDN, a WAF or a balancer
    #[arg(long, value_name = "NAME|none", value_parser = host)]
    host: Option<Value>,
    /// Whether its lines get the addresses of the host even where they could get a CNAME [default: false]
    #[arg(long, value_name = "true|false", hide_possible_values = true)]
    host_flatten: Option<bool>,
    /// Whether the host may have private addresses [default: false]
    #[arg(long, value_name = "true|false", hide_possible_values = true)]
    host_allow_private: Option<bool>,
    /// The address for health checks, if not the addresses in its records
    #[arg(long, value_name = "IP|none", value_parser = address)]
    check_address: Option<Value>,
    /// How many addresses of a family must be healthy for the site to serve that family [default: 1]
    #[arg(long, value_name = "N|none", value_parser = number)]
    min_healthy: Option<Value>,
    /// Its weight when several sites serve a line at the same time
    #[arg(long, value_name = "N|none", value_parser = number)]
    weight: Option<Value>,
}

impl SiteChanges {
    /// The changes by field.
    pub(super) fn fields(self, check: CheckFlags) -> Fields {
        let addresses = given([("ipv4", self.ipv4), ("ipv6", self.ipv6)]);
        let addresses = (!addresses.is_empty()).then(|| addresses.into());
        let host = given([
            ("name", self.host),
            ("flatten", self.host_flatten.map(Value::from)),
            ("allow_private", self.host_allow_private.map(Value::from)),
        ]);
        let host = match host.get("name") {
            Some(Value::Null) => Some(Value::Null),
            _ => (!host.is_empty()).then(|| host.into()),
        };
        let mut changes = given([
            ("host", host),
            ("name", self.name.map(Value::from)),
            ("member", self.member),
            ("other_members", list(self.other_members)),
            ("own_names", list(self.own_names)),
            (
                "accepted_differences",
                list(
                    self.accepted_differences
                        .into_iter()
                        .map(|it| (it != "none").then_some(it).into())
                        .collect(),
                ),
            ),
            ("lines", list(self.lines)),
            ("fallback", self.fallback),
            ("check_address", self.check_address),
            ("min_healthy", self.min_healthy),
            ("weight", self.weight),
            ("addresses", addresses),
        ]);
        check.add_to(&mut changes);
        changes
    }
}

/// `none` among the flags adds no item.
fn list(flags: Vec<Value>) -> Option<Value> {
    (!flags.is_empty()).then(|| flags.into_iter().filter(|it| !it.is_null()).collect())
}

/// `CT`, or `CT:10`. A provider's own codes may hold a colon, so only a number after the last one is a
/// priority.
pub(super) fn line(text: &str) -> Result<Value, String> {
    if text == NONE {
        return Ok(Value::Null);
    }
    let parts = text.rsplit_once(':');
    let priority = parts.and_then(|(code, number)| Some((code, number.parse::<u32>().ok()?)));
    match priority {
        Some((code, priority)) => Ok(json!({"line": LineCode::parse(code)?, "priority": priority})),
        None => Ok(json!(LineCode::parse(text)?)),
    }
}

/// A domain name, or `none`.
fn own_name(text: &str) -> Result<Value, String> {
    match text {
        NONE => Ok(Value::Null),
        name => Ok(json!(portolan_dns::DomainName::parse(name)?)),
    }
}

/// A number, or `none`.
pub(super) fn number(text: &str) -> Result<Value, String> {
    match text {
        NONE => Ok(Value::Null),
        number => match number.parse::<u32>() {
            Ok(number) => Ok(number.into()),
            Err(error) => Err(format!("{error}; write a number or none")),
        },
    }
}

/// An address, or `none`.
fn address(text: &str) -> Result<Value, String> {
    match text {
        NONE => Ok(Value::Null),
        address => match address.parse::<IpAddr>() {
            Ok(address) => Ok(address.to_string().into()),
            Err(error) => Err(format!("{error}; write an address or none")),
        },
    }
}

/// A host name, or `none`.
fn host(text: &str) -> Result<Value, String> {
    match text {
        NONE => Ok(Value::Null),
        name => Ok(json!(DomainName::parse(name)?)),
    }
}

fn ipv4(text: &str) -> Result<Value, String> {
    addresses(Family::Ipv4, text)
}

fn ipv6(text: &str) -> Result<Value, String> {
    addresses(Family::Ipv6, text)
}

/// Addresses of one family, the way to detect them, or `none`.
fn addresses(family: Family, text: &str) -> Result<Value, String> {
    if text == NONE {
        return Ok(Value::Null);
    }
    if text == "push" {
        return Ok(json!({"detect": [{"method": "push"}]}));
    }
    if let Some(via) = text.strip_prefix("via:") {
        let methods = ["sources", "dns"].map(|method| json!({"method": method, "via": via}));
        return Ok(json!({"detect": methods}));
    }
    if text.starts_with('{') {
        return serde_json::from_str(text).map_err(|error| format!("not JSON: {error}"));
    }
    let one = |text: &str| match text.trim().parse::<IpAddr>() {
        Ok(address) if Family::of(address) == family => Ok(address.to_string().into()),
        Ok(address) => Err(format!("{address} is not an {family} address")),
        Err(error) => Err(format!("{text:?}: {error}")),
    };
    let addresses: Vec<Value> = text.split(',').map(one).collect::<Result<_, String>>()?;
    Ok(addresses.into())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn lines_have_priorities_and_addresses_a_family() {
        assert_eq!(line("CT"), Ok(json!("CT")));
        assert_eq!(line("CT:10"), Ok(json!({"line": "CT", "priority": 10})));
        assert_eq!(line("a:b"), Ok(json!("a:b")));
        assert!(line("").is_err() && line("a b").is_err());
        let v4 = addresses(Family::Ipv4, "192.0.2.1, 192.0.2.2");
        assert_eq!(v4, Ok(json!(["192.0.2.1", "192.0.2.2"])));
        let wrong = addresses(Family::Ipv6, "192.0.2.1").unwrap_err();
        assert_eq!(wrong, "192.0.2.1 is not an ipv6 address");
        assert!(addresses(Family::Ipv4, "192.0.2.1,").is_err());
        let uplink = addresses(Family::Ipv4, "via:ppp0").unwrap();
        assert_eq!(uplink["detect"][1], json!({"method": "dns", "via": "ppp0"}));
        let found = addresses(Family::Ipv4, r#"{"detect": []}"#);
        assert_eq!(found, Ok(json!({"detect": []})));
    }

    #[test]
    fn only_what_was_given_is_changed() {
        assert_eq!(SiteChanges::default().fields(CheckFlags::default()), Fields::new());
        let changes = SiteChanges {
            lines: vec![line("CT:10").unwrap(), line("default").unwrap()],
            fallback: number(NONE).ok(),
            ipv6: addresses(Family::Ipv6, NONE).ok(),
            ..SiteChanges::default()
        };
        let expected = json!({"lines": [{"line": "CT", "priority": 10}, "default"],
                              "fallback": null, "addresses": {"ipv6": null}});
        assert_eq!(Value::from(changes.fields(CheckFlags::default())), expected);
        let changes = SiteChanges { lines: vec![Value::Null], ..SiteChanges::default() };
        let expected = json!({"lines": []});
        assert_eq!(Value::from(changes.fields(CheckFlags::default())), expected);
    }
}
