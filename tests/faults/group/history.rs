//! The operations of clients with their outcomes, and whether one register per key explains them.
//!
//! Histories are judged by the crate `todc-utils`, key by key. What it leaves to its callers is here: an
//! operation without an outcome may take effect at any time after it was sent, or never, so its answer
//! comes after everything else; and one that nobody can have seen is left out, since each such operation
//! doubles the search.

use std::collections::{BTreeMap, HashSet};
use std::fmt::{self, Write as _};

use todc_utils::{Action, History, Specification, WGLChecker};

/// What a key holds: the number of the write that put it there, or [`ABSENT`].
pub(crate) type Value = u64;

/// The value of a key that does not exist. To delete a key is to write this.
pub(crate) const ABSENT: Value = 0;

/// A moment by the one clock of all clients: a count of what happened.
pub(crate) type Moment = u64;

/// An operation.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Deed {
    Write(Value),
    Read(Value),
}

/// The outcome of an operation.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Outcome {
    /// It was acknowledged at this moment.
    Done(Moment),
    /// The member said that it did not happen.
    Refused,
    /// Unknown: it may have happened or not.
    Unknown,
}

/// One request of one client.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Operation {
    pub(crate) key: String,
    pub(crate) deed: Deed,
    pub(crate) sent: Moment,
    pub(crate) outcome: Outcome,
    /// Through which member, for people.
    pub(crate) through: String,
}

impl fmt::Display for Operation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { sent, through, .. } = self;
        match self.outcome {
            Outcome::Done(at) => write!(f, "{sent:>8} to {at:<8}")?,
            Outcome::Refused => write!(f, "{sent:>8}, refused   ")?,
            Outcome::Unknown => write!(f, "{sent:>8}, unknown   ")?,
        }
        match self.deed {
            Deed::Write(ABSENT) => write!(f, " delete through {through}"),
            Deed::Write(value) => write!(f, " write {value} through {through}"),
            Deed::Read(ABSENT) => write!(f, " read nothing through {through}"),
            Deed::Read(value) => write!(f, " read {value} through {through}"),
        }
    }
}

/// Whether each key behaved like one register.
///
/// # Errors
/// The first key that did not, the answer that cannot be explained, and all that led to it.
pub(crate) fn check(operations: &[Operation]) -> Result<(), String> {
    let mut keys: BTreeMap<&str, Vec<&Operation>> = BTreeMap::new();
    for operation in operations {
        keys.entry(&operation.key).or_default().push(operation);
    }
    for (key, operations) in keys {
        if !is_linearizable(&operations, Moment::MAX) {
            return Err(explain(key, operations));
        }
    }
    Ok(())
}

fn explain(key: &str, mut operations: Vec<&Operation>) -> String {
    let mut answers: Vec<(Moment, &Operation)> = operations
        .iter()
        .filter_map(|operation| match operation.outcome {
            Outcome::Done(at) => Some((at, *operation)),
            _ => None,
        })
        .collect();
    answers.sort_by_key(|(at, _)| *at);
    // If the beginning can be explained and the whole cannot, one answer is the first wrong one.
    let good = answers.partition_point(|(at, _)| is_linearizable(&operations, *at));
    let mut told = format!("no order of the operations on {key:?} explains");
    if let Some((_, wrong)) = answers.get(good) {
        let _ = write!(told, "\n{wrong}");
    }
    told.push_str("\namong");
    operations.sort_by_key(|operation| operation.sent);
    for operation in operations {
        let _ = write!(told, "\n{operation}");
    }
    told
}

/// Whether all answers up to this moment can be explained.
fn is_linearizable(operations: &[&Operation], until: Moment) -> bool {
    let answered = |operation: &Operation| match operation.outcome {
        Outcome::Done(at) if at <= until => Some(at),
        _ => None,
    };
    let seen: HashSet<Value> = operations
        .iter()
        .filter_map(|operation| match operation.deed {
            Deed::Read(value) => answered(operation).map(|_| value),
            Deed::Write(_) => None,
        })
        .collect();

    let mut actions = Vec::new();
    for (process, operation) in operations.iter().enumerate() {
        let end = match (answered(operation), operation.deed) {
            (Some(at), _) => at,
            _ if operation.sent > until || operation.outcome == Outcome::Refused => continue,
            (None, Deed::Write(value)) if seen.contains(&value) => Moment::MAX,
            (None, _) => continue,
        };
        actions.push((operation.sent, (process, Action::Call(operation.deed))));
        actions.push((end, (process, Action::Response(operation.deed))));
    }
    if actions.is_empty() {
        return true;
    }
    actions.sort_by_key(|(at, _)| *at);
    let actions = actions.into_iter().map(|(_, action)| action).collect();
    WGLChecker::<Register>::is_linearizable(History::from_actions(actions))
}

