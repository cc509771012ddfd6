//! Faults that users cause: they hang up, and they fill the store.

use std::time::Duration;

use portolan_tests::{Client, Rng, eventually};
use serde_json::json;
use tokio::time::timeout;

/// What the members may hold.
pub(crate) const STORE_BYTES: usize = 2 << 20;
const FILLER: &str = "/api/v1/kv/filler";

/// Sends a request, and hangs up after so many milliseconds.
async fn hang_up(client: &Client, method: &str, path: &str, body: String, after_ms: u64) {
    let request = client.send(method, path, &[], body);
    let _ = timeout(Duration::from_millis(after_ms), request).await;
}

/// Writes a value that takes a slow link some seconds, and does not wait for that.
pub(crate) async fn write_much(client: &Client) {
    hang_up(client, "PUT", "/api/v1/kv/large", "v".repeat(300_000), 300).await;
}

/// Takes a member's vote away and gives it back, a few times, and hangs up in the middle of each change.
pub(crate) async fn leave_changes_half_done(clients: &[Client], id: u64, rng: &mut Rng) {
    for verb in ["demote", "promote", "demote", "promote", "demote"] {
        let client = &clients[rng.below(clients.len() as u64) as usize];
        let path = format!("/api/v1/members/{id}/{verb}");
        hang_up(client, "POST", &path, String::new(), 40 + rng.below(120)).await;
    }
}

/// Writes until even a short value is refused, and checks that the daemon's own changes go on.
pub(crate) async fn fill_store(client: &Client) {
    let mut number = 0;
    for bytes in [STORE_BYTES / 16, STORE_BYTES / 512, 64] {
        eventually("the store is full", async || {
            number += 1;
            let path = format!("{FILLER}/{number}");
            let reply = client.send("PUT", &path, &[], "v".repeat(bytes)).await?;
            (reply.status == 507).then_some(()).ok_or(reply.body)
        })
        .await;
    }
    for method in ["PUT", "DELETE"] {
        eventually("a site is changed in a full store", async || {
            let body = json!({}).to_string();
            let reply = client.send(method, "/api/v1/dns/sites/full", &[], body).await?;
            let is_done = reply.status < 300 || method == "DELETE" && reply.status == 404;
            is_done.then_some(()).ok_or(reply.body)
        })
        .await;
    }
}

/// Deletes what [`fill_store`] has written.
pub(crate) async fn make_room(client: &Client) {
    eventually("the filler is deleted", async || {
        for key in client.read_all().await?.keys() {
            if let Some(rest) = key.strip_prefix("filler") {
                let reply = client.send("DELETE", &format!("{FILLER}{rest}"), &[], "").await?;
                (reply.status < 300).then_some(()).ok_or(reply.body)?;
            }
        }
        Ok::<(), String>(())
    })
    .await;
}
