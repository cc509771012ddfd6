//! Parses and normalises the hosts in members' addresses.

use std::net::IpAddr;

/// The host of `host:port`, without the brackets of an IPv6 address.
pub(crate) fn host(addr: &str) -> String {
    let host = addr.rsplit_once(':').map_or(addr, |(host, _)| host);
    let bare = host.strip_prefix('[').and_then(|host| host.strip_suffix(']'));
    spelled(bare.unwrap_or(host))
}

/// Normalises a host: a name to lower case, and an IP address to its canonical form.
pub(crate) fn spelled(host: &str) -> String {
    match host.parse::<IpAddr>() {
        Ok(ip) => ip.to_string(),
        Err(_) => host.to_ascii_lowercase(),
    }
}

/// Whether an address is a loopback address, whose traffic no other machine can see. No host name counts except
/// `localhost`, because others may resolve a name to another address.
pub fn is_loopback(addr: &str) -> bool {
    let host = host(addr);
    // `127.1` is short for 127.0.0.1. It cannot be a host name, because no name consists only of numbers.
    let is_short =
        || host.starts_with("127.") && host.chars().all(|c| matches!(c, '0'..='9' | '.'));
    host == "localhost"
        || is_short()
        || host.parse::<IpAddr>().is_ok_and(|ip| ip.to_canonical().is_loopback())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_this_machine_is_loopback() {
        for here in [
            "127.0.0.1:1",
            "127.53.0.1:1",
            "127.1:1",
            "[::1]:1",
            "LocalHost:1",
            "[::ffff:127.0.0.1]:1",
        ] {
            assert!(is_loopback(here), "{here}");
        }
        for there in ["10.0.0.1:1", "127.example:1", "[fe80::1]:1", "m1.example:1", "0.0.0.0:1"] {
            assert!(!is_loopback(there), "{there}");
        }
    }

    #[test]
    fn a_host_has_one_spelling() {
        assert_eq!(host("[2001:DB8:0::1]:8420"), "2001:db8::1");
        assert_eq!(host("M1.Example:8420"), "m1.example");
    }
}
