//! Handing leadership over to another voter.

use std::collections::BTreeSet;
use std::time::Duration;

use portolan_store::{MemberId, Raft};
use portolan_types::{Message, message};
use tokio::sync::watch;
use tokio::time::timeout;

use crate::error::Error;
use crate::member::{Core, Leadership};
use crate::membership::progress;

/// Transfers leadership to the other voter with the most complete log. Does nothing if this member does
/// not lead or no other voter answers.
///
/// # Errors
/// [`Error::NoLeader`] when no other member has taken over in time.
pub(crate) async fn transfer_leadership(core: &Core) -> Result<(), Error> {
    if !core.leadership.borrow().is_self {
        return Ok(());
    }
    match transferees(core) {
        nobody if nobody.is_empty() => Ok(()),
        transferees => hand_over_to(core, transferees).await.map(drop),
    }
}

pub(crate) async fn hand_over_as_leader(
    core: &Core,
    to: Option<MemberId>,
) -> Result<MemberId, Error> {
    let refused = |reason: Message| Err(Error::NotHandedOver { reason });
    let mut transferees = transferees(core);
    let Some(wanted) = to else {
        if transferees.is_empty() {
            return refused("no other voter answers the leader".into());
        }
        return hand_over_to(core, transferees).await;
    };
    if wanted == core.id() {
        return Ok(wanted);
    }
    let membership = core.effective_membership();
    if membership.get_node(&wanted).is_none() {
        return Err(Error::NotMembers { ids: vec![wanted] });
    }
    if !membership.voter_ids().any(|id| id == wanted) {
        return refused(message!(
            "group-member-not-vote",
            "member {wanted} does not vote; make it a voter with `portolan member promote {wanted}`"
        ));
    }
    let Some(position) = transferees.iter().position(|id| *id == wanted) else {
        return refused(message!(
            "group-member-not-answer-leader",
            "member {wanted} does not answer the leader; start it, or name another"
        ));
    };
    transferees[..=position].rotate_right(1);
    match hand_over_to(core, transferees).await? {
        leader if leader == wanted => Ok(leader),
        leader => refused(message!(
            "group-member-not-take-over-time",
            "member {wanted} did not take over in time, and member {leader} leads now; try again"
        )),
    }
}

/// Hands leadership over to one of these voters.
pub(crate) async fn hand_over_among(
    core: &Core,
    voters: &BTreeSet<MemberId>,
) -> Result<MemberId, Error> {
    let mut transferees = transferees(core);
    transferees.retain(|id| voters.contains(id));
    if transferees.is_empty() {
        let reason = "none of the next voters answers the leader; start them".into();
        return Err(Error::NotHandedOver { reason });
    }
    hand_over_to(core, transferees).await
}

/// The other voters that have answered lately, those with the most complete log first.
fn transferees(core: &Core) -> Vec<MemberId> {
    // A member that is down or unreachable cannot take over.
    progress::voters_heard_within(core, 2 * longest_election(core))
}

fn longest_election(core: &Core) -> Duration {
    let (_, (_, election_max_ms)) = core.options.timing();
    Duration::from_millis(election_max_ms)
}

/// Hands leadership over to the first of these voters that takes it, and returns the new leader.
async fn hand_over_to(core: &Core, transferees: Vec<MemberId>) -> Result<MemberId, Error> {
    let mut leadership = core.leadership.clone();
    let limit = 4 * longest_election(core);
    // A leader that has begun to hand over accepts no more writes, even if the transferee does not take over. So a
    // background task retries until another member leads, even after this call has timed out.
    let raft = core.raft.clone();
    let trying = retry_transfer(raft, leadership.clone(), transferees, limit / 2);
    tokio::spawn(core.stop.clone().run_until_cancelled_owned(trying));
    let taken = leadership.wait_for(|now| now.leader.is_some() && !now.is_self);
    let leader = match timeout(limit, taken).await {
        Ok(Ok(now)) => now.leader,
        _ => None,
    };
    leader.ok_or(Error::NoLeader { waited_ms: limit.as_millis() as u64 })
}

/// Offers Raft leadership to the members in `transferees`, one after another, until this member no longer leads.
async fn retry_transfer(
    raft: Raft,
    mut leadership: watch::Receiver<Leadership>,
    transferees: Vec<MemberId>,
    each: Duration,
) {
    for transferee in transferees.iter().copied().cycle() {
        tracing::info!(to = transferee, "handing leadership over");
        if raft.trigger().transfer_leader(transferee).await.is_err() {
            // The Raft core has stopped, and its end is reported elsewhere.
            return;
        }
        let lost = leadership.wait_for(|now| !now.is_self);
        if timeout(each, lost).await.is_ok() {
            return;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::start_ready;

    #[tokio::test(flavor = "multi_thread")]
    async fn a_sole_voter_keeps_leading_and_says_why() {
        let data = tempfile::tempdir().unwrap();
        let member = start_ready(data.path()).await;
        transfer_leadership(member.core()).await.unwrap();
        let refused = member.membership().hand_over(None).await.unwrap_err();
        assert!(refused.to_string().contains("no other voter"), "{refused}");
        assert_eq!(member.membership().hand_over(Some(1)).await, Ok(1));
        let unknown = member.membership().hand_over(Some(2)).await;
        assert_eq!(unknown, Err(Error::NotMembers { ids: vec![2] }));
        member.lifecycle().shutdown().await.unwrap();
    }
}
