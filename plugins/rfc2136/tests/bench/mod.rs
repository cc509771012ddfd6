//! The test bench: the provider connected to a real DNS server.

use portolan_rfc2136::Rfc2136;
use portolan_tests::NameServer;

pub(crate) const ZONE: &str = "example.com";

pub(crate) type Bench = portolan_vendors::bench::Bench<NameServer, Rfc2136>;

pub(crate) async fn bind() -> Bench {
    Bench::new(NameServer::bind().await)
}

pub(crate) async fn knot() -> Bench {
    Bench::new(NameServer::knot().await)
}

pub(crate) async fn powerdns() -> Bench {
    Bench::new(NameServer::powerdns().await)
}

/// What `dig` finds under a name relative to the zone: TTL, type and content, sorted.
pub(crate) fn shown(bench: &Bench, name: &str) -> Vec<String> {
    bench.vendor.shown_at(&format!("{name}.{ZONE}"))
}
