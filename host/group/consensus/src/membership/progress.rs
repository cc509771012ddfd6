//! Checks that members are up and caught up before they become voters: a voter that is down can block every write.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use openraft::Instant;
use portolan_store::MemberId;
use portolan_store::raft::Membership;
use portolan_types::message;

use crate::error::Error;
use crate::member::Core;

/// How long members may take to answer and to catch up before a membership change is refused.
const FIT_TIMEOUT: Duration = Duration::from_secs(10);
/// How long a learner may take to catch up in one attempt; the requester tries again.
const CATCH_UP_TIMEOUT: Duration = Duration::from_secs(25);
const POLL: Duration = Duration::from_millis(50);

/// The replication progress of a member, as the leader sees it.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
struct Progress {
    /// How long ago the member last answered the leader; `None` if it never did.
    heard: Option<Duration>,
    /// Whether the member answered recently enough to count as up.
    is_active: bool,
    /// How many log entries the member lacks.
    lag: u64,
    /// The index of the last entry that the member has.
    matched: u64,
}

/// Waits until the members in `wanted` are responsive and up to date enough to be the Raft voters. If they are not, the
/// error names the member that prevents it.
pub(crate) async fn wait_until_fit(
    core: &Core,
    present: &Membership,
    wanted: &BTreeSet<MemberId>,
) -> Result<(), Error> {
    let present = &present.voter_ids().collect();
    let committed = core.store.applied().0.map_or(0, |id| id.index);
    // Count only answers that arrive from now on. A member may have died since its last answer, and a membership change
    // that lacks a majority can be neither committed nor undone.
    let asked = tokio::time::Instant::now();
    loop {
        let known = progress(core, asked.elapsed());
        let Some((id, progress)) = first_blocker(present, wanted, &known, committed) else {
            return Ok(());
        };
        if asked.elapsed() > FIT_TIMEOUT {
            return Err(Error::NotFit {
                id,
                heard_ms: progress.heard.map(|ago| ago.as_millis() as u64),
                lag: progress.lag,
            });
        }
        tokio::time::sleep(POLL).await;
    }
}

/// Waits while a learner is so far behind that it needs a snapshot.
pub(crate) async fn wait_for_learner(core: &Core, id: MemberId) -> Result<(), Error> {
    let far = core.raft.config().replication_lag_threshold;
    let asked = tokio::time::Instant::now();
    loop {
        core.check_leading()?;
        let known = progress(core, asked.elapsed());
        if known.get(&id).is_none_or(|progress| progress.lag <= far) {
            return Ok(());
        }
        if asked.elapsed() > CATCH_UP_TIMEOUT {
            return Err(Error::UnknownOutcome {
                what: message!("group-adding-voter", "adding the voter"),
                waited_ms: CATCH_UP_TIMEOUT.as_millis() as u64,
            });
        }
        tokio::time::sleep(POLL).await;
    }
}

/// The other voters that have answered this leader within this time, those with the most complete log first.
pub(crate) fn voters_heard_within(core: &Core, time: Duration) -> Vec<MemberId> {
    let known = progress(core, time);
    let membership = core.effective_membership();
    let voters = membership.voter_ids().filter(|id| *id != core.id());
    let mut heard: Vec<(u64, MemberId)> = voters
        .filter_map(|id| Some((id, known.get(&id)?)))
        .filter(|(_, progress)| progress.is_active)
        .map(|(id, progress)| (progress.lag, id))
        .collect();
    heard.sort_unstable();
    heard.into_iter().map(|(_, id)| id).collect()
}

/// Whether the voters that answer this leader form a majority even without member `id`.
pub(crate) async fn has_majority_without(core: &Core, id: MemberId) -> bool {
    let voters: BTreeSet<MemberId> = core.effective_membership().voter_ids().collect();
    let asked = tokio::time::Instant::now();
    loop {
        let known = progress(core, asked.elapsed());
        let answers = |voter: &&MemberId| {
            **voter != id && known.get(*voter).is_some_and(|progress| progress.is_active)
        };
        if 2 * voters.iter().filter(answers).count() > voters.len() {
            return true;
        }
        if asked.elapsed() > FIT_TIMEOUT {
            return false;
        }
        tokio::time::sleep(POLL).await;
    }
}

