//! Identifies the client: by the client subnet in the query (RFC 7871), or by the source address.

use std::net::IpAddr;

use hickory_proto::op::Edns;
use hickory_proto::rr::rdata::opt::{ClientSubnet, EdnsCode, EdnsOption};
use ipnet::IpNet;

/// The client that an answer is for.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Client {
    /// The client's address, as far as the query tells it.
    pub(crate) address: IpAddr,
    /// The source address of the DNS query, which is usually that of a resolver.
    pub(crate) resolver: IpAddr,
    /// The client subnet option of the query, to be returned in the response.
    subnet: Option<ClientSubnet>,
}

impl Client {
    /// The client of a query from `source`. None if the client subnet is malformed: the response is
    /// then FORMERR (RFC 7871 §7.1.2).
    pub(crate) fn of(source: IpAddr, edns: Option<&Edns>) -> Option<Self> {
        let source = source.to_canonical();
        let option = edns.and_then(|edns| edns.option(EdnsCode::Subnet));
        let Some(EdnsOption::Subnet(subnet)) = option else {
            return Some(Self { address: source, resolver: source, subnet: None });
        };
        let network = IpNet::new(subnet.addr(), subnet.source_prefix()).ok()?;
        if network.trunc() != network || subnet.scope_prefix() != 0 {
            return None;
        }
        // With a prefix length of 0 the resolver withholds the client's address (§7.1.2).
        let address = match subnet.source_prefix() {
            0 => source,
            _ => subnet.addr().to_canonical(),
        };
        Some(Self { address, resolver: source, subnet: Some(*subnet) })
    }

    /// The EDNS Client Subnet option for the response, which says for which network the answer is valid. None if the
    /// query had no such option. `scope` is 0 if the answer is valid for everyone.
    pub(crate) fn echo(&self, scope: u8) -> Option<EdnsOption> {
        let mut subnet = self.subnet?;
        // The scope is a prefix length in the EDNS client subnet option. For an IPv4-mapped IPv6 address, it must also
        // count the 96 bits before the IPv4 part.
        let before = match subnet.addr() {
            address @ IpAddr::V6(_) if address.to_canonical().is_ipv4() => 96,
            _ => 0,
        };
        if subnet.source_prefix() > 0 && scope > 0 {
            subnet.set_scope_prefix(before + scope);
        }
        Some(EdnsOption::Subnet(subnet))
    }
}
