//! Adds the results of one probe round to the cluster's probe history.

use std::collections::HashSet;
use std::time::Duration;

use portolan_engine::{ClusterState, NodeError, NodeId, Probe, Role};
use portolan_types::message;
use tokio::time::Instant;

use super::{DataReading, ProbeHistory, RECHECK, Streak, leads};
use crate::events::{EventKind, NewEvent, unknown_amount, writes_lost};
use crate::model::{Cluster, Node};
use crate::nodes::has_timed_out;
use crate::options::ShardsOptions;
use crate::probed::{ProbeResult, ProbedShard, copies_another};

/// Whether a node in cluster mode still reports itself as master, although it has been replaced. It has not heard of
/// its successor yet.
fn is_deposed(node: &Node, probe: &Probe) -> bool {
    probe.cluster_state == ClusterState::Gossip
        && (node.role, probe.role) == (Role::Slave, Role::Master)
        && !node.has_synced
}

impl ProbeHistory {
    /// A replica may forget its replication id and offset in a restart. This fills them into its probe result in
    /// `seen`, from the last probe before the restart. It does so until the replica reconnects.
    pub(in crate::control) fn restore_positions(
        &mut self,
        cluster: &Cluster,
        seen: &mut [ProbeResult],
    ) {
        for ((index, node), seen) in cluster.nodes().zip(seen) {
            let (Ok(probe), Some(health)) = (seen, self.nodes.get_mut(&node.id)) else {
                continue;
            };
            let known = health.reading.as_ref().filter(|it| it.process != probe.process);
            if known.is_some() && !leads(cluster, &cluster.shards[index], node) {
                health.before_restart = known.cloned();
            }
            let has_position =
                probe.is_linked || node.role == Role::Master && probe.role == Role::Master;
            health
                .before_restart
                .take_if(|it| has_position || it.restore_position(probe).is_none());
        }
    }

    /// Records the results of a probe round that began at `now`. `excused` selects the nodes that may fail to answer
    /// only because Portolan itself is keeping them busy.
    pub(in crate::control) fn record_probes(
        &mut self,
        cluster: &Cluster,
        seen: &[ProbeResult],
        excused: impl Fn(&NodeId) -> bool,
        options: &ShardsOptions,
        now: Instant,
    ) {
        self.now = now;
        let ids: HashSet<&NodeId> = cluster.nodes().map(|(_, node)| &node.id).collect();
        self.nodes.retain(|id, _| ids.contains(id));
        let handovers = cluster.shards.iter().filter_map(|shard| {
            let key = (shard.id, shard.handover.as_ref()?.version);
            Some((key, self.handovers.get(&key).copied().unwrap_or(now)))
        });
        self.handovers = handovers.collect();
        let spacing = options.probe_interval().mul_f64(RECHECK);
        for shard in cluster.probed(seen) {
            for (node, seen) in shard.nodes() {
                if seen.is_ok() || !excused(&node.id) {
                    self.report_restart_of_deposed(shard, node, seen);
                    self.events.extend(self.loss_by_late_copy(shard, node, seen));
                    self.record_presence(node, seen, options.failover_after, spacing);
                }
                if let Ok(probe) = seen {
                    self.record_data(node, probe, shard);
                }
            }
            self.record_service(shard, spacing);
        }
    }

    /// Records that a node has also missed the extra probe that overlapped this round's regular probe. The regular miss
    /// is recorded separately.
    pub(in crate::control) fn record_further_miss(&mut self, id: &NodeId) {
        self.nodes.entry(id.clone()).or_default().misses.count += 1;
    }

