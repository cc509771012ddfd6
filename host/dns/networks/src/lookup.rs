//! Explains why a client address belongs to its ISP line.

use std::net::IpAddr;

use portolan_dns::LineCode;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::merge::RankedNetworks;
use crate::range::private_prefix;

/// The ISP line of a client address, and the networks that put it there.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct LineLookup {
    /// The client's address.
    pub address: IpAddr,
    /// The client's ISP line.
    pub line: LineCode,
    /// The lines whose records the client gets if a name has none on the client's own line, in the order in which they
    /// are tried.
    pub fallback: Vec<LineCode>,
    /// Whether the address is private and belongs to no ISP line. A query with such an address as its client subnet is
    /// answered for the ISP line of the resolver that sent it.
    pub follows_resolver: bool,
    /// All networks that contain the address. The first one decides the line.
    pub matches: Vec<LineMatch>,
}

/// A network that contains the address that was looked up.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct LineMatch {
    /// The name of the imported data set that assigns the network to an ISP line, or the path of the answering member's
    /// local file that does so.
    pub source: String,
    /// The priority of the imported data set that lists the network. A member's local files have none, because they
    /// always take precedence.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub priority: Option<u32>,
    /// The network in CIDR notation, or its first and last address joined by a hyphen.
    pub network: String,
    /// The ISP line that the data set or file assigns to the network.
    pub line: LineCode,
}

impl LineLookup {
    /// The lookup result for an address with these matching networks. The first match decides the line.
    pub fn new(address: IpAddr, matches: Vec<LineMatch>) -> Self {
        let first = matches.first();
        let line = first.map_or_else(LineCode::default_line, |it| it.line.clone());
        Self {
            address,
            fallback: line.ancestors().collect(),
            follows_resolver: line.is_default() && private_prefix(address).is_some(),
            line,
            matches,
        }
    }
}

impl LineMatch {
    /// The networks in the named geolocation data sets that contain `address`, in the order by which
    /// [`merge`](crate::merge) decides. This scans all networks.
    pub fn all<'a>(
        sources: impl IntoIterator<Item = (&'a str, RankedNetworks<'a>)>,
        address: IpAddr,
    ) -> Vec<Self> {
        let mut found = Vec::new();
        for (name, RankedNetworks { priority, networks }) in sources {
            for (range, line) in networks.around(address) {
                let matched = Self {
                    source: name.to_owned(),
                    priority: Some(priority),
                    network: range.to_string(),
                    line: line.clone(),
                };
                found.push(((priority, range.last - range.first), matched));
            }
        }
        found.sort_by_key(|(rank, _)| *rank);
        found.into_iter().map(|(_, matched)| matched).collect()
    }
}
