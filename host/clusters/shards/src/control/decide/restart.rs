//! Checks a master that was restarted. It keeps its id and its slots, but may have less data: nothing, an old snapshot,
//! or a truncated log. Its replicas are kept from replicating until the check is done, so that they do not copy the
//! loss.
//!
//! A restarted master counts as failed if it has less data than before. It also does if it cannot prove that it has all
//! of a replica's data. The replica with the most data replaces it at once. The members need not vote, because the
//! nodes' own answers prove the failure.
//!
//! A master that was restored from a backup is never replaced, because that would erase the restore. An operator chooses
//! between its data and its replicas'.
//!
//! `ahead` and `lineage` measure what is missing, this module gives the [`Verdict`], and `replace` carries out a failover.

mod ahead;
mod lineage;
mod replace;

use portolan_engine::{ClusterState, DataUnit, LogComparison, NodeError, Probe};
use portolan_types::{Message, message};

use self::ahead::{
    ReplicaAhead, has_its_writes, lost_since, lost_since_takeover, replica_ahead, restarted,
};
pub(crate) use self::lineage::Restarted;
use self::lineage::{Amount, IN_DOUBT};
pub(crate) use self::replace::taken_since_start;
use super::{RoundInputs, RoundPlan, latecomer};
use crate::control::health::{DataReading, ProbeHistory};
use crate::events::{EventKind, writes_lost};
use crate::model::{Loss, Node};
use crate::probed::ProbedShard;

/// A replica can be ahead of its restarted master. A lead of at least this many log entries is not reported as lost
/// writes. It comes from the filler entries that Portolan writes to a Kvrocks replica to force a full resync.
const PADDING: u64 = 50_000;

/// The leader's decision about a restarted master that may have lost data. The first variant that applies is chosen.
enum Verdict<'a> {
    /// An operator has accepted the data loss, so the restarted master is trusted as it is.
    Accepted,
    /// Decide later: a replica that may have more data than the restarted master is about to answer.
    Wait,
    /// Somebody has replaced the master's files, and the given replica may have other data.
    Restored(&'a Node),
    /// Fail over: a replica has more data than the restarted master, and has not copied that master yet.
    Replace,
    /// The master has lost data. Wait for the given replica, which is down but may still have that data.
    AwaitKeeper(&'a Node, Amount),
    /// The master has lost data that no failover can bring back.
    Lost(Amount),
    /// The master has lost nothing.
    Whole,
}

/// A restarted master, and the evidence of whether it has lost data.
struct Restart<'a> {
    inputs: &'a RoundInputs<'a>,
    shard: ProbedShard<'a>,
    master: &'a Node,
    probe: &'a Probe,
    /// What the master reported about its data in the last probe before its restart.
    known: Option<&'a DataReading>,
    /// How much data the master has lost since the last probe before its restart.
    lost: Option<Amount>,
    /// Whether the master has started from other files than it had written.
    is_restored: bool,
    /// The replicas with more data that could replace the master.
    successors: Vec<ReplicaAhead<'a>>,
    /// Replicas that prove that the master lost data in its restart, because they still have that data. They cannot be
    /// promoted: their data has since been mixed with other writes.
    witnesses: Vec<ReplicaAhead<'a>>,
}

