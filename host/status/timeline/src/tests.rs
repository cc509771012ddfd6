use portolan_consensus::documents::{decode, encode};
use portolan_consensus::{Consistency, Member, Txn, testing};
use portolan_types::{Document, Message, Severity, Trouble, TroubleKind, now_ms};
use proptest::prelude::*;
use proptest::test_runner::{Config, RngSeed};
use serde_json::Value;
use tempfile::TempDir;

use crate::availability::{Gaps, History};
use crate::*;

/// A member with the leader's in-memory timeline, on a clock that the test controls.
struct Leader {
    member: Member,
    ledger: Ledger,
    now_ms: u64,
    severity: Severity,
    _data: TempDir,
}

impl Leader {
    async fn start() -> Self {
        let data = TempDir::new().unwrap();
        let (member, now_ms) = (testing::start_ready(data.path()).await, now_ms() - DAY_MS);
        let ledger = Ledger::load(member.state(Consistency::Stale).await.unwrap(), now_ms);
        Self { member, ledger, now_ms, _data: data, severity: Severity::Warning }
    }

    /// Stores the timeline's pending writes, and advances the test's clock by `later_ms`. Returns how many keys were
    /// written.
    async fn step(&mut self, later_ms: u64) -> usize {
        self.ledger.settle(
            |_, _| Effect { severity: self.severity, ..Effect::default() },
            |_| false,
            |_| false,
        );
        let mut writes = 0;
        for txn in self.ledger.take_writes() {
            writes += txn.ops.len();
            self.member.txn(txn).await.unwrap();
        }
        self.now_ms += later_ms;
        self.ledger.advance(self.member.state(Consistency::Stale).await.unwrap(), self.now_ms);
        writes
    }

    fn is_replaced(&mut self) {
        self.ledger = Ledger::load(self.ledger.state().clone(), self.now_ms);
    }

    fn fail(&mut self, kind: TroubleKind, subject: &str, place: &str) -> u64 {
        let trouble = Trouble::new(kind, subject, Message::verbatim(format!("{subject} fails")))
            .since(self.now_ms - 1_000);
        self.ledger.begin(Fault {
            trouble,
            detected_ms: self.now_ms,
            place: place.to_owned(),
            shard: None,
        })
    }

    /// Updates the timeline once per simulated second, and returns how often each incident was reported to webhooks.
    async fn wait(&mut self, seconds: u32) -> Vec<u32> {
        for _ in 0..seconds {
            self.step(1_000).await;
        }
        self.ledger.cases().map(|it| it.announcements).collect()
    }

    async fn timeline(&self) -> Timeline {
        Timeline::of(&self.member).await.unwrap()
    }
}

fn everything() -> EntryFilter {
    EntryFilter {
        since_ms: 0,
        until_ms: u64::MAX,
        kinds: Vec::new(),
        subject: None,
        may_read: Box::new(|_| true),
    }
}

