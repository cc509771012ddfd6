//! Runs Hetzner's own client and the plugin against the same zone of the stub. That the client works with the stub
//! shows that the stub is realistic.

use portolan_plugin::{
    dns::{Error, Outcome},
    sets::same,
    testing::{set, update},
};
use portolan_vendors::{HetznerRrSet, bench::www, oracle};
use serde_json::{Value, json};

use crate::bench::{ZONE, bench, commented, records};

#[tokio::test(flavor = "multi_thread")]
async fn the_official_client_and_the_plugin_understand_each_other_in_one_zone() {
    let bench = bench().await;
    // Insert more sets than fit on one page of the client, which requests 50 items.
    for n in 0..120 {
        bench.vendor.insert(HetznerRrSet::new(&format!("n{n}"), "A", &["192.0.2.7"]));
    }
    bench.vendor.insert(commented("www", "A", &[("192.0.2.1", "first")]));

    let url = format!("{}/v1", bench.vendor.url());
    let saw = oracle::run("hetzner", &[&url, bench.vendor.token(), ZONE]);
    let saw: Value = serde_json::from_str(&saw).unwrap();
    assert_eq!(saw["zones"], json!([ZONE, "example.net", "copied.example"]));
    assert_eq!(saw["ids"].as_array().unwrap().len(), 123);
    assert_eq!(
        saw["www"],
        json!({
            "id": "www/A", "ttl": null, "labels": {}, "protected": false,
            "records": [["192.0.2.1", "first"]],
        })
    );
    assert_eq!(
        saw["made"],
        json!({
            "id": "made/TXT", "ttl": 300, "labels": {}, "protected": false,
            "records": [["\"b\"", "second"], ["\"c\"", ""]],
        })
    );
    assert_eq!(
        saw["refused"],
        json!({
            "twice": "uniqueness_error", "short ttl": "invalid_input", "upper case": "invalid_input",
            "no address": "invalid_input", "protected": "protected", "gone": "not_found",
            "copied": "incorrect_zone_mode", "token": "unauthorized",
        })
    );

    // The plugin reads what the client wrote, and preserves it.
    let mut made = set("made.example.com", "TXT", &["\"b\"", "\"c\""]);
    made.ttl = 300;
    assert!(same(&bench.only("made.example.com"), &made));
    let standing = bench.only("www.example.com");
    assert_eq!(standing.ttl, 120);
    let mut moved = www(&["192.0.2.2"]);
    moved.ttl = 120;
    let change = || vec![update(standing.clone(), moved.clone())];
    let results = bench.apply(change());
    assert!(matches!(results[0], Err(Error::Conflict(_))), "{results:?}");
    bench.vendor.edit("www", "A", |rrset| rrset.protected = false);
    assert_eq!(bench.apply(change()), [Ok(Outcome::Applied)]);
    assert_eq!(records(&bench.vendor, "www", "A"), ["192.0.2.2 (rack 1)"]);
    let labels = bench.vendor.rrset("www", "A").unwrap().labels;
    assert_eq!(labels["team"], "ops");
}