pub(super) fn decide(inputs: &RoundInputs<'_>, shard: ProbedShard<'_>, plan: &mut RoundPlan) {
    let Some((master, Ok(probe))) = shard.master() else {
        return;
    };
    plan.cluster.shards[shard.index].loss.take_if(|loss| loss.is_accepted);
    // Also check a newly promoted master for data loss if its data has shrunk. Just before its promotion, it may have
    // made a full copy of an old master that had lost data.
    let was_overwritten = inputs.health.sequence_before(&master.id) > Some(probe.sequence)
        && lost_since_takeover(shard, probe).is_some();
    if inputs.health.is_trusted(&master.id, probe) && !was_overwritten {
        return;
    }
    let restart = Restart::examine(inputs, shard, master, probe);
    match restart.verdict() {
        Verdict::Accepted => {
            restart.trust(plan);
            // Report the lost writes when the operator accepts the loss. They were not reported earlier, because a
            // replica could still bring them back.
            let kept = shard.shard.loss.as_ref().filter(|_| restart.earlier_loss().is_some());
            plan.events.extend(kept.map(|it| writes_lost(shard.index, &it.amount(), &it.reason)));
        }
        Verdict::Wait => {
            plan.is_urgent = true;
            if plan.veto(inputs.options).is_none() && inputs.is_holding(shard) {
                plan.unchecked.push(master.id.clone());
            }
        }
        Verdict::Restored(keeper) => {
            let reason = message!(
                "cluster-master-was-restored",
                "its master {addr} has started from other files than it had written, as after a restore",
                addr = master.addr
            );
            if !shard.shard.loss.as_ref().is_some_and(|it| it.is_restore) {
                let text = message!(
                    "cluster-restored-master-stays",
                    "shard {index} keeps both its master's data and that of {addr} until an operator chooses: {reason}",
                    index = shard.index,
                    addr = keeper.addr
                );
                let (count, unit) = restart.missing().unwrap_or((0, DataUnit::Writes));
                let kept_by = Some(keeper.addr.clone());
                plan.cluster.shards[shard.index].loss =
                    Some(Loss { kept_by, is_restore: true, ..Loss::new(count, unit, reason) });
                plan.events.push((EventKind::FailoverRefused, text));
            }
        }
        Verdict::Replace => {
            replace::replace(inputs, shard, (master, probe), &restart.successors, plan)
        }
        Verdict::AwaitKeeper(keeper, amount) => {
            let what = message!(
                "cluster-came-back-less-data-may",
                "came back with less data, and {addr} may have the rest",
                addr = keeper.addr
            );
            let refusal = message!("cluster-that-replica-is-down", "that replica is down");
            replace::refuse(shard, (keeper, amount), &what, &refusal, plan);
        }
        Verdict::Lost((count, unit)) => {
            restart.trust(plan);
            let loss = Loss::new(count, unit, restart.why_lost());
            if inputs.evidence(shard).keeps_nothing {
                // A cache is expected to lose its data, and has no backup that an operator could restore.
                plan.events.push(writes_lost(shard.index, &loss.amount(), &loss.reason));
                plan.cluster.shards[shard.index].loss = None;
            } else {
                record(shard.index, loss, plan);
            }
        }
        Verdict::Whole => {
            restart.trust(plan);
            // Report every restart of a master, even without a known loss: it may have lost writes made after the last
            // probe, which cannot be counted.
            let (addr, index) = (&master.addr, shard.index);
            let compared = &inputs.evidence(shard).compared_keys;
            let text = match compared.is_empty() {
                _ if restart.is_restored => message!(
                    "cluster-master-restarted-from-other-files",
                    "{addr}, the master of shard {index}, was restarted from other files than it had written, as after a restore, and stays"
                ),
                true if !restart.has_witness() => message!(
                    "cluster-master-restarted-without-witness",
                    "{addr}, the master of shard {index}, was restarted; nothing is missing of what Portolan last saw, and no \
                     replica can show whether later writes are"
                ),
                true => message!(
                    "cluster-master-shard-restarted",
                    "{addr}, the master of shard {index}, was restarted; it has all writes that were seen \
                     before the restart"
                ),
                false if compared.values().any(|it| !it.is_complete) => message!(
                    "cluster-master-restarted-uncompared",
                    "{addr}, the master of shard {index}, was restarted and stays, because it has new writes; not all keys could be compared, so it may have lost some"
                ),
                false => message!(
                    "cluster-master-restarted-and-written",
                    "{addr}, the master of shard {index}, was restarted and stays; its keys show no loss, but its new writes could hide one"
                ),
            };
            plan.events.extend(restart.known.map(|_| (EventKind::NodeUp, text)));
        }
    }
}

impl<'a> Restart<'a> {
    fn examine(
        inputs: &'a RoundInputs<'a>,
        shard: ProbedShard<'a>,
        master: &'a Node,
        probe: &'a Probe,
    ) -> Self {
        let known = inputs.health.reading(&master.id);
        let lost = known
            .and_then(|known| lost_since(known, probe, restarted(inputs, shard)))
            .max(lost_since_takeover(shard, probe));
        let replica_ahead = |replica| replica_ahead(inputs, shard, (probe, known), replica);
        // If the master has lost data, consider promoting any replica that has more data, even one that never finished
        // syncing.
        let has_more = |theirs: &Probe| {
            lost.is_some()
                && match &theirs.lineage {
                    Some(lineage) => {
                        lineage.keys > 0 && known.is_some_and(|it| it.is_related_to(theirs))
                    }
                    None => theirs.sequence > probe.sequence,
                }
        };
        let is_copy = |node: &Node, theirs: &Probe| {
            node.has_synced || has_more(theirs) || has_its_writes(inputs, shard, node)
        };
        // A replica that has only just got its copy is not marked as synced yet, but has the master's replication id.
        let has_copied = |theirs: &Probe| known.is_some_and(|it| it.is_related_to(theirs));
        let (mut witnesses, mut successors): (Vec<_>, Vec<_>) = shard
            .followers()
            .filter_map(replica_ahead)
            .filter(|it| is_copy(it.node, it.probe) || has_copied(it.probe) && it.missing.0 > 0)
            .partition(|it| it.probe.is_linked);
        // A replica that needs a full resync cannot be promoted, but it still serves as evidence. It may have writes
        // from before the master's restart that the master now lacks. That proves that the master has lost them.
        let is_news = lost.is_some() || shard.shard.loss.is_none();
        let strayed = shard.answering().filter(|(node, _)| {
            is_news && node.needs_resync && has_its_writes(inputs, shard, node)
        });
        witnesses.extend(strayed.filter_map(replica_ahead).filter(|it| it.missing.0 < PADDING));
        let is_restored = inputs.evidence(shard).is_restored
            || shard.shard.loss.as_ref().is_some_and(|it| it.is_restore);
        successors.retain(|it| !is_restored || !it.probe.is_empty());
        Self { inputs, shard, master, probe, known, lost, is_restored, successors, witnesses }
    }

