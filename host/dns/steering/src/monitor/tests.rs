//! Tests from the observers' votes through to line assignment, troubles and the matrix, on a snapshot in memory.

use std::collections::BTreeMap;

use portolan_consensus::Record;
use portolan_consensus::documents::{decode, encode};
use portolan_dns::{Family, LineCode};
use portolan_health::{LineBasis, LineVote, TargetState, Verdict};
use portolan_lines::targets::TargetId;
use portolan_lines::{HealthView as _, LineHistory, LineVerdicts, Reachability};
use portolan_steering_store::{SnapshotHealth, SteeringSnapshot, keys};
use portolan_types::{Document, Message, Revision};
use serde_json::{Value, json};

use crate::monitor::assignment::changed_owners;
use crate::monitor::evaluator::Writes;
use crate::monitor::line_verdicts::LineJudge;
use crate::monitor::matrix::SiteChecks;
use crate::monitor::observations::{Observations, TargetObservation};
use crate::monitor::troubles::KnownTroubles;

fn put(snapshot: &mut SteeringSnapshot, key: &str, value: Option<bytes::Bytes>) {
    snapshot.revision = Revision(snapshot.revision.0 + 1);
    let record =
        value.map(|value| Record { value, created: Revision(1), modified: snapshot.revision });
    snapshot.apply(key, record.as_ref());
}

/// A DNS steering snapshot for tests, with three sites and two services. The Raft voters' health checks report all of
/// them as up.
pub(crate) fn snapshot() -> SteeringSnapshot {
    let mut snapshot = SteeringSnapshot::default();
    let documents = json!({
        "site/sh": {"code": "sh", "lines": ["default", "CT", "CT-gd", "CU"], "check": {"type": "icmp"},
            "addresses": {"ipv4": ["192.0.2.1"]}},
        "site/bj": {"code": "bj", "fallback": 1, "addresses": {"ipv4": ["192.0.2.2"], "ipv6": ["2001:db8::2"]}},
        "site/gz": {"code": "gz", "fallback": 2, "addresses": {"ipv4": ["192.0.2.3"]}, "member": 3},
        "service/www": {"name": "www", "zone": "example.com", "record": "www", "check": {"type": "tcp", "port": 80}},
        "service/api": {"name": "api", "zone": "example.com", "record": "api", "check": {"type": "tcp", "port": 443}},
    });
    for (key, document) in documents.as_object().unwrap() {
        let stored = json!({"version": 1, "written_by": "", "document": document});
        put(&mut snapshot, key, Some(stored.to_string().into()));
    }
    assert_eq!(snapshot.unreadable.values().next(), None);
    for id in snapshot.purposes().keys() {
        let up = encode(&Verdict::presumed_up(0));
        put(&mut snapshot, &keys::verdict(&id.0), Some(up));
    }
    snapshot
}

pub(crate) fn id_of(snapshot: &SteeringSnapshot, target: &str) -> TargetId {
    snapshot.purposes().iter().find(|(_, it)| it.0.to_string() == target).unwrap().0.clone()
}

fn line(code: &str) -> LineCode {
    LineCode::parse(code).unwrap()
}

#[derive(Default)]
struct Leader {
    snapshot: SteeringSnapshot,
    judge: LineJudge,
    observers: BTreeMap<LineCode, Observations>,
    now_ms: u64,
    events: Vec<String>,
}

impl Leader {
    fn new() -> Self {
        let mut leader = Self { snapshot: snapshot(), ..Self::default() };
        for code in ["CT", "CU", "CMCC"] {
            leader.sees(code, "", LineVote::Up, 30);
        }
        leader
    }

    /// Simulates a `vote` on health check targets by the member on the ISP line `code`. The vote applies to the targets
    /// whose description ends with `at`. The leader's decision runs a second later.
    fn sees(&mut self, code: &str, at: &str, vote: LineVote, latency_ms: u32) -> usize {
        let is_up = vote == LineVote::Up;
        for (id, (target, _)) in (*self.snapshot.purposes()).clone() {
            let seen = TargetObservation {
                silent_s: None,
                is_missed: false,
                state: [TargetState::Down, TargetState::Up][usize::from(is_up)],
                since_ms: 0,
                last_up_ms: 0,
                reason: Message::verbatim("no answer".repeat((!is_up).into())),
                vote: Some(vote),
                latency_ms: is_up.then_some(latency_ms),
            };
            if target.to_string().ends_with(at) {
                self.observers.entry(line(code)).or_default().insert(id, seen);
            }
        }
        self.decide_after(1)
    }

