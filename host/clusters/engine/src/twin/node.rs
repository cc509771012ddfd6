//! The state of one node of the in-memory Kvrocks test double.

use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Duration;

use portolan_types::Message;
use tokio::time::Instant;
use zeroize::Zeroizing;

use super::data::Dataset;
use super::export::{Export, SlotImport};
use super::replication::ReplicaLink;
use crate::names::{NodeAddr, NodeId};
use crate::node::{ClusterState, NodeAccess, NodeError, Probe, WriteRefusal};
use crate::slots::{SlotRange, SlotSet};
use crate::topology::{Pushed, Role, Topology, TopologyNode};

/// The behaviour of a simulated Kvrocks node that depends on its release and configuration.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct TwinSettings {
    /// Whether the node supports `CLIENT PAUSE`, as Kvrocks does from 2.16 on.
    pub can_pause: bool,
    /// Whether the node compares replication histories, as with `use-rsid-psync`.
    pub compares_histories: bool,
    /// Whether migrated slots stay with their target under a topology that names the former owner, as in Redis.
    pub keeps_migrated_slots: bool,
}

impl Default for TwinSettings {
    fn default() -> Self {
        Self { can_pause: true, compares_histories: false, keeps_migrated_slots: false }
    }
}

/// Whether a simulated node answers requests, is down, hangs, or is still loading its data.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Liveness {
    Up,
    Down,
    Hung,
    Loading,
}

/// Which part of a topology update is lost on the network.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Lost {
    /// The request is lost, so the node does nothing.
    Request,
    /// The answer is lost, but the node has applied the topology.
    Answer,
}

/// The cluster as a node knows it.
#[derive(Debug, Clone)]
pub(super) struct KnownTopology {
    pub(super) topology: Arc<Topology>,
    /// The node's index in the topology.
    me: usize,
}

impl KnownTopology {
    pub(super) fn me(&self) -> &TopologyNode {
        &self.topology.members[self.me]
    }

    pub(super) fn get(&self, id: &NodeId) -> Option<&TopologyNode> {
        self.topology.members.iter().find(|member| member.id == *id)
    }

    pub(super) fn owner(&self, slot: SlotRange) -> Option<&TopologyNode> {
        let mut members = self.topology.members.iter();
        members.find(|member| member.slots.contains(slot))
    }
}

/// The state of a node that is lost when its process ends.
#[derive(Debug, Default)]
pub(super) struct ProcessState {
    pub(super) link: Option<ReplicaLink>,
    /// The node's last outgoing migration. `import` is its last incoming one.
    pub(super) export: Option<Export>,
    pub(super) import: Option<SlotImport>,
    /// The slots that this node has migrated away, each with the target node's address. A slot stays listed until a
    /// topology assigns it to that target.
    pub(super) sent: Vec<(SlotRange, NodeAddr)>,
    /// Slots that this node has received, and that no topology gives to it yet.
    pub(super) received: SlotSet,
    /// The slot range of this node's most recent outgoing migration. Like Kvrocks, the node refuses writes to that
    /// range until it is migrated back, even if a topology assigns the range to the node.
    pub(super) closed: Option<SlotRange>,
    /// Whether the node keeps no topology on its disk.
    pub(super) is_volatile: bool,
    pub(super) paused_until: Option<Instant>,
    /// Until when the node answers nothing, because it waits for its replication to stop.
    busy_until: Option<Instant>,
}

#[derive(Debug)]
pub(super) struct TwinNode {
    pub(super) password: Option<Zeroizing<String>>,
    pub(super) settings: TwinSettings,
    pub(super) liveness: Liveness,
    /// When the node's `liveness` last changed.
    pub(super) since: Instant,
    pub(super) is_cut_off: bool,
    pub(super) is_full: bool,
    pub(super) refuses_pushes: bool,
    pub(super) losses: VecDeque<Lost>,
    /// How many of this node's next outgoing migrations will fail.
    pub(super) failures: usize,
    pub(super) lag: Duration,
    pub(super) data: Dataset,
    pub(super) membership: Option<KnownTopology>,
    pub(super) has_topology_on_disk: bool,
    /// Whether the node's replication is stopped. Portolan stops it by sending a topology that names a nonexistent
    /// master.
    pub(super) is_held: bool,
    /// A counter that grows with each start of the node, and so identifies its current process.
    pub(super) starts: u64,
    /// A generation counter that grows whenever the node closes the connections of its replicas.
    pub(super) feed: u64,
    pub(super) run: ProcessState,
}

