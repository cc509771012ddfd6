//! An in-memory twin of a cluster's servers, with faults on demand: a test double.
//!
//! A [`Twin`] is a network of nodes behind the [`Engine`](crate::Engine) trait. The nodes behave as Kvrocks 2.14 was
//! recorded to, and a comment says where something is a guess:
//!
//! * A topology is pushed to each node, and the higher version wins. A node keeps the last topology that it accepted,
//!   even if all others have a newer one.
//! * A replica continues from its own sequence number, whatever its writes were, unless it is ahead of its master or
//!   both compare histories. It reconnects a second after its master's process has ended.
//! * A master that migrates slots away answers for them until all their keys have arrived. From then on it refuses
//!   writes to them until a topology gives them to another node, or it restarts.
//! * A node that is killed comes back with the data and the topology that are on its disk.
//!
//! The twin is simpler than Kvrocks:
//! keys hold strings that are never deleted, and a slot that a topology does not name has no owner.
//!
//! This in-memory test double runs no tasks and takes its time from Tokio: whatever is due happens when a node is next
//! accessed. Probing a node costs a few hash table lookups, so one test can hold as many nodes as a large fleet has.

mod client;
mod data;
mod export;
mod migration;
mod network;
mod node;
mod port;
mod push;
mod replication;

use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use rand::SeedableRng;
use rand::rngs::StdRng;
use tokio::sync::Notify;
use zeroize::Zeroizing;

pub use self::client::TwinClientError;
pub use self::node::{Lost, TwinSettings};

use self::network::TwinNetwork;
use self::node::{Liveness, TwinNode};
use crate::names::NodeAddr;
use crate::node::NodeAccess;
use crate::slots::SlotSet;
use crate::topology::Topology;

/// How long a call to a hung node waits before it fails. The real engines wait as long.
const PATIENCE: Duration = Duration::from_secs(3);

/// An in-memory simulation of a network of database nodes, for tests.
pub struct Twin {
    network: Mutex<TwinNetwork>,
    /// Wakes the calls that wait for a hung node to answer again, or for a node's process to end.
    released: Notify,
    patience: Duration,
    simulation: Option<Simulation>,
}

struct Simulation {
    /// The random source for the latency of each request.
    delays: Mutex<StdRng>,
    log: Box<dyn Fn(String) + Send + Sync>,
}

impl Twin {
    /// Creates a simulated network that has no fake Kvrocks nodes yet.
    pub fn network() -> Arc<Self> {
        Self::patient(PATIENCE)
    }

    /// A network without nodes, in which a call to a hung node gives up after `patience`.
    pub fn patient(patience: Duration) -> Arc<Self> {
        Self::new(patience, None)
    }

    /// Creates a deterministic network of fake Kvrocks nodes. `seed` decides the latency of each request, and no random
    /// node ids are generated. `log` gets a line whenever a node applies a topology.
    pub fn seeded(seed: u64, log: impl Fn(String) + Send + Sync + 'static) -> Arc<Self> {
        let simulation =
            Simulation { delays: Mutex::new(StdRng::seed_from_u64(seed)), log: Box::new(log) };
        Self::new(PATIENCE, Some(simulation))
    }

    fn new(patience: Duration, simulation: Option<Simulation>) -> Arc<Self> {
        Arc::new(Self { network: Mutex::default(), released: Notify::new(), patience, simulation })
    }

    /// Starts an empty node that belongs to no cluster. It has a password unless `password` is empty.
    pub fn start(&self, password: &str) -> NodeAccess {
        self.start_with(password, TwinSettings::default())
    }

    /// Like [`Twin::start`], with the given node settings.
    pub fn start_with(&self, password: &str, settings: TwinSettings) -> NodeAccess {
        let password = (!password.is_empty()).then(|| Zeroizing::new(password.to_owned()));
        let addr = self.network.lock().add(TwinNode::new(password.clone(), settings));
        NodeAccess { password, ..NodeAccess::new(addr) }
    }

    /// Stops a node at once. Its data and its topology stay; connections are refused.
    pub fn kill(&self, node: &NodeAddr) {
        self.turn(node, Liveness::Down);
    }

    /// Restarts a node, running or killed. It forgets its migrations.
    pub fn restart(&self, node: &NodeAddr) {
        self.kill(node);
        self.change(node, TwinNode::start);
    }

    /// Kills a node and deletes its topology: it then belongs to no cluster.
    pub fn delete_topology(&self, node: &NodeAddr) {
        self.kill(node);
        self.change(node, |node| node.has_topology_on_disk = false);
    }

    /// Kills a node and cuts the last `writes` off its log; `usize::MAX` empties it.
    pub fn cut_log(&self, node: &NodeAddr, writes: usize) {
        self.kill(node);
        self.change(node, |node| node.data.cut(writes));
    }

