//! Tests `apply` against a fake service that keeps its records in memory.

use std::cell::RefCell;

use super::*;
use crate::{
    Provider,
    dns::{Caps, RecordKey, RecordPage, RecordSet, RecordValue, Throttle, ZonePage},
    testing::TestHost,
};

/// A fake service in memory. `failure` makes the write with the given index fail.
#[derive(Default)]
struct List {
    records: RefCell<Vec<Record>>,
    writes: RefCell<Vec<String>>,
    failure: Option<(usize, Failure)>,
    reads: RefCell<Vec<Option<String>>>,
    /// If set, the index of the last read that succeeds. All later reads fail.
    last_read: Option<usize>,
}

impl List {
    /// Records a write in this test stub. Returns an error if the test has arranged for this write to fail.
    fn note(&self, what: String) -> Result<(), Failure> {
        let before = self.writes.borrow().len();
        self.writes.borrow_mut().push(what);
        match &self.failure {
            Some((at, failure)) if *at == before => Err(failure.clone()),
            _ => Ok(()),
        }
    }

    fn apply(&self, changes: Vec<Change>) -> Vec<Result<Outcome, Error>> {
        apply(self, &TestHost::on_loopback(), "example.com", changes).unwrap()
    }
}

impl Provider for List {
    type Settings = ();

    fn describe() -> Caps {
        Caps::of(["A"])
    }

    fn new((): ()) -> Result<Self, Error> {
        Ok(Self::default())
    }

    fn zones(&self, _: &dyn Host, _: Option<&str>) -> Result<ZonePage, Error> {
        Err(Error::Unsupported("there is but one".to_owned()))
    }

    fn read(
        &self,
        host: &dyn Host,
        zone: &str,
        name: Option<&str>,
        _: Option<&str>,
    ) -> Result<RecordPage, Error> {
        crate::records::read(self, host, zone, name)
    }

    fn normal(&self, _: &str, wanted: RecordSet) -> Result<RecordSet, Error> {
        Ok(wanted)
    }

    fn apply(&self, host: &dyn Host, zone: &str, changes: Vec<Change>) -> Each<Outcome> {
        apply(self, host, zone, changes)
    }
}

impl Records for List {
    fn records(&self, _: &dyn Host, _: &str, name: Option<&str>) -> Result<Vec<Record>, Error> {
        let before = self.reads.borrow().len();
        self.reads.borrow_mut().push(name.map(str::to_owned));
        if self.last_read.is_some_and(|last| before > last) {
            return Err(Error::Transient("no connection".to_owned()));
        }
        let mut records = self.records.borrow().clone();
        records.retain(|record| name.is_none_or(|name| record.key.name == name));
        Ok(records)
    }

    fn write(
        &self,
        _: &dyn Host,
        _: &str,
        standing: Option<&Record>,
        set: &RecordSet,
        value: &RecordValue,
    ) -> Result<(), Failure> {
        let Some(Record { id, .. }) = standing else {
            self.note(format!("add {}", value.content))?;
            let mut records = self.records.borrow_mut();
            let id = records.len().to_string();
            records.push(Record {
                id,
                key: set.key.clone(),
                ttl: set.ttl,
                value: value.clone(),
                locked: None,
                extras: String::new(),
                attributes: Vec::new(),
            });
            return Ok(());
        };
        self.note(format!("update {id} {}", value.content))?;
        for known in self.records.borrow_mut().iter_mut() {
            if known.id == *id {
                known.ttl = set.ttl;
                known.value = value.clone();
            }
        }
        Ok(())
    }

    fn delete(&self, _: &dyn Host, _: &str, record: &Record) -> Result<(), Failure> {
        self.note(format!("delete {}", record.id))?;
        self.records.borrow_mut().retain(|known| known.id != record.id);
        Ok(())
    }
}

fn set(name: &str, rtype: &str, line: &str, contents: &[&str]) -> RecordSet {
    let key = RecordKey::new(name.to_owned(), rtype.to_owned(), line);
    let values = contents.iter().map(|content| (*content).to_owned());
    RecordSet::new(key, 600, values.map(RecordValue::new).collect())
}

fn change(before: Option<RecordSet>, after: Option<RecordSet>) -> Change {
    let key = before.as_ref().or(after.as_ref()).unwrap().key.clone();
    Change { key, before, after }
}

fn www(contents: &[&str]) -> RecordSet {
    set("www.example.com", "A", "default", contents)
}

#[test]
fn record_set_is_created_updated_and_deleted() {
    let list = List::default();
    let (one, two) = (www(&["192.0.2.1", "192.0.2.2"]), www(&["192.0.2.2", "192.0.2.3"]));
    let came = || change(None, Some(one.clone()));
    assert_eq!(list.apply(vec![came()]), [Ok(Outcome::Applied)]);
    assert_eq!(list.apply(vec![came()]), [Ok(Outcome::Already)]);
    let moved = change(Some(one), Some(two.clone()));
    assert_eq!(list.apply(vec![moved.clone()]), [Ok(Outcome::Applied)]);
    let gone = change(Some(www(&["192.0.2.9"])), None);
    assert_eq!(list.apply(vec![gone]), [Ok(Outcome::Stale)]);
    let gone = change(Some(two), None);
    assert_eq!(list.apply(vec![gone]), [Ok(Outcome::Applied)]);
    assert_eq!(
        *list.writes.borrow(),
        ["add 192.0.2.1", "add 192.0.2.2", "update 0 192.0.2.3", "delete 0", "delete 1"]
    );
}

