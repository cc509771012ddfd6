//! Tests the stored documents of a site that has a host name as its address. Feature level 2 introduced their format,
//! and every later release must read it.

use portolan_consensus::documents::{decode, encode};
use portolan_lines::Site;
use portolan_steering_store::DetectedAddresses;
use portolan_types::Document;
use serde_json::{Value, json};

fn assert_kept<D: Document>(document: &Value) {
    let stored = json!({"version": 1, "written_by": "0.1.0", "document": document});
    let read: D = decode("key", stored.to_string().as_bytes()).unwrap();
    let written: Value = serde_json::from_slice(&encode(&read)).unwrap();
    assert_eq!(written["document"], *document);
}

#[test]
fn a_host_and_its_addresses_are_read_and_written_again() {
    let host = json!({"name": "edge.cdn.test", "flatten": true, "allow_private": true});
    assert_kept::<Site>(
        &json!({"code": "cdn", "lines": [], "fallback": 200, "addresses": {}, "host": host}),
    );
    let known = json!({"addresses": ["192.0.2.9"], "since_ms": 1, "checked_ms": 2});
    assert_kept::<DetectedAddresses>(&json!({"known": {"ipv4": known}, "host": "edge.cdn.test"}));
}
