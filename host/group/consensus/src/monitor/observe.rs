//! Background tasks that follow the Raft core: who leads, whether the Raft core still runs, its metrics.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use openraft::ServerState;
use openraft::async_runtime::watch::WatchReceiver;
use openraft::metrics::RaftServerMetrics;
use portolan_store::raft::TypeConfig;
use portolan_store::{Checkpointer, MemberId, Raft, Space};
use portolan_types::{Message, message};
use tokio::sync::watch;

use crate::beat::next_beat;
use crate::directory::Group;
use crate::election::eligibility::may_campaign;
use crate::error::addresses;
use crate::member::{Leadership, SILENCE, WeakMember};
use crate::monitor::telemetry::Telemetry;
use crate::peers::Peers;

type ServerMetrics = RaftServerMetrics<TypeConfig>;

/// How often the gauges are updated.
const INTERVAL: Duration = Duration::from_millis(500);

/// Keeps `leadership` up to date until the Raft core ends.
pub(crate) async fn follow_leadership(
    raft: Raft,
    group: Arc<Group>,
    peers: Peers,
    telemetry: Arc<Telemetry>,
    leadership: watch::Sender<Leadership>,
) {
    let mut server = raft.server_metrics();
    loop {
        let metrics = server.borrow_watched().clone();
        let now = Leadership {
            leader: metrics.current_leader,
            is_self: metrics.state == ServerState::Leader
                && metrics.current_leader == Some(metrics.id),
            term: metrics.vote.leader_id().term,
        };
        let before = *leadership.borrow();
        if now != before {
            if now.leader != before.leader {
                match now.leader {
                    Some(leader) => {
                        telemetry.leader_changes.inc();
                        tracing::info!(leader, term = now.term, "the group has a leader");
                    }
                    None => tracing::warn!(term = now.term, "the group has no leader"),
                }
            }
            telemetry.is_leader.set(now.is_self.into());
            telemetry.term.set(now.term as i64);
            leadership.send_replace(now);
        }
        follow_membership(&raft, &metrics, &group, &peers);
        let changed = tokio::select! {
            changed = server.wait_until(|next| has_news(&metrics, next)) => changed.map(drop),
            () = group.history.eligibility_changed.notified() => Ok(()),
        };
        if changed.is_err() {
            leadership.send_replace(Leadership { term: now.term, ..Leadership::default() });
            return;
        }
    }
}

/// Whether the metrics differ in more than the time of the last contact with the leader, which every append changes.
fn has_news(before: &ServerMetrics, now: &ServerMetrics) -> bool {
    (before.vote, before.state, before.current_leader) != (now.vote, now.state, now.current_leader)
        || before.membership_config != now.membership_config
        || before.committed_membership_config != now.committed_membership_config
}

/// Reacts to a change of the Raft membership. This member may stand for election only while it is listed as a voter
/// with its current data directory and address. Connections to the other members switch to their new addresses. Those
/// addresses are also saved, in case the checkpoint is ever lost.
fn follow_membership(raft: &Raft, metrics: &ServerMetrics, group: &Group, links: &Peers) {
    let membership = metrics.membership_config.membership();
    // The Raft core has not reported a membership yet.
    if membership.nodes().next().is_none() {
        return;
    }
    let committed = metrics.committed_membership_config.membership();
    links.follow(committed);
    let node = membership.get_node(&group.id);
    if node.is_some_and(|node| node.addr == group.advertise) {
        group.clear_pending_move();
    }
    raft.runtime_config().elect(may_campaign(membership, group));
    let peers: BTreeMap<MemberId, String> = membership
        .nodes()
        .filter(|(id, _)| **id != group.id)
        .map(|(id, node)| (*id, node.addr.clone()))
        .collect();
    let is_member = node.is_some();
    // Count this member as removed only if it was in the membership before. A new member that catches up also reads
    // memberships from before it was added.
    let removed = group.file().admitted && !is_member;
    group.set_excluded_by(removed.then(|| addresses(membership)));
    let written = group.update(|file| {
        file.alone &= peers.is_empty();
        file.admitted |= is_member;
        file.peers = peers;
        // Forget a member's new address that the operator has entered by hand once the committed Raft membership
        // contains that address.
        let is_elsewhere = |id: &MemberId, addr: &String| {
            let node = committed.get_node(id);
            node.is_some_and(|node| node.addr != *addr)
        };
        file.moved.retain(|id, addr| is_elsewhere(id, addr));
    });
    if let Err(error) = written {
        tracing::warn!(
            error = &error as &dyn std::error::Error,
            "cannot record the addresses of the other members"
        );
    }
}

