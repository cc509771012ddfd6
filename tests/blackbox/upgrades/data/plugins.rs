//! Components in the data directory: one that an operator has installed, and an included one that is in use.

use std::fs;
use std::path::Path;

use portolan_tests::{Client, eventually, files};
use serde_json::json;

use super::dns::NOBODY;
use super::done;
use crate::plugin_trust::changed;

/// Installs the notifier `pager` for a webhook, and binds `digitalocean`. Returns the digests of both.
pub(super) async fn install(client: &Client) -> Vec<String> {
    let pager = changed("telegram", "1.0.0", |it| it["name"] = json!("pager"));
    eventually("the plugin is installed", async || {
        let reply = client.send("PUT", "/api/v1/plugins/pager", &[], pager.clone()).await?;
        (reply.status == 200).then_some(()).ok_or(reply.body)
    })
    .await;
    let webhook = json!({
        "plugin": "pager", "hosts": [NOBODY], "kinds": ["backup-failed"],
        "settings": {"endpoint": NOBODY, "chat_id": "1"}, "credentials": {"token": "a-token"},
    });
    done(client, "PUT", "webhooks/pager", webhook).await;
    let provider = json!({
        "plugin": "digitalocean", "zones": ["ocean.test"], "hosts": [NOBODY],
        "settings": {"endpoint": NOBODY}, "credentials": {"token": "a-token"},
        "verify": {"enabled": false},
    });
    done(client, "PUT", "dns/providers/ocean", provider).await;
    let mut digests = Vec::new();
    for name in ["pager", "digitalocean"] {
        let plugin = client.get(&format!("/api/v1/plugins/{name}")).await.json();
        digests.push(plugin["digest"].as_str().unwrap().to_owned());
    }
    digests
}

/// Deletes the other components, which would be most of the archive.
pub(super) fn keep_only(data: &Path, digests: &[String]) {
    let is_kept = |file: &Path| {
        digests.iter().any(|digest| file == data.join(format!("plugins/{digest}.wasm")))
    };
    let (kept, others): (Vec<_>, Vec<_>) =
        files(&data.join("plugins")).into_iter().partition(|file| is_kept(file));
    assert_eq!(kept.len(), digests.len(), "{others:?}");
    others.iter().for_each(|file| fs::remove_file(file).unwrap());
}
