//! Parses a router's update in the dyndns2 protocol: `?hostname=home.example.com&myip=203.0.113.7`.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;

use portolan_dns::{DomainName, Family, InvalidField};
use portolan_types::{Message, ToMessage, message};
use url::form_urlencoded;

use super::admissible::admissible;
use super::method::ByPush;

/// The maximum length of an update's query string, in bytes.
const MAX_QUERY: usize = 8_192;
/// The protocol's limit for the names of one request.
const MAX_HOSTNAMES: usize = 20;
/// The most addresses of one family in an update: as many as an operator can give a site.
const MAX_ADDRESSES: usize = 16;

/// The parsed query string of a dyndns2 update.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct DyndnsUpdate {
    /// The host names in request order; each gets one line in the response. An entry is `None` if it is not a fully
    /// qualified name. There is at least one entry.
    pub hostnames: Vec<Option<DomainName>>,
    /// The addresses in the update, or else the caller's address.
    pub addresses: BTreeSet<IpAddr>,
}

/// Why a query string is not a valid dyndns2 update.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error, ToMessage)]
pub enum DyndnsError {
    /// The update names too many hosts. The dyndns2 protocol has a separate response code for this.
    #[error("hostname: has more than {MAX_HOSTNAMES} names")]
    #[message("check-hostname-more")]
    TooManyHosts,
    /// A parameter of the update is invalid.
    #[error("{0}")]
    Invalid(InvalidField),
}

impl DyndnsUpdate {
    /// Parses the query string of an update. Each parameter may be repeated, and may have several comma-separated
    /// values. Empty values and unused parameters (such as `system` and `mx`) are ignored; routers send an empty value
    /// for a family that they lack.
    pub fn parse(query: &str, caller: Option<IpAddr>) -> Result<Self, DyndnsError> {
        let wrong = |at: &str, why: Message| DyndnsError::Invalid(InvalidField::new(at, why));
        if query.len() > MAX_QUERY {
            return Err(wrong(
                "query",
                message!("check-longer-than-bytes", "is longer than {MAX_QUERY} bytes"),
            ));
        }
        let (mut hostnames, mut addresses) = (Vec::new(), BTreeSet::new());
        for (option, values) in form_urlencoded::parse(query.as_bytes()) {
            for value in values.split(',').map(str::trim).filter(|it| !it.is_empty()) {
                match &*option {
                    "hostname" => hostnames.push(fully_qualified(value)),
                    "myip" | "myipv6" => match value.parse::<IpAddr>() {
                        Ok(address) if option == "myip" || address.is_ipv6() => {
                            addresses.insert(address);
                        }
                        Ok(address) => {
                            return Err(wrong(
                                &option,
                                message!(
                                    "check-not-ipv6-address",
                                    "{address} is not an ipv6 address"
                                ),
                            ));
                        }
                        // Do not echo the value in the error: a mistake in a router's template can put the password
                        // here.
                        Err(_) => {
                            return Err(wrong(
                                &option,
                                message!(
                                    "check-value-not-address",
                                    "has a value that is not an address"
                                ),
                            ));
                        }
                    },
                    "offline" if value.eq_ignore_ascii_case("yes") => {
                        return Err(wrong(
                            &option,
                            message!("check-not-supported", "is not supported; drain the site"),
                        ));
                    }
                    _ => {}
                }
            }
        }
        if hostnames.len() > MAX_HOSTNAMES {
            return Err(DyndnsError::TooManyHosts);
        }
        if hostnames.is_empty() {
            hostnames.push(None);
        }
        if addresses.is_empty() {
            addresses.extend(caller.map(|it| it.to_canonical()));
        }
        Ok(Self { hostnames, addresses })
    }

    /// The addresses in the router's update, sorted, for each family that the site takes from its router. Addresses of
    /// another family are ignored, because a router sends all that it has.
    ///
    /// # Errors
    /// If no address of those families is left, or the site may not have one of the addresses.
    pub fn admitted(
        &self,
        pushed: &BTreeMap<Family, &ByPush>,
    ) -> Result<BTreeMap<Family, Vec<IpAddr>>, InvalidField> {
        let wrong = |why: Message| InvalidField::new("myip", why);
        let mut admitted = BTreeMap::<Family, Vec<IpAddr>>::new();
        for address in &self.addresses {
            let family = Family::of(*address);
            let Some(by) = pushed.get(&family) else {
                continue;
            };
            let own = admitted.entry(family).or_default();
            own.push(admissible(*address, by.allow_private).map_err(wrong)?);
            if own.len() > MAX_ADDRESSES {
                return Err(wrong(message!(
                    "check-more-than-addresses",
                    "has more than {MAX_ADDRESSES} {family} addresses"
                )));
            }
        }
        if admitted.is_empty() {
            let why = message!(
                "check-no-address-family-site-detects",
                "has no address of a family that the site detects with the method `push`"
            );
            return Err(wrong(why.to_owned()));
        }
        Ok(admitted)
    }
}

