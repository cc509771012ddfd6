//! What a user has set at the vendor survives, judged by the records of the vendor's stand-in.

mod files;
mod masking;
mod refused;
mod vendors_ways;
mod watching;
mod whole_name;

use portolan_tests::{Cluster, Setup, compiled_plugins, eventually};
use portolan_vendors::{AliRecord, AliStub, Binding, CloudflareRecord, CloudflareStub, Vendor};
use serde_json::{Value, json};

use super::{CONFIG, bind, in_sync, want_accepted};
use crate::access::{Ran, ran};

const ZONE: &str = "example.com";
const WWW: &str = "www.example.com";
/// Nothing probes these addresses.
const SERVERS: &str = "home=192.0.2.1 spare=192.0.2.2 --no-check";

/// One member with the zone at a vendor.
struct Account<V> {
    group: Cluster,
    vendor: V,
}

impl<V: Vendor> Account<V> {
    async fn at(vendor: V) -> Self {
        compiled_plugins();
        let group = Cluster::start_with(Setup {
            config: CONFIG.into(),
            members: Some(1),
            ..Setup::default()
        })
        .await;
        let account = Self { group, vendor };
        account.verify_with(json!({"enabled": false})).await;
        account
    }

    async fn verify_with(&self, verify: Value) {
        let Binding { plugin, settings, credentials, hosts } = self.vendor.binding();
        let binding = json!({"plugin": plugin, "settings": settings, "credentials": credentials, "hosts": hosts,
            "zones": [self.vendor.zone()], "verify": verify});
        bind(&self.group.client(0), "vendor", &binding).await;
    }

    async fn run(&self, line: &str) -> Ran {
        ran(line, &[("PORTOLAN_SERVER", self.group.client(0).address())]).await
    }

    async fn shows(&self, words: &str) {
        eventually(&format!("the records show {words}"), async || {
            let shown = self.run(&format!("dns record list {ZONE}")).await.done();
            shown.contains(words).then_some(()).ok_or(shown)
        })
        .await;
    }
}

async fn cloudflare(records: &[CloudflareRecord]) -> Account<CloudflareStub> {
    cloudflare_with_token("cf-token", records).await
}

async fn cloudflare_with_token(
    token: &str,
    records: &[CloudflareRecord],
) -> Account<CloudflareStub> {
    let vendor = CloudflareStub::start(token, &[ZONE]).await;
    vendor.set_plan(ZONE, "pro");
    records.iter().for_each(|it| drop(vendor.insert(it.clone())));
    Account::at(vendor).await
}

fn proxied(name: &str, rtype: &str, content: &str, comment: &str) -> CloudflareRecord {
    CloudflareRecord {
        proxied: true,
        comment: Some(comment.into()),
        tags: vec!["team:web".into()],
        ..CloudflareRecord::new(name, rtype, content)
    }
}

