//! Automatic failover: replaces masters that are down, or refuse writes.

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::time::Duration;

use portolan_engine::{EngineKind, NodeError, NodeId, Peer, Probe, SHORTEST_WRITE, WriteRefusal};
use portolan_types::{Message, message};

use super::{RoundInputs, RoundPlan, data, deposed, objection};
use crate::control::health::DataReading;
use crate::events::{EventKind, NewEvent, writes_lost};
use crate::model::{Node, Shortfall};
use crate::nodes::has_timed_out;
use crate::patience::Patience;
use crate::probed::ProbedShard;

/// Safe mode, which suspends failovers while too many nodes are down, applies only to clusters with more nodes than
/// this. A percentage of so few nodes says nothing.
const SAFE_MODE_ABOVE: usize = 10;
/// How long a replica may take to catch up with a master that refuses writes, in milliseconds.
const CATCH_UP_MS: u64 = 2_000;
/// The highest sequence number that a node without data can have: some servers write one entry when they start.
const NOTHING: u64 = 1;
/// How long a master with files is awaited if its best replica had stopped getting its writes.
pub(crate) const AWAIT_MASTER: Duration = Duration::from_secs(30);

pub(super) fn decide(inputs: &RoundInputs<'_>, shard: ProbedShard<'_>, plan: &mut RoundPlan) {
    let Some((master, seen)) = shard.master().filter(|(it, _)| !it.is_appointed()) else {
        return;
    };
    let health = inputs.health;
    let has_refused = health.refusals(&master.id) >= inputs.options.failover_after;
    let mut nodes = shard.shard.nodes.iter().zip(&plan.cluster.shards[shard.index].nodes);
    if nodes.any(|(was, is)| was.has_synced && !is.has_synced) {
        // Postpone the failover: a replica has just turned out to lack data. The next probe round decides without that
        // replica.
        return;
    }
    let (state, replaced) = match seen {
        // Wait for replicas that are busy stopping their replication. They answer again in a moment, and one of them
        // may have the most data.
        _ if inputs.is_holding(shard) => return,
        Err(_) if health.is_down(&master.id) && has_replica_in_doubt(inputs, shard) => {
            plan.is_urgent = true;
            return;
        }
        Err(_) if health.is_down(&master.id) => {
            (message!("cluster-is-down", "is down"), replace_absent(inputs, shard, master, plan))
        }
        Ok(probe @ Probe { write_refusal: Some(error), .. })
            if has_refused && shard.shard.handover.is_none() =>
        {
            let replaced = replace_refusing(inputs, shard, (master, probe), error, plan);
            (message!("cluster-refuses-writes", "refuses writes"), replaced)
        }
        _ => return,
    };
    if let Err(reason) = replaced {
        let text = message!(
            "cluster-master-shard-not-replaced",
            "{addr}, the master of shard {index}, {state} and is not replaced: {reason}",
            addr = master.addr,
            index = shard.index
        );
        plan.notices.push((EventKind::FailoverRefused, text));
        plan.refusals.push((shard.index, reason));
    }
}

/// Whether failover should wait for a replica that may have the most data. That replica may have just missed a probe,
/// may be stalled, or may have only just turned out to be ahead of the others.
fn has_replica_in_doubt(inputs: &RoundInputs<'_>, shard: ProbedShard<'_>) -> bool {
    shard.replicas().any(|(node, seen)| {
        let has_missed = seen.as_ref().is_err_and(NodeError::is_absence);
        has_missed && node.has_synced && node.outage.is_none() && !inputs.health.is_down(&node.id)
            || has_timed_out(seen) && is_worth_waiting_for(inputs, shard, node)
            || data::has_overtaken_copies(inputs, shard, node)
    })
}

/// Whether failover should wait for a replica that does not answer but was last seen ahead of the others. Promoting
/// another replica would lose writes. True only until the replica has been silent for 5 seconds.
fn is_worth_waiting_for(inputs: &RoundInputs<'_>, shard: ProbedShard<'_>, replica: &Node) -> bool {
    let best = shard.copies().map(|(_, probe)| probe.sequence).max();
    let is_ahead = inputs
        .health
        .reading(&replica.id)
        .zip(best)
        .is_some_and(|(known, best)| known.written > best);
    is_ahead
        && replica.has_synced
        && !replica.needs_resync
        && !replica.is_barred()
        && inputs.evidence(shard).has_ended
        && inputs.health.silence(&replica.id) < Patience::USUAL.silent
}

