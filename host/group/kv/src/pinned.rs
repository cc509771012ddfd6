//! Snapshots of the store that are kept for the next page of a list.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use portolan_consensus::{Revision, State};
use tokio::time::sleep;
use tokio_util::task::AbortOnDropHandle;

/// How long a client has to ask for the next page.
const KEPT_FOR: Duration = Duration::from_secs(60);
/// The maximum number of store snapshots kept for paginated key listings. It is limited because each snapshot keeps
/// overwritten data in memory.
const MOST: usize = 64;

/// The store snapshots that are kept for the next page of a key list, by revision. Each comes with the task that drops
/// it after a while.
#[derive(Default)]
pub(crate) struct Pinned(Mutex<BTreeMap<Revision, (State, AbortOnDropHandle<()>)>>);

impl Pinned {
    pub(crate) fn get(&self, revision: Revision) -> Option<State> {
        self.0.lock().get(&revision).map(|(state, _)| state.clone())
    }

    pub(crate) fn keep(self: &Arc<Self>, state: State) {
        let (pinned, revision) = (Arc::clone(self), state.revision());
        let expiry = tokio::spawn(async move {
            sleep(KEPT_FOR).await;
            pinned.0.lock().remove(&revision);
        });
        let mut all = self.0.lock();
        all.insert(revision, (state, AbortOnDropHandle::new(expiry)));
        // If too many snapshots are kept for paged listings, evict the one with the middle revision. The oldest may
        // belong to a long export that is still paging, and must not be pushed out by clients that each read only a
        // first page.
        if all.len() > MOST
            && let Some(middle) = all.keys().nth(MOST / 2).copied()
        {
            all.remove(&middle);
        }
    }
}
