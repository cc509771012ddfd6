//! Stores the changes of many hosts together.
//!
//! Thousands of hosts may be added at once, or fail with their resolver. Each event rewrites the whole journal, so single
//! commits would keep retrying against one another, and against every other change that has an event.

use portolan_consensus::Txn;
use portolan_consensus::documents::LostRace;
use portolan_steering_store::{EventKind, SteeringError, SteeringStore};
use portolan_types::Message;
use tokio::sync::{mpsc, oneshot};
use tokio_util::task::AbortOnDropHandle;

/// The most hosts of one transaction. The journal has room for all their events, so its readers miss none.
const AT_ONCE: usize = 200;

struct Change {
    txn: Txn,
    event: Option<(EventKind, Message)>,
    outcome: oneshot::Sender<Result<(), SteeringError>>,
}

#[derive(Clone)]
pub(super) struct Writer(mpsc::UnboundedSender<Change>);

impl Writer {
    /// The writer works until the handle is dropped.
    pub(super) fn start(store: SteeringStore) -> (Self, AbortOnDropHandle<()>) {
        let (sender, changes) = mpsc::unbounded_channel();
        (Self(sender), AbortOnDropHandle::new(tokio::spawn(write(store, changes))))
    }

    /// Commits a change with those that wait beside it.
    pub(super) async fn commit(
        &self,
        txn: Txn,
        event: Option<(EventKind, Message)>,
    ) -> Result<(), SteeringError> {
        let (outcome, committed) = oneshot::channel();
        // If the writer has ended, so has the wait below.
        let _ = self.0.send(Change { txn, event, outcome });
        committed.await.map_err(|ended| SteeringError::Unavailable(Message::verbatim(ended)))?
    }
}

async fn write(store: SteeringStore, mut changes: mpsc::UnboundedReceiver<Change>) {
    let mut waiting = Vec::new();
    while changes.recv_many(&mut waiting, AT_ONCE).await > 0 {
        let mut batches = vec![std::mem::take(&mut waiting)];
        while let Some(mut batch) = batches.pop() {
            let committed = commit_together(&store, &batch).await;
            // A change whose guard fails must not hold up the others.
            if batch.len() > 1 && committed.as_ref().is_err_and(LostRace::is_lost_race) {
                batches.extend([batch.split_off(batch.len() / 2), batch]);
                continue;
            }
            for change in batch {
                // Nobody waits for the change of a site that has been deleted meanwhile.
                let _ = change.outcome.send(committed.clone());
            }
        }
    }
}

async fn commit_together(store: &SteeringStore, batch: &[Change]) -> Result<(), SteeringError> {
    let txn = Txn {
        guards: batch.iter().flat_map(|it| &it.txn.guards).cloned().collect(),
        ops: batch.iter().flat_map(|it| &it.txn.ops).cloned().collect(),
    };
    let events = Vec::from_iter(batch.iter().filter_map(|it| it.event.clone()));
    store.events().commit(txn, &events).await.map(drop)
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use futures_util::future::join_all;
    use portolan_consensus::{Revision, Space};

    use super::*;
    use crate::tests::fixtures::Rig;

    #[tokio::test]
    async fn many_changes_take_few_commits_and_one_that_fails_costs_no_other() {
        let rig = Rig::start().await;
        let store = &rig.steering.store;
        let (writer, _writing) = Writer::start(store.clone());
        let key = |number: u32| format!("test/{number}");
        let commits = (0..300).map(|number| {
            let expected = Revision(u64::from(number == 7));
            let txn = Txn::new().guard(Space::User, key(number), expected);
            let event = (EventKind::Address, Message::verbatim(number));
            writer.commit(txn.put(Space::User, key(number), "1"), Some(event))
        });
        let outcomes = join_all(commits).await;
        let failed = outcomes.iter().zip(0..).filter(|(it, _)| it.is_err()).map(|(_, at)| at);
        assert_eq!(Vec::from_iter(failed), [7]);
        let revisions = (0..300).map(|it| store.member.modified(Space::User, &key(it)));
        let revisions = BTreeSet::from_iter(revisions);
        assert!((2..20).contains(&revisions.len()), "{revisions:?}");
    }
}