/// Replaces a master that is down. The error is the reason why the master stays.
fn replace_absent(
    inputs: &RoundInputs<'_>,
    shard: ProbedShard<'_>,
    master: &Node,
    plan: &mut RoundPlan,
) -> Result<(), Message> {
    let RoundInputs { cluster, health, options, .. } = inputs;
    let (index, evidence) = (shard.index, inputs.evidence(shard));
    if let Some(veto) = plan.veto(options) {
        return Err(veto);
    }
    let (all, down) = unexplained_outages(inputs, master);
    if cluster.nodes().count() > SAFE_MODE_ABOVE
        && down > all * options.safe_mode_percent as usize / 100
    {
        return Err(message!(
            "cluster-nodes-not-answer-points-network",
            "{down} of {all} nodes do not answer, which points to a network failure (safe mode)"
        ));
    }
    let known = health.reading(&master.id);
    let among = |is_fit: &dyn Fn(&Node) -> bool| {
        candidate_among(shard, &evidence.views, (known, known.map(|it| it.written)), is_fit)
    };
    let has_failed = |it: &Node| health.has_failed_to_replace(&it.id, &master.id);
    let (replica, probe) = among(&|it| !evidence.blockers.contains_key(&it.id) && !has_failed(it))
        .or_else(|_| among(&|it| !evidence.blockers.contains_key(&it.id)))
        .map_err(|reason| evidence.blockers.values().next().cloned().unwrap_or(reason))?;
    let sequence = probe.sequence;
    let Some(votes) = evidence.votes else {
        return Ok(());
    };
    if !votes.is_majority() {
        return Err(message!(
            "cluster-only-voters-cannot-reach",
            "only {down} of {voters} voters cannot reach it",
            down = votes.down,
            voters = votes.voters
        ));
    }
    if let Some(objection) = objection::against_failover(inputs, shard) {
        return Err(objection);
    }
    let is_stranger = matches!(shard.master(), Some((_, Err(NodeError::Stranger(_)))));
    if is_stranger && !cluster.mode.is_sharded() && !probe.is_linked && !probe.is_held {
        // Do not promote the replica until its replication is stopped. Another server has taken over the master's
        // address, and the replica could otherwise copy that server's data.
        plan.is_urgent = true;
        return Ok(());
    }
    let had = master_had(known, probe, shard.copies().map(|(_, probe)| probe));
    let lag = had.unwrap_or(sequence).saturating_sub(sequence);
    let unit = cluster.engine.unit_of_lag();
    let accept = message!(
        "cluster-bring-old-master-back-accept",
        "bring the old master back, or accept the loss with `portolan failover NS/NAME {index} --force`"
    );
    // Waiting cannot bring back the writes of a cache whose process is gone.
    let is_gone = evidence.keeps_nothing && (evidence.has_ended || is_stranger);
    let most = options.failover_max_lag.of(cluster.engine).filter(|_| !is_gone);
    if let Some(most) = most.filter(|most| lag > *most) {
        return Err(message!(
            "cluster-replica-most-data-behind-failover",
            "{addr}, the replica with the most data, is {lag} {unit} behind it, and failover_max_lag allows \
             {most}: {accept}",
            addr = replica.addr
        ));
    }
    if lag > 0 && matches!(shard.master(), Some((_, Err(NodeError::Loading)))) {
        return Err(message!(
            "cluster-behind-loading-data",
            "{addr} is {lag} {unit} behind it, and it is loading its data",
            addr = replica.addr
        ));
    }
    if lag > 0 && inputs.imports(shard) {
        return Err(message!(
            "cluster-behind-may-lack-keys-slots",
            "{addr} is {lag} {unit} behind it, and may lack keys of the slots that are moving there: {accept}",
            addr = replica.addr
        ));
    }
    let overdue =
        health.due(&replica.id, &master.id).map_or(0, |it| it.saturating_sub(sequence)).min(lag);
    let may_bring_them = most.is_some() && !evidence.keeps_nothing && !is_stranger;
    let has_more_in_files = may_bring_them && overdue >= shortest_write(cluster.engine);
    if has_more_in_files && health.silence(&master.id) < AWAIT_MASTER {
        return Err(message!(
            "cluster-master-is-awaited",
            "{addr} lacks {lag} {unit} that are in the master's files, so the master has {seconds} s to return: {accept}",
            addr = replica.addr,
            seconds = AWAIT_MASTER.as_secs()
        ));
    }
    let (mut given_up, mut lost) = given_up(cluster.engine, index, had, sequence);
    let kept = lost.clone().filter(|_| has_more_in_files);
    let may_get_more = probe.is_linked && probe.lineage.is_some();
    let shortfall = lost.take_if(|_| may_get_more).and(had);
    if shortfall.is_some() {
        given_up = message!(
            "cluster-not-reached-yet-sequence",
            "; {lag} {unit} have not reached it yet (sequence {sequence})"
        );
    }
    if let Some(reason) = why_this_release(shard, probe) {
        given_up = message!("{given_up}{reason}");
    }
    plan.cluster.shards[index].shortfall =
        shortfall.map(|had| Shortfall { of: master.id.clone(), had, got: sequence });
    let text = message!(
        "cluster-takes-over-shard-voters-cannot",
        "{addr} takes over shard {index} from {master_addr}, which {down} of {voters} voters cannot reach{given_up}",
        addr = replica.addr,
        master_addr = master.addr,
        down = votes.down,
        voters = votes.voters
    );
    plan.promote(index, replica, sequence, text);
    plan.events.extend(lost);
    if let Some(event) = kept {
        let after = &mut plan.cluster.shards[index];
        after.note_stray_loss(&event);
        // A master that learns of its successor by gossip copies it without asking.
        if let Some(loss) = after.stray_loss.as_mut().filter(|_| !cluster.uses_gossip()) {
            loss.kept_by.push(master.id.clone());
        }
    }
    // A master that is loading its data has restarted.
    if !matches!(shard.master(), Some((_, Err(NodeError::Loading)))) {
        deposed::expect(inputs, shard, sequence, plan);
    }
    // A Kvrocks replica that is not held may copy the server in its master's place before it hears of the failover. It
    // would then resume from that server's sequence number, and keep that server's writes.
    for (node, theirs) in shard.answering().filter(|(it, _)| is_stranger && it.id != replica.id) {
        if theirs.lineage.is_none() && !theirs.is_held {
            plan.cluster.change_node(&node.id, Node::require_resync);
            plan.spoilt_copies.push(node.id.clone());
        }
    }
    Ok(())
}

