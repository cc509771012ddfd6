//! Ranges of addresses. Published data has ranges that are not CIDR networks, such as one of 768 addresses.

use std::fmt;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};

use ipnet::IpNet;
use portolan_dns::Family;

/// The addresses from `first` to `last`, both included.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct AddressRange {
    pub(crate) family: Family,
    pub(crate) first: u128,
    pub(crate) last: u128,
}

impl AddressRange {
    /// The range from `first` to `last`. `None` if they are of different families, or in the wrong order.
    pub(crate) fn between(first: IpAddr, last: IpAddr) -> Option<Self> {
        (first.is_ipv4() == last.is_ipv4() && first <= last).then(|| Self {
            family: Family::of(first),
            first: number(first),
            last: number(last),
        })
    }
}

impl From<IpNet> for AddressRange {
    fn from(network: IpNet) -> Self {
        Self {
            family: Family::of(network.addr()),
            first: number(network.network()),
            last: number(network.broadcast()),
        }
    }
}

impl fmt::Display for AddressRange {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let first = address(self.family, self.first);
        let hosts = self.last - self.first;
        if hosts & hosts.wrapping_add(1) == 0 && self.first & hosts == 0 {
            let prefix = (highest(self.family) ^ hosts).count_ones();
            return write!(f, "{first}/{prefix}");
        }
        write!(f, "{first}-{}", address(self.family, self.last))
    }
}

/// The index of a family in [`Family::ALL`].
pub(crate) fn index(family: Family) -> usize {
    usize::from(family == Family::Ipv6)
}

pub(crate) fn number(address: IpAddr) -> u128 {
    match address {
        IpAddr::V4(address) => address.to_bits().into(),
        IpAddr::V6(address) => address.to_bits(),
    }
}

pub(crate) fn address(family: Family, number: u128) -> IpAddr {
    match family {
        Family::Ipv4 => Ipv4Addr::from_bits(number as u32).into(),
        Family::Ipv6 => Ipv6Addr::from_bits(number).into(),
    }
}

/// The highest IP address of an address family, as an integer.
pub(crate) fn highest(family: Family) -> u128 {
    match family {
        Family::Ipv4 => u32::MAX.into(),
        Family::Ipv6 => u128::MAX,
    }
}

/// The length of the prefix of the private network that an address is in, if it is in one.
pub fn private_prefix(address: IpAddr) -> Option<u8> {
    match address {
        IpAddr::V4(address) => match address.octets() {
            [0 | 10 | 127, ..] => Some(8),
            [100, 64..=127, ..] => Some(10),
            [172, 16..=31, ..] => Some(12),
            [169, 254, ..] | [192, 168, ..] => Some(16),
            _ => None,
        },
        IpAddr::V6(address) => match address.segments() {
            [0xfc00..=0xfdff, ..] => Some(7),
            [0xfe80..=0xfebf, ..] => Some(10),
            [0, 0, 0, 0, 0, 0, 0, 0 | 1] => Some(127),
            _ => None,
        },
    }
}