impl Account<CloudflareStub> {
    /// Waits for these records, each as `CONTENT PROXIED COMMENT TAGS`.
    async fn has(&self, expected: &[&str]) {
        eventually(&format!("the vendor has {expected:?}"), async || {
            let text = |it: CloudflareRecord| {
                format!(
                    "{} {} {} {}",
                    it.content,
                    it.proxied,
                    it.comment.unwrap_or_default(),
                    it.tags.join(",")
                )
                .trim()
                .to_owned()
            };
            let mut all = Vec::from_iter(self.vendor.records().into_iter().map(text));
            all.sort();
            (all == expected).then_some(()).ok_or(format!("{all:?}"))
        })
        .await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn each_record_returns_as_it_was_after_a_pause_a_deletion_at_the_vendor_and_a_revert() {
    const BOTH: &[&str] = &["192.0.2.1 true rack 7 team:web", "192.0.2.2 true rack 8 team:web"];
    let account = cloudflare(&[
        proxied(WWW, "A", "192.0.2.1", "rack 7"),
        proxied(WWW, "A", "192.0.2.2", "rack 8"),
    ])
    .await;
    account.run(&format!("dns adopt {ZONE} www")).await.done();
    for (value, left) in [("", &[][..]), (" 192.0.2.2", &BOTH[..1])] {
        account.run(&format!("dns record pause {ZONE} www A{value}")).await.done();
        account.has(left).await;
        account.run(&format!("dns record resume {ZONE} www A")).await.done();
        account.has(BOTH).await;
    }
    account.vendor.records().iter().for_each(|it| account.vendor.remove(&it.id));
    account.has(BOTH).await;

    account.run(&format!("dns record delete {ZONE} www A")).await.done();
    account.has(&[]).await;
    account.run(&format!("dns zone revert {ZONE} --last --yes")).await.done();
    account.has(BOTH).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn the_proxy_flag_and_vendor_edits_survive_switches_between_cname_and_addresses() {
    let account = cloudflare(&[proxied(WWW, "CNAME", "cdn.example.net", "shop")]).await;
    let said = account.run(&format!("dns failover {WWW} {SERVERS} --replace")).await.done();
    assert!(said.contains("the provider's proxy"), "{said}");
    account.has(&["192.0.2.1 true shop team:web"]).await;

    account.vendor.edit(&account.vendor.records()[0].id, |it| it.comment = Some("store".into()));
    account.shows("comment=store").await;
    account.run("site drain home").await.done();
    account.has(&["192.0.2.2 true store team:web"]).await;
    let mut services = account.run("export --json").await.json()["services"].take();
    assert_eq!(services[WWW]["attributes"]["proxied"].take(), true, "{services}");
    let file = tempfile::NamedTempFile::with_suffix(".json").unwrap();
    std::fs::write(&file, json!({"services": services}).to_string()).unwrap();
    let diff = account.run(&format!("diff {} --json", file.path().display())).await.json();
    assert_eq!(diff["changes"], json!([]), "`null` leaves the proxy to the vendor");
    account.run("dns service delete www.example.com").await.done();
    account.has(&[]).await;
    account.run(&format!("dns record set {ZONE} www CNAME cdn.example.net")).await.done();
    account.has(&["cdn.example.net true store team:web"]).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn attributes_are_imported_set_exported_and_applied_and_one_that_is_left_out_stays() {
    let (account, home) = (cloudflare(&[]).await, tempfile::tempdir().unwrap());
    let file = |name: &str, text: &str| {
        std::fs::write(home.path().join(name), text).unwrap();
        home.path().join(name).display().to_string()
    };
    let zone = file("zone", "www.example.com. 1 IN A 192.0.2.1 ; shop cf_tags=cf-proxied:true\n");
    account.run(&format!("dns zone import {ZONE} {zone}")).await.done();
    account.has(&["192.0.2.1 true shop"]).await;
    let set =
        async |words: &str| account.run(&format!("dns record set {ZONE} www A {words}")).await;
    for (wrong, reason) in
        [("proxid=true", "they have comment, "), ("proxied=yes", "true or false")]
    {
        let refusal = set(&format!("--attribute {wrong}")).await.refused();
        assert!(refusal.contains(reason), "{refusal}");
    }
    set("192.0.2.2 --attribute tags=b:2,a:1 --attribute comment=null").await.done();
    account.has(&["192.0.2.2 true shop a:1,b:2"]).await;
    account.vendor.edit(&account.vendor.records()[0].id, |it| {
        (it.proxied, it.comment) = (false, Some("store".into()))
    });
    account.has(&["192.0.2.2 true store a:1,b:2"]).await;
    account.shows("comment=store").await;

    let mut state = account.run("export --json").await.json();
    let record = &mut state["zones"][ZONE]["records"][0];
    assert_eq!(
        record["attributes"],
        json!({"comment": "store", "proxied": true, "tags": ["a:1", "b:2"]})
    );
    record["attributes"] = json!({"proxied": false, "comment": null});
    let state = file("state.json", &json!({"zones": state["zones"]}).to_string());
    account.run(&format!("apply {state} --yes")).await.done();
    account.has(&["192.0.2.2 false store a:1,b:2"]).await;
    in_sync(&account.group.client(0), ZONE).await;
    assert_eq!(account.vendor.records()[0].ttl, 300);
    assert_eq!(account.run(&format!("diff {state} --json")).await.json()["changes"], json!([]));
}

#[tokio::test(flavor = "multi_thread")]
async fn the_automatic_ttl_counts_as_five_minutes() {
    let account = cloudflare(&[]).await;
    let said = account.run(&format!("dns failover {WWW} {SERVERS} --ttl 1")).await.done();
    assert!(said.contains("applies a TTL of 300 s"), "{said}");
    account.has(&["192.0.2.1 false"]).await;
    let forecast = account.run("site evacuate home --json").await.stdout;
    assert!(forecast.contains("\"ttl_ms\": 300000"), "{forecast}");
}

#[tokio::test(flavor = "multi_thread")]
async fn alibabas_remark_returns_with_its_record_although_the_first_attempt_fails() {
    let vendor = AliStub::start("LTAI-test", "secret", &[ZONE]).await;
    let id = vendor.insert(AliRecord {
        remark: Some("官网".into()),
        ..AliRecord::new("www", "A", "192.0.2.1")
    });
    let account = Account::at(vendor).await;
    account.run(&format!("dns adopt {ZONE} www")).await.done();
    account.shows("remark=官网").await;
    account.vendor.fail_next("UpdateDomainRecordRemark", 503, "ServiceUnavailable");
    account.vendor.remove(&id);
    eventually("the remark is back", async || {
        let remarks = account.vendor.extras(WWW).await;
        (remarks == "官网").then_some(()).ok_or(remarks)
    })
    .await;
}

/// A second group plays Cloudflare's name servers, which answer with an address of the proxy.
#[tokio::test(flavor = "multi_thread")]
async fn the_address_of_the_proxy_is_a_right_answer_only_for_a_proxied_name() {
    let edge = Cluster::start_with(Setup { members: Some(1), dns: true, ..Setup::default() }).await;
    bind(&edge.client(0), "own", &json!({"plugin": "local", "zones": [ZONE]})).await;
    let records = json!([{"name": "www", "type": "A", "ttl": 300, "values": ["198.51.100.7"]}]);
    want_accepted(&edge.client(0), ZONE, records).await;
    in_sync(&edge.client(0), ZONE).await;
    let account = cloudflare(&[proxied(WWW, "A", "192.0.2.1", "shop")]).await;
    account.run(&format!("dns failover {WWW} {SERVERS}")).await.done();
    account.verify_with(json!({"servers": [edge.members[0].dns_address()]})).await;
    let verified = account.run(&format!("dns verify {WWW}")).await.done();
    assert!(verified.contains("198.51.100.7"), "{verified}");

    account.vendor.edit(&account.vendor.records()[0].id, |it| it.proxied = false);
    eventually("the same answer is wrong", async || {
        let ran = account.run(&format!("dns verify {WWW}")).await;
        (ran.code != Some(0) && ran.stdout.contains("198.51.100.7")).then_some(()).ok_or(ran.stdout)
    })
    .await;
}