/// Reports the end of the Raft core or of the checkpoint thread, by an error or a panic. The member cannot work
/// without either.
pub(crate) async fn report_end(
    raft: Raft,
    leadership: watch::Receiver<Leadership>,
    checkpointer: Checkpointer,
    member: WeakMember,
) {
    let reason = tokio::select! {
        reason = core_ended(&raft, leadership) => reason,
        () = checkpointer.ended() => message!("group-checkpoint-thread-ended", "the checkpoint's thread has ended; the log says why"),
    };
    let Some(member) = member.running() else {
        return;
    };
    tracing::error!(reason = reason.as_str(), "the raft core has stopped");
    let error = member.core().fatal(&reason);
    member.lifecycle().fail(error.to_string());
}

async fn core_ended(raft: &Raft, mut leadership: watch::Receiver<Leadership>) -> Message {
    // `leadership` closes with the Raft core. So do the core's own metrics, but they change with every message.
    while leadership.changed().await.is_ok() {}
    match &raft.metrics().borrow_watched().running_state {
        Err(fatal) => Message::verbatim(fatal),
        // A panic is not reported as an error.
        Ok(()) => message!("group-panicked-log", "it panicked; the log names the place"),
    }
}

/// Keeps the Prometheus gauges of Raft and the store up to date.
pub(crate) async fn follow_core(member: WeakMember) {
    let mut was_led = false;
    while let Some(member) = member.running() {
        let metrics = member.core().raft_metrics();
        let (telemetry, store) = (&member.core().telemetry, &member.core().store);
        // Do not rely on `current_leader` alone: the Raft core still names a lost leader until another one is elected.
        let leader = metrics.current_leader;
        let is_led = leader == Some(metrics.id) || leader.is_some() && member.hears_leader(SILENCE);
        if was_led
            && !is_led
            && let Some(leader) = leader
        {
            tracing::warn!(leader, "the leader does not answer any more");
        }
        was_led = is_led;
        telemetry.has_leader.set(is_led.into());
        let last = metrics.last_log_index.unwrap_or(0);
        telemetry.last_log_index.set(last as i64);
        let applied = metrics.last_applied.map_or(0, |id| id.index);
        telemetry.applied_index.set(applied as i64);
        let membership = metrics.membership_config.membership();
        telemetry.voters.set(membership.voter_ids().count() as i64);
        let learners = membership.non_write_voter_ids().count();
        telemetry.learners.set(learners as i64);
        let log_bytes = member.core().log.disk_bytes();
        telemetry.log_disk_bytes.set(log_bytes as i64);
        let free_bytes = member.lifecycle().disk_room().free;
        telemetry.disk_free_bytes.set(free_bytes as i64);
        telemetry.live_bytes.set(store.live_bytes() as i64);
        for space in Space::ALL {
            let keys = telemetry.keys.with_label_values(&[&space.to_string()]);
            keys.set(store.keys(space) as i64);
        }
        drop(member);
        tokio::time::sleep_until(next_beat(INTERVAL)).await;
    }
}

#[cfg(test)]
mod tests {
    use crate::testing::start_ready;

    #[tokio::test(flavor = "multi_thread")]
    async fn a_core_that_panics_fails_its_member() {
        let data = tempfile::tempdir().unwrap();
        let member = start_ready(data.path()).await;
        // Do not wait for a reply from the panicked Raft core. Waiting would join the core's task, and openraft itself
        // panics if another task began that join and was cancelled.
        member.core().raft.external_request(|_| panic!("on purpose")).await.unwrap();
        let reason = member.lifecycle().failed().await;
        assert!(reason.contains("panicked"), "{reason}");
        let not_ready = member.lifecycle().ready().await.unwrap_err();
        assert_eq!(not_ready.to_string(), reason);
    }
}