    fn record_presence(
        &mut self,
        node: &Node,
        seen: &ProbeResult,
        failover_after: u32,
        spacing: Duration,
    ) {
        let health = self.nodes.entry(node.id.clone()).or_default();
        if let Ok(probe) = seen {
            health.was_replica = probe.role == Role::Slave;
        }
        match seen {
            Err(error) if error.is_absence() || node.role == Role::Master && error.is_stuck() => {
                health.misses.note(true, self.now, spacing);
                // A node that does not answer may recover, so it is marked down only after several missed probes. If a
                // different server answers at its address, it is marked down at once.
                let is_certain = matches!(error, NodeError::Stranger(_));
                if (is_certain || health.misses.count >= failover_after) && !health.is_down {
                    health.is_down = true;
                    let text = match error {
                        NodeError::Unreachable(reason) => {
                            message!(
                                "cluster-does-not-answer",
                                "{addr} does not answer: {reason}",
                                addr = node.addr
                            )
                        }
                        error => message!("{addr} {error}", addr = node.addr),
                    };
                    self.events.extend((!node.is_resting()).then_some((EventKind::NodeDown, text)));
                }
            }
            // A node that is loading its data is alive, but counts neither as down nor as recovered.
            Err(NodeError::Loading) => {}
            _ => {
                (health.misses, health.has_accepted) = (Streak::default(), false);
                if std::mem::take(&mut health.is_down) {
                    let text =
                        message!("cluster-answers-again", "{addr} answers again", addr = node.addr);
                    self.events.extend((!node.is_resting()).then_some((EventKind::NodeUp, text)));
                    // Forget which problems were reported, so that they are reported again if they recur.
                    self.reported.clear();
                }
            }
        }
    }

    /// Reports the restart of a replaced Redis or Valkey master that may have kept accepting writes. The restart has
    /// destroyed the evidence for counting them.
    fn report_restart_of_deposed(
        &mut self,
        shard: ProbedShard<'_>,
        node: &Node,
        seen: &ProbeResult,
    ) {
        let health = self.nodes.entry(node.id.clone()).or_default();
        let Ok(probe) = seen else {
            health.has_only_ended &=
                !has_timed_out(seen) && !matches!(seen, Err(NodeError::Stranger(_)));
            return;
        };
        let is_restarted = health
            .reading
            .as_ref()
            .is_some_and(|it| it.lineage.is_some() && it.process != probe.process);
        let is_leading = leads(shard.cluster, shard.shard, node);
        if is_restarted && is_deposed(node, probe) {
            health.has_only_ended &= probe.is_cluster_down;
            return;
        }
        // In cluster mode, warn about lost writes even after a planned failover: the old master keeps accepting writes
        // for a moment after that failover is stored.
        let may_have_written = !health.has_only_ended
            || shard.cluster.uses_gossip() && shard.shard.has_handed_over(node);
        if is_restarted && !is_leading && !health.was_replica && may_have_written {
            let text = message!(
                "cluster-former-master-restarted",
                "{addr}, a former master of shard {index}, was restarted; if it took writes after it was replaced, they are lost",
                addr = node.addr,
                index = shard.index
            );
            self.events.push((EventKind::NodeUp, text));
        }
        health.has_only_ended = is_leading;
    }

    /// Builds a `writes-lost` event if the new master lost data just before its promotion. This happens when the old
    /// master restarts with less data, and the replica then takes a full copy from it.
    fn loss_by_late_copy(
        &self,
        shard: ProbedShard<'_>,
        node: &Node,
        seen: &ProbeResult,
    ) -> Option<NewEvent> {
        let (probe, known) = (seen.as_ref().ok()?, self.reading(&node.id)?);
        let (was, is) = (known.lineage.as_ref()?, probe.lineage.as_ref()?);
        let (old, _) = shard.node(shard.shard.replaced.as_ref()?)?;
        let is_successor = node.role == Role::Master
            && self.was_replica(&node.id)
            && self.is_trusted(&node.id, probe)
            && !shard.shard.has_handed_over(old);
        // A new replication id normally shows that the replica has made a full copy of its master. A replica that
        // forgot its replication position in a restart is an exception, so report no data loss for it.
        if known.sequence <= 1 || self.of(&node.id, |it| it.has_restored_position) {
            return None;
        }
        // Infer a full copy only if the replication ids are unrelated and the offset has fallen. Unrelated ids alone
        // can also result from two failovers between two probes.
        let copied_up_to = is.parent.as_ref().map_or(probe.sequence, |(_, at)| *at);
        (is_successor && was.keys > 0 && !was.is_related_to(is) && copied_up_to < known.written)
            .then(|| {
                let cause = message!(
                    "cluster-successor-copied-restarted-master",
                    "{addr} copied the restarted {old} just before it took over",
                    addr = node.addr,
                    old = old.addr
                );
                writes_lost(shard.index, &unknown_amount(), &cause)
            })
    }