#[test]
fn many_names_are_read_at_once() {
    let changes = |count: u32| -> Vec<Change> {
        let wanted = |n| set(&format!("n{n}.example.com"), "A", "default", &["192.0.2.1"]);
        (0..count).map(|n| change(None, Some(wanted(n)))).collect()
    };
    let list = List::default();
    list.apply(changes(8));
    assert_eq!(list.reads.borrow().len(), 8);
    list.apply(changes(9));
    assert_eq!(list.reads.borrow()[8..], [None]);
}

#[test]
fn a_locked_record_is_refused_before_anything_is_written() {
    let list = List::default();
    let before = www(&["192.0.2.1"]);
    list.apply(vec![change(None, Some(before.clone()))]);
    list.records.borrow_mut()[0].locked = Some("is locked; ask Bob".to_owned());
    let after = www(&["192.0.2.2", "192.0.2.3"]);
    let results = list.apply(vec![change(Some(before), Some(after))]);
    let text = "www.example.com A: the record 0 (192.0.2.1) is locked; ask Bob";
    assert_eq!(results, [Err(Error::Conflict(text.to_owned()))]);
    assert_eq!(list.writes.borrow().len(), 1);
}

#[test]
fn failure_after_an_earlier_step_is_an_unknown_outcome() {
    let error = Error::Transient("no connection".to_owned());
    let both = || change(None, Some(www(&["192.0.2.1", "192.0.2.2"])));
    let failing = |at, failure| List { failure: Some((at, failure)), ..List::default() };
    let list = failing(0, Failure::Other(error.clone()));
    assert_eq!(list.apply(vec![both()]), [Err(error.clone())]);
    let list = failing(1, Failure::Other(error.clone()));
    let text = "after 1 of 2 steps: no connection".to_owned();
    assert_eq!(list.apply(vec![both()]), [Err(Error::UnknownOutcome(text.clone()))]);

    let list = failing(0, Failure::Gone(error.clone()));
    assert_eq!(list.apply(vec![both()]), [Ok(Outcome::Stale)]);
    let list = failing(1, Failure::Gone(error.clone()));
    assert_eq!(list.apply(vec![both()]), [Err(Error::UnknownOutcome(text.clone()))]);

    // In this case, the service reports that the record already exists, and the read that should verify the existing
    // record then fails too.
    let list = List {
        last_read: Some(0),
        ..failing(1, Failure::Duplicate(Error::Conflict("there".to_owned())))
    };
    assert_eq!(list.apply(vec![both()]), [Err(Error::UnknownOutcome(text))]);
}

#[test]
fn duplicate_is_an_error_unless_the_set_is_as_desired() {
    let conflict = Error::Conflict("it is there".to_owned());
    let list = List { failure: Some((0, Failure::Duplicate(conflict.clone()))), ..List::default() };
    let wanted = || change(None, Some(www(&["192.0.2.1"])));
    assert_eq!(list.apply(vec![wanted()]), [Err(conflict)]);
}

#[test]
fn throttling_stops_the_calls() {
    let throttled =
        Error::Throttled(Throttle { message: "slow".to_owned(), retry_after_ms: Some(3000) });
    let list = List { failure: Some((1, Failure::Other(throttled.clone()))), ..List::default() };
    let wanted = |n: u32| {
        let name = format!("n{n}.example.com");
        change(None, Some(set(&name, "A", "default", &["192.0.2.1"])))
    };
    assert_eq!(
        list.apply((0..4).map(wanted).collect()),
        [Ok(Outcome::Applied), Err(throttled.clone()), Err(throttled.clone()), Err(throttled)]
    );
    assert_eq!(list.writes.borrow().len(), 2);
}

fn alone(name: &str, rtype: &str, line: &str, wanted: bool) -> Change {
    let set = set(name, rtype, line, &["192.0.2.1"]);
    if wanted { change(None, Some(set)) } else { change(Some(set), None) }
}

#[test]
fn deletions_come_last_unless_they_block_a_write() {
    let changes = [
        alone("gone.example.com", "A", "default", false),
        alone("www.example.com", "A", "default", true),
        alone("www.example.com", "CNAME", "default", false),
        alone("www.example.com", "CNAME", "CT", false),
        alone("new.example.com", "A", "default", true),
    ];
    assert_eq!(order(&changes), [4, 2, 1, 0, 3]);
}

#[test]
fn default_line_is_created_first_and_deleted_last() {
    let changes = [
        alone("new.example.com", "A", "CT", true),
        alone("new.example.com", "A", "default", true),
        alone("gone.example.com", "A", "default", false),
        alone("gone.example.com", "A", "CT", false),
    ];
    assert_eq!(order(&changes), [1, 0, 3, 2]);
}
