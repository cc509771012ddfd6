//! The handle with which a test starts simulated servers, injects faults, and inspects them.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::io;
use std::net::{IpAddr, SocketAddr};
use std::sync::{Arc, Weak};
use std::time::Duration;

use parking_lot::{Mutex, MutexGuard};
use rand::RngExt;
use tokio::sync::Notify;
use tokio::time::{Instant, sleep, timeout_at};

use super::commands::Session;
use super::data::user_keys;
use super::disk::{Backup, Damage};
use super::resp::{self, Reply};
use super::sentinel::{Sentinel, SentinelSetup};
use super::setup::{Persistence, Release, Setup};
use super::socket::{Client, Socket};
use super::state::{Cut, Origin, ReceivedChange, ServerId, State};
use crate::names::NodeAddr;
use crate::network::Stream;
use crate::slots::SlotSet;

/// The network latency of a command, in milliseconds.
const LATENCY_MS: std::ops::RangeInclusive<u64> = 1..=2;

thread_local! {
    static INSTALLED: RefCell<Weak<Shared>> = const { RefCell::new(Weak::new()) };
}

struct Shared {
    state: Mutex<State>,
    /// Wakes the simulation when a command was sent to a server, or a test has changed a server.
    bell: Notify,
}

/// Simulated machines, their names, and the network between them. Clones share them.
#[derive(Clone)]
pub struct World(Arc<Shared>);

/// The state of a simulated server as a test can inspect it, even while the server does not answer.
#[derive(Debug, Clone)]
pub struct ServerView {
    pub is_running: bool,
    pub is_master: bool,
    /// The master from which this server receives the replication stream.
    pub linked_to: Option<ServerId>,
    pub is_paused: bool,
    pub settings: BTreeMap<&'static str, String>,
    /// In cluster mode: the slots that the server claims.
    pub slots: SlotSet,
    /// In cluster mode: the slots that the server marks as migrating or importing.
    pub open_slots: Vec<u16>,
}

impl World {
    /// Creates an empty simulated network of servers. Until the runtime ends, every connection that Portolan opens to a
    /// node on this thread goes to this simulation. The runtime must have one thread. `log` gets a line for each change
    /// that Portolan makes, and each change of a role.
    pub fn install(seed: u64, log: impl Fn(String) + Send + 'static) -> Self {
        let state = Mutex::new(State::new(seed, Box::new(log)));
        let world = Self(Arc::new(Shared { state, bell: Notify::new() }));
        INSTALLED.set(Arc::downgrade(&world.0));
        tokio::spawn(world.clone().advance());
        world
    }

    pub(crate) fn installed() -> Option<Self> {
        INSTALLED.with_borrow(Weak::upgrade).map(Self)
    }

    async fn advance(self) {
        loop {
            let next_tick = self.lock().step();
            if timeout_at(next_tick, self.0.bell.notified()).await.is_ok() {
                let ms = self.lock().random.random_range(LATENCY_MS);
                sleep(Duration::from_millis(ms)).await;
            }
        }
    }

