//! An ISP's caching resolver: Debian's Unbound.

use std::fs;
use std::net::{Ipv4Addr, SocketAddr};
use std::process::Command;

use hickory_proto::op::{Message, MessageType, OpCode, Query};
use hickory_proto::rr::{Name, RData, RecordType};
use tempfile::TempDir;
use tokio::net::UdpSocket;
use tokio::time::timeout;

use crate::client::{Failure, REQUEST_TIMEOUT};
use crate::network::Network;
use crate::process::Process;

/// It sends no client subnet, so the name server knows the line by the resolver's address.
#[derive(Debug)]
pub struct Resolver {
    /// Where it listens.
    pub address: SocketAddr,
    _process: Process,
    _home: TempDir,
}

impl Resolver {
    /// Starts one on a host. It asks `server` for these zones, and no other server for anything.
    pub fn start(network: &Network, host: u8, server: SocketAddr, zones: &[&str]) -> Self {
        Self::with_stubs(network, host, server, zones, "")
    }

    /// Starts one that begins at a [`Self::registry`], and has given up the name server at `lost`. With a server that is
    /// merely silent, a fresh Unbound may try it four times before it asks another.
    pub fn without(network: &Network, host: u8, registry: SocketAddr, lost: Ipv4Addr) -> Self {
        Self::with_stubs(
            network,
            host,
            registry,
            &["test."],
            &format!(" do-not-query-address: {lost}\n"),
        )
    }

    fn with_stubs(
        network: &Network,
        host: u8,
        server: SocketAddr,
        zones: &[&str],
        more: &str,
    ) -> Self {
        let at = format!("{}@{}", server.ip(), server.port());
        let stub = |zone: &&str| format!("stub-zone:\n name: {zone}\n stub-addr: {at}\n");
        let stubs: String = zones.iter().chain(&["."]).map(stub).collect();
        let home = TempDir::new().expect("create a temporary directory");
        Self::run(network, host, home, &format!(" local-zone: test. nodefault\n{more}{stubs}"))
    }

    /// Starts the name server of `test`, which delegates `zone` to these addresses and knows nothing else.
    pub fn registry(network: &Network, host: u8, zone: &str, servers: &[Ipv4Addr]) -> Self {
        let home = TempDir::new().expect("create a temporary directory");
        let mut records = format!(
            "test. 1 SOA ns.test. root.test. 1 1 1 1 1\ntest. 3600 NS ns.test.\nns.test. 3600 A {}\n",
            network.address(host)
        );
        for (number, address) in (1..).zip(servers) {
            records += &format!(
                "{zone}. 3600 NS ns{number}.{zone}.\nns{number}.{zone}. 3600 A {address}\n"
            );
        }
        let file = home.path().join("test.zone");
        fs::write(&file, records).expect("write the zone");
        let more = format!(
            " local-zone: . refuse\n local-zone: test. transparent\nauth-zone:\n name: test.\n zonefile: {}\n",
            file.display()
        );
        Self::run(network, host, home, &more)
    }

    /// `more` continues the section `server` of the configuration.
    fn run(network: &Network, host: u8, home: TempDir, more: &str) -> Self {
        let address = network.address(host);
        let configuration = format!(
            "server:\n interface: {address}\n access-control: 10.0.0.0/8 allow_snoop\n do-ip6: no\n\
             \x20username: \"\"\n chroot: \"\"\n pidfile: \"\"\n use-syslog: no\n\
             \x20module-config: iterator\n{more}"
        );
        let file = home.path().join("unbound.conf");
        fs::write(&file, configuration).expect("write Unbound's configuration");
        let mut unbound = Command::new("unbound");
        unbound.args(["-d", "-c"]).arg(&file);
        let (name, log) = (format!("the resolver at {address}"), home.path().join("log"));
        Self {
            address: (address, 53).into(),
            _process: Process::start(&name, network.on(host, &unbound), &log),
            _home: home,
        }
    }
}

/// The one address that a resolver or a name server has for a name. Unlike [`crate::dig`], it starts no process.
pub async fn resolve(server: SocketAddr, name: &str) -> Result<Ipv4Addr, String> {
    let reply = ask(server, name).await;
    let reply = reply.map_err(|error| format!("{name} at {server}: {error}"))?;
    let data = reply.answers.iter().map(|it| &it.data);
    match Vec::from_iter(data.filter(|it| !matches!(it, RData::CNAME(_))))[..] {
        [RData::A(address)] => Ok(address.0),
        _ => Err(format!("{name} at {server}: {reply}")),
    }
}

async fn ask(server: SocketAddr, name: &str) -> Result<Message, Failure> {
    let mut query = Message::new(rand::random(), MessageType::Query, OpCode::Query);
    query.metadata.recursion_desired = true;
    query.add_query(Query::query(Name::from_ascii(name)?, RecordType::A));
    let socket = UdpSocket::bind((Ipv4Addr::UNSPECIFIED, 0)).await?;
    socket.connect(server).await?;
    socket.send(&query.to_vec()?).await?;
    let mut reply = [0; 512];
    let length = timeout(REQUEST_TIMEOUT, socket.recv(&mut reply)).await??;
    Ok(Message::from_vec(&reply[..length])?)
}
