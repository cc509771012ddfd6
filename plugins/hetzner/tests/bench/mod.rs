//! The test bench: the provider connected to a stub of the service.

use portolan_hetzner::Hetzner;
use portolan_vendors::{Front, Hetzner as Service, HetznerRecord, HetznerRrSet};

pub(crate) const ZONE: &str = "example.com";

pub(crate) type Bench = portolan_vendors::bench::Bench<Front<Service>, Hetzner>;

pub(crate) async fn bench() -> Bench {
    Bench::new(Front::start(Service::new()).await)
}

/// Builds a set in the service's form from values and their comments. `""` means no comment.
pub(crate) fn commented(name: &str, rtype: &str, records: &[(&str, &str)]) -> HetznerRrSet {
    let record = |&(value, comment): &(&str, &str)| HetznerRecord {
        value: value.to_owned(),
        comment: (!comment.is_empty()).then(|| comment.to_owned()),
    };
    HetznerRrSet {
        records: records.iter().map(record).collect(),
        ..HetznerRrSet::new(name, rtype, &[])
    }
}

/// The values of a record set in the Hetzner stub, each with its comment if it has one.
pub(crate) fn records(service: &Service, name: &str, rtype: &str) -> Vec<String> {
    let rrset = service.rrset(name, rtype);
    let shown = |record: HetznerRecord| match record.comment {
        Some(comment) => format!("{} ({comment})", record.value),
        None => record.value,
    };
    let records = rrset.into_iter().flat_map(|rrset| rrset.records);
    records.map(shown).collect()
}

/// The write requests since the request number `since`, each as its method and its path below the zone.
pub(crate) fn writes(bench: &Bench, since: usize) -> Vec<String> {
    let writes = bench.writes(since).into_iter();
    writes.map(|name| name.replace("/v1/zones/example.com/rrsets", "")).collect()
}
