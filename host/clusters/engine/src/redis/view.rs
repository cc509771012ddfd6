//! A cluster as one of its nodes sees it: `CLUSTER NODES`.

use portolan_types::{Message, message};

use crate::names::{NodeAddr, NodeId};
use crate::node::Peer;
use crate::slots::{SlotRange, SlotSet};
use crate::topology::{Role, Topology, TopologyNode};

/// One line of `CLUSTER NODES`: what a node reports about itself or a peer.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct GossipEntry {
    pub(super) id: NodeId,
    /// The peer's address; `None` if the reporting node has lost it (`noaddr`).
    pub(super) addr: Option<NodeAddr>,
    /// The port of the cluster bus, which carries the traffic between nodes.
    pub(super) bus_port: Option<u16>,
    pub(super) role: Role,
    /// Whether the peer has the flag `fail?` or `fail`: the reporting node suspects that it is down, or knows that most
    /// masters do.
    pub(super) is_failing: bool,
    /// Whether a majority of the masters agrees that the peer is down, as in [`Peer::has_failed`].
    has_failed: bool,
    /// The host name that the peer announces, with its port.
    name: Option<NodeAddr>,
    /// When the ping was sent that the peer has not answered yet, as in [`Peer::pinged_ms`].
    pinged_ms: Option<u64>,
    /// Whether the reporting node has a connection to this peer.
    pub(super) is_connected: bool,
    /// Whether the peer has the flag `nofailover`, set by `cluster-replica-no-failover`.
    is_barred: bool,
    pub(super) master: Option<NodeId>,
    /// The configuration epoch of the peer's claim on its slots. The claim with the highest epoch wins.
    pub(super) epoch: u64,
    pub(super) slots: SlotSet,
    /// Slots that are marked as migrating to another node.
    pub(super) migrating: SlotSet,
    /// Each of `migrating`, with the node that its mark names.
    destinations: Vec<(SlotRange, NodeId)>,
    /// Slots that are marked as importing from another node.
    pub(super) importing: SlotSet,
    is_self: bool,
}

impl GossipEntry {
    /// Whether the reporting node can reach this peer.
    pub(super) fn is_there(&self) -> bool {
        !self.is_failing && self.addr.is_some()
    }
}

/// A cluster as one of its nodes sees it. Nodes in a handshake are left out.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct GossipView {
    pub(super) entries: Vec<GossipEntry>,
    me: usize,
}

impl GossipView {
    /// Reads `CLUSTER NODES`: `<id> <ip:port@bus[,host][,...]> <flags> <master> <ping> <pong> <epoch> <link>
    /// <slot>...`.
    ///
    /// # Errors
    /// A message that quotes the first line that does not have this format.
    pub(super) fn parse(text: &str) -> Result<Self, Message> {
        let mut entries = Vec::new();
        for line in text.lines().filter(|line| !line.trim().is_empty()) {
            let fields: Vec<&str> = line.split_ascii_whitespace().collect();
            if fields.get(2).is_some_and(|flags| is(flags, "handshake")) {
                continue;
            }
            entries.push(
                entry(&fields).ok_or_else(|| {
                    message!("node-cluster-nodes-line", "CLUSTER NODES: {line:?}")
                })?,
            );
        }
        let me = entries
            .iter()
            .position(|entry| entry.is_self)
            .ok_or("CLUSTER NODES: no line says myself")?;
        Ok(Self { entries, me })
    }

    /// Fills in `addr` as the reporting node's own address if the view lacks it. A node that has never met another node
    /// does not know its own address.
    pub(super) fn reached_at(mut self, addr: &NodeAddr) -> Self {
        self.entries[self.me].addr.get_or_insert_with(|| addr.clone());
        self
    }

    /// What the node reports about itself.
    pub(super) fn me(&self) -> &GossipEntry {
        &self.entries[self.me]
    }

    /// Whether the node knows other nodes, or serves slots.
    pub(super) fn is_in_cluster(&self) -> bool {
        self.entries.len() > 1 || !self.me().slots.is_empty()
    }

    /// The entry for the node `id` in this view.
    pub(super) fn get(&self, id: &NodeId) -> Option<&GossipEntry> {
        self.entries.iter().find(|entry| entry.id == *id)
    }