impl TwinNode {
    pub(super) fn new(password: Option<Zeroizing<String>>, settings: TwinSettings) -> Self {
        let mut node = Self {
            password,
            settings,
            liveness: Liveness::Down,
            since: Instant::now(),
            is_cut_off: false,
            is_full: false,
            refuses_pushes: false,
            losses: VecDeque::new(),
            failures: 0,
            lag: Duration::ZERO,
            data: Dataset::default(),
            membership: None,
            has_topology_on_disk: false,
            is_held: false,
            starts: 0,
            feed: 0,
            run: ProcessState::default(),
        };
        node.start();
        node
    }

    pub(super) fn turn(&mut self, liveness: Liveness) {
        (self.liveness, self.since) = (liveness, Instant::now());
    }

    /// Starts the node's process from what is on its disk.
    pub(super) fn start(&mut self) {
        if !self.has_topology_on_disk {
            (self.membership, self.is_held) = (None, false);
        }
        if self.settings.compares_histories {
            self.data.mark_start();
        }
        self.starts += 1;
        self.feed += 1;
        self.run = ProcessState::default();
        self.turn(Liveness::Up);
        self.link_up();
    }

    pub(super) fn heal(&mut self) {
        match self.liveness {
            Liveness::Down => self.start(),
            _ => self.turn(Liveness::Up),
        }
        (self.is_cut_off, self.is_full, self.refuses_pushes) = (false, false, false);
        self.losses.clear();
        self.failures = 0;
        self.lag = Duration::ZERO;
    }

    pub(super) fn busy_until(&self) -> Option<Instant> {
        self.run.busy_until.filter(|until| Instant::now() < *until)
    }

    /// Whether the node would answer a request from the engine at this moment.
    pub(super) fn answers(&self, access: &NodeAccess) -> Result<bool, NodeError> {
        match self.liveness {
            _ if self.is_cut_off => Ok(false),
            Liveness::Down => Err(NodeError::unreachable("connection refused".into())),
            Liveness::Hung => Ok(false),
            _ if self.password != access.password => Err(NodeError::Password(
                match access.password {
                    Some(_) => "WRONGPASS invalid password",
                    None => "NOAUTH Authentication required",
                }
                .into(),
            )),
            Liveness::Loading => Err(NodeError::Loading),
            Liveness::Up => Ok(self.busy_until().is_none()),
        }
    }

    pub(super) fn role(&self) -> Role {
        let membership = self.membership.as_ref();
        membership.map_or(Role::Master, |membership| membership.me().role)
    }

    pub(super) fn is_master_of(&self, slots: SlotRange) -> bool {
        let membership = self.membership.as_ref();
        membership.is_some_and(|membership| membership.me().slots.contains(slots))
    }

    pub(super) fn is_linked(&self) -> bool {
        self.liveness != Liveness::Down && self.run.link.as_ref().is_some_and(ReplicaLink::is_up)
    }

    pub(super) fn probe(&self) -> Probe {
        let membership = self.membership.as_ref();
        let cluster_state = membership.map_or(ClusterState::Outside, |membership| {
            ClusterState::At(membership.topology.version)
        });
        // A master without slots never reports a full disk, because the real engine sends it no trial write.
        let is_tried = membership.is_some_and(|it| !it.me().slots.is_empty());
        let refuses = self.is_full && (is_tried || self.role() == Role::Slave);
        let link = self.run.link.as_ref();
        Probe {
            id: membership.map(|membership| membership.me().id.clone()),
            is_linked: self.is_linked(),
            last_contact_s: link.map(|link| link.heard.elapsed().as_secs()),
            is_held: self.is_held,
            process: Some(self.starts.to_string()),
            write_refusal: refuses
                .then(|| WriteRefusal { reason: "its disk is full".into(), is_storage: true }),
            ..Probe::new(cluster_state, self.role(), self.data.sequence())
        }
    }

