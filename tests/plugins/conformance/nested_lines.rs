//! Among nested networks, the longest prefix decides a client's line, as it does at the embedded server.

use portolan_dns::Outcome;
use portolan_dns::fixtures::{set, zone};
use portolan_dns::suite::Bench;
use portolan_tests::{FrontedPowerDns, PowerDns, dig_from};
use portolan_vendors::Binding;
use serde_json::json;

use crate::account::plugin;

#[tokio::test(flavor = "multi_thread")]
async fn powerdns_answers_by_the_longest_prefix() {
    let server = PowerDns::start("example.com").await;
    let url = format!("http://{}", server.api_address());
    // Lines are nested in both alphabetical orders, and one is nested in itself. `idle` gets no set.
    let lines = json!({
        "CT": ["198.18.0.0/16", "198.18.1.128/25", "2001:db8:1:1::/64"],
        "CU": ["198.18.1.0/24", "198.18.1.0/26", "2001:db8::/32"],
        "idle": ["198.18.2.0/24"],
    });
    let provider = plugin(&FrontedPowerDns::start().await).await.bind(Binding {
        settings: json!({ "url": url, "lines": lines }),
        ..Binding::at(&url, "powerdns", &[("api-key", server.key())])
    });
    let zone = zone();
    let bench = Bench::new(&*provider, &zone).await;
    let (default, telecom, unicom) = ("192.0.2.1", "192.0.2.2", "192.0.2.3");
    for (key, address) in [("www A", default), ("www A CT", telecom), ("www A CU", unicom)] {
        let wanted = set(key, &[address]);
        assert_eq!(bench.change(None, Some(&wanted)).await, Ok(Outcome::Applied));
        assert_eq!(bench.existing(&wanted.key).await.data, wanted.data);
    }
    for (client, address) in [
        ("198.18.0.1/32", telecom),
        ("198.18.1.1/32", unicom),
        ("198.18.1.127/32", unicom),
        ("198.18.1.128/25", telecom),
        ("198.18.2.0/24", default),
        ("198.18.3.0/24", telecom),
        ("198.19.0.0/24", default),
        ("2001:db8:1::/64", unicom),
        ("2001:db8:1:1::/64", telecom),
    ] {
        let answer = dig_from(server.dns_address(), client, "www.example.com", "A");
        assert_eq!(answer, [address], "{client}");
    }
}