    /// Kills two nodes, and gives each the address of the other.
    pub fn swap_addresses(&self, one: &NodeAddr, other: &NodeAddr) {
        self.kill(one);
        self.kill(other);
        if let [Some(one), Some(other)] = self.network.lock().nodes.get_disjoint_mut([one, other]) {
            std::mem::swap(one, other);
        }
    }

    /// Makes a node hang: it accepts connections and answers nothing. Ending the hang also answers the requests that
    /// arrived meanwhile.
    pub fn set_hung(&self, node: &NodeAddr, hung: bool) {
        self.turn(node, if hung { Liveness::Hung } else { Liveness::Up });
    }

    /// Sets whether a node answers that it is loading its data.
    pub fn set_loading(&self, node: &NodeAddr, loading: bool) {
        match loading {
            true => self.turn(node, Liveness::Loading),
            false => self.turn(node, Liveness::Up),
        }
    }

    /// Cuts the route from the engine to a node, or restores it. Clients and other nodes still reach it.
    pub fn set_cut_off(&self, node: &NodeAddr, cut_off: bool) {
        self.change(node, |node| node.is_cut_off = cut_off);
    }

    /// Fills a node's disk, so that it refuses writes, or frees it.
    pub fn set_full(&self, node: &NodeAddr, full: bool) {
        self.change(node, |node| node.is_full = full);
    }

    /// Makes a node refuse every topology, or accept them again.
    pub fn refuse_pushes(&self, node: &NodeAddr, refuse: bool) {
        self.change(node, |node| node.refuses_pushes = refuse);
    }

    /// Makes the next `count` topology updates to a node lose either their request or their answer.
    pub fn lose_pushes(&self, node: &NodeAddr, lost: Lost, count: usize) {
        self.change(node, |node| {
            node.losses.extend(std::iter::repeat_n(lost, count));
        });
    }

    /// Makes the next `count` migrations from a node fail.
    pub fn fail_migrations(&self, node: &NodeAddr, count: usize) {
        self.change(node, |node| node.failures = count);
    }

    /// Delays every write to a replica by `lag`.
    pub fn set_lag(&self, node: &NodeAddr, lag: Duration) {
        self.change(node, |node| node.lag = lag);
    }

    /// Sets how many keys a migration moves per second (at least 1).
    pub fn pace_migrations(&self, keys: u32) {
        self.network.lock().pace = keys.max(1);
    }

    /// Ends all faults: every node runs and accepts topologies.
    pub fn heal(&self) {
        for node in self.nodes() {
            self.change(&node, TwinNode::heal);
        }
    }

    /// The topology that a node has; none if it is in no cluster.
    pub fn topology_of(&self, node: &NodeAddr) -> Option<Topology> {
        let network = self.network.lock();
        let membership = network.nodes.get(node)?.membership.as_ref()?;
        Some(Topology::clone(&membership.topology))
    }

    /// The slots for which a running node accepts writes: none for a replica, and none that it has sent away.
    pub fn serves(&self, node: &NodeAddr) -> SlotSet {
        self.look(node, TwinNode::serves).unwrap_or_default()
    }

    /// Whether a node's process runs, even if it does not answer.
    pub fn is_alive(&self, node: &NodeAddr) -> bool {
        self.look(node, |node| node.liveness != Liveness::Down) == Some(true)
    }

    /// Whether a node is a replica that receives its master's writes.
    pub fn is_linked(&self, node: &NodeAddr) -> bool {
        self.look(node, TwinNode::is_linked) == Some(true)
    }

    /// Whether a node writes its topology to its disk.
    pub fn persists(&self, node: &NodeAddr) -> bool {
        self.look(node, |node| !node.run.is_volatile) == Some(true)
    }

    /// The value of a key at a node, whether the node serves it or not.
    pub fn value(&self, node: &NodeAddr, key: &str) -> Option<String> {
        self.look(node, |node| node.data.get(key))?
    }

    /// All keys that a simulated node stores, including those in slots that it does not serve.
    pub fn keys(&self, node: &NodeAddr) -> Vec<Arc<str>> {
        self.look(node, |node| node.data.keys()).unwrap_or_default()
    }

    /// All nodes, in the order of their addresses.
    pub fn nodes(&self) -> Vec<NodeAddr> {
        let mut nodes: Vec<NodeAddr> = self.network.lock().nodes.keys().cloned().collect();
        nodes.sort();
        nodes
    }

    fn look<T>(&self, node: &NodeAddr, read: impl FnOnce(&TwinNode) -> T) -> Option<T> {
        self.network.lock().current(node).map(|node| read(node))
    }

    fn turn(&self, node: &NodeAddr, liveness: Liveness) {
        self.change(node, |node| node.turn(liveness));
    }

    fn change(&self, node: &NodeAddr, change: impl FnOnce(&mut TwinNode)) {
        self.network.lock().change(node, change);
        self.released.notify_waiters();
    }
}
