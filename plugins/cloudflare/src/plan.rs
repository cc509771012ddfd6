//! Plans the writes for each change, and groups the changes that must be applied together. Pure: no I/O.

use portolan_plugin::{
    dns::Change,
    records::{Record, Step, steps},
};

use crate::{
    client::Batch,
    record::{ALIAS, Writing, is_proxied},
};

/// The record types that cannot share a name with a CNAME. Other types can, because the service flattens the CNAME if
/// necessary.
const NOT_BESIDE_CNAME: &[&str] = &["A", "AAAA", "NS"];

/// The record deletions, updates and additions that carry out one change of a record set.
pub(crate) struct Planned<'a> {
    /// The position of `change` in the list of requested changes.
    pub(crate) index: usize,
    pub(crate) change: &'a Change,
    deletes: Vec<Writing<'a>>,
    patches: Vec<Writing<'a>>,
    posts: Vec<Writing<'a>>,
}

impl<'a> Planned<'a> {
    /// Plans the writes that turn the existing records (`standing`) into the change's desired set. The error says why
    /// the service cannot store that set.
    pub(crate) fn new(
        index: usize,
        change: &'a Change,
        standing: &[&'a Record],
    ) -> Result<Self, String> {
        let mut planned =
            Self { index, change, deletes: Vec::new(), patches: Vec::new(), posts: Vec::new() };
        let proxied = standing.iter().any(|record| is_proxied(record));
        for step in steps(standing, change.after.as_ref()) {
            match (step, &change.after) {
                (Step::Update { record, value }, Some(after)) => {
                    let mut patch = Writing::new(after, &value.content)?;
                    patch.id = Some(&record.id);
                    planned.patches.push(patch);
                }
                (Step::Add { value }, Some(after)) => {
                    let mut post = Writing::new(after, &value.content)?;
                    // The proxy serves all records of a name or none, so a new record in a proxied set is proxied too.
                    post.proxied = post.proxied.or(proxied.then_some(true));
                    planned.posts.push(post);
                }
                (Step::Delete { record }, _) => {
                    planned.deletes.push(Writing::deletion(&record.id));
                }
                // These steps cannot occur: this provider never disables values, and a deletion has no values to write.
                (Step::Switch { .. }, _) | (Step::Update { .. } | Step::Add { .. }, None) => {}
            }
        }
        Ok(planned)
    }

    /// Whether the whole set is deleted.
    pub(crate) fn goes(&self) -> bool {
        self.change.after.is_none()
    }

    /// The number of records that the change touches.
    pub(crate) fn size(&self) -> usize {
        self.deletes.len() + self.patches.len() + self.posts.len()
    }

    /// Whether one of the two changes deletes a set that conflicts with the set the other writes, as a CNAME conflicts
    /// with addresses.
    fn excludes(&self, other: &Self) -> bool {
        let (key, others) = (&self.change.key, &other.change.key);
        let clash = |one: &str, other: &str| {
            matches!(one, "CNAME" | ALIAS) && NOT_BESIDE_CNAME.contains(&other)
        };
        key.name == others.name
            && self.goes() != other.goes()
            && (clash(&key.rtype, &others.rtype) || clash(&others.rtype, &key.rtype))
    }
}

/// Changes that are made in one transaction or not at all: a single change, or a CNAME and the sets that
/// it replaces or that replace it.
pub(crate) type Unit<'a> = Vec<Planned<'a>>;

/// Groups all changes into units, each of which must be applied in one transaction. Units that only delete come last,
/// so that records are added before others are removed if several batches are needed.
pub(crate) fn units(planned: Vec<Planned>) -> Vec<Unit> {
    let mut units: Vec<Unit> = Vec::new();
    let (going, coming): (Vec<Planned>, Vec<Planned>) =
        planned.into_iter().partition(Planned::goes);
    for change in coming.into_iter().chain(going) {
        // Conflicting changes must be made in one transaction, called a unit. Find each unit with a change that
        // conflicts with this one. Merge those units and this change into one unit.
        let mut unit = Vec::new();
        let mut place = units.len();
        while let Some(at) =
            units.iter().position(|unit| unit.iter().any(|other| other.excludes(&change)))
        {
            place = place.min(at);
            unit.extend(units.remove(at));
        }
        unit.push(change);
        units.insert(place.min(units.len()), unit);
    }
    units
}

/// The number of records that these groups of changes touch in total.
pub(crate) fn size(units: &[Unit]) -> usize {
    units.iter().flatten().map(Planned::size).sum()
}

/// How many groups of changes from the start of the list fit into one batch. Always at least one.
pub(crate) fn fitting(units: &[Unit], most: usize) -> usize {
    let fits = |count: &usize| size(&units[..*count]) <= most;
    let count = (1..=units.len()).take_while(fits).count();
    count.max(1)
}

/// A transaction with all of these changes.
pub(crate) fn batch<'a>(changes: &[&Planned<'a>]) -> Batch<'a> {
    let mut batch = Batch::default();
    for change in changes {
        batch.deletes.extend_from_slice(&change.deletes);
        batch.patches.extend_from_slice(&change.patches);
        batch.posts.extend_from_slice(&change.posts);
    }
    batch
}

