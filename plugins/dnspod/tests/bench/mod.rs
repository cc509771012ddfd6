//! The test bench: the provider connected to a stub of the service.

use portolan_dnspod::Dnspod;
use portolan_vendors::{DnspodStub, bench::Bench};

pub(crate) const ZONE: &str = "example.com";

pub(crate) async fn bench() -> Bench<DnspodStub, Dnspod> {
    bench_with(&[ZONE, "example.net"]).await
}

pub(crate) async fn bench_with(zones: &[&str]) -> Bench<DnspodStub, Dnspod> {
    Bench::new(DnspodStub::start("AKID-test", "test-secret", zones).await)
}