/// A remark for the failover event, if the promoted replica was chosen for its older server release. Newer releases can
/// load a full copy from older ones, but not the reverse.
fn why_this_release(shard: ProbedShard<'_>, chosen: &Probe) -> Option<Message> {
    let release = chosen.release?;
    let equals = shard.copies().filter(|(_, probe)| probe.sequence == chosen.sequence);
    let later = equals.filter_map(|(_, probe)| probe.release).find(|it| !release.can_load(*it))?;
    Some(message!(
        "cluster-preferred-for-its-release",
        "; it runs {release}, and could not have copied the replica that runs {later}"
    ))
}

/// Returns the number of the cluster's nodes, and how many of them are down. Safe mode uses this to suspend failovers
/// when too many nodes are down. Drained nodes are not counted. The nodes at the master's site are not counted either
/// if none of them answers. The Raft voters decide separately whether that site is lost.
fn unexplained_outages(inputs: &RoundInputs<'_>, master: &Node) -> (usize, usize) {
    let nodes = || inputs.cluster.nodes().map(|(_, node)| node);
    let is_beside = |node: &Node| master.site().is_some_and(|site| node.is_at(site));
    let is_site_lost = nodes().all(|node| !is_beside(node) || inputs.health.misses(&node.id) > 0);
    let counted = || nodes().filter(|node| !(node.is_drained || is_site_lost && is_beside(node)));
    (counted().count(), counted().filter(|node| inputs.health.is_down(&node.id)).count())
}

/// Replaces a master that refuses writes, by a handover that loses nothing. The error is the reason why the master is
/// not replaced.
fn replace_refusing(
    inputs: &RoundInputs<'_>,
    shard: ProbedShard<'_>,
    (master, probe): (&Node, &Probe),
    error: &WriteRefusal,
    plan: &mut RoundPlan,
) -> Result<(), Message> {
    if let Some(veto) = plan.veto(inputs.options) {
        return Err(veto);
    }
    if !error.is_storage {
        return Err(message!(
            "cluster-replica-refuse-too",
            "a replica would refuse them, too: {reason}",
            reason = error.reason
        ));
    }
    if inputs.evidence(shard).awaits_new_owners {
        return Err(message!(
            "cluster-fence-would-delete-sent-keys",
            "its fence could delete the keys of slots that have just moved, so it stays until those have their new owner"
        ));
    }
    let uses_gossip = inputs.cluster.uses_gossip();
    let views = &inputs.evidence(shard).views;
    let fit = shard.copies().filter(|(node, theirs)| {
        let has_all = theirs.is_linked
            && (theirs.lineage.is_some() || uses_gossip || theirs.sequence >= probe.sequence);
        has_all
            && theirs.write_refusal.is_none()
            && !is_barred(node, theirs, views)
            && !inputs.is_unfit(shard, node)
    });
    let fit = fit.min_by_key(|(node, theirs)| shard.preference(node, theirs));
    let (replica, theirs) = fit.ok_or(message!(
        "cluster-no-replica-all-data-can",
        "no replica has all of its data and can write"
    ))?;
    let reason = message!(
        "cluster-which-refuses-writes",
        "which refuses writes: {reason}",
        reason = error.reason
    );
    if !uses_gossip {
        plan.cluster.begin_handover(shard.index, &replica.id, CATCH_UP_MS, reason);
        plan.is_urgent = true;
        return Ok(());
    }
    let text = message!(
        "cluster-takes-over-shard",
        "{addr} takes over shard {index} from {master_addr}, {reason}",
        addr = replica.addr,
        index = shard.index,
        master_addr = master.addr
    );
    plan.promote(shard.index, replica, theirs.sequence, text);
    Ok(())
}