    /// The slots that have an owner, as this node sees it.
    pub(super) fn served(&self) -> SlotSet {
        let ranges = self.entries.iter().flat_map(|entry| entry.slots.ranges());
        ranges.copied().collect::<Vec<_>>().into()
    }

    /// The owner of a slot, as this node sees it.
    pub(super) fn owner(&self, slot: u16) -> Option<&NodeId> {
        let range = SlotRange::single(slot)?;
        let mut entries = self.entries.iter();
        Some(&entries.find(|entry| entry.slots.contains(range))?.id)
    }

    /// The slots that the node marks as migrating or importing.
    pub(super) fn open(&self) -> SlotSet {
        let me = self.me();
        let open = [&me.migrating, &me.importing];
        let open = open.into_iter().flat_map(|slots| slots.ranges());
        open.copied().collect::<Vec<_>>().into()
    }

    /// All entries of the view, including the reporting node's own, as peers.
    pub(super) fn peers(&self) -> Vec<Peer> {
        let peers = self.entries.iter().map(|entry| Peer {
            id: entry.id.clone(),
            addr: entry.addr.clone(),
            is_failing: entry.is_failing,
            has_failed: entry.has_failed,
            name: entry.name.clone(),
            pinged_ms: entry.pinged_ms,
            is_barred: entry.is_barred,
            slots: entry.slots.clone(),
            epoch: entry.epoch,
        });
        peers.collect()
    }

    /// Converts this node's `CLUSTER NODES` into a topology. Nodes without an address count as removed.
    pub(super) fn topology(&self) -> Topology {
        let members = self.entries.iter().filter_map(|entry| {
            Some(TopologyNode {
                id: entry.id.clone(),
                addr: entry.addr.clone()?,
                role: entry.role,
                master: entry.master.clone(),
                slots: entry.slots.clone(),
            })
        });
        let lost = self.entries.iter().filter(|entry| entry.addr.is_none());
        Topology {
            min_replicas: None,
            version: 1,
            members: members.collect(),
            removed: lost.map(|entry| entry.id.clone()).collect(),
            migrating: self.open(),
            imports: self.me().destinations.clone(),
            migrated: SlotSet::default(),
            appointed: vec![],
            histories: vec![],
        }
    }
}

/// The provisional ids and the addresses of the nodes that a `CLUSTER NODES` reply lists with the flag `handshake`.
pub(super) fn handshakes(text: &str) -> impl Iterator<Item = (&str, NodeAddr)> {
    text.lines().filter_map(|line| {
        let mut fields = line.split_ascii_whitespace();
        let (id, addr, flags) = (fields.next()?, fields.next()?, fields.next()?);
        is(flags, "handshake").then(|| Some((id, NodeAddr::listed(addr)?)))?
    })
}

fn is(flags: &str, flag_name: &str) -> bool {
    flags.split(',').any(|flag| flag == flag_name)
}

fn entry(fields: &[&str]) -> Option<GossipEntry> {
    let [id, addr, flags, master, ping, _, epoch, link, rest @ ..] = fields else {
        return None;
    };
    let mut entry = GossipEntry {
        id: id.parse().ok()?,
        addr: NodeAddr::listed(addr),
        bus_port: bus_port(addr),
        role: if is(flags, "slave") { Role::Slave } else { Role::Master },
        is_failing: is(flags, "fail") || is(flags, "fail?"),
        has_failed: is(flags, "fail"),
        name: announced_name(addr),
        pinged_ms: ping.parse().ok().filter(|at_ms| *at_ms > 0),
        is_connected: *link == "connected",
        is_barred: is(flags, "nofailover"),
        master: master.parse().ok(),
        epoch: epoch.parse().ok()?,
        slots: SlotSet::default(),
        migrating: SlotSet::default(),
        destinations: vec![],
        importing: SlotSet::default(),
        is_self: is(flags, "myself"),
    };
    for word in rest {
        let open = word.strip_prefix('[').and_then(|w| w.strip_suffix(']'));
        match open {
            None => entry.slots.insert(word.parse().ok()?),
            // An open slot is written `5->-<id>` (migrating) or `5-<-<id>` (importing).
            Some(open) => match (open.split_once("->-"), open.split_once("-<-")) {
                (Some((slots, to)), _) => {
                    let slots = slots.parse().ok()?;
                    entry.migrating.insert(slots);
                    entry.destinations.extend(to.parse().ok().map(|to| (slots, to)));
                }
                (_, Some((slots, _))) => entry.importing.insert(slots.parse().ok()?),
                _ => return None,
            },
        }
    }
    Some(entry)
}

