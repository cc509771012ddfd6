//! Transactions, pages, watches and leases on a group of one.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures_util::future::join_all;
use portolan_consensus::{Consistency, Revision, Scan, Space, Txn, testing};
use prometheus::Registry;
use tempfile::TempDir;
use tokio::time::{Instant, sleep, timeout};
use tokio_util::sync::{CancellationToken, DropGuard};

use crate::*;

const PATIENCE: Duration = Duration::from_secs(60);

async fn start() -> (Arc<Kv>, TempDir) {
    let data = TempDir::new().unwrap();
    let member = testing::start_ready(data.path()).await;
    (Kv::new(member, &Registry::new()).unwrap(), data)
}

/// Creates a second KV service that uses the same store as `kv` but has its own caches, like the service of another
/// member.
fn elsewhere(kv: &Kv) -> Arc<Kv> {
    Kv::new(kv.member.clone(), &Registry::new()).unwrap()
}

fn lead(kv: &Kv) -> DropGuard {
    let stop = CancellationToken::new();
    tokio::spawn(elsewhere(kv).run(stop.clone()));
    stop.drop_guard()
}

fn put(key: &str, value: impl Into<Bytes>) -> KeyOperation {
    KeyOperation::Put(key.into(), value.into(), None)
}

fn leased(key: &str, lease: &Lease) -> KeyOperation {
    KeyOperation::Put(key.into(), Bytes::new(), Some(lease.id))
}

async fn run(kv: &Kv, steps: impl IntoIterator<Item = KeyOperation>) -> Result<Revision, KvError> {
    let then = steps.into_iter().collect();
    let transaction = Transaction { then, ..Transaction::default() };
    Ok(kv.transact(&transaction).await?.revision)
}

async fn keys(kv: &Kv, space: Space, prefix: &str) -> Vec<String> {
    let page = kv.member.scan(space, Scan::prefix(prefix), Consistency::Linearizable);
    page.await.unwrap().items.iter().map(|it| it.0.to_string()).collect()
}

async fn changes(watcher: &mut Watcher, count: usize) -> Vec<KeyChange> {
    let mut all = Vec::new();
    let read = async {
        while all.len() < count {
            if let WatchUpdate::Changes(changes) = watcher.next().await.unwrap() {
                all.extend(changes.all.clone());
            }
        }
    };
    timeout(PATIENCE, read).await.expect("the changes arrive");
    all
}

#[tokio::test]
async fn concurrent_increments_lose_no_update() {
    let (kv, _data) = start().await;
    run(&kv, [put("n", vec![0])]).await.unwrap();
    let count = async || {
        let mut known = 0;
        loop {
            let transaction = Transaction {
                compare: vec![Comparison("n".into(), Expectation::Value(vec![known].into()))],
                then: vec![put("n", vec![known + 1])],
                otherwise: vec![KeyOperation::Get("n".into())],
            };
            match &kv.transact(&transaction).await.unwrap().items[..] {
                [Some(found)] => known = found.value[0],
                _ => return known,
            }
        }
    };
    let mut taken = join_all((0..20).map(|_| count())).await;
    taken.sort_unstable();
    assert_eq!(taken, Vec::from_iter(0..20));
}

#[tokio::test]
async fn a_transaction_that_is_refused_changes_nothing() {
    let (kv, _data) = start().await;
    let twice = run(&kv, [put("a", "1"), KeyOperation::Delete("a".into())]).await;
    assert!(matches!(twice, Err(KvError::Invalid { at: "then", .. })));
    let many = run(&kv, (0..=MAX_STEPS).map(|n| put(&n.to_string(), ""))).await;
    assert!(matches!(many, Err(KvError::Invalid { .. })));
    let lease = kv.grant(60, "me").await.unwrap();
    kv.revoke(lease.id).await.unwrap();
    let late = run(&kv, [put("a", "1"), leased("b", &lease)]).await;
    assert_eq!(late, Err(KvError::NoLease(lease.id)));
    assert_eq!(kv.keep_alive(&lease).await, Err(KvError::NoLease(lease.id)));
    assert_eq!(keys(&kv, Space::User, "").await, [""; 0]);
}

#[tokio::test]
async fn pages_show_one_revision_or_say_that_they_cannot() {
    let (kv, _data) = start().await;
    run(&kv, ["p/a", "p/b", "p/c", "q"].map(|key| put(key, "old"))).await.unwrap();
    let first = Listing { prefix: "p/", limit: 2, ..Listing::default() };
    let page = kv.list(first).await.unwrap();
    assert_eq!((page.items.len(), page.next.as_deref()), (2, Some("p/c")));
    let second = Listing { start: "p/c", revision: Some(page.revision), ..first };
    let rest = kv.list(second).await.unwrap();
    assert_eq!((rest.items.len(), &rest.next), (1, &None));

    run(&kv, [put("p/a", "new"), put("q", "new")]).await.unwrap();
    assert_eq!(elsewhere(&kv).list(second).await.unwrap(), rest);

    run(&kv, [KeyOperation::Delete("p/c".into()), put("p/d", "new")]).await.unwrap();
    assert_eq!(kv.list(second).await.unwrap(), rest);
    assert_eq!(elsewhere(&kv).list(second).await, Err(KvError::PageGone(page.revision)));
}

