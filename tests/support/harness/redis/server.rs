//! One server process with temporary data.

use std::fs;
use std::net::{IpAddr, SocketAddr};
use std::ops::Range;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use tempfile::TempDir;

use super::{ConfigFile, Flavour, NodeAuthority, RedisOptions};
use crate::network::Network;
use crate::ports::Port;
use crate::process::Process;
use crate::resp::{Resp, RespClient};
use crate::wait::eventually;

/// The cluster bus listens this far above the port, as every client and tool expects.
pub(super) const BUS_OFFSET: u16 = 10_000;

/// The bus stays below the range from which the kernel picks source ports.
const HIGHEST_PORT: u16 = 22_000;

/// The data directory, below a server's home.
pub(super) const DATA: &str = "data";

/// A real server that speaks the protocol of Redis, of any [`Flavour`]. Dropping it ends it and removes its data.
#[derive(Debug)]
pub struct RedisServer {
    process: Process,
    is_running: bool,
    options: RedisOptions,
    // After the process: it ends before its files go.
    home: TempDir,
    port: Port,
    _bus: Port,
}

impl RedisServer {
    /// Starts an empty server and waits until it answers.
    pub async fn start(options: RedisOptions) -> Self {
        let (port, bus) = match options.port {
            Some(number) => with_bus(number)
                .unwrap_or_else(|| panic!("port {number} or its cluster bus is taken")),
            None => reserve_with_bus(),
        };
        let home = TempDir::new().expect("create a temporary directory");
        let process = launch(&options, home.path(), &port);
        let mut server = Self { process, is_running: true, options, home, port, _bus: bus };
        server.answering().await;
        server
    }

    /// Starts `count` equal servers.
    pub async fn start_many(count: usize, options: &RedisOptions) -> Vec<Self> {
        let mut servers = Vec::new();
        for _ in 0..count {
            servers.push(Self::start(options.clone()).await);
        }
        servers
    }

    /// Starts an equal server on each of these hosts.
    pub async fn start_on(
        network: &Arc<Network>,
        hosts: Range<u8>,
        options: &RedisOptions,
    ) -> Vec<Self> {
        let mut servers = Vec::new();
        for host in hosts {
            servers.push(Self::start(options.clone().on(network, host)).await);
        }
        servers
    }

    /// Waits until it serves: while it loads its data, it answers with errors.
    async fn answering(&mut self) {
        let addr = self.addr();
        let RedisOptions { password, tls, .. } = &self.options;
        let process = &mut self.process;
        eventually(&format!("the server at {addr} answers"), async || {
            if let Some(status) = process.ended() {
                panic!("the server ended with {status}: {}", process.log());
            }
            let mut client = authenticated(&addr, password.as_deref(), tls.as_ref()).await?;
            match client.try_call(&["PING"]).await {
                Ok(reply) if reply.text() == "PONG" => Ok(()),
                Ok(reply) => Err(reply.text()),
                Err(error) => Err(error.to_string()),
            }
        })
        .await;
    }

    /// `ip:port`, with an IPv6 address in brackets.
    pub fn addr(&self) -> String {
        SocketAddr::new(self.options.host, self.port.number()).to_string()
    }

    /// The address without the port.
    pub fn host(&self) -> IpAddr {
        self.options.host
    }

    /// The port's number.
    pub fn port(&self) -> u16 {
        self.port.number()
    }

    /// The process id; another one after a restart.
    pub fn pid(&self) -> u32 {
        self.process.id()
    }

    /// Which server it is.
    pub fn flavour(&self) -> Flavour {
        self.options.flavour
    }

    /// How it is started.
    pub fn options(&self) -> &RedisOptions {
        &self.options
    }

    /// Changes a setting from its next start on, unless it keeps its configuration file.
    pub fn configure(&mut self, name: &'static str, value: &str) {
        self.options.settings.push((name, value.to_owned()));
    }

    /// Follows `master`, as an operator would have it do, and waits until it has caught up.
    pub async fn replicate(&self, master: &Self) {
        let (host, port) = (master.host().to_string(), master.port().to_string());
        assert_eq!(self.call(&["REPLICAOF", &host, &port]).await, Resp::ok());
        self.caught_up_with(master).await;
    }

    /// Gets a certificate of another authority while it runs, trusts only that one, and disconnects its clients.
    pub async fn change_authority(&mut self, authority: &NodeAuthority) {
        const TIMEOUT: &str = "tls-session-cache-timeout";
        // A change of any setting of TLS makes it read its files again.
        let timeout: u32 = self.config(TIMEOUT).await.parse().expect("a number");
        let other = (timeout + 1).to_string();
        let mut client = self.client().await;
        authority.certify(self.host(), self.home.path());
        assert_eq!(client.call(&["CONFIG", "SET", TIMEOUT, &other]).await, Resp::ok());
        client.call(&["CLIENT", "KILL", "TYPE", "normal"]).await;
        self.options.tls = Some(authority.clone());
    }

    /// Its data directory, with `nodes.conf`.
    pub fn data(&self) -> PathBuf {
        self.home.path().join(DATA)
    }

    /// Kills it and empties its data directory.
    pub fn wipe(&mut self) {
        self.kill();
        fs::remove_dir_all(self.data()).expect("remove the data directory");
        fs::create_dir(self.data()).expect("create the data directory");
    }

    /// `kill -9`, and waits until it is gone. The data stays.
    pub fn kill(&mut self) {
        self.process.kill9_with_forks();
        self.is_running = false;
    }

    /// Whether it was not killed.
    pub fn is_running(&self) -> bool {
        self.is_running
    }

