//! Who served each line when the timeline was last written, as a follower has it.
//!
//! A new leader may move lines before its first step of recording, and the former one may have died between a move and its
//! record. Either way, only the owners from before tell which clients got a dead answer.

use std::sync::Arc;

use parking_lot::Mutex;
use portolan_consensus::Revision;
use portolan_steering_store::SteeringSnapshot;
use portolan_timeline::{HEAD, SPACE};
use tokio::time::sleep;

use super::INTERVAL;
use crate::monitor::Domains;

/// With the revision that the timeline had then.
#[derive(Default)]
pub(super) struct Inheritance(Mutex<Option<(Arc<SteeringSnapshot>, Revision)>>);

impl Inheritance {
    /// To be called as a term begins.
    pub(super) fn take(&self) -> Option<Arc<SteeringSnapshot>> {
        self.0.lock().take().map(|it| it.0)
    }

    /// Keeps it up to date while another member leads. It never returns.
    pub(super) async fn follow(&self, Domains { member, steering, .. }: &Domains) {
        loop {
            if member.leadership().borrow().leader.is_some_and(|it| it != member.id()) {
                let (recorded, snapshot) =
                    (member.modified(SPACE, HEAD), steering.store.snapshot());
                let kept = &mut *self.0.lock();
                if kept.as_ref().is_none_or(|(it, then)| {
                    *then != recorded || it.owners.ptr_eq(&snapshot.owners)
                }) {
                    *kept = Some((snapshot, recorded));
                }
            }
            sleep(INTERVAL).await;
        }
    }
}
