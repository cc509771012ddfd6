//! Cluster mode: what a node knows of the others, and which keys it serves.
//!
//! `gossip` spreads what nodes know of one another, `election` replaces a failed master, `commands` implements
//! `CLUSTER`, and `export` is the atomic migration of Valkey 9.

mod commands;
mod election;
mod export;
mod gossip;

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::time::Duration;

use tokio::time::Instant;

use self::election::Election;
use self::export::Export;
use super::data::{Entry, HexId, SlotKey, keys_in, slot_key};
use super::server::{PORT, Server};
use super::state::State;
use crate::slots::{SLOTS, SlotRange, SlotSet};

/// How long a master refuses writes after it has started.
const WRITABLE_DELAY: Duration = Duration::from_secs(2);
/// The shortest and longest delay before a master serves clients again after it was in a minority partition. Within
/// these bounds, the delay is the node timeout.
const REJOIN_DELAY: (Duration, Duration) = (Duration::from_millis(500), Duration::from_secs(5));

/// The state of a slot whose migration is in progress: migrating to another node, or importing from one. Holds that
/// node's id.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum OpenSlot {
    Migrating(HexId),
    Importing(HexId),
}

/// The change that a `CLUSTER SETSLOT` command makes to a slot.
#[derive(Debug, Clone, Copy)]
pub(super) enum SlotChange {
    Open(OpenSlot),
    Stable,
    Assign(HexId),
}

/// What a node believes about the health of a peer. This is not saved in `nodes.conf`.
#[derive(Debug, Clone, Default)]
struct Contact {
    /// The process at the other end of the cluster bus link: its server's index and its run id.
    link: Option<(usize, HexId)>,
    /// When this node sent the ping that the peer has not answered yet, if there is one.
    pinged_at: Option<Instant>,
    answered_at: Option<Instant>,
    /// Whether the peer has not received this node's last broadcast yet.
    is_behind: bool,
    /// Whether the peer has the flag `fail?`: this node suspects that it is down.
    is_suspected: bool,
    /// When the peer got the flag `fail`; `None` if it does not have that flag.
    failed_at: Option<Instant>,
    /// The masters that suspect the peer of being down, and when each last reported that.
    reports: BTreeMap<HexId, Instant>,
    /// When this node last voted for one of the peer's replicas.
    voted_at: Option<Instant>,
    offset: u64,
}

/// A line of `CLUSTER NODES`.
#[derive(Debug, Clone, Default)]
pub(super) struct KnownNode {
    id: HexId,
    /// The node's address; `None` after a different node has answered there.
    ip: Option<IpAddr>,
    master: Option<HexId>,
    /// The shard id, which a master and its replicas share. Only Valkey acts on it.
    shard: HexId,
    epoch: u64,
    pub(super) slots: SlotSet,
    /// Whether the node has the flag `nofailover`.
    abstains: bool,
    contact: Contact,
}

impl KnownNode {
    fn new(id: HexId, ip: Option<IpAddr>) -> Self {
        Self { id, ip, shard: id, ..Self::default() }
    }

    fn is_failing(&self) -> bool {
        self.contact.is_suspected || self.contact.failed_at.is_some()
    }

    fn addr(&self) -> String {
        self.ip.map_or(":0".into(), |ip| format!("{ip}:{PORT}"))
    }
}

/// A node's view of its cluster.
#[derive(Debug, Default)]
pub(super) struct NodeTable {
    /// All known nodes. The node that owns this table comes first.
    nodes: Vec<KnownNode>,
    current_epoch: u64,
    voted_in_epoch: u64,
    pub(super) open: BTreeMap<u16, OpenSlot>,
    /// Whether the node has a change of its own to broadcast to all other nodes.
    pub(super) has_news: bool,
    /// When the node last broadcast. It broadcasts at most once per simulated instant, so that time still advances when
    /// nodes keep correcting one another.
    news_sent_at: Option<Instant>,
    /// Whether the node reports `cluster_state:ok`.
    is_ok: bool,
    in_minority_at: Option<Instant>,
    /// The addresses of pending `MEET` handshakes, each with its start time. `forgotten` likewise has the nodes that
    /// `CLUSTER FORGET` removed, each with its time.
    meetings: Vec<(IpAddr, Instant)>,
    forgotten: BTreeMap<HexId, Instant>,
    election: Option<Election>,
    /// The node's atomic migrations, newest first.
    exports: Vec<Export>,
}

