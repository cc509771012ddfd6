//! The cluster bus: pings, suspicions, and the claims on slots, of which the one with the higher epoch wins.
//!
//! A ping and its answer pass in one simulated instant, as soon as both nodes are running and connected. So no outdated
//! message waits in a socket, and a node that wakes from a stall serves its clients before it hears any gossip.

use std::net::IpAddr;
use std::time::Duration;

use tokio::time::Instant;

use super::{KnownNode, NodeTable, OpenSlot, single};
use crate::simulated::data::HexId;
use crate::simulated::server::Server;
use crate::simulated::state::{Origin, ServerId, State, TICKS_PER_SECOND};
use crate::slots::SlotSet;

/// How long a forgotten node is ignored in gossip, so that it is not added back.
const FORGOTTEN_FOR: Duration = Duration::from_secs(60);

/// A ping or a pong on the cluster bus.
struct Heartbeat {
    id: HexId,
    ip: IpAddr,
    master: Option<HexId>,
    abstains: bool,
    offset: u64,
    current_epoch: u64,
    /// The sender's claim on slots. A replica sends the claim of its master.
    claim: Claim,
    /// The other nodes that the sender knows, each with its address and whether it is failing.
    gossip: Vec<(HexId, IpAddr, bool)>,
}

/// A master's announcement that it owns a set of slots, with the configuration epoch that decides between competing
/// announcements.
struct Claim {
    id: HexId,
    shard: HexId,
    epoch: u64,
    slots: SlotSet,
}

impl Claim {
    fn of(node: &KnownNode) -> Self {
        Self { id: node.id, shard: node.shard, epoch: node.epoch, slots: node.slots.clone() }
    }
}

impl NodeTable {
    fn add(&mut self, id: HexId, ip: IpAddr) {
        if self.get(id).is_none() {
            self.nodes.push(KnownNode::new(id, Some(ip)));
            self.has_news = true;
        }
    }

    /// Finds a competing claim to own some of the hash slots in `claim`. It must come from another known node with a
    /// higher configuration epoch.
    fn outbidding(&self, claim: &Claim) -> Option<Claim> {
        let mut newer = self.nodes.iter().filter(|it| it.epoch > claim.epoch && it.id != claim.id);
        newer
            .find(|it| claim.slots.ranges().iter().any(|range| it.slots.overlaps(*range)))
            .map(Claim::of)
    }

    /// Updates this node's running slot migrations after another node has claimed slots, as Valkey does. If the claim
    /// comes from a failover of the migration's peer, the new master becomes the peer. If a third shard has taken the
    /// slot, the migration is dropped.
    fn redirect_open_slots(&mut self, claim: &Claim, won: &SlotSet) {
        let (nodes, own_shard) = (&self.nodes, self.nodes[0].shard);
        let is_replaced = |id: HexId| {
            nodes.iter().any(|it| it.id == id && it.shard == claim.shard && it.epoch <= claim.epoch)
        };
        self.open.retain(|slot, mark| match mark {
            OpenSlot::Migrating(_) if won.contains(single(*slot)) => claim.shard == own_shard,
            OpenSlot::Migrating(other) | OpenSlot::Importing(other) if is_replaced(*other) => {
                *other = claim.id;
                true
            }
            _ => !won.contains(single(*slot)) || claim.shard == own_shard,
        });
    }
}

impl Server {
    fn heartbeat(&self) -> Heartbeat {
        let (table, settings) = (&self.table, &self.process.settings);
        let others = table.nodes[1..].iter();
        Heartbeat {
            id: table.me().id,
            ip: self.ip,
            master: table.me().master,
            abstains: settings.is_on("cluster-replica-no-failover"),
            offset: self.process.history.offset,
            current_epoch: table.current_epoch,
            claim: Claim::of(table.head_of(table.me())),
            gossip: others.filter_map(|it| Some((it.id, it.ip?, it.is_failing()))).collect(),
        }
    }

    /// Processes a heartbeat. A heartbeat from an unknown node is ignored.
    fn hear(&mut self, beat: &Heartbeat, now: Instant) {
        let Some(index) = self.table.index_of(beat.id).filter(|index| *index > 0) else {
            return;
        };
        self.set_address(index, beat.ip);
        let table = &mut self.table;
        table.nodes[0].ip = Some(self.ip);
        table.current_epoch = table.current_epoch.max(beat.current_epoch);
        let sender = &mut table.nodes[index];

        (sender.master, sender.abstains, sender.shard) =
            (beat.master, beat.abstains, beat.claim.shard);
        (sender.epoch, sender.contact.offset) = (sender.epoch.max(beat.claim.epoch), beat.offset);
        match beat.master {
            Some(_) => sender.slots = SlotSet::default(),
            None if sender.slots != beat.claim.slots || !table.open.is_empty() => {
                self.weigh(&beat.claim)
            }
            None => {}
        }
        self.follow_head();
        let table = &mut self.table;
        let are_masters = beat.master.is_none() && table.me().master.is_none();
        if are_masters && beat.claim.epoch == table.me().epoch && table.me().id < beat.id {
            table.current_epoch += 1;
            table.nodes[0].epoch = table.current_epoch;
        }
        self.hear_gossip(beat, now);
    }

