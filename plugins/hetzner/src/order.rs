//! Orders a batch of record set changes before they are sent to Hetzner. Does no I/O.

use portolan_plugin::dns::Change;

/// Returns the indices of `changes` in the order to apply them: writes before deletions. A CNAME is the exception,
/// because it cannot share its name with other record sets. When one replaces the other, the old set is deleted right
/// before the new one is written.
pub(crate) fn order(changes: &[Change]) -> Vec<usize> {
    let mut order = Vec::with_capacity(changes.len());
    let numbered = || changes.iter().enumerate();
    let exchanged = |change: &Change| !exchange(changes, change).is_empty();

    order.extend(numbered().filter_map(|(number, change)| {
        (change.after.is_some() && !exchanged(change)).then_some(number)
    }));
    // Replacing a CNAME with other records, or the reverse, leaves the name without records between the delete and the
    // create. Finish one name before starting the next, to keep that gap short.
    for (number, change) in numbered() {
        if order.contains(&number) || !exchanged(change) {
            continue;
        }
        let group = exchange(changes, change);
        for goes in [true, false] {
            let of_kind = |&&number: &&usize| changes[number].after.is_none() == goes;
            order.extend(group.iter().filter(of_kind));
        }
    }
    order.extend(numbered().filter_map(|(number, change)| {
        (change.after.is_none() && !exchanged(change)).then_some(number)
    }));
    order
}

/// Groups the changes that swap a CNAME for other record sets at one domain name, or the reverse. Returns the indices
/// of the group that `change` belongs to, including its own. Empty if `change` is not part of such a swap.
pub(crate) fn exchange(changes: &[Change], change: &Change) -> Vec<usize> {
    let exchanged = |change: &Change| changes.iter().any(|other| takes_turns(change, other));
    let numbered = changes.iter().enumerate();
    let group = numbered.filter(|(_, other)| other.key.name == change.key.name && exchanged(other));
    let group: Vec<usize> = group.map(|(number, _)| number).collect();
    if exchanged(change) { group } else { Vec::new() }
}

/// Whether one of the two changes deletes a set that must be gone before the other can be written.
fn takes_turns(one: &Change, other: &Change) -> bool {
    one.key.name == other.key.name
        && exclude_each_other(&one.key.rtype, &other.key.rtype)
        && one.after.is_none() != other.after.is_none()
}

/// Whether record sets of these two types cannot share a domain name, because one is a CNAME and the other is not.
pub(crate) fn exclude_each_other(one: &str, other: &str) -> bool {
    (one == "CNAME") != (other == "CNAME")
}

#[cfg(test)]
mod tests {
    use portolan_plugin::testing::{create, delete, set};

    use super::*;

    #[test]
    fn deletions_come_last_unless_they_block_a_write() {
        let address = |name: &str| set(name, "A", &["192.0.2.1"]);
        let alias = |name: &str| set(name, "CNAME", &["target.example.net"]);
        let changes = [
            delete(address("gone.example.com")),
            create(address("www.example.com")),
            create(alias("back.example.com")),
            delete(alias("www.example.com")),
            create(address("new.example.com")),
            delete(address("back.example.com")),
            delete(set("back.example.com", "TXT", &["\"a\""])),
        ];
        assert_eq!(order(&changes), [4, 3, 1, 5, 6, 2, 0]);
    }
}