    /// Advances the time by `seconds`, and decides as the evaluator does. Returns how many verdicts were written.
    fn decide_after(&mut self, seconds: u64) -> usize {
        self.now_ms += seconds * 1_000;
        let observers = self.observers.iter().map(|(line, it)| (line, vec![it]));
        let (targets, observers) = (self.snapshot.purposes(), observers.collect());
        let writes = self.judge.changes(&self.snapshot, &targets, &observers, 1, self.now_ms);
        let written = writes.documents.len();
        self.store(writes);
        let addresses = self.snapshot.addresses();
        let health_view = SnapshotHealth::new(&self.snapshot, &addresses, self.now_ms);
        let owners = changed_owners(
            health_view.snapshot.services.values(),
            &health_view,
            None,
            &crate::policies::Advices::default(),
        );
        self.store(owners);
        written
    }

    fn store(&mut self, writes: Writes) {
        for (key, _, value) in writes.documents {
            put(&mut self.snapshot, &key, value);
        }
        self.events.extend(writes.events.into_iter().map(|it| it.1.to_string()));
    }

    /// The sites that serve the ISP lines CT, CT-gd, CU and default.
    fn owners(&self) -> [&str; 4] {
        let owners = &self.snapshot.owners["www"].document;
        ["CT", "CT-gd", "CU", "default"]
            .map(|code| owners.of(&line(code), Family::Ipv4).unwrap().sites[0].as_str())
    }

    fn troubles(&self) -> String {
        let troubles = KnownTroubles::default().of(&self.snapshot, self.now_ms).into_iter();
        troubles.map(|it| format!("{}: {}\n", it.subject, it.message)).collect()
    }

    fn cell(&self, code: &str) -> (Reachability, LineBasis) {
        let (snapshot, addresses) = (&self.snapshot, self.snapshot.addresses());
        let health_view = SnapshotHealth::new(snapshot, &addresses, self.now_ms);
        let site = &snapshot.sites["sh"].document;
        let cell = SiteChecks::of(snapshot).cell(&line(code), site, &health_view);
        (cell.state, cell.basis)
    }
}

const SH: &str = "192.0.2.1";

#[test]
fn failed_line_moves_with_its_provinces_and_returns_when_stable() {
    let mut leader = Leader::new();
    leader.sees("CT", SH, LineVote::Down, 0);
    assert_eq!(leader.owners(), ["bj", "bj", "sh", "sh"]);
    let event =
        "www at sh: down on CT (tcp :80 at 192.0.2.1: no answer; 0 of 1 observers reach it)";
    assert!(leader.events.contains(&event.to_owned()), "{:?}", leader.events);
    assert!(
        leader.troubles().starts_with("sh on CT: the observers of CT cannot reach the site sh")
    );
    assert_eq!(leader.cell("CT-gd"), (Reachability::Down, LineBasis::Observers));
    assert_eq!(leader.cell("default"), (Reachability::Up, LineBasis::Voters));

    leader.sees("CT-gd", "", LineVote::Up, 10);
    assert_eq!(leader.owners(), ["bj", "sh", "sh", "sh"], "its own observer");
    leader.sees("CT", SH, LineVote::Up, 30);
    assert_eq!((leader.owners()[0], leader.troubles().as_str()), ("bj", ""));
    leader.decide_after(60);
    assert_eq!(leader.owners(), ["sh"; 4]);
}

#[test]
fn a_line_whose_observers_reach_a_site_stays_when_the_voters_do_not() {
    let mut leader = Leader::new();
    leader.observers.remove(&line("CT"));
    let key = keys::verdict(&id_of(&leader.snapshot, "icmp at 192.0.2.1").0);
    let down = Verdict { up: false, ..Verdict::presumed_up(leader.now_ms) };
    put(&mut leader.snapshot, &key, Some(encode(&down)));
    leader.decide_after(1);
    assert_eq!(leader.owners(), ["bj", "bj", "sh", "bj"]);
}

