//! Works out from the zone's contents why a DNS service refused a write, for services whose error codes are vague. Does
//! no I/O.

use super::{Failure, Record, Step};
use crate::dns::{Error, RecordKey};

/// Finds out why the DNS service refused the write `step` to the record set `key`, for example because the record no
/// longer exists. `records` are the records at that name, read after the refusal.
pub(super) fn explain(error: Error, key: &RecordKey, step: &Step, records: &[Record]) -> Failure {
    let text = error.text().to_owned();
    let is_new = matches!(step, Step::Add { .. });
    if !is_new && !records.iter().any(|record| step.touches(&record.id)) {
        return Failure::Gone(Error::NotFound(text));
    }
    let content = match step {
        Step::Add { value } => &value.content,
        Step::Update { value, .. } => &value.content,
        Step::Switch { .. } | Step::Delete { .. } => return Failure::Other(error),
    };
    let mut others = records.iter().filter(|record| !step.touches(&record.id));
    let is_twin = |other: &Record| other.key == *key && other.value.content == *content;
    if others.clone().any(is_twin) {
        return Failure::Duplicate(Error::Conflict(text));
    }
    let is_cname = |key: &RecordKey| key.rtype == "CNAME";
    let clashes = |other: &&Record| {
        is_new && other.key.line == key.line && is_cname(&other.key) != is_cname(key)
    };
    Failure::Other(match others.find(clashes) {
        Some(other) => Error::Conflict(format!(
            "{text}; the name has a record of type {} on this line",
            other.key.rtype
        )),
        None => error,
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::dns::RecordValue;

    fn record(id: &str, rtype: &str, line: &str, content: &str) -> Record {
        Record {
            id: id.to_owned(),
            key: RecordKey::new("www.example.com".to_owned(), rtype.to_owned(), line),
            ttl: 600,
            value: RecordValue::new(content.to_owned()),
            locked: None,
            extras: String::new(),
            attributes: Vec::new(),
        }
    }

    #[test]
    fn refusal_is_classified_as_duplicate_conflict_or_gone_from_the_zone() {
        let ours = record("1", "A", "CT", "192.0.2.1");
        let refusal = Error::Invalid("refused".to_owned());
        let unexplained = Failure::Other(refusal.clone());
        let meaning = |step: &Step, found: &Record| {
            let records = std::slice::from_ref(found);
            explain(refusal.clone(), &ours.key, step, records)
        };
        let add = Step::Add { value: &ours.value };
        assert!(matches!(meaning(&add, &ours), Failure::Duplicate(_)));
        let alias = record("2", "CNAME", "CT", "example.net");
        let clash = meaning(&add, &alias);
        assert!(matches!(clash, Failure::Other(Error::Conflict(text)) if text.contains("CNAME")));
        let elsewhere = record("2", "CNAME", "CU", "example.net");
        assert_eq!(meaning(&add, &elsewhere), unexplained);

        let update = Step::Update { record: &ours, value: ours.value.clone() };
        for step in [update, Step::Delete { record: &ours }] {
            assert_eq!(meaning(&step, &ours), unexplained);
            assert!(matches!(meaning(&step, &alias), Failure::Gone(_)));
        }
    }
}