    fn hear_gossip(&mut self, beat: &Heartbeat, now: Instant) {
        for (id, ip, is_failing) in beat.gossip.iter().copied() {
            let table = &mut self.table;
            let Some(index) = table.index_of(id) else {
                if table.forgotten.get(&id).is_none_or(|at| now - *at > FORGOTTEN_FOR) {
                    table.add(id, ip);
                }
                continue;
            };
            let node = &mut table.nodes[index];
            match is_failing && beat.master.is_none() && index > 0 {
                true => node.contact.reports.insert(beat.id, now),
                false => node.contact.reports.remove(&beat.id),
            };
            if node.is_failing() && !is_failing {
                self.set_address(index, ip);
            }
        }
    }

    fn set_address(&mut self, index: usize, ip: IpAddr) {
        let node = &mut self.table.nodes[index];
        if node.ip.replace(ip) != Some(ip) {
            node.contact.link = None;
            if Some(node.id) == self.table.me().master {
                self.set_master(ip.to_string());
            }
        }
    }

    /// If this node's master has itself become a replica, makes this node follow that master's own master.
    fn follow_head(&mut self) {
        let table = &self.table;
        let head = table.me().master.and_then(|id| table.get(table.get(id)?.master?));
        if let Some(head) = head.map(|it| it.id).filter(|id| *id != table.me().id) {
            self.replicate(head);
        }
    }

    /// Handles a gossip message in which a master says which slots it owns. The master gets each of these slots unless
    /// another node holds it with an equal or higher epoch. If a shard loses its last slot this way, its nodes become
    /// replicas of that master.
    fn weigh(&mut self, claim: &Claim) {
        let (is_valkey, table) = (self.setup.release.is_valkey(), &mut self.table);
        let mut won = claim.slots.clone();
        for node in table.nodes.iter().filter(|it| it.epoch >= claim.epoch || it.id == claim.id) {
            won = won.without(&node.slots);
        }
        if is_valkey {
            table.redirect_open_slots(claim, &won);
        } else {
            // While Redis imports a slot, it ignores gossip in which other nodes say that they own that slot.
            let imported = table.open.iter().filter(|it| matches!(it.1, OpenSlot::Importing(_)));
            imported.for_each(|(slot, _)| won.remove(single(*slot)));
        }
        let lost = table.head_of(table.me()).slots.common(&won);
        table.assign(&won, claim.id);
        if lost.is_empty() {
            return;
        }
        let is_successor =
            if is_valkey { claim.shard == table.me().shard } else { lost == claim.slots };
        let migrates = self.process.settings.is_on("cluster-allow-replica-migration");
        if table.head_of(table.me()).slots.is_empty() && (is_successor || migrates) {
            self.replicate(claim.id);
        } else if self.is_master() {
            self.delete_slots(&lost);
        }
    }

    /// Processes an `UPDATE` message of the cluster bus, in which another node corrects this node's outdated view of
    /// who owns some slots.
    fn correct(&mut self, claim: &Claim) {
        let Some(index) = self.table.index_of(claim.id).filter(|index| *index > 0) else {
            return;
        };
        let node = &mut self.table.nodes[index];
        if node.epoch < claim.epoch {
            (node.master, node.epoch) = (None, claim.epoch);
            self.weigh(claim);
        }
    }
}

impl State {
    /// The running cluster node that listens at `ip`, if the server `at` can reach it.
    fn node_at(&self, at: usize, ip: IpAddr) -> Option<usize> {
        let other = self.reached(Origin::Machine(ServerId(at)), ip)?;
        (self.servers[other].is_running && self.servers[other].setup.is_clustered).then_some(other)
    }

    /// Completes the handshakes that `CLUSTER MEET` has begun.
    pub(super) fn meet_others(&mut self, at: usize) {
        let (now, timeout) = (self.now, self.servers[at].node_timeout());
        for (ip, since) in std::mem::take(&mut self.servers[at].table.meetings) {
            match self.node_at(at, ip).filter(|other| self.answers(at, *other)) {
                Some(other) => {
                    for (one, other) in [(at, other), (other, at)] {
                        let (id, ip) = (self.servers[other].table.me().id, self.servers[other].ip);
                        self.servers[one].table.add(id, ip);
                    }
                    self.exchange(at, other);
                }
                None if now - since < timeout => self.servers[at].table.meetings.push((ip, since)),
                None => {}
            }
        }
    }