/// The sequence number that `successor` needs in order to have all of its master's data. It is the highest seen on the
/// master or any replica, because a replica may have received writes after the master's last probe.
pub(super) fn master_had<'a>(
    known: Option<&DataReading>,
    successor: &Probe,
    replicas: impl Iterator<Item = &'a Probe>,
) -> Option<u64> {
    let own = DataReading::from(successor);
    let comparable = replicas.filter(|it| !own.is_newer_than(it));
    let ahead = comparable.map(Probe::written).filter(|theirs| *theirs > successor.sequence);
    known.and_then(|it| it.goal_for(successor)).max(ahead.max())
}

/// By how much a write advances the sequence number at least.
pub(crate) fn shortest_write(kind: EngineKind) -> u64 {
    if kind == EngineKind::Redis { SHORTEST_WRITE } else { 1 }
}

/// Describes how much data a failover loses, given the old master's last known sequence number `had`. Returns the
/// closing words for the failover event's message and, if writes are lost, a separate event that counts them.
pub(crate) fn given_up(
    kind: EngineKind,
    index: usize,
    had: Option<u64>,
    sequence: u64,
) -> (Message, Option<NewEvent>) {
    let unit = kind.unit_of_lag();
    let least = shortest_write(kind);
    let lost =
        had.map(|had| had.saturating_sub(sequence)).map(|it| if it < least { 0 } else { it });
    let text = match lost {
        Some(0) => message!(
            "cluster-all-seen-sequence",
            "; it has all writes that were seen on the old master (sequence {sequence})"
        ),
        Some(lost) => message!(
            "cluster-least-given-up-sequence",
            "; {lost} {unit} at least are given up (sequence {sequence})"
        ),
        None => message!(
            "cluster-how-much-given-up-not",
            "; how much is given up is not known (sequence {sequence})"
        ),
    };
    let event = lost.filter(|lost| *lost > 0).map(|lost| {
        let cause = message!(
            "cluster-new-master-not-get-old",
            "its new master did not get them from the old one"
        );
        writes_lost(index, &message!("cluster-at-least", "at least {lost} {unit}"), &cause)
    });
    (text, event)
}

/// Whether the operator has excluded a replica from promotion, in Portolan or in the node's own configuration.
pub(crate) fn is_barred(node: &Node, probe: &Probe, views: &BTreeMap<NodeId, Vec<Peer>>) -> bool {
    let mut own = views.get(&node.id).into_iter().flatten();
    let abstains =
        !node.is_kept_from_elections && own.any(|peer| peer.id == node.id && peer.is_barred);
    node.is_barred() || probe.is_barred || abstains
}

/// The replica of a shard with the most data, and its sequence number. The error says why there is no candidate.
/// `known` is the master's last reading.
pub(crate) fn candidate<'a>(
    shard: ProbedShard<'a>,
    views: &BTreeMap<NodeId, Vec<Peer>>,
    known: Option<&DataReading>,
) -> Result<(&'a Node, u64), Message> {
    candidate_among(shard, views, (known, None), &|_| true)
        .map(|(node, probe)| (node, probe.sequence))
}