fn single(slot: u16) -> SlotRange {
    SlotRange::single(slot).unwrap_or(SlotRange::ALL)
}

impl NodeTable {
    pub(super) fn new(id: HexId) -> Self {
        Self { nodes: vec![KnownNode::new(id, None)], ..Self::default() }
    }

    pub(super) fn me(&self) -> &KnownNode {
        &self.nodes[0]
    }

    fn index_of(&self, id: HexId) -> Option<usize> {
        self.nodes.iter().position(|node| node.id == id)
    }

    fn get(&self, id: HexId) -> Option<&KnownNode> {
        self.nodes.iter().find(|node| node.id == id)
    }

    /// The master of a replica, or the node itself if it is a master.
    fn head_of<'a>(&'a self, node: &'a KnownNode) -> &'a KnownNode {
        node.master.and_then(|id| self.get(id)).unwrap_or(node)
    }

    fn owner(&self, slot: u16) -> Option<&KnownNode> {
        self.nodes.iter().find(|node| node.slots.contains(single(slot)))
    }

    /// The host of this node's master; an empty string if the node has lost that address.
    pub(super) fn master_host(&self) -> Option<String> {
        let ip = self.get(self.me().master?).and_then(|master| master.ip);
        Some(ip.map_or(String::new(), |ip| ip.to_string()))
    }

    fn voters(&self) -> impl Iterator<Item = &KnownNode> {
        self.nodes.iter().filter(|node| !node.slots.is_empty())
    }

    fn majority(&self) -> usize {
        self.voters().count() / 2 + 1
    }

    fn assign(&mut self, slots: &SlotSet, to: HexId) {
        for node in &mut self.nodes {
            for range in slots.ranges() {
                match node.id == to {
                    true => node.slots.insert(*range),
                    false => node.slots.remove(*range),
                }
            }
        }
    }

    pub(super) fn change_slot(&mut self, slot: u16, change: SlotChange) {
        match change {
            SlotChange::Open(mark) => self.open.insert(slot, mark),
            SlotChange::Stable => self.open.remove(&slot),
            SlotChange::Assign(to) => {
                self.assign(&single(slot).into(), to);
                self.open.remove(&slot)
            }
        };
    }

    /// Gives this node a new, highest epoch without a vote, unless it already has the highest epoch.
    fn bump_epoch(&mut self) {
        let highest = self.nodes.iter().map(|node| node.epoch).fold(self.current_epoch, u64::max);
        if self.me().epoch == 0 || self.me().epoch != highest {
            self.current_epoch += 1;
            self.nodes[0].epoch = self.current_epoch;
        }
        self.has_news = true;
    }
}

impl Server {
    fn node_timeout(&self) -> Duration {
        Duration::from_millis(self.process.settings.number("cluster-node-timeout"))
    }

    /// After a restart, keeps only the part of the node table that `nodes.conf` saves, and reconciles the slots with
    /// the loaded keys.
    pub(super) fn rejoin_cluster(&mut self) {
        let NodeTable { mut nodes, current_epoch, voted_in_epoch, open, .. } =
            std::mem::take(&mut self.table);
        nodes.iter_mut().for_each(|node| node.contact = Contact::default());
        self.table = NodeTable { nodes, current_epoch, voted_in_epoch, open, ..Default::default() };
        if !self.is_master() {
            return;
        }
        let mut slots = Vec::from_iter(self.process.keys.keys().map(|key| key.0));
        slots.dedup();
        slots.retain(|slot| !self.table.open.contains_key(slot));
        for slot in slots {
            let me = self.table.me().id;
            match self.table.owner(slot).map(|owner| owner.id) {
                None => self.table.assign(&single(slot).into(), me),
                Some(owner) if owner == me => {}
                Some(_) if self.setup.release.is_valkey() => {
                    self.delete_slots(&single(slot).into())
                }
                Some(owner) => drop(self.table.open.insert(slot, OpenSlot::Importing(owner))),
            }
        }
    }

