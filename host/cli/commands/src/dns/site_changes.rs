//! The flags of `portolan site set`, and the site fields that they change.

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
    /// A domain name whose manually defined records may become unreachable when the site is down; the flags replace the
    /// whole list
    #[arg(long = "own-name", value_name = "NAME|none", value_delimiter = ',', value_parser = own_name)]
    own_names: Vec<Value>,
    /// The differences from other sites' web servers to accept, by the ids from `portolan site check`; replaces the
    /// list
    #[arg(long = "accept-differences", value_name = "ID,...|none", value_delimiter = ',')]
    accepted_differences: Vec<String>,
    /// A line that the site serves, with its priority (the lowest first); the flags replace the whole list, so give one
    /// for each line
    #[arg(long = "line", value_name = "LINE[:PRIORITY]|none", value_parser = line)]
    lines: Vec<Value>,
    /// The site's rank for taking over the lines of other sites (the lowest first); none for never
    #[arg(long, value_name = "N|none", value_parser = number)]
    fallback: Option<Value>,
    /// The site's IPv4 addresses; via:INTERFACE or via:ADDRESS to detect them through one uplink; push if its router
    /// sends them; or {"detect":[...]}
    #[arg(long, value_name = "IP,...|via:UPLINK|push|JSON|none", value_parser = ipv4)]
    ipv4: Option<Value>,
    /// The site's IPv6 addresses; via:INTERFACE or via:ADDRESS to detect them through one uplink; push if its router
    /// sends them; or {"detect":[...]}
    #[arg(long, value_name = "IP,...|via:UPLINK|push|JSON|none", value_parser = ipv6)]
    ipv6: Option<Value>,
    /// A host name to use instead of addresses, such as that of a CDN, a WAF or a load balancer
    #[arg(long, value_name = "NAME|none", value_parser = host)]
    host: Option<Value>,
    /// Whether to publish the addresses of --host even where a CNAME would be possible [default: false]
    #[arg(long, value_name = "true|false", hide_possible_values = true)]
    host_flatten: Option<bool>,
    /// Whether --host may resolve to private addresses [default: false]
    #[arg(long, value_name = "true|false", hide_possible_values = true)]
    host_allow_private: Option<bool>,
    /// The address for health checks, if it differs from the site's published addresses
    #[arg(long, value_name = "IP|none", value_parser = address)]
    check_address: Option<Value>,
    /// How many addresses of a family must be healthy for the site to serve that family [default: 1]
    #[arg(long, value_name = "N|none", value_parser = number)]
    min_healthy: Option<Value>,
    /// The site's weight when several sites serve a line at the same time
    #[arg(long, value_name = "N|none", value_parser = number)]
    weight: Option<Value>,
}

impl SiteChanges {
    /// The site fields that these flags change.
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

/// Collects the values of a repeated flag into a list, skipping `none`. None if the flag was not given.
fn list(flags: Vec<Value>) -> Option<Value> {
    (!flags.is_empty()).then(|| flags.into_iter().filter(|it| !it.is_null()).collect())
}

/// Parses an ISP line with an optional priority: `CT` or `CT:10`. A provider's own line codes may contain a colon, so
/// only a number after the last colon is a priority.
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

/// Parses a domain name, or `none`.
fn own_name(text: &str) -> Result<Value, String> {
    match text {
        NONE => Ok(Value::Null),
        name => Ok(json!(portolan_dns::DomainName::parse(name)?)),
    }
}

/// Parses a number, or `none`.
pub(super) fn number(text: &str) -> Result<Value, String> {
    match text {
        NONE => Ok(Value::Null),
        number => match number.parse::<u32>() {
            Ok(number) => Ok(number.into()),
            Err(error) => Err(format!("{error}; write a number or none")),
        },
    }
}

/// Parses an IP address, or `none`.
fn address(text: &str) -> Result<Value, String> {
    match text {
        NONE => Ok(Value::Null),
        address => match address.parse::<IpAddr>() {
            Ok(address) => Ok(address.to_string().into()),
            Err(error) => Err(format!("{error}; write an address or none")),
        },
    }
}

/// Parses a host name, or `none`.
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

/// Parses `--ipv4` or `--ipv6`: addresses of that family, a way to detect them, or `none`.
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
    fn lines_parse_with_priorities_and_addresses_must_match_the_family() {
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
    fn only_the_given_site_fields_are_changed() {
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