/// Like [`candidate`]. An empty replica is not chosen if the old master is known to have had data (`master_had`).
fn candidate_among<'a>(
    shard: ProbedShard<'a>,
    views: &BTreeMap<NodeId, Vec<Peer>>,
    (known, master_had): (Option<&DataReading>, Option<u64>),
    is_fit: &dyn Fn(&Node) -> bool,
) -> Result<(&'a Node, &'a Probe), Message> {
    let index = shard.index;
    let copies = shard.copies().filter(|(node, it)| {
        is_fit(node) && (it.sequence > NOTHING || master_had.unwrap_or(0) <= it.sequence + NOTHING)
    });
    let (barred, fit): (Vec<_>, Vec<_>) =
        copies.partition(|(node, probe)| is_barred(node, probe, views));
    // Among equally good failover candidates, the replica that was added first wins.
    let best = fit.into_iter().min_by_key(|(node, probe)| {
        let is_outdated = known.is_some_and(|it| it.is_newer_than(probe));
        (is_outdated, Reverse(probe.sequence), shard.preference(node, probe))
    });
    best.ok_or_else(|| match barred.first() {
        Some((node, _)) if node.is_barred() => message!("cluster-drained-priority-shard-no-other", "{addr} is drained or has the priority 0, and shard {index} has no other replica with its data: resume it, \
             or give it another priority", addr = node.addr),
        Some((node, _)) => message!("cluster-priority-replica-no-failover-shard", "{addr} has the priority 0 or `cluster-replica-no-failover`, and shard {index} has no other replica \
             with its data: to promote it all the same, name it with `--to` (`\"preferred_node_id\"`)", addr = node.addr),
        None if shard.replicas().next().is_none() => message!("cluster-shard-no-replica", "shard {index} has no replica: add one"),
        None => message!("cluster-no-replica-shard-answers-follows", "no replica of shard {index} answers, follows the master and was ever seen with its data, \
             migrated slots included: start the master again, or give up what only it has with `portolan failover NS/NAME {index} --force --to HOST:PORT`"),
    })
}

#[cfg(test)]
mod tests {
    use portolan_engine::{ClusterState, NodeError, Role};

    use super::*;
    use crate::model::Cluster;
    use crate::model::samples::cluster;
    use crate::probed::ProbeResult;

    fn most_advanced(
        cluster: &Cluster,
        seen: &[ProbeResult],
        had: Option<u64>,
    ) -> Result<u16, Message> {
        let shard = cluster.probed(seen).next().unwrap();
        candidate_among(shard, &BTreeMap::new(), (None, had), &|_| true)
            .map(|(node, _)| node.addr.port())
    }

    fn at(sequence: u64) -> ProbeResult {
        Ok(Probe::new(ClusterState::At(1), Role::Slave, sequence))
    }

    fn gone() -> ProbeResult {
        Err(NodeError::unreachable("gone".into()))
    }

    #[test]
    fn the_most_advanced_replica_of_the_same_shard_takes_over() {
        let cluster = cluster(2, 3);
        let chosen = |seen: &[ProbeResult], had: u64| most_advanced(&cluster, seen, Some(had));
        let others = || [at(99), at(99), at(99)];
        let with = |a, b| [vec![gone(), a, b], others().into()].concat();
        assert_eq!(chosen(&with(at(5), at(7)), 7).unwrap(), 3);
        assert_eq!(chosen(&with(at(7), at(7)), 9).unwrap(), 2, "the first of equals");
        assert_eq!(chosen(&with(at(5), gone()), 9).unwrap(), 2);
        assert!(chosen(&with(gone(), gone()), 9).is_err());
        assert!(chosen(&with(at(0), at(0)), 9).is_err(), "without any data");
        assert_eq!(chosen(&with(at(0), at(0)), 0).unwrap(), 2, "there never was any");
        let unknown = most_advanced(&cluster, &with(at(0), at(0)), None);
        assert!(unknown.is_ok(), "both had what the master had");
        let mut cluster = cluster.clone();
        for index in [1, 2] {
            cluster.shards[0].nodes[index].has_synced = false;
        }
        let new = most_advanced(&cluster, &with(at(9), at(9)), Some(9));
        assert!(new.is_err(), "nobody knows what they have");
    }

    #[test]
    fn only_replicas_that_follow_the_current_master_are_candidates() {
        let mut cluster = cluster(1, 3);
        cluster.version = 4;
        cluster.shards[0].forks.add(4, 1);
        let says = |cluster_state, role, sequence| -> ProbeResult {
            Ok(Probe::new(cluster_state, role, sequence))
        };
        let chosen = |other: ProbeResult| {
            let good = says(ClusterState::At(4), Role::Slave, 5);
            let seen = [gone(), other, good];
            most_advanced(&cluster, &seen, Some(5)).unwrap()
        };
        assert_eq!(chosen(says(ClusterState::At(4), Role::Slave, 9)), 2);
        assert_eq!(chosen(says(ClusterState::At(4), Role::Master, 9)), 3);
        assert_eq!(chosen(says(ClusterState::At(3), Role::Slave, 9)), 3);
        assert_eq!(chosen(says(ClusterState::Outside, Role::Master, 9)), 3);
        assert_eq!(chosen(says(ClusterState::Gossip, Role::Master, 9)), 3);
    }
}