#[cfg(test)]
mod tests {
    use portolan_plugin::testing::{create, delete, set, update};
    use serde_json::json;

    use super::*;

    fn planned<'a>(changes: &'a [Change], standing: &'a [Record]) -> Vec<Planned<'a>> {
        let plan = |(index, change): (usize, &'a Change)| {
            let records = portolan_plugin::records::of_key(standing, &change.key);
            Planned::new(index, change, &records).unwrap()
        };
        changes.iter().enumerate().map(plan).collect()
    }

    fn record(id: &str, name: &str, rtype: &str, content: &str, switch: &str) -> Record {
        let set = set(name, rtype, &[content]);
        Record {
            id: id.to_owned(),
            key: set.key,
            ttl: set.ttl,
            value: set.values[0].clone(),
            locked: None,
            extras: String::new(),
            attributes: Vec::new(),
        }
        .with_attributes(&[(
            switch,
            portolan_plugin::attributes::AttributeValue::Boolean(!switch.is_empty()),
        )])
    }

    fn numbers(units: &[Unit]) -> Vec<Vec<usize>> {
        let unit = |unit: &Unit| unit.iter().map(|change| change.index).collect();
        units.iter().map(unit).collect()
    }

    #[test]
    fn cname_and_its_replacement_form_one_unit() {
        let changes = [
            delete(set("www.example.com", "CNAME", &["a.example.net"])),
            create(set("www.example.com", "A", &["192.0.2.1"])),
            delete(set("old.example.com", "A", &["192.0.2.1"])),
            create(set("www.example.com", "TXT", &["\"x\""])),
            create(set("www.example.com", "AAAA", &["2001:db8::1"])),
            create(set("a.example.com", "A", &["192.0.2.1"])),
        ];
        assert_eq!(
            numbers(&units(planned(&changes, &[]))),
            [vec![1, 4, 0], vec![3], vec![5], vec![2]]
        );
    }

    #[test]
    fn batches_take_as_many_units_as_fit() {
        let wide: Vec<String> = (1..=3).map(|n| format!("192.0.2.{n}")).collect();
        let wide: Vec<&str> = wide.iter().map(String::as_str).collect();
        let changes: Vec<Change> =
            (0..4).map(|n| create(set(&format!("n{n}.example.com"), "A", &wide))).collect();
        let units = units(planned(&changes, &[]));
        assert_eq!(size(&units), 12);
        assert_eq!([2, 3, 7, 12, 99].map(|most| fitting(&units, most)), [1, 1, 2, 4, 4]);
    }

    #[test]
    fn batch_contains_only_the_necessary_writes_and_fields() {
        let standing = [
            record("1", "www.example.com", "A", "192.0.2.1", "proxied"),
            record("2", "mail.example.com", "MX", "10 a.example.com", ""),
            record("3", "mail.example.com", "MX", "20 b.example.com", ""),
        ];
        let wanted = set("www.example.com", "A", &["192.0.2.2", "192.0.2.3"]);
        let changes = [
            update(set("www.example.com", "A", &["192.0.2.1"]), wanted),
            delete(set("mail.example.com", "MX", &["10 a.example.com", "20 b.example.com"])),
        ];
        let planned = planned(&changes, &standing);
        let batch = batch(&planned.iter().collect::<Vec<_>>());
        assert_eq!(
            serde_json::to_value(batch).unwrap(),
            json!({
                "deletes": [{ "id": "2" }, { "id": "3" }],
                "patches": [{
                    "id": "1", "name": "www.example.com", "type": "A", "ttl": 600,
                    "content": "192.0.2.2",
                }],
                "posts": [{
                    "name": "www.example.com", "type": "A", "ttl": 600, "content": "192.0.2.3",
                    "proxied": true,
                }],
            })
        );
    }
}
