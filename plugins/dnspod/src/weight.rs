//! Works around DNSPod having no reliable way to remove a record's weight. Pure: no I/O.
//!
//! The vendor calls the weight 0 "off", which may disable either the weight or the record, and an update without a
//! weight may keep the old one. So a record that must lose its weight is deleted and added again while the other values
//! of its set are served. If it is the only served value, it gets the weight [`ALONE`] instead.

use portolan_plugin::{
    dns::{RecordSet, RecordValue},
    records::Record,
};

/// The weight that stands for "no weight", because DNSPod cannot reliably remove one. It has this meaning only when its
/// value is the only enabled one in the record set.
pub(crate) const ALONE: u32 = 1;

/// Whether the record set has no enabled value other than `value`.
pub(crate) fn is_alone(set: &RecordSet, value: &RecordValue) -> bool {
    let mut served = set.values.iter().filter(|other| other.enabled);
    served.all(|other| other.content == value.content)
}

/// Returns a desired record set as DNSPod will return it after a write. If only one of its values is served, that
/// value's weight is just a placeholder, and is removed.
pub(crate) fn normal(mut set: RecordSet) -> RecordSet {
    hide_alone(&mut set.values.iter_mut());
    set
}

/// Sorts the records read from DNSPod. If a record is the only served value of its set, its weight is only a
/// placeholder, and is removed.
pub(crate) fn read(records: &mut [Record]) {
    fn key(record: &Record) -> [&str; 3] {
        [&record.key.name, &record.key.rtype, &record.key.line]
    }
    records.sort_unstable_by(|one, other| key(one).cmp(&key(other)));
    for set in records.chunk_by_mut(|one, other| one.key == other.key) {
        hide_alone(&mut set.iter_mut().map(|record| &mut record.value));
    }
}

fn hide_alone(values: &mut dyn Iterator<Item = &mut RecordValue>) {
    let mut served = values.filter(|value| value.enabled);
    if let (Some(value), None) = (served.next(), served.next()) {
        value.weight.take_if(|weight| *weight == ALONE);
    }
}
