//! Tests that JSON from Go programs is read correctly.

use serde_json::{Value, json};

use crate::wire::{ClusterInfo, Timestamp};

/// How a Go program writes a time that was never set.
const ZERO_TIME: &str = "0001-01-01T00:00:00Z";

fn read(basic: Value) -> ClusterInfo {
    serde_json::from_value(basic).unwrap()
}

#[test]
fn zero_values_and_null_lists_are_read_and_times_keep_their_offset() {
    let zero = read(json!({
        "apiPort": 0, "nodeName": "", "nodeCode": "", "nodeAddress": "", "workMode": "",
        "cocoaSecret": "", "reverseProxy": false, "otherCocoaSyncer": null,
        "cocoaManagedService": null, "cloudPlatformInfo": null, "timeout": 0,
        "DataBaseType": "", "Dsn": "", "createdAt": ZERO_TIME, "updatedAt": ZERO_TIME,
        "configImported": false,
    }));
    assert!(zero.other_cocoa_syncer.is_none());
    assert_eq!(zero.created_at, Timestamp::default());
    assert_eq!(zero.created_at.to_string(), "0001-01-01T00:00:00+00:00");
    assert!(read(json!({})).cloud_platform_info.is_none(), "all may be left out");

    let time = "2023-09-18T22:54:22.076556800+08:00";
    let parsed: Timestamp = serde_json::from_value(json!(time)).unwrap();
    assert_eq!(parsed.to_string(), time);
    let error = serde_json::from_value::<Timestamp>(json!("2023-09-18 22:54")).unwrap_err();
    assert!(error.to_string().contains("RFC 3339"), "{error}");
}