/// One key as a register: the specification.
struct Register;

impl Specification for Register {
    type State = Value;
    type Operation = Deed;

    fn init() -> Value {
        ABSENT
    }

    fn apply(deed: &Deed, value: &Value) -> (bool, Value) {
        match deed {
            Deed::Write(new) => (true, *new),
            Deed::Read(seen) => (seen == value, *value),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Operations on one key: what, when it was sent, its outcome.
    fn history(operations: &[(Deed, Moment, Outcome)]) -> Vec<Operation> {
        let operation = |(deed, sent, outcome): &(Deed, Moment, Outcome)| Operation {
            key: "k".to_owned(),
            deed: *deed,
            sent: *sent,
            outcome: *outcome,
            through: "member 1".to_owned(),
        };
        operations.iter().map(operation).collect()
    }

    use Deed::{Read, Write};
    use Outcome::{Done, Refused, Unknown};

    #[test]
    fn a_read_sees_the_last_write_that_was_acknowledged_before_it() {
        let writes = [(Write(1), 1, Done(2)), (Write(2), 3, Done(4))];
        let reads = |value| history(&[writes[0], writes[1], (Read(value), 5, Done(6))]);
        assert_eq!(check(&reads(2)), Ok(()));
        for wrong in [1, ABSENT, 7] {
            let told = check(&reads(wrong)).unwrap_err();
            assert!(told.contains("5 to 6"), "{told}");
        }
    }

    #[test]
    fn concurrent_operations_may_take_effect_in_any_single_order() {
        let writes = [(Write(1), 1, Done(9)), (Write(2), 2, Done(10))];
        let reads = |first, second| {
            let reads = [(Read(first), 3, Done(4)), (Read(second), 5, Done(6))];
            history(&[writes[0], writes[1], reads[0], reads[1]])
        };
        assert_eq!(check(&reads(1, 2)), Ok(()));
        assert_eq!(check(&reads(2, 1)), Ok(()));
        assert_eq!(check(&reads(ABSENT, 1)), Ok(()));
        check(&reads(1, ABSENT)).unwrap_err();
    }

    #[test]
    fn a_write_without_an_outcome_happens_later_or_never_but_not_twice() {
        let write = [(Write(1), 1, Done(2)), (Write(2), 3, Unknown)];
        let reads = |values: &[Value]| {
            let reads = (10..).step_by(2).zip(values);
            let reads = reads.map(|(at, value)| (Read(*value), at, Done(at + 1)));
            history(&write.into_iter().chain(reads).collect::<Vec<_>>())
        };
        for right in [&[1, 1, 1], &[1, 1, 2], &[2, 2, 2]] {
            assert_eq!(check(&reads(right)), Ok(()));
        }
        check(&reads(&[1, 2, 1])).unwrap_err();
    }

    #[test]
    fn a_write_that_was_refused_is_never_seen() {
        let write = (Write(1), 1, Refused);
        assert_eq!(check(&history(&[write, (Read(ABSENT), 2, Done(3))])), Ok(()));
        check(&history(&[write, (Read(1), 2, Done(3))])).unwrap_err();
    }

    #[test]
    fn a_delete_is_a_write_of_nothing() {
        let (write, delete) = ((Write(1), 1, Done(2)), (Write(ABSENT), 3, Unknown));
        let gone = (Read(ABSENT), 5, Done(6));
        assert_eq!(check(&history(&[write, delete, gone])), Ok(()));
        check(&history(&[write, delete, gone, (Read(1), 7, Done(8))])).unwrap_err();
        check(&history(&[write, gone])).unwrap_err();
    }

    #[test]
    fn many_writes_without_an_outcome_do_not_stretch_the_search() {
        let unknown = (1..200).map(|value| (Write(value), value, Unknown));
        let reads = (300..400).map(|at| (Read(ABSENT), 2 * at, Done(2 * at + 1)));
        let last = (Read(1_000), 1_000, Done(1_001));
        let operations: Vec<_> = unknown.chain(reads).collect();
        assert_eq!(check(&history(&operations)), Ok(()));
        let operations: Vec<_> = operations.into_iter().chain([last]).collect();
        check(&history(&operations)).unwrap_err();
    }
}
