//! Purges the Raft log according to its size and length on disk.
//!
//! openraft's own policy is not enough: it purges after a number of entries, ignores their size, and restarts its count
//! with each start.

use std::time::Duration;

use tokio::time::{sleep, timeout};

use crate::member::{Member, WeakMember};

/// The log may grow to this many bytes plus half the size of the live data. Up to that size, sending the log is faster
/// than sending a snapshot.
const LOG_BYTES: u64 = 64 << 20;
/// The interval for checking the log's size while entries are being applied (`BUSY`), and while none are (`IDLE`).
const BUSY: Duration = Duration::from_millis(25);
const IDLE: Duration = Duration::from_secs(5);

pub(crate) async fn follow(member: WeakMember) {
    while let Some(member) = member.running() {
        let (store, raft) = (member.core().store.clone(), &member.core().raft);
        let applied = store.last_applied().map_or(0, |id| id.index);
        let due = purge_point(&member, applied);
        if let Some(index) = due {
            let covered = member.core().raft_metrics().snapshot;
            // The calls that trigger a snapshot and a log purge return at once. Their errors mean that the Raft core
            // has ended, which is reported elsewhere.
            if covered.is_none_or(|id| id.index < index) {
                let _ = raft.trigger().snapshot().await;
            }
            let _ = raft.trigger().purge_log(index).await;
        }
        let stop = member.core().stop.clone();
        drop(member);
        if due.is_none() {
            let changed = timeout(IDLE, store.applied_to(applied + 1));
            stop.run_until_cancelled(changed).await;
        }
        sleep(BUSY).await;
    }
}

/// The index up to which the Raft log should be purged, if it is too long. A purge for size keeps half of the allowed
/// bytes, so that lagging members can still catch up from the log.
fn purge_point(member: &Member, applied: u64) -> Option<u64> {
    let core = member.core();
    let purged = core.log.purged().map_or(0, |id| id.index);
    let kept_after = applied.saturating_sub(core.options.log_keep);
    let by_count =
        (kept_after > purged.saturating_add(core.options.snapshot_after)).then_some(kept_after);
    let space = member.tightest_disk().space;
    let space = space.min(member.lifecycle().disk_room().space());
    let allowed = (LOG_BYTES + core.store.live_bytes() / 2).min(space / 8);
    let by_bytes = (core.log.disk_bytes() > allowed).then(|| core.log.last_before(allowed / 2));
    let index = by_count.max(by_bytes.flatten())?.min(applied);
    (index > purged).then_some(index)
}
