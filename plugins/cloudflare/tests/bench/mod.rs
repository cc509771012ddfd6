//! The test bench: the provider connected to a stub of the service.

use portolan_cloudflare::Cloudflare;
use portolan_vendors::CloudflareStub;

pub(crate) const ZONE: &str = "example.com";

pub(crate) type Bench = portolan_vendors::bench::Bench<CloudflareStub, Cloudflare>;

pub(crate) async fn bench() -> Bench {
    bench_with(&[ZONE, "example.net"]).await
}

pub(crate) async fn bench_with(zones: &[&str]) -> Bench {
    Bench::new(CloudflareStub::start("token-of-a-test", zones).await)
}

/// The number of batch requests since the request number `since`. Asserts that there were no other writes.
pub(crate) fn batches(bench: &Bench, since: usize) -> usize {
    let writes = bench.writes(since);
    assert!(writes.iter().all(|name| name == "batch"), "{writes:?}");
    writes.len()
}
