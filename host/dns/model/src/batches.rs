//! Groups the planned record changes of a zone. It decides which changes go into one provider call, and which must wait
//! when another change cannot be made. This module does no I/O.

use std::collections::{BTreeMap, BTreeSet, HashMap, HashSet};

use crate::names::DomainName;
use crate::plan::{Action, ActionKind};
use crate::record::{RecordKey, at_name, cannot_coexist};

/// Splits a zone's planned record changes into batches of up to `size`, keeping their order. If one record set replaces
/// another, all changes at that name go into one batch. The provider can then apply them atomically. Such a batch may
/// exceed `size`.
pub fn batches(actions: &[Action], size: usize) -> Vec<Vec<&Action>> {
    let names = |kind| -> HashSet<&DomainName> {
        let of_kind = actions.iter().filter(|action| action.kind == kind);
        of_kind.map(|action| &action.key.name).collect()
    };
    let (deleted, created) = (names(ActionKind::Delete), names(ActionKind::Create));
    let is_exchanged = |name: &DomainName| deleted.contains(name) && created.contains(name);
    let mut exchanges: HashMap<&DomainName, Vec<&Action>> = HashMap::new();
    for action in actions.iter().filter(|it| is_exchanged(&it.key.name)) {
        exchanges.entry(&action.key.name).or_default().push(action);
    }
    let mut batches: Vec<Vec<&Action>> = Vec::new();
    for action in actions {
        let together = match exchanges.remove(&action.key.name) {
            Some(exchange) => exchange,
            None if is_exchanged(&action.key.name) => continue,
            None => vec![action],
        };
        match batches.last_mut() {
            Some(last) if last.len() + together.len() <= size => last.extend(together),
            _ => batches.push(together),
        }
    }
    batches
}

/// The deletes that must wait because a record set cannot be written now, each with the key of that set.
///
/// A set that cannot be written yet may be the replacement for another set at its name. So deletes at that name wait.
/// The exception is a delete that makes room for a create: it waits only for sets on its own ISP line. A problem on one
/// line then does not keep the other lines from failing over.
pub fn held_deletes<'a>(
    actions: &[Action],
    unwritten: impl Iterator<Item = &'a RecordKey>,
) -> BTreeMap<RecordKey, RecordKey> {
    let unwritten: BTreeMap<RecordKey, ()> = unwritten.map(|key| (key.clone(), ())).collect();
    let beside_unwritten = |kind: ActionKind| -> BTreeSet<&RecordKey> {
        let keys = actions.iter().filter(|it| it.kind == kind).map(|it| &it.key);
        keys.filter(|key| at_name(&unwritten, &key.name).next().is_some()).collect()
    };
    let creates = beside_unwritten(ActionKind::Create).into_iter();
    let creates: BTreeMap<RecordKey, ()> = creates.map(|key| (key.clone(), ())).collect();
    let mut held = BTreeMap::new();
    for key in beside_unwritten(ActionKind::Delete) {
        let makes_room = at_name(&creates, &key.name).any(|(new, ())| cannot_coexist(key, new));
        let mut beside = at_name(&unwritten, &key.name).map(|(other, ())| other);
        if let Some(other) = beside.find(|other| !makes_room || other.line == key.line) {
            held.insert(key.clone(), other.clone());
        }
    }
    held
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fixtures::key;

    #[test]
    fn an_exchange_is_never_split() {
        use ActionKind::{Create, Delete};
        let actions = [
            (Create, "a A"),
            (Delete, "www CNAME CT"),
            (Create, "www A CT"),
            (Create, "x A CT"),
            (Create, "www AAAA CT"),
            (Create, "y A CT"),
        ];
        let actions = actions.map(|(kind, text)| Action {
            kind,
            key: key(text),
            before: None,
            after: None,
            reason: text.into(),
            drift: false,
        });
        let sizes = |size| Vec::from_iter(batches(&actions, size).iter().map(Vec::len));
        assert_eq!(sizes(1), [1, 3, 1, 1]);
        assert_eq!(sizes(2), [1, 3, 2]);
        assert_eq!(sizes(6), [6]);
        let exchange = batches(&actions, 2).remove(1);
        let exchange = exchange.iter().map(|action| action.reason.as_ref());
        assert!(exchange.eq(["www CNAME CT", "www A CT", "www AAAA CT"]));
    }
}
