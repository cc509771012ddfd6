//! Tests of the change history in the store of a real member.

use std::ops::Range;

use portolan_consensus::Consistency::Stale;
use portolan_consensus::documents::encode;
use portolan_consensus::{Member, Revision, Space, Txn, testing};
use portolan_dns::fixtures::{desired, zone};
use portolan_steering_store::{DesiredSets, SteeringStore};
use portolan_types::{ErrorKind, now_ms};
use tempfile::TempDir;

use crate::changes::bounds::Bounds;
use crate::changes::sweep::sweep;
use crate::changes::{
    ChangeFilter, ChangeLog, ChangeSummary, DiffWindow, Recorder, RevertTarget, forget_history,
    record,
};

/// With this store limit, a history entry may take 128 KiB, which is about 700 of the test's record sets.
const LIMIT: u64 = 4 << 20;

async fn store_in(data: &TempDir) -> SteeringStore {
    let mut options = testing::options(data.path());
    options.limits.max_live_bytes = LIMIT;
    let member = Member::start(options).await.unwrap();
    SteeringStore::new(member)
}

/// Creates a record set at each of the names `h0000`, `h0001`, and so on.
fn hosts(numbers: Range<usize>) -> Txn {
    numbers.fold(Txn::new(), |txn, number| {
        let records = vec![desired(&format!("h{number:04} A"), &["192.0.2.1"])];
        let key = format!("wanted/example.com/h{number:04}.example.com");
        txn.put(Space::Steering, key, encode(&DesiredSets { records }))
    })
}

async fn log(store: &SteeringStore) -> ChangeLog {
    ChangeLog::open(store, "example.com").await.unwrap()
}

async fn entries(store: &SteeringStore, filter: ChangeFilter) -> Vec<ChangeSummary> {
    log(store).await.list(&filter).unwrap().entries
}

#[tokio::test]
async fn transactions_of_one_request_form_one_entry_of_committed_changes() {
    let data = TempDir::new().unwrap();
    let store = store_in(&data).await;
    let recorder = Recorder::new(&store);
    recorder.commit(hosts(0..400), false).await.unwrap();
    let between = store.commit(record(&store, hosts(900..901))).await.unwrap();
    let lost = hosts(400..500).guard(Space::Steering, "events", Revision(1));
    recorder.commit(lost, true).await.unwrap_err();
    let (id, state) = (recorder.entry().unwrap(), async || {
        let all = entries(&store, ChangeFilter::default()).await;
        Vec::from_iter(all.iter().map(|it| (it.id, it.counts.total, it.complete)))
    });
    assert_eq!(state().await, [(between.0, 1, true), (id, 400, false)]);
    // The transaction passed here already carries a history entry, like those that `portolan apply` builds.
    recorder.commit(record(&store, hosts(400..500)), true).await.unwrap();
    assert_eq!(state().await, [(between.0, 1, true), (id, 500, true)]);

    let log = log(&store).await;
    assert_eq!(log.plan(RevertTarget::StoredChange(id)).unwrap().counts().deleted, 500);
    let window = DiffWindow { offset: Some(399), limit: Some(2) };
    let page = log.diff(id, window).unwrap().changes.into_iter();
    let names = Vec::from_iter(page.map(|it| it.name.unwrap().to_string()));
    assert_eq!(names, ["h0399.example.com", "h0400.example.com"]);
    let at_name = ChangeFilter { name: Some("h0450".to_owned()), ..ChangeFilter::default() };
    let found = log.list(&at_name).unwrap().entries;
    assert_eq!((found.len(), found[0].id, found[0].changes.len()), (1, id, 1));
    let one = ChangeFilter { limit: Some(1), ..ChangeFilter::default() };
    let before = log.list(&one).unwrap().next;
    let second = log.list(&ChangeFilter { before, ..one }).unwrap();
    assert_eq!((second.entries[0].id, second.next), (id, None));
    store.member.lifecycle().shutdown().await.unwrap();
}

#[tokio::test]
async fn entry_over_a_size_limit_is_never_partly_reverted() {
    let data = TempDir::new().unwrap();
    let store = store_in(&data).await;
    let stored = async |prefix: &str| store.names(prefix, Stale).await.unwrap().0.len();
    let recorder = Recorder::new(&store);
    recorder.commit(hosts(0..400), false).await.unwrap();
    recorder.commit(hosts(400..1_000), true).await.unwrap();
    let huge = entries(&store, ChangeFilter::default()).await.remove(0);
    assert_eq!((huge.counts.created, huge.revertible), (1_000, false));
    assert_eq!(stored("change-part/").await, 0);
    let refusal = async |target| log(&store).await.plan(target).unwrap_err();
    assert_eq!(refusal(RevertTarget::StoredChange(huge.id)).await.kind(), ErrorKind::Conflict);
    let early = refusal(RevertTarget::Time(huge.at_ms - 1)).await.to_string();
    assert!(early.ends_with(&crate::changes::time::rfc3339(huge.at_ms)), "{early}");

    for number in 2_000..2_004 {
        store.commit(record(&store, hosts(number..number + 1))).await.unwrap();
    }
    let all = entries(&store, ChangeFilter::default()).await;
    let bounds = Bounds { zone_entries: 2, ..Bounds::of(LIMIT) };
    sweep(&store, bounds, now_ms()).await.unwrap();
    let list = log(&store).await.list(&ChangeFilter::default()).unwrap();
    assert_eq!(Vec::from_iter(list.entries.iter().map(|it| it.id)), [all[0].id, all[1].id]);
    assert_eq!((list.earliest_ms, stored("change-part/").await), (all[2].at_ms, 2));

    forget_history(&store, &zone()).await.unwrap();
    assert_eq!(stored("change").await, 0);
    store.member.lifecycle().shutdown().await.unwrap();
}
