//! Watchers of keys see no gap, no repetition and no other order.
//!
//! A client counts: each of its transactions puts the next two numbers, if the last one is still what it has read. So
//! the changes are 1, 2, 3 and so on, whatever happens to its requests.

use std::time::Duration;

use portolan_tests::{KeyWatch, PATIENCE};
use serde_json::{Value, json};
use tokio::sync::watch;
use tokio::task::JoinSet;
use tokio::time::{sleep, timeout};
use tokio_util::sync::CancellationToken;

use crate::clients::Addresses;

const PAUSE: Duration = Duration::from_millis(50);
/// After this long without an event, a watcher goes to the next member.
const SILENCE: Duration = Duration::from_secs(2);
/// It also does after this many events. The number is odd, so that it often resumes within a transaction.
const EVENTS_PER_MEMBER: u64 = 21;

/// The client that counts, and a watcher for each member.
pub(crate) struct KeyWatchers {
    stop: CancellationToken,
    tasks: JoinSet<()>,
}

impl KeyWatchers {
    pub(crate) fn start(members: &Addresses) -> Self {
        let (stop, mut tasks) = (CancellationToken::new(), JoinSet::new());
        let goal = watch::Sender::new(u64::MAX);
        for place in 0..members.len() {
            tasks.spawn(follow(members.clone(), place, goal.subscribe()));
        }
        tasks.spawn(count(members.clone(), stop.clone(), goal));
        Self { stop, tasks }
    }

    /// Stops counting, and waits until every watcher has the last number.
    pub(crate) async fn check(self) {
        self.stop.cancel();
        timeout(PATIENCE, self.tasks.join_all()).await.expect("watchers get the last change");
    }
}

async fn count(members: Addresses, stop: CancellationToken, goal: watch::Sender<u64>) {
    let (mut last, mut revision) = (0, json!(0));
    for turn in 0.. {
        let put = |key, number: u64| json!({"put": {"key": key, "value": number.to_string()}});
        let txn = json!({
            "compare": [{"key": "count/even", "revision": revision}],
            "then": [put("count/odd", last + 1), put("count/even", last + 2)],
            "else": [{"get": {"key": "count/even"}}],
        });
        let reply = members.ask(turn, "POST", "/api/v1/kv/txn", &txn.to_string()).await;
        if let Some(outcome) = reply.filter(|it| it.status == 200).map(|it| it.json()) {
            (last, revision) = match outcome["items"].get(0) {
                Some(found) => (number(found), found["revision"].clone()),
                None => (last + 2, outcome["revision"].clone()),
            };
            if stop.is_cancelled() {
                goal.send_replace(last);
                return;
            }
        }
        sleep(PAUSE).await;
    }
}

async fn follow(members: Addresses, first: usize, goal: watch::Receiver<u64>) {
    let (mut last, mut id) = (0, "0".to_owned());
    let (mut seen, mut listed, mut refusals) = (0, 0, 0);
    for turn in first.. {
        if last >= *goal.borrow() {
            break;
        }
        sleep(PAUSE).await;
        // Members that have got a snapshot lack the history, and say so. If all do, a watcher lists the keys.
        if refusals >= members.len()
            && let Some(reply) = members.ask(turn, "GET", "/api/v1/kv?prefix=count/even", "").await
            && reply.status == 200
        {
            let page = reply.json();
            (last, id) = (page["items"].get(0).map_or(0, number), page["revision"].to_string());
            (listed, refusals) = (listed + 1, 0);
        }
        let client = members.client(turn % members.len());
        let Ok(Ok(mut watch)) =
            timeout(SILENCE, KeyWatch::open(client.address(), "count/", &id)).await
        else {
            continue;
        };
        assert_ne!(watch.status, 409, "the event {id} was never committed");
        if watch.status != 200 {
            refusals += usize::from(watch.status == 410);
            continue;
        }
        refusals = 0;
        let enough = last + EVENTS_PER_MEMBER;
        while last < enough
            && let Ok(Ok(event)) = timeout(SILENCE, watch.next()).await
        {
            if event.name == "put" {
                (last, seen) = (last + 1, seen + 1);
                assert_eq!(number(&event.data), last, "{event:?} came after {id}");
            }
            id = event.id.unwrap_or(id);
        }
    }
    eprintln!("       a watcher has seen {seen} of {last} changes, and had to list {listed} times");
    assert!(seen > 0, "it has never watched");
}

fn number(item: &Value) -> u64 {
    item["value"].as_str().unwrap().parse().unwrap()
}