/// The replication progress of all members, as the leader sees it. A member that did not answer `within` this time
/// counts as down.
fn progress(core: &Core, within: Duration) -> BTreeMap<MemberId, Progress> {
    let metrics = core.raft_metrics();
    let last = metrics.last_log_index.unwrap_or(0);
    let heard = metrics.heartbeat.unwrap_or_default();
    let replicated = metrics.replication.unwrap_or_default();
    let progress_of = |id: &MemberId| {
        let itself = *id == core.id();
        let heard = heard.get(id).copied().flatten().map(|at| at.elapsed());
        let matched = replicated.get(id).copied().flatten();
        let matched = matched.map_or(0, |id| id.index);
        let matched = if itself { last } else { matched };
        Progress {
            heard: if itself { Some(Duration::ZERO) } else { heard },
            is_active: itself || heard.is_some_and(|ago| ago < within),
            lag: last.saturating_sub(matched),
            matched,
        }
    };
    let membership = metrics.membership_config.membership();
    let members = membership.nodes();
    members.map(|(id, _)| (*id, progress_of(id))).collect()
}

/// Finds the first member that prevents changing the set of Raft voters to `wanted`. A new voter prevents it by being
/// down, or by lacking a log entry up to `committed`. An existing voter that is down prevents it only if the remaining
/// voters are not a majority.
///
/// A new voter must have all entries up to `committed`, because one of them added it to the group. Without that entry
/// it would not take part in elections.
fn first_blocker(
    present: &BTreeSet<MemberId>,
    wanted: &BTreeSet<MemberId>,
    known: &BTreeMap<MemberId, Progress>,
    committed: u64,
) -> Option<(MemberId, Progress)> {
    let progress_of = |id: &MemberId| (*id, known.get(id).copied().unwrap_or_default());
    let mut added = wanted.difference(present).map(progress_of);
    if let Some(unfit) = added.find(|(_, it)| !it.is_active || it.matched < committed) {
        return Some(unfit);
    }
    // Both the old and the new voters need a majority that is up, because both sets must confirm the change.
    [present, wanted].into_iter().find_map(|voters| {
        let silent: Vec<_> =
            voters.iter().map(progress_of).filter(|(_, progress)| !progress.is_active).collect();
        let has_majority = voters.len() - silent.len() > voters.len() / 2;
        silent.first().filter(|_| !has_majority).copied()
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    const COMMITTED: u64 = 7;
    const FIT: Progress = Progress {
        heard: Some(Duration::from_millis(100)),
        is_active: true,
        lag: 3,
        matched: COMMITTED,
    };
    const GONE: Progress = Progress {
        heard: Some(Duration::from_secs(40)),
        is_active: false,
        lag: 3,
        matched: COMMITTED,
    };
    const BEHIND: Progress = Progress {
        heard: Some(Duration::from_millis(100)),
        is_active: true,
        lag: 4,
        matched: COMMITTED - 1,
    };

    fn stops(present: &[MemberId], wanted: &[MemberId], known: &[Progress]) -> Option<MemberId> {
        let known = (1..).zip(known.iter().copied()).collect();
        let set = |ids: &[MemberId]| ids.iter().copied().collect();
        first_blocker(&set(present), &set(wanted), &known, COMMITTED).map(|(id, _)| id)
    }

    #[test]
    fn a_new_voter_must_be_up_and_caught_up() {
        assert_eq!(stops(&[1], &[1, 2], &[FIT, FIT]), None);
        assert_eq!(stops(&[1], &[1, 2], &[FIT, GONE]), Some(2));
        assert_eq!(stops(&[1], &[1, 2], &[FIT, BEHIND]), Some(2));
        assert_eq!(stops(&[1], &[1, 2], &[FIT]), Some(2));
        assert_eq!(stops(&[1, 2, 3], &[1, 2, 3, 4], &[FIT, FIT, FIT, GONE]), Some(4));
    }

    #[test]
    fn a_dead_voter_may_stay_or_go_as_long_as_the_others_are_a_majority() {
        let third_is_dead = [FIT, FIT, GONE];
        assert_eq!(stops(&[1, 2, 3], &[1, 2], &third_is_dead), None);
        assert_eq!(stops(&[1, 2, 3], &[1, 3], &third_is_dead), Some(3));
        assert_eq!(stops(&[1, 2], &[1], &[FIT, GONE]), Some(2));
        let fourth_joins = [FIT, FIT, GONE, FIT];
        assert_eq!(stops(&[1, 2, 3], &[1, 2, 3, 4], &fourth_joins), None);
    }
}