#[tokio::test]
async fn the_failures_of_a_dead_site_are_one_incident_across_leaders() {
    let mut leader = Leader::start().await;
    let (began_ms, shards) =
        (leader.now_ms - 1_000, Vec::from_iter((0..20).map(|it| format!("ns/c shard {it}"))));
    for shard in &shards {
        assert_eq!(leader.fail(TroubleKind::ShardUnwritable, shard, "east"), 1);
    }
    leader.step(2_000).await;
    assert_eq!(leader.fail(TroubleKind::SiteDown, "east", "east"), 1);
    assert_eq!(leader.fail(TroubleKind::NodeDown, "ns/other 10.0.0.9:1", "west"), 2);
    leader.step(4_000).await;
    leader.is_replaced();
    let writable_ms = leader.now_ms;
    shards.iter().for_each(|it| leader.ledger.end(TroubleKind::ShardUnwritable, it, writable_ms));
    leader.step(600_000).await;
    for service in 0..1_000 {
        assert_eq!(leader.fail(TroubleKind::ServiceDown, &format!("s{service} east"), "east"), 1);
    }
    leader.step(5_000).await;
    let ended_ms = leader.now_ms;
    (0..1_000).for_each(|it| {
        leader.ledger.end(TroubleKind::ServiceDown, &format!("s{it} east"), ended_ms)
    });
    leader.ledger.end(TroubleKind::SiteDown, "east", ended_ms);
    leader.step(5_000).await;
    leader.step(5_000).await;

    let timeline = leader.timeline().await;
    let incident = timeline.incident(1).unwrap();
    assert_eq!(
        (&*incident.cause, incident.began_ms, incident.shards),
        ("east fails", began_ms, 20)
    );
    assert_eq!((incident.writable_ms, incident.ended_ms), (Some(writable_ms), Some(ended_ms)));
    assert_eq!(incident.steps.len() + incident.steps_left_out, 2 * 1_021);
    assert_eq!(leader.ledger.cases().next().unwrap().announcements, 1);
    let open = timeline.incidents(None, true, None, 10).incidents;
    assert_eq!(Vec::from_iter(open.iter().map(|it| it.number)), [2]);
    assert_eq!(leader.fail(TroubleKind::SiteDown, "east", "east"), 3);
}

#[tokio::test]
async fn nothing_is_written_while_nothing_changes() {
    let (mut leader, shop) =
        (Leader::start().await, Subject(SubjectKind::Service, "shop".to_owned()));
    let disk = [Trouble::new(TroubleKind::Disk, "1", Message::verbatim("full"))];
    let mut writes = Vec::new();
    for round in 0..6 {
        leader.ledger.keep(&shop, Condition::Up);
        leader.ledger.set_troubles(disk.iter());
        leader.fail(TroubleKind::SiteDown, "east", "east");
        writes.push(leader.step(3_600_000).await > 0);
        if round == 3 {
            leader.is_replaced();
        }
    }
    // Only the first two updates write: the first records the incident, and the second marks it as announced to
    // webhooks.
    assert_eq!(writes, [true, true, false, false, false, false]);
}

#[tokio::test]
async fn a_leader_that_was_replaced_writes_nothing() {
    let mut leader = Leader::start().await;
    let mut former = Ledger::load(leader.ledger.state().clone(), leader.now_ms);
    leader.fail(TroubleKind::SiteDown, "east", "east");
    leader.step(1).await;
    former.add_gap(0);
    let txn: Txn = former.take_writes().remove(0);
    assert!(leader.member.txn(Ledger::guarded(txn, former.revision())).await.is_err());
}

#[tokio::test]
async fn pages_list_each_entry_once_and_the_oldest_are_dropped_at_the_limit() {
    let mut leader = Leader::start().await;
    for number in 0..20_100 {
        let text = Message::verbatim(if number % 2 == 0 { "at sh" } else { "at shop" });
        leader.ledger.add(Entry::new(
            leader.now_ms + number / 7,
            (EntryKind::Site, "down"),
            "",
            text,
        ));
        if number % 10_000 == 0 {
            leader.step(0).await;
        }
    }
    leader.step(0).await;
    // Simulate a change of leader to trigger pruning: a new leader enforces the limit on entries at its first write.
    leader.is_replaced();
    leader.ledger.add_gap(leader.now_ms);
    leader.step(0).await;
    let (timeline, filter) =
        (leader.timeline().await, EntryFilter { subject: Some("SH".to_owned()), ..everything() });
    let (mut numbers, mut before) = (Vec::new(), None);
    loop {
        let page = timeline.entries(&filter, before.as_deref(), 999);
        numbers.extend(page.entries.iter().rev().map(|it| it.number));
        before = page.earlier;
        if before.is_none() {
            break;
        }
    }
    assert_eq!(numbers, Vec::from_iter((50..10_050).rev().map(|it| 2 * it + 1)));
}

fn condition() -> impl Strategy<Value = Condition> {
    prop::sample::select(
        &[Condition::Unknown, Condition::Up, Condition::Down, Condition::Planned][..],
    )
}

