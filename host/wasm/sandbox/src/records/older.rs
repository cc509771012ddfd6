//! The types of `portolan:records` that differ in its older versions. Pauses and weights came with 0.3.0, and attributes
//! with 0.4.0.

use wasmtime::component::{ComponentType, Lift, Lower};

/// The service description in interface version 0.1.0, which has no `plain-txt`.
#[derive(ComponentType, Lift)]
#[component(record)]
pub(super) struct ServiceV1 {
    #[component(name = "record-types")]
    record_types: Vec<String>,
    #[component(name = "min-ttl")]
    min_ttl: u32,
    #[component(name = "max-ttl")]
    max_ttl: u32,
    lines: Vec<String>,
    #[component(name = "needs-default-line")]
    needs_default_line: bool,
    #[component(name = "settle-ms")]
    settle_ms: u32,
}

impl From<ServiceV1> for super::Service {
    fn from(old: ServiceV1) -> Self {
        Self {
            record_types: old.record_types,
            min_ttl: old.min_ttl,
            max_ttl: old.max_ttl,
            lines: old.lines,
            needs_default_line: old.needs_default_line,
            settle_ms: old.settle_ms,
            plain_txt: false,
            can_pause: false,
            weights: None,
        }
    }
}

/// The service description in interface version 0.2.0.
#[derive(ComponentType, Lift)]
#[component(record)]
pub(super) struct ServiceV2 {
    #[component(name = "record-types")]
    record_types: Vec<String>,
    #[component(name = "min-ttl")]
    min_ttl: u32,
    #[component(name = "max-ttl")]
    max_ttl: u32,
    lines: Vec<String>,
    #[component(name = "needs-default-line")]
    needs_default_line: bool,
    #[component(name = "settle-ms")]
    settle_ms: u32,
    #[component(name = "plain-txt")]
    plain_txt: bool,
}

impl From<ServiceV2> for super::Service {
    fn from(old: ServiceV2) -> Self {
        Self {
            record_types: old.record_types,
            min_ttl: old.min_ttl,
            max_ttl: old.max_ttl,
            lines: old.lines,
            needs_default_line: old.needs_default_line,
            settle_ms: old.settle_ms,
            plain_txt: old.plain_txt,
            can_pause: false,
            weights: None,
        }
    }
}

/// A page of records in interface version 0.1.0, which has no `total`.
#[derive(ComponentType, Lift)]
#[component(record)]
pub(super) struct PageV1 {
    records: Vec<DnsRecord>,
    next: Option<String>,
}

impl From<PageV1> for super::Page {
    fn from(old: PageV1) -> Self {
        Self {
            records: old.records.into_iter().map(Into::into).collect(),
            next: old.next,
            total: None,
        }
    }
}

/// A page of records in interface version 0.2.0.
#[derive(ComponentType, Lift)]
#[component(record)]
pub(super) struct PageV2 {
    records: Vec<DnsRecord>,
    next: Option<String>,
    total: Option<u32>,
}

impl From<PageV2> for super::Page {
    fn from(old: PageV2) -> Self {
        Self {
            records: old.records.into_iter().map(Into::into).collect(),
            next: old.next,
            total: old.total,
        }
    }
}

/// A record in interface versions 0.1.0 and 0.2.0.
#[derive(ComponentType, Lift, Lower)]
#[component(record)]
pub(super) struct DnsRecord {
    id: String,
    name: String,
    rtype: String,
    line: String,
    ttl: u32,
    content: String,
}

impl From<DnsRecord> for super::DnsRecord {
    fn from(old: DnsRecord) -> Self {
        Self {
            id: old.id,
            name: old.name,
            rtype: old.rtype,
            line: old.line,
            ttl: old.ttl,
            content: old.content,
            weight: None,
            paused: false,
            attributes: Vec::new(),
            facts: super::Facts::NONE,
        }
    }
}

/// Converts a record to the form of interface versions 0.1.0 and 0.2.0. `weight` and `paused` can be dropped, because
/// such plugins never get a record that uses them.
impl From<super::DnsRecord> for DnsRecord {
    fn from(new: super::DnsRecord) -> Self {
        Self {
            id: new.id,
            name: new.name,
            rtype: new.rtype,
            line: new.line,
            ttl: new.ttl,
            content: new.content,
        }
    }
}

/// A page of records in interface version 0.3.0.
#[derive(ComponentType, Lift)]
#[component(record)]
pub(super) struct PageV3 {
    records: Vec<DnsRecordV3>,
    next: Option<String>,
    total: Option<u32>,
}

impl From<PageV3> for super::Page {
    fn from(PageV3 { records, next, total }: PageV3) -> Self {
        Self { records: records.into_iter().map(Into::into).collect(), next, total }
    }
}

#[derive(ComponentType, Lift, Lower)]
#[component(record)]
pub(super) struct DnsRecordV3 {
    id: String,
    name: String,
    rtype: String,
    line: String,
    ttl: u32,
    content: String,
    weight: Option<u32>,
    paused: bool,
}

impl From<DnsRecordV3> for super::DnsRecord {
    fn from(old: DnsRecordV3) -> Self {
        let DnsRecordV3 { id, name, rtype, line, ttl, content, weight, paused } = old;
        Self { weight, paused, ..DnsRecord { id, name, rtype, line, ttl, content }.into() }
    }
}

impl From<super::DnsRecord> for DnsRecordV3 {
    fn from(new: super::DnsRecord) -> Self {
        let super::DnsRecord { id, name, rtype, line, ttl, content, weight, paused, .. } = new;
        Self { id, name, rtype, line, ttl, content, weight, paused }
    }
}
