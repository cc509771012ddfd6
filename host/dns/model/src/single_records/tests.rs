//! Tests of record sets on an in-memory DNS service that has its own spelling of contents, and tiny pages.

use std::sync::atomic::AtomicUsize;
use std::sync::atomic::Ordering::Relaxed;

use parking_lot::Mutex;
use portolan_types::Message;
use proptest::prelude::*;

use super::*;
use crate::fixtures::{key, set, zone};
use crate::names::RecordType;
use crate::record::cannot_coexist;
use crate::suite;

const PAGE: usize = 2;

#[derive(Default)]
struct Service(Mutex<State>);

#[derive(Default)]
struct State {
    records: Vec<Record>,
    writes: usize,
    /// Which write fails (counted from 1), and with which error.
    fault: Option<(usize, ProviderError)>,
    /// If set, every list request returns this page.
    page: Option<Page>,
    can_pause: bool,
    weights: Option<Weights>,
}

impl State {
    fn write(&mut self, step: &RecordRequest) -> Result<(), ProviderError> {
        self.writes += 1;
        if let Some((_, error)) = self.fault.take_if(|(at, _)| *at == self.writes) {
            return Err(error);
        }
        let (RecordRequest::Add(new) | RecordRequest::Update(new) | RecordRequest::Delete(new)) =
            step;
        let mut new = new.clone();
        if new.key.rtype.is("CNAME") {
            new.value.content = format!("{}.", new.value.content.to_uppercase());
        }
        let implicit = self.weights.as_ref().and_then(|it| it.implicit);
        new.value.weight = new.value.weight.or(implicit);
        let at = self.records.iter().position(|it| it.id == new.id);
        let clashes = self.records.iter().any(|it| {
            cannot_coexist(&it.key, &new.key)
                || (it.key == new.key && it.value.content == new.value.content)
        });
        match step {
            RecordRequest::Add(_) if clashes => {
                return Err(ProviderError::Conflict("taken".into()));
            }
            RecordRequest::Add(_) => {
                self.records.push(Record { id: format!("new-{}", self.writes), ..new })
            }
            RecordRequest::Update(_) => self.records[at.unwrap()] = new,
            RecordRequest::Delete(_) => drop(self.records.remove(at.unwrap())),
        }
        Ok(())
    }
}

#[async_trait]
impl RecordService for Service {
    async fn describe(&self) -> Result<Description, ProviderError> {
        let types = ["A", "AAAA", "CNAME", "MX", "TXT"];
        let state = self.0.lock();
        Ok(Description {
            record_types: types.map(|it| RecordType::parse(it).unwrap()).into(),
            min_ttl: 600,
            max_ttl: 86_400,
            lines: [LineCode::parse("CT").unwrap()].into(),
            can_pause: state.can_pause,
            weights: state.weights.clone(),
            ..Description::default()
        })
    }

    async fn zones(&self) -> Result<Vec<ZoneName>, ProviderError> {
        Ok(vec![zone()])
    }

    async fn list(
        &self,
        asked: &ZoneName,
        _name: Option<&DomainName>,
        cursor: Option<&str>,
    ) -> Result<Page, ProviderError> {
        if *asked != zone() {
            return Err(ProviderError::NotFound(Message::verbatim(asked)));
        }
        let state = self.0.lock();
        let from = cursor.map_or(0, |cursor| cursor.parse().unwrap());
        Ok(state.page.clone().unwrap_or_else(|| Page {
            records: state.records.iter().skip(from).take(PAGE).cloned().collect(),
            foreign: 0,
            masking: Default::default(),
            total: None,
            next: (from + PAGE < state.records.len()).then(|| (from + PAGE).to_string()),
        }))
    }

    async fn objections(&self, records: &[Record]) -> Result<Vec<Option<String>>, ProviderError> {
        Ok(vec![None; records.len()])
    }

    async fn write(&self, _zone: &ZoneName, step: &RecordRequest) -> Result<(), ProviderError> {
        self.0.lock().write(step)
    }
}

fn record(id: usize, ttl: u32, host: u8) -> Record {
    Record {
        details: None,
        id: id.to_string(),
        key: key("www A"),
        ttl,
        value: RecordValue::plain(format!("192.0.2.{host}")),
    }
}

#[tokio::test]
async fn single_records_keep_the_contract_of_record_sets() {
    let provider = RecordSets::new(Service::default());
    let report = suite::run(&provider, &zone()).await.unwrap();
    assert_eq!(report, suite::Report::default());
}

/// A fake DNS service that can disable records, and supports weights from 1 to 100.
fn weighing(implicit: Option<u32>) -> Service {
    let range = 1..=100;
    Service(Mutex::new(State {
        can_pause: true,
        weights: Some(Weights { range, implicit }),
        ..State::default()
    }))
}