fn fully_qualified(text: &str) -> Option<DomainName> {
    let name = DomainName::parse(text).ok();
    name.filter(|name| name.as_str().contains('.'))
}

#[cfg(test)]
mod tests {
    use rand::SeedableRng as _;
    use rand::rngs::StdRng;
    use rand::seq::IndexedRandom as _;

    use super::*;

    const PUBLIC: ByPush = ByPush { allow_private: false };

    /// The addresses that a site with these families accepts from an update sent by 9.9.9.9, or the error.
    fn taken(query: &str, families: &[Family]) -> String {
        let pushed = families.iter().map(|it| (*it, &PUBLIC)).collect();
        let update = DyndnsUpdate::parse(query, "::ffff:9.9.9.9".parse().ok());
        match update.map(|it| it.admitted(&pushed)) {
            Ok(Ok(admitted)) => format!("{:?}", Vec::from_iter(admitted.values().flatten())),
            Ok(Err(error)) => error.to_string(),
            Err(error) => error.to_string(),
        }
    }

    #[test]
    fn addresses_are_read_as_routers_send_them() {
        for (query, expected) in [
            ("system=dyndns&myip=8.8.8.8&wildcard=ON&offline=NO", "[8.8.8.8]"),
            ("myip=8.8.8.8,2400::1", "[8.8.8.8, 2400::1]"),
            ("myip=8.8.8.8%2C+8.8.4.4&myip=8.8.8.8", "[8.8.4.4, 8.8.8.8]"),
            ("myip=&myipv6=2400%3A%3A1", "[2400::1]"),
            ("myip=&myipv6=", "[9.9.9.9]"),
            ("myip=8.8.8.8,fe80::1", "myip: fe80::1 is no address of a host"),
            ("myip=100.64.0.1", "myip: 100.64.0.1 is not a global address"),
            ("myip=<ipaddr>", "myip: has a value that is not an address"),
            ("myipv6=8.8.8.8", "myipv6: 8.8.8.8 is not an ipv6 address"),
            ("offline=YES", "offline: is not supported; drain the site"),
        ] {
            assert_eq!(taken(query, &Family::ALL), expected, "{query}");
        }
        assert_eq!(taken("myip=100.64.0.1,2400::1", &[Family::Ipv6]), "[2400::1]");
        assert!(taken("", &[Family::Ipv6]).contains("has no address of a family"));
    }

    #[test]
    fn query_length_names_and_addresses_are_limited() {
        let many = |count: u8| String::from_iter((0..count).map(|it| format!("8.8.8.{it},")));
        for (query, refusal) in [
            (format!("myip={}", many(16)), None),
            (format!("myip={}", many(17)), Some("more than 16 ipv4 addresses")),
            (format!("hostname={}", many(20)), None),
            (format!("hostname={}", many(21)), Some("more than 20 names")),
            ("x".repeat(MAX_QUERY + 1), Some("longer than 8192 bytes")),
        ] {
            let taken = taken(&query, &Family::ALL);
            assert!(taken.contains(refusal.unwrap_or("[")), "{taken}");
        }
    }

    #[test]
    fn whatever_is_sent_only_global_addresses_in_the_query_are_accepted() {
        const PIECES: [&str; 13] = [
            "&myip=",
            "&myip=",
            "&myipv6=",
            "&hostname=",
            ",",
            "%2C",
            "%",
            "é",
            "8.8.8.8",
            "10.0.0.1",
            "2400::1",
            "::ffff:8.8.8.8",
            "a.example",
        ];
        let mut random = StdRng::seed_from_u64(1);
        let pushed = Family::ALL.map(|it| (it, &PUBLIC)).into();
        let mut accepted = 0;
        for _ in 0..5_000 {
            let query = String::from_iter((0..5).map(|_| *PIECES.choose(&mut random).unwrap()));
            let Ok(update) = DyndnsUpdate::parse(&query, None) else {
                continue;
            };
            assert!(!update.hostnames.is_empty(), "{query}");
            for address in update.admitted(&pushed).unwrap_or_default().values().flatten() {
                let mut words = query.split([',', '=', '&']).flat_map(|it| it.split("%2C"));
                let is_named = words.any(|word| word.parse::<IpAddr>() == Ok(*address));
                assert!(is_named && portolan_dns::is_global(*address), "{query}");
                accepted += 1;
            }
        }
        assert!(accepted > 50, "{accepted}");
    }
}
