//! The addresses of the member's own network interfaces.

use std::collections::BTreeMap;
use std::fs;
use std::net::{IpAddr, Ipv6Addr};

use nix::ifaddrs::getifaddrs;
use nix::net::if_::InterfaceFlags;
use portolan_dns::Family;
use portolan_types::{Joined as _, Message, message};

use super::admissible::admissible;
use super::error::Failure;
use super::method::ByInterface;

/// The longest name of an interface. Linux: `IFNAMSIZ` without the final zero.
const MAX_NAME: usize = 15;

/// Linux's list of IPv6 addresses, which gives more detail than `getifaddrs`. Each line has the address, interface
/// number, prefix length, scope, flags (all hexadecimal), and interface name.
const IF_INET6: &str = "/proc/net/if_inet6";

/// The flags `IFA_F_*` (linux/if_addr.h) that make an address unfit for a record, and what they mean.
const UNFIT: [(u8, &str); 4] =
    [(0x01, "temporary"), (0x20, "deprecated"), (0x40, "tentative"), (0x08, "a duplicate")];

/// An address of an interface.
#[derive(Debug, Clone, PartialEq, Eq)]
struct InterfaceAddress {
    address: IpAddr,
    /// Why the address cannot be used in a DNS record, if a reason is known.
    unfit: Option<&'static str>,
}

/// Picks an address of this family from a network interface, as the options in `by` specify.
pub(super) fn detect(family: Family, by: &ByInterface) -> Result<IpAddr, Failure> {
    let held = addresses(&by.name, family).map_err(Failure::Nothing)?;
    choose(by, &held).map_err(Failure::Nothing)
}

/// Whether an interface can have this name.
pub(super) fn is_interface_name(name: &str) -> bool {
    let is_wrong = |letter: char| letter.is_whitespace() || letter == '/' || letter == '\0';
    (1..=MAX_NAME).contains(&name.len()) && !name.contains(is_wrong)
}

/// The IP address in an entry of the list of interfaces.
pub(super) fn address_of(entry: &nix::ifaddrs::InterfaceAddress) -> Option<IpAddr> {
    let storage = entry.address?;
    let v4 = storage.as_sockaddr_in().map(|it| IpAddr::V4(it.ip()));
    v4.or_else(|| storage.as_sockaddr_in6().map(|it| IpAddr::V6(it.ip())))
}

fn addresses(interface: &str, family: Family) -> Result<Vec<InterfaceAddress>, Message> {
    let all = getifaddrs().map_err(|error| {
        message!("check-interfaces-cannot-listed", "the interfaces cannot be listed: {error}")
    })?;
    // `/proc/net/if_inet6` exists only on Linux. Elsewhere all addresses count as usable.
    let flags = flags(&fs::read_to_string(IF_INET6).unwrap_or_default(), interface);
    let mut exists = false;
    let mut held = Vec::new();
    for entry in all.filter(|entry| entry.interface_name == interface) {
        exists = true;
        if !entry.flags.contains(InterfaceFlags::IFF_RUNNING) {
            return Err(message!("check-down-no-carrier", "it is down, or has no carrier"));
        }
        let of_family = address_of(&entry).filter(|address| Family::of(*address) == family);
        held.extend(of_family.map(|address| InterfaceAddress {
            address,
            unfit: flags.get(&address).copied().and_then(unfit),
        }));
    }
    if !exists {
        return Err(message!(
            "check-no-such-interface",
            "there is no such interface; `ip address` lists them"
        ));
    }
    Ok(held)
}

/// The flags of an interface's IPv6 addresses. Ignores lines that cannot be read.
fn flags(list: &str, interface: &str) -> BTreeMap<IpAddr, u8> {
    let read = |line: &str| {
        let mut fields = line.split_whitespace();
        let address = u128::from_str_radix(fields.next()?, 16).ok()?;
        let flags = u8::from_str_radix(fields.nth(3)?, 16).ok()?;
        let address = IpAddr::V6(Ipv6Addr::from_bits(address));
        (fields.next()? == interface).then_some((address, flags))
    };
    list.lines().filter_map(read).collect()
}

