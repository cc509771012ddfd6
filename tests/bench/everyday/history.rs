//! The pages of the timeline after 90 bad days: on each, a site has failed for five minutes, and all services with it.
//!
//! Nobody waits for 90 days. The member is stopped, and the leader's own ledger writes them into its store.

use std::path::Path;
use std::time::Duration;

use portolan_consensus::{Consistency, Member, Options, StartMode, testing};
use portolan_tests::Daemon;
use portolan_timeline::{Condition, Entry, EntryKind, Fault, Ledger, SPACE, Subject, SubjectKind};
use portolan_types::{Message, Trouble, TroubleKind, now_ms};
use tempfile::TempDir;

use super::installation::{Installation, SMALL_SETS};
use super::{REQUEST_GOAL_MS, crawl};
use crate::median;
use crate::progress;
use crate::verdict::{Verdict, at_most, number};

const DAY_MS: u64 = 86_400_000;
const OUTAGE_MS: u64 = 300_000;
/// They fill the timeline to its bound.
const ENTRIES_A_DAY: u64 = 230;

/// The leader forecasts and verifies in bursts of about a second, which must not decide all rounds of a page.
const PASSES: usize = 5;

const PAGES: [&str; 9] = [
    "/ui/",
    "/ui/timeline",
    "/ui/timeline?subject=nowhere",
    "/ui/timeline?kind=incident&since=60d+ago",
    "/ui/incidents",
    "/ui/incident?number=45",
    "/ui/availability",
    "/ui/availability?find=shop-1&offset=10",
    "/ui/availability?kind=service&name=shop-7",
];

/// `is_quick` chooses a size that a debug build can carry.
pub(crate) async fn measure(directory: &Path, is_quick: bool) -> Vec<Verdict> {
    let services = if is_quick { 40 } else { 10_000 };
    progress(&format!("loading {services} services, and 90 days of their history"));
    let home = TempDir::new_in(directory).expect("create the daemon's home");
    let mut installation = Installation::load(home.path(), SMALL_SETS, services).await;
    installation.daemon.stop().await;
    let megabytes = write_history(&installation.daemon, services).await as f64 / 1e6;
    println!("history: {} MB in the store for {services} services", number(megabytes));
    installation.restart().await;

    let (client, mut verdicts) = (installation.daemon.client(), Vec::new());
    let shop = client.get("/api/v1/availability?name=shop-7").await.json();
    assert!(shop["subjects"][0]["quarter"]["down_ms"].as_u64() >= Some(89 * OUTAGE_MS), "{shop}");
    let mut times = PAGES.map(|_| Vec::new());
    for _ in 0..PASSES {
        for (address, rounds) in PAGES.iter().zip(&mut times) {
            rounds.extend(crawl::open(&client, address, "en").await.0.rounds);
        }
        tokio::time::sleep(Duration::from_secs(if is_quick { 0 } else { 2 })).await;
    }
    for (address, rounds) in PAGES.iter().zip(times) {
        let (work, ms) =
            (format!("the page `{address}` after 90 days, ms"), median(rounds.clone()));
        println!("history: {:>6} ms  {address}", number(ms));
        verdicts.push(at_most(work, REQUEST_GOAL_MS, ms).of_rounds(&rounds));
    }
    verdicts
}

/// Returns the bytes of all keys and values of the timeline.
async fn write_history(daemon: &Daemon, services: usize) -> usize {
    let options = Options {
        advertise: daemon.address(),
        start: StartMode::Bootstrap,
        ..testing::options(daemon.data())
    };
    let member = Member::start(options).await.expect("open the store");
    testing::until_ready(&member).await;
    let state = async || member.state(Consistency::Stale).await.expect("read the store");
    let subjects =
        Vec::from_iter((0..services).map(|it| Subject(SubjectKind::Service, format!("shop-{it}"))));
    let first_ms = now_ms() - 90 * DAY_MS + OUTAGE_MS;
    let mut ledger = Ledger::load(state().await, first_ms);
    for began_ms in (0..90).map(|day| first_ms + day * DAY_MS) {
        ledger.advance(state().await, began_ms);
        let trouble =
            Trouble::new(TroubleKind::SiteDown, "sh", Message::verbatim("the site sh is down"));
        ledger.begin(Fault { trouble, detected_ms: began_ms, place: "sh".to_owned(), shard: None });
        for subject in &subjects {
            ledger.set(subject, began_ms, Condition::Down);
            ledger.set(subject, began_ms + OUTAGE_MS, Condition::Up);
        }
        for at in 0..ENTRIES_A_DAY {
            let text = Message::verbatim(format!(
                "admin: PUT /api/v1/dns/services/shop-{at}: ttl 60 → 30"
            ));
            ledger.add(Entry::new(began_ms + at, (EntryKind::Change, "put"), "admin", text));
        }
        ledger.end(TroubleKind::SiteDown, "sh", began_ms + OUTAGE_MS);
        ledger.advance(state().await, began_ms + OUTAGE_MS);
        ledger.settle(|_, _| Default::default(), |_| false, |_| false);
    }
    ledger.advance(state().await, now_ms());
    for txn in ledger.take_writes() {
        member.txn(txn).await.expect("store the history");
    }
    let bytes = state()
        .await
        .range(SPACE, "timeline/", "")
        .map(|(key, record)| key.len() + record.value.len())
        .sum();
    member.lifecycle().shutdown().await.expect("close the store");
    bytes
}
