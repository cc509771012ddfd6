//! The record set types of `portolan:dns` before its version 0.3.0, which lack the fields `attributes` and `facts`.

use wasmtime::component::{ComponentType, Lift, Lower};

use super::{Facts, RecordKey, RecordValue};

#[derive(ComponentType, Lift, Lower)]
#[component(record)]
pub(super) struct RecordSet {
    key: RecordKey,
    ttl: u32,
    values: Vec<RecordValue>,
    comment: Option<String>,
    handle: String,
    extras: String,
}

impl From<RecordSet> for super::RecordSet {
    fn from(RecordSet { key, ttl, values, comment, handle, extras }: RecordSet) -> Self {
        // Plugin interface versions before 0.3.0 have no field for "proxied". They put the word `proxied` at the start
        // of `extras` instead.
        let facts = Facts { proxied: extras.split(' ').next() == Some("proxied"), ..Facts::NONE };
        Self { key, ttl, values, comment, handle, extras, attributes: Vec::new(), facts }
    }
}

impl From<&super::RecordSet> for RecordSet {
    fn from(new: &super::RecordSet) -> Self {
        let super::RecordSet { key, ttl, values, comment, handle, extras, .. } = new.clone();
        Self { key, ttl, values, comment, handle, extras }
    }
}

/// A page of record sets in interface version 0.1.0, which has no `total`.
#[derive(ComponentType, Lift)]
#[component(record)]
pub(super) struct PageV1 {
    sets: Vec<RecordSet>,
    next: Option<String>,
}

impl From<PageV1> for super::RecordPage {
    fn from(PageV1 { sets, next }: PageV1) -> Self {
        PageV2 { sets, next, total: None }.into()
    }
}

/// A page of record sets in interface version 0.2.0.
#[derive(ComponentType, Lift)]
#[component(record)]
pub(super) struct PageV2 {
    sets: Vec<RecordSet>,
    next: Option<String>,
    total: Option<u32>,
}

impl From<PageV2> for super::RecordPage {
    fn from(PageV2 { sets, next, total }: PageV2) -> Self {
        Self { sets: sets.into_iter().map(Into::into).collect(), next, total }
    }
}

#[derive(ComponentType, Lower)]
#[component(record)]
pub(super) struct OlderChange {
    key: RecordKey,
    before: Option<RecordSet>,
    after: Option<RecordSet>,
}

impl From<&super::Change> for OlderChange {
    fn from(new: &super::Change) -> Self {
        Self {
            key: new.key.clone(),
            before: new.before.as_ref().map(Into::into),
            after: new.after.as_ref().map(Into::into),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn extras_beginning_with_proxied_set_the_proxied_fact() {
        for (extras, is_proxied) in [("proxied comment", true), ("not proxied", false), ("", false)]
        {
            let key = RecordKey {
                name: "a.test".into(),
                rtype: "A".into(),
                line: "default".into(),
                set_id: String::new(),
            };
            let old = RecordSet {
                key,
                ttl: 1,
                values: vec![],
                comment: None,
                handle: String::new(),
                extras: extras.into(),
            };
            assert_eq!(crate::dns::RecordSet::from(old).facts.proxied, is_proxied, "{extras}");
        }
    }
}
