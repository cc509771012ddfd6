//! All nodes of the in-memory Kvrocks test double, and the replication and migrations between them.

use std::collections::{BTreeSet, HashMap, VecDeque};
use std::net::Ipv4Addr;
use std::sync::Arc;

use super::node::TwinNode;
use crate::names::NodeAddr;
use crate::topology::Topology;

/// How many keys a migration moves in a second, unless a test says otherwise: the default of `migrate-speed`.
const PACE: u32 = 4_096;
/// How many recent topologies are cached, so that nodes with the same topology share one copy.
const SHARED: usize = 8;
/// The network of the nodes' addresses, 10.0.0.0/8, and their port.
const NETWORK: u32 = 0x0a00_0000;
const PORT: u16 = 6_666;

pub(super) struct TwinNetwork {
    pub(super) nodes: HashMap<NodeAddr, TwinNode>,
    /// For each node, all nodes that have ever been its replicas.
    followers: HashMap<NodeAddr, BTreeSet<NodeAddr>>,
    /// The addresses of the nodes that are migrating slots to another node.
    pub(super) sending: Vec<NodeAddr>,
    pub(super) pace: u32,
    /// How many addresses have been given out, which numbers the nodes.
    count: u32,
    recent: VecDeque<Arc<Topology>>,
}

impl Default for TwinNetwork {
    fn default() -> Self {
        Self {
            nodes: HashMap::new(),
            followers: HashMap::new(),
            sending: vec![],
            pace: PACE,
            count: 0,
            recent: VecDeque::new(),
        }
    }
}

impl TwinNetwork {
    pub(super) fn add(&mut self, mut node: TwinNode) -> NodeAddr {
        // Give each node its own range of process ids, so that they stay unique when nodes swap addresses.
        node.starts += u64::from(self.count) << 32;
        loop {
            self.count += 1;
            let ip = Ipv4Addr::from(NETWORK | self.count);
            // An IPv4 address with a port is always valid.
            if let Ok(addr) = format!("{ip}:{PORT}").parse::<NodeAddr>() {
                self.nodes.insert(addr.clone(), node);
                return addr;
            }
        }
    }

    /// Returns a node after advancing migrations and its replication to the current time.
    pub(super) fn current(&mut self, addr: &NodeAddr) -> Option<&mut TwinNode> {
        self.advance_migrations();
        self.replicate(addr);
        self.nodes.get_mut(addr)
    }

    /// Changes a node in a way that other nodes notice. Replication and migrations that were already due happen before
    /// the change.
    pub(super) fn change<T>(
        &mut self,
        addr: &NodeAddr,
        change: impl FnOnce(&mut TwinNode) -> T,
    ) -> Option<T> {
        self.settle(addr);
        let node = self.nodes.get_mut(addr)?;
        let result = change(node);
        if let Some(master) = node.run.link.as_ref().and_then(|link| link.master.clone()) {
            self.followers.entry(master).or_default().insert(addr.clone());
        }
        self.settle(addr);
        Some(result)
    }

    /// Returns a shared copy of a topology, so that all nodes that have it use one allocation.
    pub(super) fn shared(&mut self, topology: &Topology) -> Arc<Topology> {
        let same =
            |it: &&Arc<Topology>| it.version == topology.version && it.members == topology.members;
        if let Some(known) = self.recent.iter().find(same) {
            return known.clone();
        }
        let shared = Arc::new(Topology {
            version: topology.version,
            members: topology.members.clone(),
            ..Topology::default()
        });
        self.recent.push_front(shared.clone());
        self.recent.truncate(SHARED);
        shared
    }

    /// Advances a node and its replicas to the current time.
    fn settle(&mut self, addr: &NodeAddr) {
        self.current(addr);
        for follower in self.followers.get(addr).cloned().unwrap_or_default() {
            self.replicate(&follower);
        }
    }

    fn replicate(&mut self, addr: &NodeAddr) {
        let Some(link) = self.nodes.get(addr).and_then(|it| it.run.link.as_ref()) else {
            return;
        };
        let [replica, master] = match link.master.clone() {
            Some(master) => self.nodes.get_disjoint_mut([addr, &master]),
            None => [self.nodes.get_mut(addr), None],
        };
        if let Some(replica) = replica {
            replica.replicate(master.as_deref());
        }
    }
}