    fn verdict(&self) -> Verdict<'a> {
        let Self { inputs, shard, .. } = *self;
        if shard.shard.loss.as_ref().is_some_and(Loss::is_keeper_given_up) {
            Verdict::Accepted
        } else if self.known.is_some()
            && (inputs.is_holding(shard)
                || inputs.evidence(shard).is_comparison_due
                || awaits_replica(inputs.health, shard, self.probe))
        {
            Verdict::Wait
        } else if self.is_restored
            && let Some(keeper) = self.successors.first().map(|it| it.node).or(self.keeper())
        {
            Verdict::Restored(keeper)
        } else if !self.successors.is_empty() {
            Verdict::Replace
        } else if let Some(amount) = self.missing() {
            self.keeper()
                .map_or(Verdict::Lost(amount), |keeper| Verdict::AwaitKeeper(keeper, amount))
        } else if self.has_overwritten_witnesses() {
            Verdict::Lost(IN_DOUBT)
        } else {
            Verdict::Whole
        }
    }

    /// Whether a replica has made a full copy of the restarted master, and so no longer shows what it had before.
    fn is_copied_by(&self, replica: &Probe) -> bool {
        match replica.lineage.as_ref().zip(self.probe.lineage.as_ref()) {
            // A replica that was level with the master's snapshot has continued, and names its former history.
            Some((theirs, ours)) => theirs.id == ours.id && theirs.parent.is_none(),
            None => replica.is_linked,
        }
    }

    /// Whether a replica shows how far the master had come when its process ended. Its last probe may be much older.
    fn has_witness(&self) -> bool {
        self.shard.copies().any(|(_, it)| !self.is_copied_by(it))
    }

    /// Whether the replicas could not continue from the master's snapshot, and have copied it before they were held.
    fn has_overwritten_witnesses(&self) -> bool {
        self.known.is_some()
            && self.probe.lineage.as_ref().is_some_and(|it| !it.is_logged)
            && self.shard.copies().next().is_some()
            && !self.has_witness()
    }

    /// The largest data loss of the restarted master that any of the evidence shows.
    fn missing(&self) -> Option<Amount> {
        let seen_now = self.witnesses.iter().map(|it| it.missing).chain(self.lost).max();
        match self.probe.lineage {
            // With Redis and Valkey, report the restarted master's data loss as it was first measured. Comparing key
            // counts again would mislead, because clients may have deleted keys since.
            Some(_) => self.earlier_loss().or(seen_now),
            None => self.earlier_loss().max(seen_now),
        }
    }

    /// The stored size of the data loss that the master suffered in a restart. It was measured while a replica still
    /// had that data. Measuring again could give too small a value, because the master's new writes reduce the
    /// difference.
    fn earlier_loss(&self) -> Option<Amount> {
        let loss = self.shard.shard.loss.as_ref().filter(|it| it.kept_by.is_some())?;
        Some((loss.count, loss.unit))
    }

    /// Finds a replica that is down and may still have the data that the master lost. The replica must also be unable
    /// to resync from the master when it returns, which would erase that data. With Redis or Valkey, the master ensures
    /// this by refusing full resyncs. With Kvrocks, replication must have been stopped before the replica went down.
    fn keeper(&self) -> Option<&'a Node> {
        let kept_by = self.shard.shard.loss.as_ref().and_then(|it| it.kept_by.as_ref());
        let is_held = |node: &Node| {
            self.inputs.observation.holds.held.contains(&node.id) || kept_by == Some(&node.addr)
        };
        let found = self.shard.replicas().find(|(node, seen)| {
            node.has_synced
                && matches!(seen, Err(NodeError::Unreachable(_)))
                && (self.probe.lineage.is_some() || is_held(node) && !node.needs_resync)
        });
        found.map(|(node, _)| node)
    }

    /// Accepts the restarted master's data as the shard's data. Kvrocks replicas whose data may differ from the
    /// master's are marked for a full copy.
    fn trust(&self, plan: &mut RoundPlan) {
        let Self { inputs, shard, probe, .. } = *self;
        plan.trusted.push((self.master.id.clone(), probe.into()));
        if probe.lineage.is_some() {
            return;
        }
        if lost_since_takeover(shard, probe).is_some() {
            plan.cluster.shards[shard.index].forks.add(shard.shard.forks.newest(), probe.sequence);
        }
        // Mark the replicas that may differ for a full copy: a Kvrocks replica resumes from its own sequence number,
        // even if its contents differ from its master's.
        let doubtful =
            shard.replicas().filter(|(node, seen)| match inputs.evidence(shard).comparison(node) {
                Some(compared) => compared != LogComparison::Contained,
                None => {
                    self.missing().is_some()
                        && !seen.as_ref().is_ok_and(|it| it.is_linked || it.sequence == 0)
                }
            });
        let diverged = self.witnesses.iter().chain(&self.successors).map(|it| it.node);
        for node in diverged.chain(doubtful.map(|(node, _)| node)) {
            plan.cluster.change_node(&node.id, Node::require_resync);
        }
        if let Some(known) = self.known {
            latecomer::expect(inputs, shard, known.sequence, plan);
        }
    }

    fn why_lost(&self) -> Message {
        if self.missing().is_none() {
            return message!(
                "cluster-replicas-copied-snapshot",
                "its master {addr} was restarted without what it had taken since its last snapshot, and its replicas copied it \
                 before Portolan could hold them",
                addr = self.master.addr
            );
        }
        let silent = self.shard.replicas().find(|(node, seen)| node.has_synced && seen.is_err());
        let rest = match (self.witnesses.first(), silent) {
            (Some(witness), _) => message!(
                "cluster-still-gone-master-new-writes",
                "{addr} still has them, but has gone on with the master's new writes",
                addr = witness.node.addr
            ),
            (_, Some((node, _))) => message!(
                "cluster-copy-data-before-you-start",
                "copy the data of {addr} before you start it: it may have them",
                addr = node.addr
            ),
            _ => message!("cluster-no-replica-has-them", "no replica has them"),
        };
        let keys = self.known.and_then(|it| it.lineage.as_ref()).zip(self.probe.lineage.as_ref());
        let keys = keys.map(|(was, is)| {
            message!(
                "cluster-keys-before",
                " ({is} keys, before {was})",
                is = is.keys,
                was = was.keys
            )
        });
        message!(
            "cluster-master-came-back-less-addr-value",
            "its master {addr} came back with less data{value}; {rest}",
            addr = self.master.addr,
            value = keys.unwrap_or_default()
        )
    }
}

