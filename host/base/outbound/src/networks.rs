//! The private networks that a member may reach: those of its configuration, and those that administrators have allowed.

use std::net::IpAddr;
use std::sync::Arc;

use ipnet::IpNet;
use parking_lot::RwLock;
use portolan_types::address::{embedded_ipv4, is_global};
use portolan_types::{Message, message};
use serde::{Deserialize, Serialize};

/// The private networks that a part of the daemon may connect to: its option `private_networks`. By default all are
/// allowed.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
#[serde(transparent)]
pub struct PrivateNetworks {
    /// The networks from this member's configuration. `None` allows all private networks.
    own: Option<Vec<IpNet>>,
    #[serde(skip)]
    group: GroupNetworks,
}

/// The private IP networks that administrators have allowed all members of the Raft group to connect to. Clones share
/// the same list.
#[derive(Debug, Clone, Default)]
pub struct GroupNetworks(Arc<RwLock<Vec<IpNet>>>);

impl GroupNetworks {
    /// Replaces the group's allowed networks. The change applies to new connections.
    pub fn set(&self, networks: Vec<IpNet>) {
        *self.0.write() = networks;
    }
}

impl PrivateNetworks {
    /// Allows only these private networks.
    pub fn only(networks: Vec<IpNet>) -> Self {
        Self { own: Some(networks), ..Self::default() }
    }

    /// Forbids outbound connections to private networks by default. If a list of allowed networks is configured, that
    /// list still applies.
    pub fn close(&mut self) {
        self.own.get_or_insert_default();
    }

    /// Also allows the networks that administrators have allowed for the whole group.
    pub fn add(&mut self, group: &GroupNetworks) {
        self.group = group.clone();
    }

    pub(crate) fn allows_all(&self) -> bool {
        self.own.is_none()
    }

    /// Whether this member may connect to an address that a request names. Global addresses are always allowed.
    pub fn allows(&self, address: IpAddr) -> bool {
        let address = address.to_canonical();
        let is_in = |networks: &[IpNet]| networks.iter().any(|it| it.contains(&address));
        is_global(address)
            || self.own.as_deref().is_none_or(is_in)
            || !is_of_the_machine(address) && is_in(&self.group.0.read())
    }
}

impl PartialEq for PrivateNetworks {
    fn eq(&self, other: &Self) -> bool {
        self.own == other.own
    }
}

impl Eq for PrivateNetworks {}

/// Whether an address is link-local, or that of a cloud's metadata service, which hands out the machine's credentials.
/// Only a member's own configuration can allow it.
pub fn is_of_the_machine(address: IpAddr) -> bool {
    match address {
        // Link-local addresses, and the metadata services of Alibaba Cloud and Oracle Cloud.
        IpAddr::V4(ip) => {
            matches!(ip.octets(), [169, 254, ..] | [100, 100, 100, 200] | [192, 0, 0, 192])
        }
        IpAddr::V6(ip) => match embedded_ipv4(ip) {
            Some(inner) => is_of_the_machine(inner.into()),
            // Link-local addresses, and the IPv6 metadata services of AWS and Google Cloud.
            None => matches!(
                ip.segments(),
                [0xfe80..=0xfebf, ..] | [0xfd00, 0xec2, ..] | [0xfd20, 0xce, ..]
            ),
        },
    }
}

/// The error for an address in a private network that is not allowed, with the remedy. `option` names the setting in
/// the member's configuration.
pub fn not_allowed(address: &IpAddr, option: &str) -> Message {
    let address = address.to_canonical();
    let network = IpNet::new_assert(address, if address.is_ipv4() { 24 } else { 64 }).trunc();
    message!(
        "dial-network-not-allowed",
        "{address} is in a private network that this member may not reach; allow it with \
         `portolan group set --allow-network {network}`, or add it to {option} in the configuration of each member",
        network = network.to_string()
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_group_can_allow_private_networks_but_not_metadata_addresses() {
        let (mut networks, group) = (PrivateNetworks::default(), GroupNetworks::default());
        networks.close();
        networks.add(&group);
        let allows = |address: &str| networks.allows(address.parse().unwrap());
        assert!(allows("8.8.8.8") && !allows("10.1.2.3") && !allows("::ffff:127.0.0.1"));
        group.set(vec!["0.0.0.0/0".parse().unwrap(), "::/0".parse().unwrap()]);
        assert!(allows("10.1.2.3") && allows("fd12::1"));
        for address in [
            "169.254.169.254",
            "::ffff:169.254.169.254",
            "64:ff9b::a9fe:a9fe",
            "100.100.100.200",
            "fd00:ec2::254",
            "fe80::1",
        ] {
            assert!(!allows(address), "{address}");
        }
        group.set(Vec::new());
        assert!(!allows("10.1.2.3"));
    }
}
