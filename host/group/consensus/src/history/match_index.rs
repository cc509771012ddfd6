//! Detects old copies of a data directory that were made while its member ran.
//!
//! Such a copy already records the member's latest start, so the check in [`crate::history::boots`] misses it. This
//! module uses the member's *match index* instead: the last committed log entry that it has acknowledged to the leader.
//! Every member keeps a copy of all match indexes, in case the leader is gone. A starting member asks the others for
//! its own index before it takes part again.

use std::collections::BTreeMap;
use std::time::Duration;

use parking_lot::Mutex;
use portolan_store::MemberId;

use crate::beat::next_beat;
use crate::directory::Group;
use crate::member::{Core, Member, WeakMember};
use crate::options::RaftOptions;
use crate::peers::{Link, RpcRequest};

const TOPIC: &str = "confirmed";
/// At startup, a member asks the others whether its data directory is outdated. This is the timeout for their answers,
/// in heartbeat intervals, so that it grows with the distance between members.
const TIMEOUT_HEARTBEATS: u32 = 5;
/// How often a member fetches the match indexes from the leader. They say how far each member's Raft log reaches. With
/// them, a member with an outdated data directory is recognised even after the leader is gone.
const INTERVAL: Duration = Duration::from_secs(1);
/// How many acknowledged entries a Raft log may lack if its last record was only partly written. That happens when a
/// disk lies about an fsync. A log that lacks more is rejected as an old copy. The leader resends the missing entries.
/// Until then, [`crate::history`] keeps the member from voting for a candidate that lacks them.
const TORN: u64 = 16;

/// For each member, the last committed entry that it is known to have on its disk. Entries that are not
/// committed may be lost without harm.
type Indexes = BTreeMap<MemberId, u64>;

/// For each member, the highest Raft log index that it is known to hold (its match index). This member has either seen
/// these as the leader, or copied them from a leader.
#[derive(Default)]
pub(crate) struct MatchIndexes(Mutex<Indexes>);

impl MatchIndexes {
    /// The match indexes that this member knows, updated with its own replication progress if it leads.
    fn current(&self, core: &Core) -> Indexes {
        let metrics = core.raft_metrics();
        let committed = metrics.cluster_committed.map_or(0, |id| id.index);
        let replicated = metrics.replication.into_iter().flatten();
        let matched = replicated.filter_map(|(id, last)| Some((id, last?.index.min(committed))));
        self.merge(core, matched.collect())
    }

    /// Merges the match indexes that a leader reports, and returns the known indexes of all current members.
    fn merge(&self, core: &Core, reported: Indexes) -> Indexes {
        let membership = core.effective_membership();
        let mut known = self.0.lock();
        for (id, index) in reported {
            let last = known.entry(id).or_default();
            *last = index.max(*last);
        }
        known.retain(|id, _| membership.get_node(id).is_some());
        known.clone()
    }
}

/// Registers the handler that answers other members' requests for the Raft match indexes that this member knows: how
/// far each member's log is known to match the leader's.
pub(crate) fn answer(member: &Member) {
    member.answer_with(TOPIC, |member, _| {
        // postcard cannot fail on numbers.
        postcard::to_vec(&member.0.match_indexes.current(member.core())).unwrap_or_default()
    });
}

/// Until this member stops, keeps copying the leader's match indexes: the highest log index that each member is known
/// to hold. Pauses while all members are known to have every entry.
pub(crate) async fn follow(member: WeakMember) {
    let mut known_up_to = None;
    while let Some(member) = member.running() {
        let last = member.core().raft_metrics().last_log_index;
        let leader = member.core().leadership.borrow().leader;
        if last != known_up_to
            && let Some(leader) = leader
        {
            let reported = match leader == member.id() {
                true => Some(member.0.match_indexes.current(member.core())),
                false => ask_leader(&member, leader).await,
            };
            if let Some(reported) = reported {
                let all_have_it = reported.values().all(|index| Some(*index) == last);
                known_up_to = last.filter(|_| all_have_it);
                member.0.match_indexes.merge(member.core(), reported);
            }
        }
        drop(member);
        tokio::time::sleep_until(next_beat(INTERVAL)).await;
    }
}

async fn ask_leader(member: &Member, leader: MemberId) -> Option<Indexes> {
    let rpc_timeout = rpc_timeout(&member.core().options);
    let answer = member.ask(leader, TOPIC, Vec::new(), rpc_timeout).await.ok()?;
    postcard::from_bytes(&answer).ok()
}

/// How long a member waits for an answer when it asks another member whether its own data directory is an outdated
/// copy.
pub(crate) fn rpc_timeout(raft: &RaftOptions) -> Duration {
    let (heartbeat_ms, _) = raft.timing();
    TIMEOUT_HEARTBEATS * Duration::from_millis(heartbeat_ms)
}

/// Whether a data directory whose log ends with entry `last` is an old copy: it lacks an entry that its member has
/// acknowledged to a leader.
pub(crate) fn has_forgotten(last: u64, was_torn: bool, confirmed: Option<u64>) -> bool {
    let forgiven = if was_torn { TORN } else { 0 };
    confirmed.is_some_and(|confirmed| confirmed > last + forgiven)
}

/// Asks the member behind `link` how much of the Raft log the local member is known to have acknowledged. Returns the
/// index of the last such entry that is committed.
pub(crate) async fn ask(group: &Group, link: &Link, rpc_timeout: Duration) -> Option<u64> {
    let question = RpcRequest::new(TOPIC, Vec::new());
    let answer = link.call(&question, rpc_timeout).await.ok()?;
    let confirmed: Indexes = postcard::from_bytes(&answer).ok()?;
    confirmed.get(&group.id).copied()
}