#[tokio::test]
async fn pauses_and_weights_keep_the_contract_whatever_the_implicit_weight_is() {
    for implicit in [None, Some(1), Some(50)] {
        let provider = RecordSets::new(weighing(implicit));
        let features = provider.describe().await.unwrap().features;
        assert!(features.disable && features.weights);
        suite::run(&provider, &zone()).await.unwrap();
    }
}

#[tokio::test]
async fn weights_have_one_spelling_and_are_refused_beyond_their_range() {
    let description = weighing(Some(1)).describe().await.unwrap();
    let normal = |contents: [&str; 2], weights: [Option<u32>; 2]| {
        let mut desired = set("www A", &contents);
        for (value, weight) in desired.data.values.iter_mut().zip(weights) {
            value.weight = weight;
        }
        let values = normal(&description, &desired).map_err(|it| it.to_string())?.data.values;
        Ok::<_, String>(Vec::from_iter(values.iter().map(|it| it.weight)))
    };
    let two = ["192.0.2.1", "192.0.2.2"];
    assert_eq!(normal(two, [Some(1), None]), Ok(vec![None, None]));
    assert_eq!(normal(two, [None, Some(3)]), Ok(vec![Some(1), Some(3)]));
    let beyond = normal(two, [Some(1), Some(101)]).unwrap_err();
    assert!(beyond.contains("no weight 101, only 1 to 100"), "{beyond}");
    let twice = normal(["192.0.2.1"; 2], [Some(2), Some(3)]).unwrap_err();
    assert!(twice.contains("twice"), "{twice}");
}

#[tokio::test]
async fn the_suite_leaves_a_live_zone_as_it_was() {
    for (existing, fails_at, step) in [
        ("www A", 4, "touches the exact key"),
        ("suite-room A", 1, "reads the zone"),
        ("@ TXT", 1, "reads the zone"),
    ] {
        let records = vec![Record { key: key(existing), ..record(1, 600, 1) }];
        let provider = RecordSets::new(Service(Mutex::new(State {
            records: records.clone(),
            fault: Some((fails_at, ProviderError::Quota("full".into()))),
            ..State::default()
        })));
        let broken =
            suite::run_live(&provider, &zone(), suite::Place::Zone, &|_| true).await.unwrap_err();
        assert_eq!(broken.step, step, "{broken}");
        assert_eq!(provider.service.0.lock().records, records);
    }
}

#[tokio::test]
async fn suite_restores_a_live_zone_wherever_it_is_stopped() {
    let names = ["@ TXT", "suite-room A", "portolan-test A", "www.portolan-test A"];
    let of = |(id, name)| Record { key: key(name), ..record(1_000 + id, 600, 1) };
    let records = Vec::from_iter(names.into_iter().enumerate().map(of));
    for writes in (0..).step_by(7) {
        let left_behind = of((9, "suite-a.portolan-test A"));
        let provider = RecordSets::new(Service(Mutex::new(State {
            records: [&records[..], &[left_behind]].concat(),
            ..State::default()
        })));
        let asked = AtomicUsize::new(0);
        let may_write = |_| asked.fetch_add(1, Relaxed) < writes;
        let result = suite::run_live(&provider, &zone(), suite::Place::Subtree, &may_write).await;
        assert_eq!(provider.service.0.lock().records, records);
        match result {
            Ok(_) => return assert!(writes > 40, "{writes}"),
            Err(broken) => assert_eq!(broken.message, "it was stopped"),
        }
    }
}

/// A DNS service that returns the same vague error for every refusal.
struct Vague(Service);

fn blurred(error: ProviderError) -> ProviderError {
    match error {
        ProviderError::NotFound(_) | ProviderError::Conflict(_) => {
            ProviderError::Invalid("error 20001".into())
        }
        error => error,
    }
}

#[async_trait]
impl RecordService for Vague {
    async fn describe(&self) -> Result<Description, ProviderError> {
        self.0.describe().await
    }

    async fn zones(&self) -> Result<Vec<ZoneName>, ProviderError> {
        self.0.zones().await
    }

    async fn list(
        &self,
        zone: &ZoneName,
        name: Option<&DomainName>,
        cursor: Option<&str>,
    ) -> Result<Page, ProviderError> {
        self.0.list(zone, name, cursor).await.map_err(blurred)
    }

    async fn objections(&self, records: &[Record]) -> Result<Vec<Option<String>>, ProviderError> {
        self.0.objections(records).await
    }

    async fn write(&self, zone: &ZoneName, step: &RecordRequest) -> Result<(), ProviderError> {
        self.0.write(zone, step).await.map_err(blurred)
    }
}

#[tokio::test]
async fn a_service_with_vague_refusals_keeps_the_contract() {
    let provider = RecordSets::new(Vague(Service::default()));
    suite::run(&provider, &zone()).await.unwrap();
}

