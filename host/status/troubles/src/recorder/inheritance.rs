//! Tracks, on a follower, which sites served each line when the timeline was last written.
//!
//! A new leader needs the earlier assignment of ISP lines to sites, to tell which clients got a dead server's address.
//! The current assignment cannot tell that. The new leader may have moved lines before its first write to the timeline.
//! The old leader may also have died before it recorded a move.

use std::sync::Arc;

use parking_lot::Mutex;
use portolan_consensus::{Revision, next_beat};
use portolan_steering_store::SteeringSnapshot;
use portolan_timeline::{HEAD, SPACE};
use portolan_types::now_ms;
use tokio::time::sleep_until;

use super::INTERVAL;
use crate::monitor::Domains;

/// How many changes in the assignment of DNS lines to sites are remembered, and for how many milliseconds.
const REMEMBERED: (usize, u64) = (16, 3_600_000);

/// The latest moves of DNS lines between sites, oldest first. Each entry has the steering state before the move, the
/// state after it, and the time.
pub(super) type FormerOwners = Vec<(Arc<SteeringSnapshot>, Arc<SteeringSnapshot>, u64)>;

#[derive(Default)]
pub(super) struct Inheritance {
    /// The DNS steering state as of the timeline's last write, with that write's revision. A follower keeps it so that,
    /// if it becomes the leader, it can record the changes made since.
    recorded: Mutex<Option<(Arc<SteeringSnapshot>, Revision)>>,
    pub(super) former_owners: Mutex<FormerOwners>,
}

impl Inheritance {
    /// Removes and returns the saved snapshot of the DNS steering state. The snapshot dates from the last write to the
    /// event timeline. A new leader uses it to find the changes that the timeline still lacks.
    pub(super) fn take(&self) -> Option<Arc<SteeringSnapshot>> {
        self.recorded.lock().take().map(|it| it.0)
    }

    fn remember(&self, before: Arc<SteeringSnapshot>, after: &Arc<SteeringSnapshot>) {
        let mut changes = self.former_owners.lock();
        changes.retain(|it| it.2 + REMEMBERED.1 > now_ms());
        if !before.owners.ptr_eq(&after.owners) {
            let surplus = changes.len().saturating_sub(REMEMBERED.0 - 1);
            changes.drain(..surplus);
            changes.push((before, Arc::clone(after), now_ms()));
        }
    }

    /// While another member leads, keeps track of which sites serve each DNS line. Never returns.
    pub(super) async fn follow(&self, Domains { member, steering, .. }: &Domains) {
        let mut last = steering.store.snapshot();
        loop {
            let before = std::mem::replace(&mut last, steering.store.snapshot());
            self.remember(before, &last);
            if member.other_leader().is_some() {
                let (recorded, snapshot) =
                    (member.modified(SPACE, HEAD), steering.store.snapshot());
                let kept = &mut *self.recorded.lock();
                if kept.as_ref().is_none_or(|(it, then)| {
                    *then != recorded || it.owners.ptr_eq(&snapshot.owners)
                }) {
                    *kept = Some((snapshot, recorded));
                }
            }
            sleep_until(next_beat(INTERVAL)).await;
        }
    }
}
