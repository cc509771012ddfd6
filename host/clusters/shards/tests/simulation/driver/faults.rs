//! Injected faults and their repair. Faults come at any moment and in any number, regardless of what data the replicas
//! have.

use std::time::Duration;

use portolan_engine::twin::Lost;
use portolan_engine::{EngineKind, NodeAddr};
use portolan_shards::Cluster;
use rand::RngExt;
use tokio::time::{Instant, sleep};

use super::Driver;
use crate::ledger::Witnesses;
use crate::stage::{addrs, master};

/// After this long without a disturbance, the leader has seen a shard's true state.
const SETTLED: Duration = Duration::from_secs(4);

/// A fault that lasts until it is repaired.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Fault {
    Killed,
    Hung,
    Loading,
    /// The node is cut off from the members, but not from clients or other nodes.
    CutOff,
    DiskFull,
    RefusesTopologies,
}

impl Driver {
    pub(super) async fn hurt(&mut self) {
        let cluster = self.stage.stored();
        let (shard, node) = self.victim(&cluster);
        let (id, twin) = (cluster.shards[shard].id, self.stage.twin.clone());
        if self.is_faulty(&node) && twin.is_alive(&node) {
            return;
        }
        let first = [0, 17][usize::from(self.kind == EngineKind::Redis)];
        match self.random.random_range(first..18) {
            0..5 => self.restart(&cluster, shard, &node).await,
            _ if self.is_faulty(&node) => {}
            5..8 => self.inflict(id, &node, Fault::Killed),
            8 => {
                for (index, shard) in cluster.shards.iter().enumerate() {
                    if !self.is_faulty(master(&cluster, index)) {
                        self.inflict(shard.id, master(&cluster, index), Fault::Killed);
                    }
                }
            }
            9 => self.inflict(id, &node, Fault::Hung),
            10 => self.inflict(id, &node, Fault::Loading),
            11 | 12 => self.inflict(id, &node, Fault::CutOff),
            13 | 14 => self.inflict(id, &node, Fault::DiskFull),
            15 => self.inflict(id, &node, Fault::RefusesTopologies),
            16 => {
                let lost = [Lost::Request, Lost::Answer][self.below(2)];
                let count = 1 + self.below(3);
                self.note(format!("{node} loses {count} pushes ({lost:?})"));
                self.disturb(id, true);
                self.unreliable.push(node.clone());
                twin.lose_pushes(&node, lost, count);
            }
            _ => {
                self.note(format!("{node} fails a migration"));
                twin.fail_migrations(&node, 1);
            }
        }
    }

    /// Picks the node that gets the next simulated fault, and returns it with its shard's index. Prefers masters.
    /// During a slot migration, also prefers the source and target shards.
    fn victim(&mut self, cluster: &Cluster) -> (usize, NodeAddr) {
        let mut shard = self.below(cluster.shards.len());
        let jobs = self.stage.history.jobs();
        if let Some(job) = jobs.iter().find(|job| job.state.is_under_way()) {
            let mut shards = cluster.shards.iter();
            let end = match self.below(4) {
                0 | 1 => shards.position(|it| it.slots.contains(job.slots)),
                2 => shards.position(|it| it.id == job.target),
                _ => None,
            };
            shard = end.unwrap_or(shard);
        }
        let mut nodes = addrs(cluster, shard);
        match self.random.random() {
            true => (shard, master(cluster, shard).clone()),
            false => (shard, nodes.swap_remove(self.below(nodes.len()))),
        }
    }

    /// Kills a node if it is running, and starts it again at once, possibly with less data on its disk.
    async fn restart(&mut self, cluster: &Cluster, shard: usize, node: &NodeAddr) {
        let cut = [0, 0, 1 + self.below(30), usize::MAX][self.below(4)];
        let keeps_topology = self.below(4) > 0;
        self.restart_without(cluster, (shard, node), cut, keeps_topology).await;
    }

    /// Restarts a node without the last `cut` entries of its log.
    pub(super) async fn restart_without(
        &mut self,
        cluster: &Cluster,
        (shard, node): (usize, &NodeAddr),
        cut: usize,
        keeps_topology: bool,
    ) {
        let stage = self.stage.clone();
        let what = match cut {
            usize::MAX => "all its data".to_owned(),
            entries => format!("the last {entries} entries of its log"),
        };
        let topology = [" and its topology", ""][usize::from(keeps_topology)];
        self.note(format!("{node} restarts without {what}{topology}"));
        let (id, witnesses) = (cluster.shards[shard].id, self.witnesses(cluster, shard));
        self.disturb(id, true);
        if cut > 0 {
            let ledger = &mut stage.history.ledger();
            ledger.cut_log(cluster, node, cut, &witnesses);
            stage.history.reasons.lock().diminished.push(node.clone());
        }
        if !keeps_topology {
            stage.twin.delete_topology(node);
        }
        self.faults.retain(|(faulty, _)| faulty != node);
        self.begin_fault(node, Fault::Killed);
        sleep(self.up_to_ms(100)).await;
        self.end_fault(node, Fault::Killed);
    }

