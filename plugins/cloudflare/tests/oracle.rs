//! Checks that the vendor's own client works with the stub, and that the provider reads what that client wrote.

use portolan_plugin::{
    dns::Outcome,
    sets::same,
    testing::{set, update},
};
use portolan_vendors::{CloudflareRecord, Vendor, bench::address, oracle};

use crate::bench::{ZONE, bench};

#[tokio::test(flavor = "multi_thread")]
async fn official_client_works_with_the_stub_and_its_records_are_read() {
    let bench = bench().await;
    bench.vendor.insert(CloudflareRecord {
        proxied: true,
        ..CloudflareRecord::new("proxied.example.com", "A", "192.0.2.7")
    });
    let url = format!("{}/client/v4", bench.vendor.url());
    let binding = bench.vendor.binding();
    oracle::run("cloudflare", &[&url, &binding.credentials["api-token"], ZONE]);

    let sets = bench.read(None);
    let expected = [
        set("_sip._tcp.example.com", "SRV", &["1 2 5060 sip.example.com"]),
        set("example.com", "CAA", &["0 issue \"ca.example\""]),
        set("example.com", "MX", &["10 mail.example.com"]),
        set("example.com", "TXT", &["\"v=spf1 -all\""]),
        address("proxied.example.com", "192.0.2.7"),
        address("witness.example.com", "192.0.2.4"),
    ];
    let ttls = [600, 600, 600, 1, 1, 600];
    assert_eq!(sets.len(), expected.len());
    for ((found, mut wanted), ttl) in sets.iter().zip(expected).zip(ttls) {
        wanted.ttl = ttl;
        assert_eq!(found.key, wanted.key);
        assert!(same(found, &wanted), "{found:?} is not {wanted:?}");
    }

    let mut moved = sets[5].clone();
    moved.values[0].content = "192.0.2.5".to_owned();
    let results = bench.apply(vec![update(sets[5].clone(), moved)]);
    assert_eq!(results, [Ok(Outcome::Applied)]);
}