/// Reports a data loss that no failover can undo. The loss is listed as an open problem until an operator accepts it.
pub(super) fn record(index: usize, loss: Loss, plan: &mut RoundPlan) {
    plan.events.push(writes_lost(index, &loss.amount(), &loss.reason));
    plan.cluster.shards[index].loss = Some(loss);
}

/// Whether to wait for a replica before checking a restarted master for lost data. The check waits for a replica that
/// may have more data but is not ready. Not ready means loading, briefly unreachable or not yet configured.
pub(in crate::control) fn awaits_replica(
    health: &ProbeHistory,
    shard: ProbedShard<'_>,
    master: &Probe,
) -> bool {
    let newest = shard.shard.forks.newest();
    let has_missed_failover =
        |it: &Probe| matches!(it.cluster_state, ClusterState::At(at) if at < newest);
    shard.replicas().any(|(node, seen)| match seen {
        _ if node.needs_resync => false,
        // A replica with paused replication may have more data than the restarted master, and may have missed the last
        // failover. Wait until such a replica has the current topology before checking the master for data loss.
        Ok(probe)
            if probe.is_held && probe.sequence > master.sequence && has_missed_failover(probe) =>
        {
            true
        }
        _ if !node.has_synced => false,
        Err(NodeError::Loading) => true,
        Err(error) => error.is_absence() && !health.is_down(&node.id),
        // This replica has lost its replication settings, so postpone checking the restarted master for data loss. The
        // node must first be made a replica again, with replication paused so that it keeps its data.
        Ok(probe) => {
            !shard.cluster.mode.is_sharded() && probe.cluster_state == ClusterState::Outside
        }
    })
}
