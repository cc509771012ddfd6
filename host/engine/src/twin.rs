//! An in-memory twin of a cluster's servers, with faults on demand: a test double.
//!
//! A [`Twin`] is a network of nodes behind the [`Engine`](crate::Engine) port. They behave as Kvrocks does:
//!
//! * A topology is pushed to each node, and the higher version wins. A node keeps the last topology that it
//!   accepted, even if all others have a newer one.
//! * A master that sends slots away answers for them until all their keys have arrived. From then on it
//!   refuses writes to them until a topology gives them to another node.
//! * A node that is killed comes back with the data and the topology that it had.
//!
//! It does more than Kvrocks in one point, so that tests need no second double: a migration can be stopped.
//! It does less in others: keys hold strings that are never deleted, and a slot that a topology does not name
//! has no owner.
//!
//! Nothing happens in the background. A replica receives its data whenever somebody looks at it, and keys
//! move in [`Engine::carry_on`](crate::Engine::carry_on). Probing a node costs one look into a hash table, so
//! one test can hold as many nodes as a fleet has.

mod client;
mod data;
mod job;
mod migration;
mod node;
mod port;
mod world;

use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use tokio::sync::Notify;
use zeroize::Zeroizing;

pub use self::client::ClientError;
pub use self::node::Lost;

use self::node::{Mood, Node};
use self::world::World;
use crate::names::NodeAddr;
use crate::node::Access;
use crate::slots::SlotSet;
use crate::topology::Topology;

/// How long a call to a hung node waits, as the real engines do.
const PATIENCE: Duration = Duration::from_secs(3);

/// A network of nodes in memory.
pub struct Twin {
    world: Mutex<World>,
    /// Wakes the calls that wait for a node to answer again, or to end.
    released: Notify,
    patience: Duration,
}

impl Twin {
    /// A network without nodes.
    pub fn network() -> Arc<Self> {
        Self::patient(PATIENCE)
    }

    /// A network without nodes, in which a call to a hung node gives up after `patience`.
    pub fn patient(patience: Duration) -> Arc<Self> {
        Arc::new(Self {
            world: Mutex::default(),
            released: Notify::new(),
            patience,
        })
    }

    /// Starts an empty node that belongs to no cluster. It has a password unless `password` is empty.
    pub fn start(&self, password: &str) -> Access {
        let password = (!password.is_empty()).then(|| Zeroizing::new(password.to_owned()));
        let addr = self.world.lock().add(password.clone());
        Access {
            addr,
            username: None,
            password,
        }
    }

    /// Stops a node at once. Its data and its topology stay; connections are refused.
    pub fn kill(&self, node: &NodeAddr) {
        self.turn(node, Mood::Down);
        self.released.notify_waiters();
    }

    /// Restarts a node, running or killed. It keeps its topology, and forgets its migrations.
    pub fn restart(&self, node: &NodeAddr) {
        self.turn(node, Mood::Up);
        self.change(node, Node::forget_the_run);
        self.released.notify_waiters();
    }

    /// The slots that a node has sent away, and that its topology still gives to it.
    pub fn handed_over(&self, node: &NodeAddr) -> Option<crate::SlotRange> {
        let world = self.world.lock();
        let node = world.nodes.get(node)?;
        node.run.closed.filter(|slots| node.is_master_of(*slots))
    }

    /// Restarts a node without its topology: it then belongs to no cluster.
    pub fn restart_without_topology(&self, node: &NodeAddr) {
        self.restart(node);
        self.change(node, |node| node.membership = None);
    }

    /// Makes a node accept connections and answer nothing, or answer again, also what it was asked meanwhile.
    pub fn set_hung(&self, node: &NodeAddr, hung: bool) {
        self.turn(node, if hung { Mood::Hung } else { Mood::Up });
        self.released.notify_waiters();
    }

    /// Makes a node answer that it is loading its data, or stops that.
    pub fn set_loading(&self, node: &NodeAddr, loading: bool) {
        self.turn(node, if loading { Mood::Loading } else { Mood::Up });
    }

    /// Makes a node refuse every topology, or accept them again.
    pub fn refuse_pushes(&self, node: &NodeAddr, refuse: bool) {
        self.change(node, |node| node.refuses_pushes = refuse);
    }

    /// Loses the request or the answer of the next `count` pushes to a node.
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
        let mut world = self.world.lock();
        world.catch_up(node);
        if let Some(node) = world.node_mut(node) {
            node.lag = lag;
        }
    }

    /// How many keys (at least 1) each step of a migration moves.
    pub fn pace_migrations(&self, keys: usize) {
        self.world.lock().pace = keys.max(1);
    }

    /// Ends all faults: every node runs and accepts topologies.
    pub fn heal(&self) {
        let mut world = self.world.lock();
        for node in world.nodes.values_mut() {
            if node.mood == Mood::Down {
                node.forget_the_run();
            }
            node.mood = Mood::Up;
            node.refuses_pushes = false;
            node.losses.clear();
            node.failures = 0;
            node.lag = Duration::ZERO;
        }
        drop(world);
        self.released.notify_waiters();
    }

    /// The topology that a node has; none if it is in no cluster.
    pub fn topology_of(&self, node: &NodeAddr) -> Option<Topology> {
        let world = self.world.lock();
        let membership = world.nodes.get(node)?.membership.as_ref()?;
        Some(Topology::clone(&membership.topology))
    }

    /// The slots for which a running node accepts writes: none for a replica, and none that it has sent away.
    pub fn serves(&self, node: &NodeAddr) -> SlotSet {
        let world = self.world.lock();
        world.nodes.get(node).map(Node::serves).unwrap_or_default()
    }

    /// The value of a key at a node, whether the node serves it or not.
    pub fn value(&self, node: &NodeAddr, key: &str) -> Option<String> {
        let mut world = self.world.lock();
        world.catch_up(node);
        world.nodes.get(node)?.data.get(key).cloned()
    }

    /// Whether all of these nodes run and have the same keys with the same values.
    pub fn agree(&self, nodes: &[NodeAddr]) -> bool {
        let mut world = self.world.lock();
        for node in nodes {
            world.catch_up(node);
        }
        let mut found = nodes.iter().map(|addr| {
            let node = world.nodes.get(addr)?;
            (node.mood == Mood::Up).then_some(&node.data)
        });
        let Some(Some(first)) = found.next() else {
            return nodes.is_empty();
        };
        found.all(|data| data.is_some_and(|data| data.same_keys(first)))
    }

    /// All nodes.
    pub fn nodes(&self) -> Vec<NodeAddr> {
        self.world.lock().nodes.keys().cloned().collect()
    }

    fn turn(&self, node: &NodeAddr, mood: Mood) {
        let mut world = self.world.lock();
        // Writes that are due by now have arrived.
        world.deliver_from(node);
        world.catch_up(node);
        if let Some(node) = world.node_mut(node) {
            node.mood = mood;
        }
    }

    fn change(&self, node: &NodeAddr, change: impl FnOnce(&mut Node)) {
        if let Some(node) = self.world.lock().node_mut(node) {
            change(node);
        }
    }
}