fn unfit(flags: u8) -> Option<&'static str> {
    let found = UNFIT.iter().find(|(bit, _)| flags & bit != 0);
    found.map(|(_, name)| *name)
}

/// Chooses one of an interface's addresses. If none is usable, the error gives the reason for each.
fn choose(by: &ByInterface, held: &[InterfaceAddress]) -> Result<IpAddr, Message> {
    let mut fit = Vec::new();
    let mut passed_over = Vec::new();
    for InterfaceAddress { address, unfit } in held {
        match (unfit, admissible(*address, by.allow_private)) {
            (Some(unfit), _) => passed_over.push(message!(
                "check-is",
                "{address} is {unfit}",
                unfit = Message::word(unfit)
            )),
            (None, Ok(address)) => fit.push(address),
            (None, Err(why)) => passed_over.push(why),
        }
    }
    if fit.is_empty() {
        return Err(if passed_over.is_empty() {
            message!("check-no-address-family", "it has no address of the family")
        } else {
            message!(
                "check-no-usable-address",
                "it has no usable address: {passed_over}",
                passed_over = passed_over.joined(", ")
            )
        });
    }
    // Prefer the newest prefix, which Linux lists first. After the uplink reconnects, the old prefix stays "preferred"
    // until its lifetime ends, although it no longer works.
    let listed = fit.clone();
    let age = |address: &IpAddr| listed.iter().position(|it| network(it) == network(address));
    fit.sort_by_key(|address| (age(address), *address));
    fit.dedup();
    let chosen = fit.get(by.index).copied().ok_or_else(|| {
        message!(
            "check-usable-addresses-index-beyond-first",
            "it has {count} usable addresses, and index {index} is beyond them (the first is 0)",
            count = fit.len(),
            index = by.index
        )
    });
    let Some(suffix) = by.suffix else {
        return chosen;
    };
    let length = by.prefix_length();
    let ends_so =
        |address: &&IpAddr| matches!(address, IpAddr::V6(it) if joined(*it, suffix, length) == *it);
    if let Some(address) = fit.iter().find(ends_so) {
        return Ok(*address);
    }
    match chosen? {
        IpAddr::V6(prefix) => admissible(joined(prefix, suffix, length).into(), by.allow_private),
        IpAddr::V4(_) => Err(message!("check-suffix-is-for-ipv6", "a suffix is for ipv6")),
    }
}

/// The /64 prefix of an IPv6 address. Returns `None` for every IPv4 address, so that all IPv4 addresses compare as the
/// same network.
fn network(address: &IpAddr) -> Option<u128> {
    match address {
        IpAddr::V4(_) => None,
        IpAddr::V6(address) => Some(address.to_bits() >> 64),
    }
}