    fn witnesses(&self, cluster: &Cluster, shard: usize) -> Witnesses {
        let is_older = |what, time| self.disturbed.get(&what).is_none_or(|at| at.elapsed() > time);
        let nodes = &cluster.shards[shard].nodes;
        let has_leader = is_older(None, Duration::ZERO);
        let reachable = nodes.iter().filter(|node| {
            let is_sound = !node.needs_resync && !self.unreliable.contains(&node.addr);
            has_leader && is_sound && !self.is_faulty(&node.addr)
        });
        let is_calm = is_older(None, SETTLED)
            && is_older(Some(cluster.shards[shard].id), SETTLED)
            && !nodes.iter().any(|node| self.is_faulty(&node.addr));
        let settled =
            reachable.clone().filter(|node| is_calm && self.stage.twin.is_linked(&node.addr));
        Witnesses {
            settled: settled.map(|node| node.addr.clone()).collect(),
            reachable: reachable.map(|node| node.addr.clone()).collect(),
        }
    }

    pub(super) fn kill_leader(&mut self) {
        let election = self.up_to_ms(1_500);
        self.note(format!("the leader dies; the next one leads after {election:?}"));
        let history = &self.stage.history;
        history.ledger().disturbed(&history.cluster(), None, true);
        self.disturbed.insert(None, Instant::now() + election);
        let reasons = &mut *history.reasons.lock();
        reasons.orphaned.extend(reasons.asked.drain(..));
        self.stage.elect(election);
    }

    /// Records that a fault or a request is about to affect the shard with this id.
    pub(super) fn disturb(&mut self, shard: u64, is_fault: bool) {
        let history = &self.stage.history;
        history.ledger().disturbed(&history.cluster(), Some(shard), is_fault);
        self.disturbed.insert(Some(shard), Instant::now());
    }

    pub(super) fn inflict(&mut self, shard: u64, node: &NodeAddr, fault: Fault) {
        self.note(format!("{node}: {fault:?}"));
        self.disturb(shard, true);
        self.begin_fault(node, fault);
        self.faults.push((node.clone(), fault));
    }

    fn begin_fault(&self, node: &NodeAddr, fault: Fault) {
        let history = &self.stage.history;
        self.switch(node, fault, true);
        if fault != Fault::RefusesTopologies {
            history.reasons.lock().fault_begins(node);
        }
        if fault == Fault::Killed {
            history.ledger().died(&history.cluster(), node);
        }
    }

    fn end_fault(&self, node: &NodeAddr, fault: Fault) {
        self.switch(node, fault, false);
        if fault != Fault::RefusesTopologies {
            self.stage.history.reasons.lock().fault_ends(node);
        }
    }

    fn switch(&self, node: &NodeAddr, fault: Fault, is_on: bool) {
        let twin = &self.stage.twin;
        match fault {
            Fault::Killed if is_on => twin.kill(node),
            Fault::Killed => twin.restart(node),
            Fault::Hung => twin.set_hung(node, is_on),
            Fault::Loading => twin.set_loading(node, is_on),
            Fault::CutOff => twin.set_cut_off(node, is_on),
            Fault::DiskFull => twin.set_full(node, is_on),
            Fault::RefusesTopologies => twin.refuse_pushes(node, is_on),
        }
    }

    pub(super) fn mend(&mut self) {
        if self.faults.is_empty() {
            return;
        }
        let at = self.below(self.faults.len());
        let (node, fault) = self.faults.swap_remove(at);
        self.note(format!("{node} is mended ({fault:?})"));
        self.end_fault(&node, fault);
        let cluster = self.stage.stored();
        if let Some((shard, _)) = cluster.nodes().find(|(_, it)| it.addr == node) {
            let shard = Some(cluster.shards[shard].id);
            self.disturbed.insert(shard, Instant::now());
        }
    }

    pub(super) fn heal(&mut self) {
        while !self.faults.is_empty() {
            self.mend();
        }
        self.stage.twin.heal();
        self.stage.twin.pace_migrations(u32::MAX);
        self.note("all faults are healed".into());
    }

    fn is_faulty(&self, node: &NodeAddr) -> bool {
        self.faults.iter().any(|(faulty, _)| faulty == node)
    }

    fn note(&self, line: String) {
        self.stage.trace.note(line);
    }
}
