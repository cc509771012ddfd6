//! Backpressure: whether the links between the members can carry a large write in time.
//!
//! A large write delays every later write, including those of a failover. So a write that would take too long to
//! replicate is refused before it enters the log. Small writes are never refused.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::join_all;
use portolan_store::MemberId;
use tokio::time::{Instant, sleep};

use crate::error::Error;
use crate::member::Member;
use crate::peers::Link;

const TOPIC: &str = "admission";
/// How long a write may take to reach a majority, including the writes queued before it.
const CARRIED_WITHIN: Duration = Duration::from_secs(30);
/// A write of at most this many bytes is never refused on the grounds that the links between members are too slow.
const SMALL: u64 = 16 << 10;
/// How many bytes of writes may be queued for replication before the throughput of the links to other members has to be
/// measured.
const UNMEASURED: u64 = 512 << 10;
/// The smallest usable throughput sample, as a fraction 1/`SAMPLE_SHARE` of the bytes queued for a link. The throughput
/// is used to predict how long those bytes take to send. A smaller sample would overestimate it, because short bursts
/// are faster.
const SAMPLE_SHARE: u64 = 16;
/// The most bytes (`PADDING_BYTES`) and the longest time (`MEASURED_WITHIN`) that are spent on measuring the bandwidth
/// of the connection to another member.
const PADDING_BYTES: usize = 2 << 20;
const MEASURED_WITHIN: Duration = Duration::from_secs(3);
const POLL: Duration = Duration::from_millis(5);

/// The sets of Raft members to which a write is replicated. The write must reach a majority of each set.
struct Route {
    sets: Vec<BTreeSet<MemberId>>,
    /// The connections to all members in `sets`, except this member.
    links: Vec<(MemberId, Arc<Link>)>,
}

impl Route {
    fn new(member: &Member, sets: Vec<BTreeSet<MemberId>>) -> Self {
        let membership = member.core().effective_membership();
        let is_wanted = |id: &MemberId| *id != member.id() && sets.iter().any(|it| it.contains(id));
        let nodes = membership.nodes().filter(|(id, _)| is_wanted(id));
        let links = nodes.map(|(id, node)| (*id, member.core().peers.link(*id, node)));
        let links = links.collect();
        Self { sets, links }
    }

    /// How many bytes can reach a majority of members within `CARRIED_WITHIN`, at the measured speed of their links. A
    /// link's speed counts as zero if it was measured over fewer than `sample` bytes.
    fn capacity(&self, sample: u64) -> u64 {
        majority_has(&self.sets, |id| {
            let Some((_, link)) = self.links.iter().find(|(other, _)| *other == id) else {
                return u64::MAX;
            };
            let rate = link.rate().filter(|rate| rate.bytes >= sample);
            rate.map_or(0, |rate| rate.within(CARRIED_WITHIN))
        })
    }

    /// Refuses a write of `bytes` if it cannot reach a majority of the members in time. The writes that are already
    /// queued count too. Before refusing, measures the speed of the links to the members again.
    async fn check(&self, bytes: u64, waiting: impl Fn() -> u64) -> Result<(), Error> {
        let fits = || {
            let all = bytes + waiting();
            self.capacity(all.min(PADDING_BYTES as u64) / SAMPLE_SHARE) >= all
        };
        if fits() {
            return Ok(());
        }
        let measured = self.links.iter().map(|(_, link)| link.measure(PADDING_BYTES));
        let deadline = Instant::now() + MEASURED_WITHIN;
        let known = async {
            while !fits() && Instant::now() < deadline {
                sleep(POLL).await;
            }
        };
        tokio::select! {
            _ = join_all(measured) => {}
            () = known => {}
        }
        match (self.capacity(1), waiting()) {
            // Accept the write if the leader does not know how fast it can send data to a majority of the members. That
            // speed cannot be measured for members that are down.
            (0, _) => Ok(()),
            (capacity, waiting) if capacity >= bytes + waiting => Ok(()),
            (capacity, waiting) => Err(Error::LinkTooSlow {
                bytes,
                waiting,
                capacity,
                within_ms: CARRIED_WITHIN.as_millis() as u64,
            }),
        }
    }
}