proptest! {
    #![proptest_config(Config { rng_seed: RngSeed::Fixed(54), failure_persistence: None, ..Config::default() })]

    /// Compares the history with a model that has one sample for each 3 s. An outage continues through a gap of at most
    /// 10 samples.
    #[test]
    fn availability_from_changes_and_gaps_matches_a_sampled_model(
        changes in prop::collection::vec((0..260_usize, condition()), 0..30),
        mut unobserved in prop::collection::vec((0..200_usize, 1..30_usize), 0..6),
        from in 0..200_usize,
    ) {
        let (mut history, mut gaps, mut samples) = (History::default(), Gaps::default(), [Condition::Unknown; 260]);
        let ms = |samples: usize| samples as u64 * crate::SHORT_GAP_MS / 10;
        for (at, condition) in changes {
            history.set(ms(at), condition);
            samples[at..].fill(condition);
        }
        unobserved.sort_by_key(|(at, length)| at + length);
        let mut is_unobserved = [false; 260];
        for (at, length) in unobserved {
            gaps.add(ms(at), ms(at + length));
            is_unobserved[at..at + length].fill(true);
        }
        let runs = is_unobserved.chunk_by(PartialEq::eq).flat_map(|run| run.iter().map(|it| (*it, run.len())));
        for (sample, (is_gap, length)) in samples.iter_mut().zip(runs) {
            if is_gap && (length > 10 || *sample != Condition::Down) {
                *sample = Condition::Unknown;
            }
        }
        let count = |condition| ms(samples[from..200].iter().filter(|it| **it == condition).count());
        let shares = Shares::of(&history.spans(&gaps, 1, ms(200)), ms(from), ms(200));
        let expected = [Condition::Up, Condition::Down, Condition::Planned, Condition::Unknown].map(count);
        prop_assert_eq!([shares.up_ms, shares.down_ms, shares.planned_ms, shares.unknown_ms], expected);
        prop_assert_eq!(shares.percent == Some(100.0), shares.up_ms > 0 && shares.down_ms == 0);
    }
}

#[test]
fn a_subject_that_flaps_keeps_a_bounded_history_and_the_time_before_it_is_unknown() {
    let (mut history, start_ms) = (History::default(), 20_000 * DAY_MS);
    for change in 0..1_000 {
        history.set(
            start_ms + change * DAY_MS / 24,
            [Condition::Up, Condition::Down][change as usize % 2],
        );
    }
    let now_ms = start_ms + 1_000 * DAY_MS / 24;
    let shown = Availability::new(
        SubjectKind::Site,
        String::new(),
        &history.spans(&Gaps::default(), 90, now_ms),
        now_ms,
    );
    assert!(encode(&history).len() < 3_000);
    let last_day = Shares::of_last(&history.spans(&Gaps::default(), 1, now_ms), 1, now_ms);
    assert_eq!(last_day, shown.day);
    assert_eq!(shown.days, "?".repeat(79) + &"D".repeat(11));
    assert_eq!((shown.quarter.percent, shown.quarter.down_ms), (Some(50.0), 125 * DAY_MS / 24));
}

/// `level_3.json` has the timeline's documents as version 3 of the stored format (feature level 3) wrote them. Every
/// later release must read them without loss.
#[test]
fn every_field_of_level_3_is_read_and_written_again() {
    fn is_kept<D: Document>(key: &str) {
        let stored =
            serde_json::from_str::<Value>(include_str!("level_3.json")).unwrap()[key].take();
        let document: D = decode(key, stored.to_string().as_bytes()).unwrap();
        assert_eq!(
            serde_json::from_slice::<Value>(&encode(&document)).unwrap()["document"],
            stored["document"]
        );
    }
    is_kept::<Entry>("entry");
    is_kept::<Case>("incident");
    is_kept::<OpenTrouble>("open");
    is_kept::<History>("availability");
    is_kept::<Gaps>("gaps");
    is_kept::<ledger::Head>("head");
    is_kept::<ledger::Copied>("copied");
}