    pub(super) fn lock(&self) -> MutexGuard<'_, State> {
        self.0.state.lock()
    }

    pub(crate) fn random_bits(&self) -> u32 {
        self.lock().ids.random()
    }

    pub(super) fn ring(&self) {
        self.0.bell.notify_one();
    }

    fn change<T>(&self, change: impl FnOnce(&mut State) -> T) -> T {
        let mut state = self.lock();
        state.now = Instant::now();
        let result = change(&mut state);
        state.wake_all();
        self.ring();
        result
    }

    pub(crate) fn resolve(&self, addr: &NodeAddr) -> io::Result<SocketAddr> {
        let ip = self.lock().resolve(addr.host());
        let ip = ip.ok_or_else(|| io::Error::other("failed to lookup address information"))?;
        Ok(SocketAddr::new(ip, addr.port()))
    }

    pub(crate) async fn stream(&self, to: SocketAddr) -> io::Result<Box<dyn Stream>> {
        Ok(Box::new(Socket::new(Client::connect(self, Origin::Portolan, to).await?, to)))
    }

    /// Connects to a server as a client. Keeps retrying for as long as the packets are dropped.
    pub async fn connect(&self, from: Origin, to: &NodeAddr) -> io::Result<Client> {
        Client::connect(self, from, self.resolve(to)?).await
    }

    /// Starts an empty server on a new machine.
    pub fn start(&self, setup: &Setup) -> ServerId {
        let id = ServerId(self.lock().add(setup.clone()));
        self.restart(id);
        id
    }

    /// Starts a Sentinel on a new machine. It knows all other Sentinels of the world.
    pub fn start_sentinel(&self, setup: &SentinelSetup) -> ServerId {
        let id = self.start(&Setup::new(Release::Redis7));
        self.change(|state| {
            let master = state.servers[setup.master.0].ip;
            state.servers[id.0].sentinel = Some(Sentinel::new(setup.clone(), master));
        });
        id
    }

    /// Ends a process at once. Its machine refuses connections, and the writes that have not reached a replica are lost.
    pub fn kill(&self, id: ServerId) {
        self.change(|state| {
            state.drop_undelivered(id.0);
            state.hang_up(id.0);
            state.servers[id.0].kill();
        });
    }

    /// Ends a process as `SHUTDOWN` does: the server saves a snapshot if it is configured for snapshots, and its
    /// replicas get all writes.
    pub fn shut_down(&self, id: ServerId) {
        self.change(|state| {
            let server = &mut state.servers[id.0];
            if server.is_running && server.setup.persistence == Persistence::Snapshots {
                server.save();
            }
            server.kill();
        });
    }

    /// Starts a server's process from what is on its disk, unless the process is already running.
    pub fn restart(&self, id: ServerId) {
        self.change(|state| {
            if !state.servers[id.0].is_running {
                state.servers[id.0].start(state.now);
            }
        });
    }

    /// Damages the disk of a server that does not run.
    pub fn damage(&self, id: ServerId, damage: Damage) {
        self.change(|state| state.servers[id.0].disk.damage(damage));
    }

    /// Stalls a server's event loop, as a slow command does, or resumes it. The machine still accepts connections
    /// during a stall.
    pub fn set_stalled(&self, id: ServerId, is_stalled: bool) {
        self.change(|state| state.servers[id.0].is_stalled = is_stalled);
    }

    /// Partitions a machine from the network, or heals the partition. Data sent during the partition arrives
    /// afterwards.
    pub fn set_cut(&self, id: ServerId, cut: Option<Cut>) {
        self.change(|state| state.routes.0[id.0] = cut);
    }

    /// Delays the replication stream that a server gets from its master.
    pub fn set_lag(&self, id: ServerId, lag: Duration) {
        self.change(|state| state.servers[id.0].lag = lag);
    }

    /// Moves a stopped server's machine to `ip`, which must be free, or to a new address. Its host name follows.
    /// Returns the former address, whose packets are dropped from then on.
    pub fn move_to(&self, id: ServerId, ip: Option<IpAddr>) -> IpAddr {
        self.change(|state| {
            let ip = ip.unwrap_or_else(|| state.unused_ip());
            state.names.insert(id.to_string(), ip);
            std::mem::replace(&mut state.servers[id.0].ip, ip)
        })
    }

    /// Points a machine's host name to an address, as an outdated DNS record does.
    pub fn point_name(&self, id: ServerId, ip: IpAddr) {
        self.lock().names.insert(id.to_string(), ip);
    }

    /// Carries out a command at once, as an operator on the server's machine.
    pub fn run(&self, id: ServerId, words: &[&str]) -> Reply {
        self.change(|state| state.execute(id.0, &mut Session::logged_in(), resp::command(words)))
    }

    /// A server's current IP address and its port.
    pub fn addr(&self, id: ServerId) -> String {
        let server = &self.lock().servers[id.0];
        format!("{}:{}", server.ip, server.port())
    }

    /// A server's host name and its port.
    pub fn named_addr(&self, id: ServerId) -> String {
        format!("{id}:{}", self.lock().servers[id.0].port())
    }

    /// The machine to which an address points now.
    pub fn server_at(&self, addr: &NodeAddr) -> Option<ServerId> {
        let state = self.lock();
        state.machine_at(state.resolve(addr.host())?).map(ServerId)
    }

    pub fn view(&self, id: ServerId) -> ServerView {
        let server = &self.lock().servers[id.0];
        let table = &server.table;
        ServerView {
            is_running: server.is_running,
            is_master: server.is_master(),
            linked_to: server.link().map(|link| ServerId(link.master)),
            is_paused: server.is_paused(Instant::now()),
            settings: server.process.settings.0.clone(),
            slots: table.me().slots.clone(),
            open_slots: table.open.keys().copied().collect(),
        }
    }

    /// The keys and values in a server's memory.
    pub fn contents(&self, id: ServerId) -> BTreeMap<Arc<str>, Arc<str>> {
        let keys = &self.lock().servers[id.0].process.keys;
        user_keys(keys).map(|((_, key), value)| (key.clone(), value.clone())).collect()
    }

    /// The files of a server, to be put back with [`World::restore`].
    pub fn back_up(&self, id: ServerId) -> Backup {
        self.lock().servers[id.0].disk.back_up()
    }

    /// Replaces the files of a server that does not run.
    pub fn restore(&self, id: ServerId, backup: Backup) {
        self.change(|state| state.servers[id.0].disk.restore(backup));
    }

    /// All changes that Portolan has made, oldest first.
    pub fn changes(&self) -> Vec<ReceivedChange> {
        self.lock().changes.clone()
    }
}