/// Returns the largest `n` such that a majority of the members has an `amount_of` of at least `n`. This must hold in
/// each of the `sets` of members.
fn majority_has(sets: &[BTreeSet<MemberId>], amount_of: impl Fn(MemberId) -> u64) -> u64 {
    let of_set = |set: &BTreeSet<MemberId>| {
        let mut amounts: Vec<u64> = set.iter().map(|id| amount_of(*id)).collect();
        amounts.sort_unstable();
        amounts.get(set.len().saturating_sub(1) / 2).copied()
    };
    sets.iter().filter_map(of_set).min().unwrap_or(0)
}

/// On the leader, refuses a write of `bytes` if the links' measured throughput is too low to send it and the queued
/// writes to a majority within `CARRIED_WITHIN`.
///
/// # Errors
/// [`Error::LinkTooSlow`] if the write would not arrive in time.
pub(crate) async fn check(leader: &Member, bytes: u64) -> Result<(), Error> {
    let waiting = || leader.0.write_gate.waiting_bytes();
    if bytes <= SMALL || bytes + waiting() <= UNMEASURED {
        return Ok(());
    }
    let membership = leader.core().effective_membership();
    let voters = membership.get_joint_config().clone();
    // Box the future that checks the links' capacity. It is rarely used, and the future of every write would otherwise
    // have to hold it.
    Box::pin(Route::new(leader, voters).check(bytes, waiting)).await
}

/// Checks a write of this size before it is sent to the leader. The write must be able to arrive in time, and the
/// leader must be ready to accept it.
///
/// # Errors
/// [`Error::LinkTooSlow`] if the write would not arrive in time.
pub(crate) async fn check_ahead(member: &Member, bytes: u64) -> Result<(), Error> {
    if bytes <= UNMEASURED {
        return Ok(());
    }
    let leader = member.core().leadership.borrow().leader;
    let Some(leader) = leader.filter(|id| *id != member.id()) else {
        return Ok(());
    };
    let asked = Box::pin(async {
        let route = Route::new(member, vec![[leader].into()]);
        let question = postcard::to_vec(&bytes).unwrap_or_default();
        let asked = member.ask(leader, TOPIC, question, 2 * MEASURED_WITHIN);
        let (own, answer) = tokio::join!(route.check(bytes, || 0), asked);
        // If the leader does not answer this advance check, let the write proceed. The leader checks it again when it
        // arrives.
        let theirs = answer.ok().and_then(|it| postcard::from_bytes(&it).ok());
        own.and(theirs.unwrap_or(Ok(())))
    });
    asked.await
}

/// Registers the handler that answers the requests of [`check_ahead`].
pub(crate) fn answer(member: &Member) {
    let weak = member.downgrade();
    member.on_ask(TOPIC, move |question| {
        let member = weak.upgrade();
        async move {
            let checked = match (member, postcard::from_bytes::<u32>(&question)) {
                (Some(member), Ok(bytes)) => check(&member, bytes.into()).await,
                _ => Ok(()),
            };
            postcard::to_vec(&checked).unwrap_or_default()
        }
    });
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_slowest_of_the_fastest_majority_counts_in_each_set() {
        let has = |sets: &[&[MemberId]]| {
            let sets: Vec<_> = sets.iter().map(|ids| ids.iter().copied().collect()).collect();
            majority_has(&sets, |id| 10 * id)
        };
        assert_eq!(has(&[&[3]]), 30);
        assert_eq!(has(&[&[1, 3]]), 10);
        assert_eq!(has(&[&[1, 2, 3]]), 20);
        assert_eq!(has(&[&[1, 2, 3, 4]]), 20);
        assert_eq!(has(&[&[3, 4, 5], &[1, 2, 5]]), 20);
    }
}