    /// Pings one node each second, and any that has no link or has not answered for half the node timeout.
    pub(super) fn ping_others(&mut self, at: usize) {
        let (now, server) = (self.now, &self.servers[at]);
        let (timeout, nodes) = (server.node_timeout(), &server.table.nodes);
        let idle = (1..nodes.len()).filter(|index| nodes[*index].contact.pinged_at.is_none());
        let chosen = match server.process.ticks.is_multiple_of(TICKS_PER_SECOND) {
            true => idle.min_by_key(|index| nodes[*index].contact.answered_at),
            false => None,
        };
        for index in 1..nodes.len() {
            let contact = &self.servers[at].table.nodes[index].contact;
            let has_link = contact.link.is_some_and(|(other, run_id)| {
                self.servers[other].process.run_id == run_id || !self.routes.connects(at, other)
            });
            let is_due = !has_link
                || chosen == Some(index)
                || contact.answered_at.is_none_or(|at| now - at > timeout / 2);
            if !is_due && !contact.is_behind && contact.pinged_at.is_none() {
                continue;
            }
            let contact = &mut self.servers[at].table.nodes[index].contact;
            contact.link.take_if(|_| !has_link);
            contact.pinged_at = contact.pinged_at.or(is_due.then_some(now));
            self.ping(at, index);
            self.judge(at, index, timeout);
        }
    }

    /// If the server with the index `at` has a change of its cluster configuration to announce, makes it ping all other
    /// nodes with that change.
    pub(in crate::simulated) fn send_news(&mut self, at: usize) {
        let table = &mut self.servers[at].table;
        if table.has_news && table.news_sent_at.replace(self.now) != Some(self.now) {
            table.has_news = false;
            for index in 1..self.servers[at].table.nodes.len() {
                self.servers[at].table.nodes[index].contact.is_behind = true;
                self.ping(at, index);
            }
            self.servers[at].update_cluster_state(self.now);
        }
    }

    fn ping(&mut self, at: usize, index: usize) {
        let (now, ip) = (self.now, self.servers[at].table.nodes[index].ip);
        let other = ip.and_then(|ip| self.node_at(at, ip)).filter(|it| self.answers(at, *it));
        let Some(other) = other else {
            return;
        };
        let (id, run_id) = (self.servers[other].table.me().id, self.servers[other].process.run_id);
        let timeout = self.servers[at].node_timeout();
        let node = &mut self.servers[at].table.nodes[index];
        if node.id != id {
            (node.ip, node.contact.link) = (None, None);
            return;
        }
        let contact = &mut node.contact;
        (contact.link, contact.answered_at) = (Some((other, run_id)), Some(now));
        (contact.pinged_at, contact.is_behind, contact.is_suspected) = (None, false, false);
        // A master with slots keeps the flag `fail` for two node timeouts even if it answers again, so that its
        // replicas can replace it.
        contact.failed_at.take_if(|at| node.slots.is_empty() || now - *at > 2 * timeout);
        self.exchange(at, other);
    }

    /// Exchanges a gossip ping and pong between two simulated nodes. If either node claims slots that the other knows
    /// to have a newer owner, the other corrects it.
    pub(super) fn exchange(&mut self, one: usize, other: usize) {
        let followed = [one, other].map(|at| (at, self.servers[at].table.me().master));
        for (from, to) in [(one, other), (other, one)] {
            let beat = self.servers[from].heartbeat();
            self.servers[to].hear(&beat, self.now);
            let table = &self.servers[to].table;
            if let Some(newer) = table.get(beat.id).and_then(|_| table.outbidding(&beat.claim)) {
                self.servers[from].correct(&newer);
            }
        }
        for (at, before) in followed {
            let server = &mut self.servers[at];
            server.is_due |= server.table.has_news;
            if server.table.me().master != before {
                let host = server.table.master_host().unwrap_or_default();
                self.note(at, format_args!("turns to {host} by itself"));
            }
        }
    }

    /// Marks a peer that does not answer as suspected, and broadcasts `FAIL` once most masters suspect it.
    fn judge(&mut self, at: usize, index: usize, timeout: Duration) {
        let (now, table) = (self.now, &mut self.servers[at].table);
        let (majority, own) = (table.majority(), usize::from(table.me().master.is_none()));
        let KnownNode { id, contact, .. } = &mut table.nodes[index];
        contact.is_suspected = contact.pinged_at.is_some_and(|at| now - at > timeout);
        contact.reports.retain(|_, at| now - *at <= 2 * timeout);
        if !contact.is_suspected
            || contact.failed_at.is_some()
            || contact.reports.len() + own < majority
        {
            return;
        }
        let (failed, sender) = (*id, table.me().id);
        for other in 0..self.servers.len() {
            let is_told = self.answers(at, other);
            let table = &mut self.servers[other].table;
            if let Some(index) = table.index_of(failed).filter(|index| *index > 0)
                && is_told
                && table.get(sender).is_some()
            {
                table.nodes[index].contact.failed_at.get_or_insert(now);
            }
        }
    }
}