#[tokio::test]
async fn a_watch_resumes_after_any_change_even_within_a_transaction() {
    let (kv, _data) = start().await;
    let mut live = kv.watch("w/".into(), None).await.unwrap();
    run(&kv, ["w/z", "x", "w/a", "w/m", "v"].map(|key| put(key, "1"))).await.unwrap();
    run(&kv, [KeyOperation::Delete("w/a".into())]).await.unwrap();
    let all = changes(&mut live, 4).await;
    let seen: Vec<_> = all.iter().map(|it| (&*it.key, it.value.is_some())).collect();
    assert_eq!(seen, [("w/z", true), ("w/a", true), ("w/m", true), ("w/a", false)]);
    for last in 0..3 {
        let after = all[last].position.to_string().parse().unwrap();
        let mut resumed = kv.watch("w/".into(), Some(after)).await.unwrap();
        assert_eq!(changes(&mut resumed, 3 - last).await, all[last + 1..]);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn watchers_that_begin_during_writes_get_each_change_once() {
    let (kv, _data) = start().await;
    let from = Position::after(run(&kv, [put("before", "")]).await.unwrap());
    let (mut watchers, mut written) = (Vec::new(), Vec::new());
    for _ in 0..100 {
        let watch = kv.watch(String::new(), Some(from));
        let (watcher, revision) = tokio::join!(watch, run(&kv, [put("k", "")]));
        watchers.push(watcher.unwrap());
        written.push(revision.unwrap());
    }
    assert_eq!(kv.watchers.get(), 100);
    for mut watcher in watchers {
        let seen = changes(&mut watcher, 100).await;
        assert_eq!(Vec::from_iter(seen.iter().map(|it| it.position.revision)), written);
    }
    assert_eq!((kv.watchers.get(), kv.feed.lock().strong_count()), (0, 0));
}

#[tokio::test]
async fn a_slow_watcher_is_cut_off_while_writers_and_other_watchers_go_on() {
    let (kv, _data) = start().await;
    let mut slow = kv.watch(String::new(), None).await.unwrap();
    let mut fast = kv.watch(String::new(), None).await.unwrap();
    let Ok(WatchUpdate::Progress(began)) = slow.next().await else {
        panic!("a watch says where it begins")
    };
    let value = Bytes::from(vec![0; 1 << 20]);
    for _ in 0..34 {
        run(&kv, [put("k", value.clone())]).await.unwrap();
        changes(&mut fast, 1).await;
    }
    assert_eq!(slow.next().await.unwrap_err(), KvError::TooSlow);
    let Err(KvError::Compacted { oldest }) = kv.watch(String::new(), Some(began)).await else {
        panic!("the history is bounded")
    };
    assert!(kv.watch(String::new(), Some(Position::after(oldest))).await.is_ok());
}

#[tokio::test]
async fn a_lease_takes_only_its_own_keys_along_and_leaves_nothing_behind() {
    let (kv, _data) = start().await;
    let (lease, other) = (kv.grant(60, "me").await.unwrap(), kv.grant(60, "me").await.unwrap());
    for round in 0..3 {
        run(&kv, (0..100).map(|n| leased(&format!("{round}/{n}"), &lease))).await.unwrap();
    }
    let longest = "k".repeat(4096);
    run(&kv, [put("0/0", ""), leased("0/1", &other), leased(&longest, &lease)]).await.unwrap();
    // Write the key directly to the store, as the simple KV endpoints do, which know nothing of leases.
    kv.member.txn(Txn::new().put(Space::User, "0/2", "")).await.unwrap();
    assert_eq!(kv.keys_of(lease.id).await.unwrap().len(), 298);

    kv.revoke(lease.id).await.unwrap();
    assert_eq!(keys(&kv, Space::User, "").await, ["0/0", "0/1", "0/2"]);
    kv.revoke(other.id).await.unwrap();
    assert_eq!(keys(&kv, Space::User, "").await, ["0/0", "0/2"]);
    assert_eq!(keys(&kv, Space::System, "leases/").await, [""; 0]);
}

#[tokio::test]
async fn a_new_leader_gives_a_lease_its_whole_time() {
    let (kv, _data) = start().await;
    let lease = kv.grant(1, "me").await.unwrap();
    run(&kv, [leased("k", &lease)]).await.unwrap();
    let mut watcher = kv.watch("k".into(), None).await.unwrap();
    sleep(Duration::from_millis(1_200)).await;
    let elected = Instant::now();
    let _leader = lead(&kv);
    assert_eq!(changes(&mut watcher, 1).await[0].value, None);
    assert!(elected.elapsed() >= Duration::from_secs(1));
}

#[tokio::test]
async fn the_leader_completes_a_revocation_that_was_interrupted() {
    let (kv, _data) = start().await;
    let _leader = lead(&kv);
    let lease = kv.grant(3_600, "me").await.unwrap();
    run(&kv, [leased("k", &lease)]).await.unwrap();
    let mut watcher = kv.watch("k".into(), None).await.unwrap();
    kv.member.txn(Txn::new().delete(Space::System, lease.id.granted())).await.unwrap();
    assert_eq!(changes(&mut watcher, 1).await[0].value, None);
}