#[test]
fn new_leader_keeps_line_verdicts_until_the_observer_stays_silent() {
    let mut leader = Leader::new();
    leader.sees("CT", SH, LineVote::Down, 0);
    leader.judge = LineJudge::default();
    leader.observers.clear();
    assert_eq!((leader.decide_after(100), leader.decide_after(14)), (0, 0));
    assert_eq!(leader.owners()[0], "bj");
    assert!(leader.judge.is_due(leader.now_ms + 1_000));
    leader.decide_after(1);
    assert_eq!(leader.owners(), ["sh"; 4]);
    assert!(leader.snapshot.line_verdicts.is_empty());
    assert!(leader.events.concat().contains("counts as up again on CT"));
}

#[test]
fn line_outage_that_cannot_be_routed_around_is_a_trouble() {
    let mut leader = Leader::new();
    leader.sees("CT", "", LineVote::Isolated, 0);
    leader.sees("CMCC", "tcp :80 at 192.0.2.1", LineVote::Down, 0);
    assert_eq!(leader.owners(), ["sh"; 4]);
    assert_eq!(leader.cell("CT"), (Reachability::Up, LineBasis::Isolated));
    assert_eq!(leader.cell("CMCC"), (Reachability::Partial, LineBasis::Observers));
    let troubles = leader.troubles();
    for words in [
        "all on CT: the observers of CT cannot reach bj, gz, sh,",
        "clients of CMCC still get it from www, which has no record for CMCC",
    ] {
        assert!(troubles.contains(words), "{troubles}");
    }
}

#[test]
fn latencies_are_stored_rarely_and_only_when_they_have_changed() {
    let mut leader = Leader::new();
    let written =
        [31, 60, 90, 120].map(|latency_ms| leader.sees("CT", SH, LineVote::Up, latency_ms));
    assert_eq!(written, [0, 3, 0, 0]);
    assert_eq!((leader.decide_after(10), leader.decide_after(10)), (3, 0));
    let (snapshot, addresses) = (&leader.snapshot, leader.snapshot.addresses());
    let health_view = SnapshotHealth::new(snapshot, &addresses, leader.now_ms);
    let (www, sh) = (&snapshot.services["www"], &snapshot.sites["sh"]);
    let latency = |code| health_view.latency_ms(&line(code), &www.document, &sh.document);
    let latencies = ["CT", "CT-gd", "CU", "default"].map(latency);
    assert_eq!(latencies, [Some(120), Some(120), Some(30), None]);
}

/// Every later release must read the stored health verdicts and histories of ISP lines without losing a field.
#[test]
fn every_stored_field_is_read_and_written_again() {
    fn assert_kept<D: Document>(document: Value) {
        let stored = json!({"version": 1, "written_by": "0.1.0", "document": document});
        let read: D = decode("", stored.to_string().as_bytes()).unwrap();
        let written: Value = serde_json::from_slice(&encode(&read)).unwrap();
        assert_eq!(written["document"], document);
    }
    let verdict = json!({"up": true, "since_ms": 7, "flaps": [3]});
    assert_kept::<LineVerdicts>(json!({"lines": {
        "CT": {"basis": "observers", "verdict": verdict, "latency_ms": 30},
        "CU": {"basis": "isolated"}, "CMCC": {"basis": "disputed"}, "CNEdu": {"basis": "voters"},
    }}));
    assert_kept::<LineHistory>(json!({"latencies": {"600000": 30}, "outages": [
        {"from_ms": 1, "until_ms": 2, "partial": true}, {"from_ms": 2, "partial": false},
    ]}));
}

#[test]
fn known_troubles_last_until_a_verdict_changes_or_is_overdue() {
    let (mut snapshot, known, began_ms) =
        (snapshot(), KnownTroubles::default(), portolan_types::now_ms());
    let kinds = |snapshot: &SteeringSnapshot, after_ms| {
        Vec::from_iter(
            known.of(snapshot, began_ms + after_ms).iter().map(|it| it.kind.name().to_owned()),
        )
    };
    let ids = Vec::from_iter(snapshot.purposes().keys().cloned());
    let store = |snapshot: &mut SteeringSnapshot, verdict: Option<Verdict>| {
        for id in &ids {
            put(snapshot, &keys::verdict(&id.0), verdict.as_ref().map(encode));
        }
    };
    assert_eq!(kinds(&snapshot, 0), [""; 0]);
    store(&mut snapshot, Some(Verdict { up: false, ..Verdict::presumed_up(0) }));
    assert!(kinds(&snapshot, 0).contains(&"site-down".to_owned()));
    store(&mut snapshot, None);
    assert_eq!(kinds(&snapshot, 0), [""; 0]);
    assert_eq!(kinds(&snapshot, 60_000), ["service-unserved"; 2]);
}
