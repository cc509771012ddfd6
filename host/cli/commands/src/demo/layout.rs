//! The names, addresses and ports of the demo.

use std::fmt;
use std::io::{self, ErrorKind};
use std::net::{Ipv4Addr, SocketAddr, UdpSocket};
use std::ops::Range;

use anyhow::{Context as _, bail};
use portolan_types::MemberId;
use tokio::net::TcpListener;

/// The name that clients resolve.
pub(crate) const DOMAIN: &str = "shop.demo.test";
/// The name of the demo's Valkey or Redis replica set, as `NAMESPACE/NAME`.
pub(crate) const CLUSTER: &str = "shop/orders";

/// The ports that a demo may use. They are below the kernel's ephemeral range, so that no outgoing connection takes the
/// port of a killed server.
const PORTS: Range<u16> = 10_420..11_420;
const PORTS_PER_DEMO: u16 = 10;

/// A simulated machine with its own loopback address: one of the two sites, or the third member that completes the Raft
/// quorum.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Location {
    pub(crate) name: &'static str,
    pub(crate) member: MemberId,
    pub(crate) ip: Ipv4Addr,
}

pub(crate) const EAST: Location =
    Location { name: "east", member: 1, ip: Ipv4Addr::new(127, 0, 0, 2) };
pub(crate) const WEST: Location =
    Location { name: "west", member: 2, ip: Ipv4Addr::new(127, 0, 0, 3) };
pub(crate) const WITNESS: Location =
    Location { name: "witness", member: 3, ip: Ipv4Addr::LOCALHOST };
pub(crate) const SITES: [Location; 2] = [EAST, WEST];
pub(crate) const LOCATIONS: [Location; 3] = [EAST, WEST, WITNESS];

impl Location {
    /// The site with this name.
    pub(crate) fn site(name: &str) -> Option<Self> {
        SITES.into_iter().find(|it| it.name.eq_ignore_ascii_case(name))
    }
}

impl fmt::Display for Location {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(self.name)
    }
}

/// An ISP line in the demo. Each has one simulated client.
#[derive(Clone, Copy)]
pub(crate) struct IspLine {
    pub(crate) code: &'static str,
    pub(crate) subnet: &'static str,
    /// The site that normally serves the line.
    pub(crate) home: Location,
}

pub(crate) const LINES: [IspLine; 2] = [
    IspLine { code: "CT", subnet: "203.0.113.0/24", home: EAST },
    IspLine { code: "CU", subnet: "198.51.100.0/24", home: WEST },
];

/// The kinds of listener in the demo. Each kind uses the same port number at every location.
#[derive(Clone, Copy)]
pub(crate) enum Port {
    Console,
    Api,
    Dns,
    Sentinel,
    Web,
    Database,
}

/// The consecutive ports of one demo.
#[derive(Clone, Copy)]
pub(crate) struct Ports {
    first: u16,
}

impl Ports {
    /// Finds a free block of ports. Also returns the console's listener, whose bound port keeps other demos from using
    /// the block.
    pub(crate) async fn reserve() -> anyhow::Result<(Self, TcpListener)> {
        for first in PORTS.step_by(PORTS_PER_DEMO.into()) {
            let ports = Self { first };
            match ports.take().await {
                Ok(console) => return Ok((ports, console)),
                Err(error) if error.kind() == ErrorKind::AddrInUse => {}
                Err(error) => return Err(error).context("cannot listen on 127.0.0.1 to 127.0.0.3"),
            }
        }
        bail!(
            "the demo needs {PORTS_PER_DEMO} free ports in a row between {} and {}",
            PORTS.start,
            PORTS.end
        )
    }

    async fn take(self) -> io::Result<TcpListener> {
        let console = TcpListener::bind(self.at(WITNESS, Port::Console)).await?;
        for location in LOCATIONS {
            for port in self.first + 1..self.first + PORTS_PER_DEMO {
                TcpListener::bind((location.ip, port)).await?;
                UdpSocket::bind((location.ip, port))?;
            }
        }
        Ok(console)
    }

    pub(crate) fn number(self, port: Port) -> u16 {
        self.first + port as u16
    }

    pub(crate) fn at(self, location: Location, port: Port) -> SocketAddr {
        (location.ip, self.number(port)).into()
    }
}