    fn record_data(&mut self, node: &Node, probe: &Probe, probed: ProbedShard<'_>) {
        let (shard, is_restarted) = (probed.shard, !self.is_trusted(&node.id, probe));
        // A master may restart between being added to the cluster and its first probe. Its data must be checked in that
        // case too. So trust only the server process that was running when the master was added.
        if node.role == Role::Master
            && shard.replaced.is_none()
            && self.reading(&node.id).is_none()
            && node.was_restarted_since_added(probe)
        {
            self.trust(
                &node.id,
                DataReading {
                    sequence: 0,
                    written: 0,
                    process: node.adopted.clone(),
                    lineage: None,
                },
            );
        }
        let is_unreported = is_deposed(node, probe) && self.reading(&node.id).is_some();
        if is_restarted && (leads(probed.cluster, shard, node) || is_unreported) {
            return;
        }
        let (health, slots) = (self.nodes.entry(node.id.clone()).or_default(), &shard.slots);
        if node.role == Role::Master {
            health.as_master = Some((probe.into(), Some(slots.clone())));
        }
        // If the node has restarted, stop tracking its full resync. A marker on the node disappears when a resync
        // completes. A restart can remove it too, so the resync would wrongly look complete.
        health.resync.take_if(|_| is_restarted);
        (health.is_suspect, health.read_at) = (false, Some(self.now));
        health.has_restored_position = health.before_restart.is_some();
        health.before = health.reading.replace(probe.into()).map(|it| it.sequence);
        if health.before != Some(probe.sequence) {
            health.written_at = Some(self.now);
        }
        health.slots.1 = health.slots.0 == *slots;
        if !health.slots.1 {
            health.slots.0 = slots.clone();
        }
    }

    fn record_service(&mut self, shard: ProbedShard<'_>, spacing: Duration) {
        let master = shard.master().and_then(|(master, seen)| {
            let probe = seen.as_ref().ok()?;
            (probe.role == Role::Master && self.is_trusted(&master.id, probe)).then_some(probe)
        });
        let refuses = master.map(|probe| probe.write_refusal.is_some());
        let before = shard.master().and_then(|(master, _)| self.sequence_before(&master.id));
        for (node, seen) in shard.nodes() {
            let health = self.nodes.entry(node.id.clone()).or_default();
            if let Some(master) = master {
                let is_unlinked = seen.as_ref().is_ok_and(|it| !it.is_linked);
                health.due = if is_unlinked { Some(master.written()) } else { before };
            }
            let is_master = node.role == Role::Master;
            let is_apart = !is_master && !seen.as_ref().is_ok_and(|probe| probe.is_linked);
            health.appointed.note(node.is_appointed(), self.now, spacing);
            health.refusals.note(is_master && refuses == Some(true), self.now, spacing);
            health.stable.note(is_master && refuses == Some(false), self.now, spacing);
            let differs = |probe| shard.lacks_keys(probe) || copies_another(probe);
            health.unlike_master.note(
                master.is_some() && seen.as_ref().is_ok_and(differs),
                self.now,
                spacing,
            );
            health.apart.note(is_apart && master.is_some(), self.now, spacing);
        }
    }
}