/// The first `length` bits of `prefix`, followed by the remaining bits of `suffix`.
fn joined(prefix: Ipv6Addr, suffix: Ipv6Addr, length: u8) -> Ipv6Addr {
    let network = u128::MAX.checked_shl(128_u32.saturating_sub(u32::from(length))).unwrap_or(0);
    Ipv6Addr::from_bits(prefix.to_bits() & network | suffix.to_bits() & !network)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn by(index: usize, suffix: Option<&str>) -> ByInterface {
        ByInterface {
            name: "eth0".into(),
            index,
            suffix: suffix.map(|text| text.parse().unwrap()),
            prefix_length: None,
            allow_private: false,
        }
    }

    fn held(addresses: &[&str]) -> Vec<InterfaceAddress> {
        let held = |text: &&str| InterfaceAddress { address: text.parse().unwrap(), unfit: None };
        addresses.iter().map(held).collect()
    }

    fn chosen(by: &ByInterface, addresses: &[&str]) -> Result<String, String> {
        choose(by, &held(addresses)).map(|address| address.to_string()).map_err(|it| it.to_string())
    }

    #[test]
    fn address_index_is_stable_across_a_prefix_change() {
        let before = ["2400:1::b", "2400:1::a", "fe80::a", "fd00::1"];
        let after = ["2400:0:0:9::b", "2400:0:0:9::a", "fe80::a", "fd00::1"];
        assert_eq!(chosen(&by(0, None), &before).unwrap(), "2400:1::a");
        assert_eq!(chosen(&by(1, None), &before).unwrap(), "2400:1::b");
        assert_eq!(chosen(&by(1, None), &after).unwrap(), "2400:0:0:9::b");
        let error = chosen(&by(2, None), &before).unwrap_err();
        assert!(error.contains("2 usable addresses, and index 2"), "{error}");
    }

    #[test]
    fn after_a_redial_the_newest_prefix_wins() {
        for (new, old) in [("2400:9", "2400:1"), ("2400:1", "2400:9")] {
            let listed = [format!("{new}::b"), format!("{old}::a"), format!("{old}::b")];
            let listed = listed.each_ref().map(String::as_str);
            assert_eq!(chosen(&by(0, None), &listed).unwrap(), listed[0]);
            assert_eq!(chosen(&by(0, Some("::b")), &listed).unwrap(), listed[0]);
        }
    }

    #[test]
    fn a_suffix_goes_onto_the_prefix() {
        let suffix = by(0, Some("::1234"));
        assert_eq!(chosen(&suffix, &["2400:3200:1:2:aaaa::1"]).unwrap(), "2400:3200:1:2::1234");
        let short = ByInterface { prefix_length: Some(56), ..by(0, Some("::ab:0:0:0:1234")) };
        assert_eq!(chosen(&short, &["2400:3200:1:22ff::1"]).unwrap(), "2400:3200:1:22ab::1234");
    }

    #[test]
    fn an_address_that_ends_in_the_suffix_is_preferred() {
        let two_networks = ["2400:1::1", "2400:2::1234"];
        let suffix = by(0, Some("::1234"));
        assert_eq!(chosen(&suffix, &two_networks).unwrap(), "2400:2::1234");
    }

    #[test]
    fn joining_keeps_both_parts_at_every_length() {
        let (ones, zeros) = (Ipv6Addr::from_bits(u128::MAX), Ipv6Addr::UNSPECIFIED);
        for length in 0..=128_u8 {
            let kept = joined(ones, zeros, length).to_bits().leading_ones();
            assert_eq!(kept, u32::from(length));
            let put = joined(zeros, ones, length).to_bits().trailing_ones();
            assert_eq!(put, 128 - u32::from(length));
        }
    }

    #[test]
    fn error_says_why_each_address_is_unusable() {
        let mut temporary = held(&["2400:1::1"]);
        temporary[0].unfit = unfit(0x01);
        let mut both = temporary.clone();
        both.extend(held(&["10.0.0.1"]));
        let error = choose(&by(0, None), &both).unwrap_err();
        assert_eq!(
            error,
            "it has no usable address: 2400:1::1 is temporary, 10.0.0.1 is not a global address"
        );
        assert_eq!(choose(&by(0, None), &[]).unwrap_err(), "it has no address of the family");
    }

    #[test]
    fn the_kernels_list_is_read() {
        let list = "\
24003200000000000000000000000001 02 40 00 80     eth0
24003200000000000000000000000002 02 40 00 01     eth0
24003200000000000000000000000003 02 40 00 20     eth0
24003200000000000000000000000004 03 40 00 00     eth1
nonsense
";
        let flags = flags(list, "eth0");
        let unfit = |text: &str| {
            let address: IpAddr = text.parse().unwrap();
            flags.get(&address).map(|flags| unfit(*flags))
        };
        assert_eq!(unfit("2400:3200::1"), Some(None));
        assert_eq!(unfit("2400:3200::2"), Some(Some("temporary")));
        assert_eq!(unfit("2400:3200::3"), Some(Some("deprecated")));
        assert_eq!(unfit("2400:3200::4"), None, "of another interface");
    }
}