    /// Deletes the keys of slots that now have another owner. Redis 7.0 does not pass these deletions on to its
    /// replicas or write them to its append-only file.
    fn delete_slots(&mut self, slots: &SlotSet) {
        let keys = self.process.keys.keys().filter(|key| slots.contains(single(key.0)));
        for key in keys.cloned().collect::<Vec<SlotKey>>() {
            match self.setup.release.is_valkey() {
                true => self.originate(Entry::Delete(key)),
                false => drop(self.process.keys.remove(&key)),
            }
        }
    }

    fn has_keys_in(&self, slot: u16) -> bool {
        keys_in(&self.process.keys, slot).next().is_some()
    }

    /// Makes this node a replica of a master that it knows.
    fn replicate(&mut self, master: HexId) {
        let table = &mut self.table;
        if table.me().master.is_none() {
            table.open.clear();
        }
        table.nodes[0].shard = table.get(master).map_or(master, |it| it.shard);
        (table.nodes[0].master, table.election, table.has_news) = (Some(master), None, true);
        let host = table.master_host().unwrap_or_default();
        self.set_master(host);
    }

    /// Checks that this node serves a key. The error is the redirection (`MOVED`, `ASK`) or `CLUSTERDOWN` that a client
    /// gets.
    pub(super) fn check_slot(
        &self,
        key: &str,
        is_migrate: bool,
        is_asking: bool,
    ) -> Result<(), String> {
        let (table, key) = (&self.table, slot_key(key));
        let owner = table.owner(key.0).ok_or("CLUSTERDOWN Hash slot not served")?;
        let is_own = owner.id == table.me().id;
        match table.open.get(&key.0) {
            _ if !table.is_ok => Err("CLUSTERDOWN The cluster is down".into()),
            Some(_) if is_migrate => Ok(()),
            Some(OpenSlot::Migrating(to)) if is_own && !self.process.keys.contains_key(&key) => {
                Err(format!("ASK {} {}", key.0, table.get(*to).unwrap_or(owner).addr()))
            }
            Some(OpenSlot::Importing(_)) if is_asking && self.is_master() => Ok(()),
            _ if is_own => Ok(()),
            _ => Err(format!("MOVED {} {}", key.0, owner.addr())),
        }
    }

    /// Updates the cluster state, which decides whether the node answers `CLUSTERDOWN`.
    fn update_cluster_state(&mut self, now: Instant) {
        let (is_master, timeout) = (self.is_master(), self.node_timeout());
        let needs_all = self.process.settings.is_on("cluster-require-full-coverage");
        let table = &mut self.table;
        let alive = table.voters().filter(|node| node.contact.failed_at.is_none());
        let is_covered = alive.map(|node| node.slots.count()).sum::<u16>() == SLOTS || !needs_all;
        let is_in_majority =
            table.voters().filter(|it| !it.is_failing()).count() >= table.majority();
        if !is_in_majority {
            table.in_minority_at = Some(now);
        }
        let delay = timeout.clamp(REJOIN_DELAY.0, REJOIN_DELAY.1);
        let waits = now - self.started_at < WRITABLE_DELAY
            || table.in_minority_at.is_some_and(|at| now - at < delay);
        table.is_ok = is_covered && is_in_majority && (table.is_ok || !is_master || !waits);
    }
}

impl State {
    pub(super) fn cluster_tick(&mut self, at: usize) {
        self.meet_others(at);
        self.ping_others(at);
        self.stand_for_election(at);
        self.advance_export(at);
        let server = &mut self.servers[at];
        server.update_cluster_state(self.now);
        server.is_due |= server.table.has_news;
    }
}
