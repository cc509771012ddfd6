//! Checks whether a detected IP address is usable as a site's public address.

use std::net::IpAddr;

use portolan_dns::{embedded_ipv4, is_global};
use portolan_types::{Message, message};

/// Returns the address if it is usable as a site's address, or else the reason why it is not.
pub(super) fn admissible(address: IpAddr, allow_private: bool) -> Result<IpAddr, Message> {
    let never = address.is_unspecified()
        || address.is_multicast()
        || matches!(address, IpAddr::V4(address) if address.is_broadcast())
        // A link-local address means nothing without its interface.
        || matches!(address, IpAddr::V6(address) if address.is_unicast_link_local());
    // An IPv6 address that embeds an IPv4 address (NAT64, 6to4, IPv4-mapped) works only from some networks.
    let is_translated = matches!(address, IpAddr::V6(address) if embedded_ipv4(address).is_some());
    if never {
        Err(message!("check-no-address-host", "{address} is no address of a host"))
    } else if allow_private || (is_global(address) && !is_translated) {
        Ok(address)
    } else {
        Err(message!("check-not-global-address", "{address} is not a global address"))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_ipv6_address_that_stands_for_an_ipv4_address_is_not_published() {
        for address in ["64:ff9b::808:808", "2002:808:808::1", "::ffff:8.8.8.8"] {
            assert!(admissible(address.parse().unwrap(), false).is_err());
        }
    }
}