    /// The slots for which this node accepts writes.
    pub(super) fn serves(&self) -> SlotSet {
        let Some(membership) = &self.membership else {
            return SlotSet::default();
        };
        let mut slots = membership.me().slots.clone();
        for (sent, _) in &self.run.sent {
            slots.remove(*sent);
        }
        for received in self.run.received.ranges() {
            slots.insert(*received);
        }
        slots
    }

    /// Whether the node would accept a pushed topology, and with which result. Changes nothing.
    pub(super) fn considers(
        &self,
        id: &NodeId,
        topology: &Topology,
        force: bool,
    ) -> Result<Pushed, NodeError> {
        let refused = |reason: &Message| Err(NodeError::Refused(reason.into()));
        if self.refuses_pushes {
            return refused(&"ERR it takes no topology, as it was told".into());
        }
        if !topology.members.iter().any(|member| member.id == *id) {
            return refused(&"ERR the node is not in its topology".into());
        }
        let mut served = SlotSet::default();
        for range in topology.members.iter().flat_map(|m| m.slots.ranges()) {
            if served.overlaps(*range) {
                return refused(&"ERR Slot distribution is overlapped".into());
            }
            served.insert(*range);
        }
        match &self.membership {
            Some(now) if !force && topology.version < now.topology.version => {
                refused(&"ERR Invalid cluster version".into())
            }
            Some(now)
                if !force && topology.version == now.topology.version && now.me().id == *id =>
            {
                Ok(Pushed::Unchanged)
            }
            _ => Ok(Pushed::Changed),
        }
    }

    /// Applies a topology. With `is_held`, a node that becomes a replica connects to no master.
    pub(super) fn apply(&mut self, id: &NodeId, topology: Arc<Topology>, is_held: bool) {
        let Some(me) = topology.members.iter().position(|member| member.id == *id) else {
            return;
        };
        let membership = KnownTopology { topology, me };
        let mut given = SlotSet::default();
        self.run.sent.iter().for_each(|(sent, _)| given.insert(*sent));
        let (keeps, owned) = (self.settings.keeps_migrated_slots, &membership.me().slots);
        self.run.sent.retain(|(sent, _)| keeps && owned.overlaps(*sent));
        self.run.received =
            if keeps { self.run.received.without(owned) } else { SlotSet::default() };
        let is_master = membership.me().role == Role::Master;
        // Delete the keys of slots that have migrated away. As in Kvrocks, a replica does this itself too. The deletion
        // is a local write, so it raises the replica's sequence number independently of its master.
        self.data.clear(given.without(&membership.me().slots));
        if !is_master {
            // A node that becomes a replica forgets the slots for which it was refusing writes. This behaviour is a
            // guess, and was not recorded from a real Kvrocks.
            self.run.closed = None;
        }
        self.is_held = is_held && !is_master;
        self.membership = Some(membership);
        self.persist(!self.run.is_volatile);
        self.link_up();
    }

    /// Writes the node's topology to its disk, or deletes it there. On a full disk, the file is left empty.
    pub(super) fn persist(&mut self, persist: bool) {
        self.run.is_volatile = !persist;
        self.has_topology_on_disk = persist && !self.is_full;
    }

    /// Forgets the cluster. A replica also loses its data.
    pub(super) fn reset(&mut self) {
        if self.role() == Role::Slave {
            self.data = Dataset::default();
        }
        self.membership = None;
        self.is_held = false;
        self.feed += 1;
        self.run = ProcessState::default();
    }

    /// Links the node to the master that its topology names.
    fn link_up(&mut self) {
        let membership = self.membership.as_ref();
        let master = membership.and_then(|membership| {
            let master = membership.get(membership.me().master.as_ref()?)?;
            Some((!self.is_held).then(|| master.addr.clone()))
        });
        if self.run.link.as_ref().map(|link| &link.master) == master.as_ref() {
            return;
        }
        self.run.busy_until = self.run.link.as_ref().and_then(ReplicaLink::sleeps_until);
        self.feed += u64::from(master.is_some());
        let from = self.busy_until().unwrap_or_else(Instant::now);
        self.run.link = master.map(|master| ReplicaLink::new(master, from));
    }
}