#[test]
fn an_outage_goes_on_through_an_election_and_not_through_a_long_gap() {
    let (mut history, mut gaps) = (History::default(), Gaps::default());
    history.set(0, Condition::Down);
    gaps.add(0, 6_000);
    gaps.add(10_000, 90_000);
    let shares = Shares::of(&history.spans(&gaps, 1, 100_000), 0, 100_000);
    assert_eq!((shares.down_ms, shares.unknown_ms), (20_000, 80_000));
}

#[tokio::test]
async fn an_incident_is_reannounced_when_severity_changes_but_not_when_it_flaps() {
    let mut leader = Leader::start().await;
    for _ in 0..18 {
        leader.fail(TroubleKind::SiteDown, "east", "east");
        leader.wait(5).await;
        leader.ledger.end(TroubleKind::SiteDown, "east", leader.now_ms);
        leader.wait(5).await;
        leader.is_replaced();
    }
    leader.fail(TroubleKind::SiteDown, "east", "east");
    assert_eq!(leader.wait(30).await, [1, 1, 1]);
    for (severity, seconds, told) in [
        (Severity::Critical, 2, 1),
        (Severity::Warning, 9, 1),
        (Severity::Critical, 9, 2),
        (Severity::Warning, 9, 2),
        (Severity::Critical, 9, 2),
        (Severity::Warning, 40, 3),
    ] {
        leader.severity = severity;
        assert_eq!(leader.wait(seconds).await[2], told, "{severity} for {seconds} s");
    }
    assert_eq!(leader.timeline().await.incident(3).unwrap().severity, Some(Severity::Critical));
    leader.ledger.end(TroubleKind::SiteDown, "east", leader.now_ms);
    leader.wait(5).await;
    assert_eq!(leader.fail(TroubleKind::ResourceDown, "db", "east"), 4, "it has another cause");
}

#[test]
fn an_incident_of_level_4_is_kept_whole() {
    let read = |text: &str| serde_json::from_str::<Value>(text).unwrap()["incident"].take();
    let written =
        |case: &Case| serde_json::from_slice::<Value>(&encode(case)).unwrap()["document"].take();
    let stored = read(include_str!("level_4.json"));
    let case: Case = decode("incident", stored.to_string().as_bytes()).unwrap();
    assert_eq!(written(&case), stored["document"]);
}

#[tokio::test]
async fn a_noisy_source_displaces_only_its_own_entries() {
    let mut leader = Leader::start().await;
    let sources = [
        (EntryKind::Site, "quiet", 5),
        (EntryKind::Change, "admin", 5),
        (EntryKind::Change, "noisy", 21_000),
        (EntryKind::Database, "flapping", 21_000),
    ];
    for (kind, subject, count) in sources.into_iter().chain([(EntryKind::Member, "last", 1_000)]) {
        for _ in 0..count {
            leader.ledger.add(Entry::new(
                leader.now_ms,
                (kind, "event"),
                subject,
                Message::default(),
            ));
        }
        leader.step(1).await;
    }
    let kept = leader.timeline().await.entries(&everything(), None, 100_000).entries;
    assert_eq!(
        sources.map(|it| kept.iter().filter(|entry| entry.subject == it.1).count()),
        [5, 5, 9_995, 19_995]
    );
}

#[tokio::test]
async fn entries_expire_only_by_observed_time_and_with_a_settled_clock() {
    for (is_settled, is_gap, kept) in [(true, false, 1), (true, true, 2), (false, false, 2)] {
        let mut leader = Leader::start().await;
        leader.fail(TroubleKind::SiteDown, "east", "east");
        leader.step(365 * DAY_MS).await;
        if is_gap {
            leader.ledger.add_gap(leader.now_ms - 365 * DAY_MS);
            leader.step(0).await;
        }
        leader.ledger.is_clock_settled = is_settled;
        leader.fail(TroubleKind::SiteDown, "west", "west");
        leader.step(0).await;
        assert_eq!(leader.timeline().await.entries(&everything(), None, 10).entries.len(), kept);
    }
}
