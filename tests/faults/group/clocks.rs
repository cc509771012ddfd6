//! A wrong clock is reported, and leaves no trace in what the group records.

use std::time::{Duration, SystemTime, UNIX_EPOCH};

use portolan_tests::{Client, eventually};

/// Waits until a member reports its clock, and then has it record a change, if the other faults allow.
pub(crate) async fn is_noticed(client: &Client) {
    eventually("the wrong clock is a trouble", async || {
        let status = client.send("GET", "/api/v1/status", &[], "").await?.body;
        status.contains("clock-skew").then_some(()).ok_or(status)
    })
    .await;
    let _ = client.send("PUT", "/api/v1/dns/sites/clock", &[], "{}").await;
}

/// Checks that the timeline has its first entry, and only times from the life of the group.
pub(crate) async fn check_timeline(client: &Client, age: Duration) {
    let page = client.get("/api/v1/timeline?limit=1000").await.json();
    let (now, slack) =
        (SystemTime::now().duration_since(UNIX_EPOCH).unwrap(), Duration::from_secs(60));
    let entries = page["entries"].as_array().unwrap();
    assert!(entries.iter().any(|it| it["number"] == 1), "{page}");
    for entry in entries {
        assert!(
            (now - age - slack..now + slack)
                .contains(&Duration::from_millis(entry["at_ms"].as_u64().unwrap())),
            "{entry}"
        );
    }
}