    /// Whether its process has ended, for whatever reason.
    pub fn has_ended(&mut self) -> bool {
        self.process.ended().is_some()
    }

    /// Starts it again on its data and port, killing it first if it runs.
    pub async fn restart(&mut self) {
        if self.process.ended().is_none() {
            self.process.kill9_with_forks();
        }
        self.process = launch(&self.options, self.home.path(), &self.port);
        self.is_running = true;
        self.answering().await;
    }

    /// Puts another server in its place: it has the address, and none of the data.
    pub async fn replace(&mut self, options: RedisOptions) {
        self.kill();
        self.home = TempDir::new().expect("create a temporary directory");
        self.options = options;
        self.restart().await;
    }

    /// Puts another server in its place, which brings its own data directory.
    pub async fn give_way_to(&mut self, mut other: Self) {
        other.kill();
        self.kill();
        self.home = other.home;
        self.options = other.options;
        // A file that it has kept names its old port.
        if self.options.config_file == ConfigFile::Kept {
            self.options.config_file = ConfigFile::Regenerated;
        }
        self.restart().await;
    }

    /// Starts it again on its data and another port, as after a move to another machine.
    pub async fn restart_elsewhere(&mut self) {
        self.process.kill9_with_forks();
        (self.port, self._bus) = reserve_with_bus();
        self.restart().await;
    }

    /// Suspends it: its connections stay open, and nothing answers.
    pub fn pause(&self) {
        self.process.pause_now();
    }

    /// Resumes it.
    pub fn resume(&self) {
        self.process.resume();
    }

    /// Drops the packets between it and another server of its network. Clients still reach both.
    pub fn cut_from(&self, other: &Self) {
        let (network, host) = self.place();
        network.cut(host, other.place().1);
    }

    /// Loses the gossip between two servers for good. Replication goes on.
    pub fn cut_gossip_with(&self, other: &Self) {
        for (from, to) in [(self, other), (other, self)] {
            let (network, host) = from.place();
            let mut bus: SocketAddr = to.addr().parse().expect("it has an IP address");
            bus.set_port(bus.port() + BUS_OFFSET);
            network.block(host, bus);
        }
    }

    /// Ends [`Self::cut_from`].
    pub fn reconnect_to(&self, other: &Self) {
        let (network, host) = self.place();
        network.mend(host, other.place().1);
    }

    fn place(&self) -> (&Network, u8) {
        let (network, host) = self.options.at.as_ref().expect("it runs in a network");
        (network, *host)
    }

    /// A new connection that has authenticated.
    pub async fn client(&self) -> RespClient {
        self.try_client()
            .await
            .unwrap_or_else(|error| panic!("cannot reach {}: {error}", self.addr()))
    }

    pub(super) async fn try_client(&self) -> Result<RespClient, String> {
        let RedisOptions { password, tls, .. } = &self.options;
        authenticated(&self.addr(), password.as_deref(), tls.as_ref()).await
    }

    /// [`Self::call`] where the connection may end, as it does when a node of a replica set changes its role.
    pub async fn try_call(&self, command: &[&str]) -> Result<Resp, String> {
        let reply = self.try_client().await?.try_call(command).await;
        reply.map_err(|error| format!("{}: {error}", self.addr()))
    }

    /// The reply to a command on a connection of its own. A server drops its clients when its role changes, so the command
    /// is sent once more if the connection ends.
    pub async fn call(&self, command: &[&str]) -> Resp {
        match self.try_call(command).await {
            Ok(reply) => reply,
            Err(_) => self.client().await.call(command).await,
        }
    }

    /// The node's id in its cluster.
    pub async fn id(&self) -> String {
        let command = match self.flavour() {
            Flavour::Kvrocks => "CLUSTERX",
            Flavour::Redis7 | Flavour::Redis8 | Flavour::Valkey9 => "CLUSTER",
        };
        self.once_loaded(&[command, "MYID"]).await.text()
    }

    /// Everything that it has logged so far, over all of its starts.
    pub fn log(&self) -> String {
        self.process.log()
    }
}

/// Connects to `addr` and authenticates.
pub(super) async fn authenticated(
    addr: &str,
    password: Option<&str>,
    tls: Option<&NodeAuthority>,
) -> Result<RespClient, String> {
    let connected = match tls {
        Some(authority) => RespClient::connect_tls(addr, authority.client()).await,
        None => RespClient::connect(addr).await,
    };
    let mut client = connected.map_err(|error| format!("no connection to {addr}: {error}"))?;
    if let Some(password) = password {
        let reply = client.try_call(&["AUTH", password]).await;
        let reply = reply.map_err(|error| format!("no answer of {addr} to AUTH: {error}"))?;
        if let Some(error) = reply.error() {
            return Err(format!("{addr} refused the password: {error}"));
        }
    }
    Ok(client)
}

fn reserve_with_bus() -> (Port, Port) {
    for _ in 0..1_000 {
        let port = Port::reserve();
        if port.number() < HIGHEST_PORT
            && let Some(bus) = Port::take(port.number() + BUS_OFFSET)
        {
            return (port, bus);
        }
    }
    panic!("no free port with a free cluster bus found");
}

fn with_bus(number: u16) -> Option<(Port, Port)> {
    let bus = number.checked_add(BUS_OFFSET)?;
    Some((Port::take(number)?, Port::take(bus)?))
}

fn launch(options: &RedisOptions, home: &Path, port: &Port) -> Process {
    let data = home.join(DATA);
    fs::create_dir_all(&data).expect("create the data directory");
    let command = options.command(home, port.number());
    let name = format!("{} on port {}", options.flavour, port.number());
    Process::start(&name, command, &home.join("log"))
}