#[tokio::test]
async fn ttls_are_kept_within_the_bounds_of_the_service() {
    let description = Service::default().describe().await.unwrap();
    let mut desired = set("www A", &["192.0.2.1"]);
    for (ttl, expected) in [(1, 600), (900, 900), (100_000, 86_400)] {
        desired.data.ttl = ttl;
        assert_eq!(normal(&description, &desired).unwrap().data.ttl, expected);
    }
}

#[tokio::test]
async fn interrupted_change_has_an_unknown_outcome_and_throttling_stops_the_rest() {
    let transient = ProviderError::Transient("down".into());
    let throttled = ProviderError::Throttled { message: "slower".into(), retry_after: None };
    let changes = ["a A", "b A"].map(|name| Change {
        key: key(name),
        before: None,
        after: Some(set(name, &["192.0.2.1", "192.0.2.2"])),
    });
    for (fault, expected, writes) in [
        ((1, transient.clone()), [Some("transient"), None], 3),
        ((2, transient), [Some("unknown-outcome"), None], 4),
        ((1, throttled), [Some("throttled"); 2], 1),
    ] {
        let provider = RecordSets::new(Service::default());
        provider.service.0.lock().fault = Some(fault);
        let results = provider.apply(&zone(), &changes).await.unwrap();
        let kinds = results.into_iter().map(|it| Some(it.err()?.kind()));
        assert_eq!(kinds.collect::<Vec<_>>(), expected);
        assert_eq!(provider.service.0.lock().writes, writes);
    }
}

#[tokio::test]
async fn list_that_shifts_or_never_ends_is_an_error() {
    let huge = Record { value: RecordValue::plain("x".repeat(257 << 20)), ..record(1, 600, 1) };
    for (records, reason) in [
        (vec![record(1, 600, 1)], "has an id twice"),
        (vec![], "returns to a page"),
        (vec![huge], "more than 256 MiB"),
    ] {
        let provider = RecordSets::new(Service::default());
        provider.service.0.lock().page =
            Some(Page { records, next: Some("0".into()), ..Page::default() });
        let error = provider.read(&zone(), None, None).await.unwrap_err();
        assert!(error.to_string().contains(reason), "{error}");
    }
}

#[tokio::test]
async fn a_record_that_is_not_found_is_stale_only_if_it_is_gone() {
    let read = [record(1, 600, 1)];
    let change = Change { key: key("www A"), before: set_of(&read), after: None };
    let missing = ProviderError::NotFound("no such thing".into());
    for (records, expected) in [(vec![], Ok(Outcome::Stale)), (read.to_vec(), Err(missing.clone()))]
    {
        let state = State { records, fault: Some((1, missing.clone())), ..State::default() };
        let provider = RecordSets::new(Service(Mutex::new(state)));
        assert_eq!(provider.make(&zone(), &change, &read).await, expected);
    }
}

proptest! {
    #[test]
    fn steps_reach_the_desired_set_and_never_drop_a_value_that_stays(
        before in prop::collection::vec((600..602u32, 1..6u8, any::<(bool, bool)>()), 0..6),
        after in prop::collection::btree_map(1..6u8, any::<(bool, bool)>(), 1..5),
    ) {
        let record = |id, ttl, host, (enabled, is_weighted): (bool, bool)| {
            let mut record = record(id, ttl, host);
            (record.value.enabled, record.value.weight) = (enabled, is_weighted.then_some(2));
            record
        };
        let before = before.into_iter().enumerate();
        let before: Vec<Record> = before.map(|(id, (ttl, host, how))| record(id, ttl, host, how)).collect();
        let after: Vec<Record> = after.into_iter().map(|(host, how)| record(0, 600, host, how)).collect();
        let desired = set_of(&after).unwrap().data;
        let mut state = State { records: before.clone(), ..State::default() };
        let has = |records: &[Record], it: &Record| {
            records.iter().any(|one| one.value.content == it.value.content)
        };
        let serves = |records: &[Record]| records.iter().any(|it| it.value.enabled);
        for step in steps(&before, Some(&RecordSet::desired(key("www A"), desired.clone()))) {
            state.write(&step).unwrap();
            prop_assert!(!state.records.is_empty());
            prop_assert!(serves(&state.records) || !serves(&before) || !serves(&after));
            prop_assert!(after.iter().all(|it| !has(&before, it) || has(&state.records, it)));
        }
        prop_assert!(state.writes <= before.len().max(after.len()));
        prop_assert_eq!(state.records.len(), after.len());
        prop_assert!(state.records.iter().all(|it| it.ttl == 600));
        prop_assert_eq!(set_of(&state.records).unwrap().data, desired);
    }
}
