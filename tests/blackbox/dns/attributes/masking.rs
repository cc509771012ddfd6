//! A credential that is an ordinary word is masked in the vendor's answers, and the vendor's records stay whole.

use portolan_tests::FrontedPowerDns;

use super::*;
use crate::scene::portolan_says;

const WORD: &str = "admin";
const SECRET: &str = "a-secret-of-the-account";

/// The vendor's records, each as `NAME VALUE`.
fn held(vendor: &AliStub) -> Vec<String> {
    let mut all =
        Vec::from_iter(vendor.records().iter().map(|it| format!("{} {}", it.rr, it.value)));
    all.sort();
    all
}

impl Account<AliStub> {
    async fn has(&self, expected: &[&str]) {
        eventually(&format!("the vendor has {expected:?}"), async || {
            let all = held(&self.vendor);
            (all == expected).then_some(()).ok_or(format!("{all:?}"))
        })
        .await;
    }
}

impl<V: Vendor> Account<V> {
    /// Waits until the status says `words`, and names the credential.
    async fn blames(&self, credential: &str, words: &str) {
        self.run("dns sync").await.done();
        portolan_says(&self.group, "status --json", words).await;
        let status = self.run("status --json").await.stdout;
        assert!(status.contains(&format!("the credential `{credential}`")), "{status}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_record_whose_name_is_masked_is_created_once_and_other_names_still_fail_over() {
    let account = Account::at(AliStub::start(WORD, SECRET, &[ZONE]).await).await;
    for name in ["admin", "www"] {
        account.run(&format!("dns failover {name}.{ZONE} {SERVERS}")).await.done();
    }
    account.has(&["admin 192.0.2.1", "www 192.0.2.1"]).await;
    account.run("site drain home").await.done();
    account.blames("access-key-id", "cannot be read").await;
    account.has(&["admin 192.0.2.1", "www 192.0.2.2"]).await;

    account.vendor.accept_only("k7Qz0x", SECRET, "");
    let patch = json!({"credentials": {"access-key-id": "k7Qz0x"}}).to_string();
    let client = account.group.client(0);
    let headers = [("content-type", "application/merge-patch+json")];
    let reply =
        client.send("PATCH", "/api/v1/dns/providers/vendor", &headers, patch).await.unwrap();
    assert_eq!(reply.status, 200, "{}", reply.body);
    account.has(&["admin 192.0.2.2", "www 192.0.2.2"]).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_masked_value_is_neither_adopted_nor_published() {
    let vendor = AliStub::start(WORD, SECRET, &[ZONE]).await;
    vendor.insert(AliRecord::new("_dmarc", "TXT", "rua=mailto:admin@example.com"));
    vendor.insert(AliRecord::new("www", "A", "192.0.2.1"));
    let account = Account::at(vendor).await;
    let said = account.run(&format!("dns adopt {ZONE} _dmarc www")).await;
    let said = said.stdout + &said.stderr;
    assert!(said.contains("the credential `access-key-id`"), "{said}");
    let desired = account.run("export --json").await.done();
    assert!(!desired.contains("masked"), "{desired}");

    // What an earlier release has adopted is not published either.
    let stored =
        json!([{"name": "old", "type": "TXT", "ttl": 600, "values": ["\"[masked]@example.com\""]}]);
    want_accepted(&account.group.client(0), ZONE, stored).await;
    portolan_says(&account.group, "status --json", "set the real value").await;
    assert!(!held(&account.vendor).concat().contains("masked"));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_hidden_set_is_not_overwritten_and_a_masked_value_is_not_written_for_ever() {
    let mut vendor = FrontedPowerDns::start().await;
    vendor.server.change_key(WORD).await;
    let zone = vendor.zone().to_owned();
    let [hidden, mail] = ["admin", "mail"].map(|it| format!("{it}.{zone}"));
    vendor.server.replace(&hidden, "A", 600, &["192.0.2.7"]).await;
    let account = Account::at(vendor).await;
    let records = json!([
        {"name": "admin", "type": "A", "ttl": 600, "values": ["192.0.2.1"]},
        {"name": "mail", "type": "TXT", "ttl": 600, "values": ["\"ask admin\""]},
    ]);
    want_accepted(&account.group.client(0), &zone, records).await;
    eventually("the text is written", async || {
        account.vendor.server.record_set(&mail, "TXT").await.ok_or("it is missing")
    })
    .await;
    account.run("dns sync").await.done();
    let plan = account.run("dns preview").await.stdout;
    assert!(plan.contains("cannot be read") && plan.contains("cannot be checked"), "{plan}");
    assert!(!plan.contains("changed outside"), "{plan}");
    let left = account.vendor.server.record_set(&hidden, "A").await.unwrap();
    assert_eq!(left.values, ["192.0.2.7"]);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_masked_comment_blocks_no_failover_and_stays_as_it_is() {
    let account = cloudflare_with_token(WORD, &[proxied(WWW, "A", "192.0.2.1", "ask admin")]).await;
    account.run(&format!("dns failover {WWW} {SERVERS}")).await.done();
    account.run("site drain home").await.done();
    account.has(&["192.0.2.2 true ask admin team:web"]).await;
    account.run("site set spare --ipv4 192.0.2.2,192.0.2.3").await.done();
    account.has(&["192.0.2.2 true ask admin team:web", "192.0.2.3 true"]).await;
    let desired = account.run("export --json").await.done();
    assert!(!desired.contains("masked"), "{desired}");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_harmless_echo_stops_only_the_creation_of_what_was_written_and_is_missing() {
    // Each answer has this key, and the plugin does not read it.
    let account = cloudflare_with_token("messages", &[]).await;
    account.vendor.refuse_next(429, 10429);
    account.run(&format!("dns record set {ZONE} www A 192.0.2.1")).await.done();
    account.has(&["192.0.2.1 false"]).await;
    account.run(&format!("dns record set {ZONE} www A 192.0.2.2")).await.done();
    account.has(&["192.0.2.2 false"]).await;
    account.run("dns sync --wait").await.done();

    let record = account.vendor.records().remove(0);
    account.vendor.remove(&record.id);
    account.blames("api-token", "add it there again").await;
    account.has(&[]).await;
    account.vendor.insert(record);
    account.run("dns sync --wait").await.done();
}

#[tokio::test(flavor = "multi_thread")]
async fn only_who_supplies_a_credential_learns_that_it_occurs_in_the_binding() {
    let account = cloudflare(&[]).await;
    let home = tempfile::tempdir().unwrap();
    let file = |name: &str, text: &str| {
        let path = home.path().join(name);
        std::fs::write(&path, text).unwrap();
        path.display().to_string()
    };
    let is_warned = async |line: &str| {
        let ran = account.run(line).await;
        assert_eq!(ran.code, Some(0), "{line}: {}", ran.stderr);
        (ran.stdout + &ran.stderr).contains("the credential `api-token` also occurs")
    };
    let set = "dns provider set vendor";
    for (token, warns) in [("k7Qz0x", false), ("example", true)] {
        let supply = format!("{set} --credential-file api-token={}", file("token", token));
        assert_eq!(is_warned(&supply).await, warns, "{token}");
    }
    assert!(!is_warned(&format!("{set} --calls-per-second 3")).await);

    let mut state = json!({"providers": account.run("export --json").await.json()["providers"]});
    state["providers"]["vendor"]["calls_per_second"] = json!(4);
    assert!(!is_warned(&format!("apply --yes {}", file("kept.json", &state.to_string()))).await);
    state["providers"]["vendor"]["credentials"] =
        json!({"api-token": {"file": file("token", "example.com")}});
    assert!(is_warned(&format!("apply --yes {}", file("given.json", &state.to_string()))).await);
}
