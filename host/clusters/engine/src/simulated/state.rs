//! All machines, the routes between them, and the passing of time.

use std::collections::BTreeMap;
use std::fmt;
use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::time::Duration;

use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};
use tokio::time::Instant;

use super::event_loop::Connection;
use super::server::Server;
use super::setup::{Persistence, Setup};

/// The interval of every server's timer, as with `hz 10`.
const TICK: Duration = Duration::from_millis(100);
pub(super) const TICKS_PER_SECOND: u64 = 10;
const TICKS_PER_SNAPSHOT: u64 = 10 * TICKS_PER_SECOND;
/// The network that contains the addresses of all simulated machines, 10.0.0.0/8.
const NETWORK: u32 = 0x0a00_0000;

/// Identifies a simulated machine with its disk, regardless of its current address.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct ServerId(pub(super) usize);

impl fmt::Display for ServerId {
    /// Writes the machine's host name.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "host{}", self.0 + 1)
    }
}

/// Where a connection comes from.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Origin {
    /// The connection to the simulated server comes from Portolan itself.
    Portolan,
    /// A client on a machine of its own.
    Application,
    /// The connection comes from a server's machine. Such a client stays on that server's side of a partition.
    Machine(ServerId),
}

/// A network partition: the peers from which a machine is cut off.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Cut {
    FromPortolan,
    FromAll,
}

/// A command from Portolan that a simulated server has executed, and that changed the server or its clients.
#[derive(Debug, Clone)]
pub struct ReceivedChange {
    pub at: Instant,
    pub server: ServerId,
    /// The command's name and arguments, separated by spaces.
    pub command: String,
}

/// The network partition, if any, that each machine is in.
#[derive(Default)]
pub(super) struct Routes(pub(super) Vec<Option<Cut>>);

impl Routes {
    pub(super) fn is_open(&self, from: Origin, to: usize) -> bool {
        match from {
            Origin::Portolan => self.0[to].is_none(),
            Origin::Application => self.0[to] != Some(Cut::FromAll),
            Origin::Machine(ServerId(from)) => self.connects(from, to),
        }
    }

    pub(super) fn connects(&self, one: usize, other: usize) -> bool {
        one == other || self.0[one] != Some(Cut::FromAll) && self.0[other] != Some(Cut::FromAll)
    }
}

/// The state of a simulated [`World`](super::World). In its methods, a parameter `at` is an index into `servers`.
pub(super) struct State {
    pub(super) servers: Vec<Server>,
    pub(super) routes: Routes,
    pub(super) names: BTreeMap<String, IpAddr>,
    pub(super) changes: Vec<ReceivedChange>,
    /// The current simulated time.
    pub(super) now: Instant,
    pub(super) began_at: Instant,
    pub(super) random: StdRng,
    /// The source of the ids and tags that Portolan makes up.
    pub(super) ids: StdRng,
    next_tick: Instant,
    addresses: u32,
    serial: u64,
    log: Box<dyn Fn(String) + Send>,
}

impl State {
    pub(super) fn new(seed: u64, log: Box<dyn Fn(String) + Send>) -> Self {
        let now = Instant::now();
        Self {
            servers: vec![],
            routes: Routes::default(),
            names: BTreeMap::new(),
            changes: vec![],
            now,
            began_at: now,
            random: StdRng::seed_from_u64(seed),
            ids: StdRng::seed_from_u64(!seed),
            next_tick: now,
            addresses: 0,
            serial: 0,
            log,
        }
    }

    pub(super) fn note(&self, at: usize, line: impl fmt::Display) {
        (self.log)(format!("  {} {line}", ServerId(at)));
    }

    /// Returns a serial number that is higher than all earlier ones.
    pub(super) fn next_serial(&mut self) -> u64 {
        self.serial += 1;
        self.serial
    }

    pub(super) fn unused_ip(&mut self) -> IpAddr {
        self.addresses += 1;
        Ipv4Addr::from(NETWORK | self.addresses).into()
    }

    /// Adds a machine with a name and an address. Its process does not run yet.
    pub(super) fn add(&mut self, setup: Setup) -> usize {
        let (at, ip) = (self.servers.len(), self.unused_ip());
        self.servers.push(Server::new(setup, ip, StdRng::seed_from_u64(self.random.random())));
        self.routes.0.push(None);
        self.names.insert(ServerId(at).to_string(), ip);
        at
    }

    pub(super) fn resolve(&self, host: &str) -> Option<IpAddr> {
        host.parse().ok().or_else(|| self.names.get(host).copied())
    }

    pub(super) fn machine_at(&self, ip: IpAddr) -> Option<usize> {
        self.servers.iter().position(|server| server.ip == ip)
    }

    /// The machine that gets the packets for an address; none if they are dropped.
    pub(super) fn reached(&self, from: Origin, ip: IpAddr) -> Option<usize> {
        self.machine_at(ip).filter(|at| self.routes.is_open(from, *at))
    }

    pub(super) fn listens(&self, at: usize, socket: SocketAddr) -> bool {
        self.servers[at].is_running && self.servers[at].port() == socket.port()
    }

    /// Whether the server `to` would answer the server `from` now.
    pub(super) fn answers(&self, from: usize, to: usize) -> bool {
        self.routes.connects(from, to) && self.servers[to].is_awake(self.now)
    }

    /// Closes the connections that a server has opened to other servers.
    pub(super) fn hang_up(&mut self, at: usize) {
        let connections = self.servers.iter_mut().flat_map(|it| it.connections.values_mut());
        let own = connections.filter(|it| it.origin == Origin::Machine(ServerId(at)));
        own.for_each(Connection::close);
    }

    pub(super) fn wake_all(&mut self) {
        self.servers.iter_mut().for_each(|server| server.is_due = true);
    }

    /// Runs all work that is due, and returns the time of the next tick.
    pub(super) fn step(&mut self) -> Instant {
        self.now = Instant::now();
        if self.now < self.next_tick {
            self.settle();
            return self.next_tick;
        }
        self.next_tick = self.now + TICK;
        self.wake_all();
        self.settle();
        for at in 0..self.servers.len() {
            if self.servers[at].is_awake(self.now) && !self.servers[at].is_loading(self.now) {
                self.tick(at);
            }
        }
        self.settle();
        self.next_tick
    }

    fn settle(&mut self) {
        while let Some(at) = self.servers.iter().position(|server| server.is_due) {
            self.servers[at].is_due = false;
            self.turn_event_loop(at);
        }
    }

    fn tick(&mut self, at: usize) {
        let server = &mut self.servers[at];
        server.process.ticks += 1;
        let ticks = server.process.ticks;
        if server.sentinel.is_some() {
            return self.watch_master(at);
        }
        if server.setup.persistence == Persistence::Snapshots
            && ticks.is_multiple_of(TICKS_PER_SNAPSHOT)
            && server.process.counters.unsaved > 0
        {
            server.save_snapshot(self.now);
        }
        if server.setup.is_clustered {
            self.cluster_tick(at);
        }
        if ticks.is_multiple_of(TICKS_PER_SECOND) {
            self.replication_tick(at);
        }
    }
}
