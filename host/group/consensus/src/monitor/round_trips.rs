//! How far away the other members are: the leader measures the round trip to each.

use std::collections::{BTreeMap, VecDeque};
use std::time::Duration;

use futures_util::future::join_all;
use parking_lot::Mutex;
use portolan_store::MemberId;
use tokio::time::Instant;

use crate::beat::next_beat;
use crate::member::{Member, WeakMember};

/// How often the round trip to each member is measured.
const INTERVAL: Duration = Duration::from_secs(1);
/// How long to wait for another member's answer when measuring the round trip to it.
const TIMEOUT: Duration = Duration::from_secs(2);
/// How many of the latest measurements are kept: those of about a minute.
const MAX_SAMPLES: usize = 60;
/// The fewest measurements from which a round trip is reported. The first one may include the time to connect.
const ENOUGH: usize = 5;

/// The latest round trips to each member.
#[derive(Default)]
pub(crate) struct RoundTrips(Mutex<BTreeMap<MemberId, VecDeque<Duration>>>);

impl RoundTrips {
    fn add(&self, id: MemberId, took: Duration) {
        let mut all = self.0.lock();
        let latest = all.entry(id).or_default();
        latest.push_back(took);
        if latest.len() > MAX_SAMPLES {
            latest.pop_front();
        }
    }

    /// The shortest round trip to a member; none until there are enough measurements. The longer ones have waited
    /// for a processor or a lost packet, which says nothing about the distance.
    pub(crate) fn shortest(&self, id: MemberId) -> Option<Duration> {
        let all = self.0.lock();
        let latest = all.get(&id).filter(|latest| latest.len() >= ENOUGH)?;
        latest.iter().min().copied()
    }
}

/// While this member leads, measures the round trips to the others and samples the commit index.
pub(crate) async fn measure(member: WeakMember) {
    while let Some(member) = member.running() {
        if member.core().leadership.borrow().is_self {
            let committed = member.core().store.applied().0.map_or(0, |id| id.index);
            member.0.commit_times.record(committed, Instant::now());
            tokio::select! {
                () = ask_all(&member) => {}
                () = member.core().stop.cancelled() => return,
            }
        } else {
            member.0.round_trips.0.lock().clear();
            member.0.commit_times.clear();
        }
        drop(member);
        tokio::time::sleep_until(next_beat(INTERVAL)).await;
    }
}

/// Measures the round-trip time to each other member, with a request for that member's identity. A member answers this
/// request without using its disk or its Raft core.
async fn ask_all(member: &Member) {
    let links = member.core().links();
    let asked = links.iter().map(|(id, link)| async move {
        let began = Instant::now();
        // Discard this round-trip time if the link is transferring data. The request may have queued behind that data,
        // so the time does not measure the network's latency.
        if link.hello(TIMEOUT).await.is_ok() && !link.is_transferring() {
            member.0.round_trips.add(*id, began.elapsed());
        }
    });
    join_all(asked).await;
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_shortest_of_the_latest_counts_once_there_are_enough() {
        let trips = RoundTrips::default();
        let ms = Duration::from_millis;
        for took in [300, 50, 90, 140] {
            trips.add(2, ms(took));
        }
        assert_eq!(trips.shortest(2), None);
        trips.add(2, ms(120));
        assert_eq!(trips.shortest(2), Some(ms(50)), "it is busy, not far");
        assert_eq!(trips.shortest(3), None);
        for _ in 0..MAX_SAMPLES {
            trips.add(2, ms(200));
        }
        assert_eq!(trips.shortest(2), Some(ms(200)), "it has moved away");
    }
}