/// Parses the announced host name and the port from `ip:port@bus,name`. The name may be empty, and fields with `=` may
/// follow.
fn announced_name(text: &str) -> Option<NodeAddr> {
    let (socket, rest) = text.split_once('@')?;
    format!("{}:{}", rest.split(',').nth(1)?, socket.rsplit_once(':')?.1).parse().ok()
}

fn bus_port(text: &str) -> Option<u16> {
    let (_, rest) = text.split_once('@')?;
    let port = rest.split(',').next()?.parse().ok();
    port.filter(|port| *port > 0)
}

#[cfg(test)]
mod tests {
    use super::*;

    const A: &str = "07c37dfeb235213a872192d90877d0cd55635b91";
    const B: &str = "67ed2db8d677e59ec4a4cefb06858cf2a1a89fa1";
    const C: &str = "292f8b365bb7edb5e285caf0b7e6ddc7265d2f4f";

    #[test]
    fn a_view_has_owned_migrating_and_importing_slots() {
        let text = format!(
            "{A} 127.0.0.1:30004@31004,db-a slave {B} 0 1426238317239 4 connected\n\
             {B} 127.0.0.1:30002@31002,,shard-id=5 myself,master - 0 1426238316232 2 connected \
             5461-10922 3 [93-<-{A}] [77->-{A}]\n\
             {C} ::1:30003@31003 master,fail? - 0 1426238318243 3 disconnected 10923-16383\n\
             {} :0@0 master,noaddr - 1 1 0 disconnected\n\
             {} 127.0.0.1:30009@31009 handshake - 1 0 0 connected\n",
            A.replace('0', "1"),
            A.replace('0', "2"),
        );
        let view = GossipView::parse(&text).unwrap();
        assert_eq!(view.entries.len(), 4, "a handshake is nobody yet");
        let me = view.me();
        assert_eq!((me.id.as_str(), me.role, me.epoch), (B, Role::Master, 2));
        assert_eq!(me.slots.to_string(), "3,5461-10922");
        assert_eq!(me.importing.to_string(), "93");
        assert_eq!(me.migrating.to_string(), "77");
        let slave = view.get(&A.parse().unwrap()).unwrap();
        assert_eq!(slave.role, Role::Slave);
        assert_eq!(slave.master.as_ref().unwrap().as_str(), B);
        assert_eq!(view.entries[2].addr.as_ref().unwrap().as_str(), "[::1]:30003");
        assert_eq!(view.entries[3].addr, None);
        let bus: Vec<_> = view.entries.iter().map(|entry| entry.bus_port).collect();
        assert_eq!(bus, [Some(31004), Some(31002), Some(31003), None]);
        let failing: Vec<bool> = view.entries.iter().map(|entry| entry.is_failing).collect();
        assert_eq!(failing, [false, false, true, false]);
        assert_eq!(view.served().to_string(), "3,5461-16383");
        assert_eq!(view.owner(3).unwrap().as_str(), B);
        assert_eq!(view.owner(4), None);
        let topology = view.topology();
        assert_eq!(topology.members.len(), 3);
        assert_eq!(
            topology.removed,
            [A.replace('0', "1").parse().unwrap()],
            "without an address it is no member any more"
        );
    }

    #[test]
    fn a_lone_node_gets_the_address_at_which_it_was_reached() {
        let text = format!("{A} :9702@19702 myself,master - 0 0 0 connected 0-16383");
        let view = GossipView::parse(&text).unwrap();
        let view = view.reached_at(&"10.0.0.7:9702".parse().unwrap());
        let topology = view.topology();
        assert_eq!(topology.members[0].addr.as_str(), "10.0.0.7:9702");
        assert_eq!(topology.removed, []);
    }

    #[test]
    fn malformed_cluster_nodes_output_is_an_error() {
        assert!(GossipView::parse("").is_err());
        assert!(GossipView::parse("one two").is_err());
        assert!(GossipView::parse(&format!("{A} 127.0.0.1:1@2 master - 0 0 1 connected")).is_err());
        let open = format!("{A} 127.0.0.1:1@2 myself,master - 0 0 1 connected [5");
        assert!(GossipView::parse(&open).is_err());
    }
}
