//! A zone that Portolan only watches, judged by the requests that the vendor gets.

use portolan_types::TroubleKind::ChangeFailed;
use tokio::net::TcpListener;

use super::*;
use crate::backup::staging_copy;
use crate::remedies::Remedy;
use crate::scene::{portolan, portolan_says};

impl Account<CloudflareStub> {
    fn writes(&self) -> usize {
        self.vendor.front().seen().iter().filter(|it| it.is_write).count()
    }

    async fn tells(&self, words: &str) {
        eventually(&format!("an event says {words:?}"), async || {
            let events = self.run("timeline --json").await.done();
            events.contains(words).then_some(()).ok_or(events)
        })
        .await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_watched_name_is_compared_with_what_others_do_and_moves_only_after_the_takeover() {
    let account =
        cloudflare(&[CloudflareRecord { ttl: 60, ..CloudflareRecord::new(WWW, "A", "192.0.2.1") }])
            .await;
    let said = account.run(&format!("dns failover {WWW} {SERVERS} --mode watch")).await.done();
    assert!(said.contains("only watched"), "{said}");
    for line in ["site evacuate home", "dns provider test vendor", "dns sync example.com", "status"]
    {
        let Ran { stdout, stderr, .. } = account.run(line).await;
        assert!(format!("{stdout}{stderr}").contains("only watches"), "{line}: {stdout}{stderr}");
    }
    account.run("site drain home").await.done();
    account.tells("Portolan would have changed").await;
    account.run("dns sync --wait").await.done();
    account.run("site resume home").await.done();
    account.tells("needs no change any more").await;

    let id = &account.vendor.records()[0].id;
    account.vendor.edit(id, |it| it.content = "192.0.2.8".into());
    account.tells("192.0.2.8").await;
    account.vendor.edit(id, |it| it.content = "192.0.2.9".into());
    account.tells("somebody else has set").await;
    let preview = account.run("dns preview").await.done();
    assert!(preview.contains("192.0.2.9") && preview.contains("192.0.2.1"), "{preview}");
    assert_eq!(account.writes(), 0);

    account.run(&format!("dns zone set {ZONE} --mode manage")).await.done();
    account.has(&["192.0.2.1 false"]).await;
    assert_ne!(account.writes(), 0);
    let refusal = account.run(&format!("dns failover shop.{ZONE} {SERVERS} --mode watch")).await;
    assert!(refusal.stderr.contains("the mode of all records"), "{}", refusal.stderr);
    assert_ne!(account.run("dns zone set exmaple.com --mode watch").await.code, Some(0));
}

#[tokio::test(flavor = "multi_thread")]
async fn apply_sets_watch_mode_before_records_and_keeps_the_mode_if_omitted() {
    let account = cloudflare(&[]).await;
    let file = tempfile::NamedTempFile::with_suffix(".json").unwrap();
    let apply = async |mut zone: Value, address: &str| {
        zone["records"] = json!([{"name": "www", "type": "A", "ttl": 60, "values": [address]}]);
        std::fs::write(&file, json!({"zones": {ZONE: zone}}).to_string()).unwrap();
        account.run(&format!("apply {}", file.path().display())).await.done();
    };
    for (zone, address) in
        [(json!({"mode": "watch"}), "192.0.2.1"), (json!({"dnssec": false}), "192.0.2.2")]
    {
        apply(zone, address).await;
        account.tells(address).await;
    }
    assert_eq!(account.run("export --json").await.json()["zones"][ZONE]["mode"], "watch");
    assert_eq!(account.writes(), 0);
    apply(json!({"mode": "manage"}), "192.0.2.3").await;
    account.has(&["192.0.2.3 false"]).await;
    assert_eq!(account.writes(), 1);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_name_whose_trial_has_ended_outlasts_a_later_takeover() {
    let account = cloudflare(&[CloudflareRecord::new(WWW, "A", "192.0.2.1")]).await;
    account.run(&format!("dns failover {WWW} {SERVERS} --mode watch")).await.done();
    let said = account.run(&format!("dns service delete {WWW}")).await.done();
    assert!(said.contains("stay at the provider"), "{said}");
    account.run(&format!("dns record set {ZONE} mail A 192.0.2.7")).await.done();
    account.tells("192.0.2.7").await;
    account.run(&format!("dns zone set {ZONE} --mode manage")).await.done();
    account.run("dns sync --wait").await.done();
    account.has(&["192.0.2.1 false", "192.0.2.7 false"]).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_pause_in_a_watched_zone_is_carried_out_by_the_takeover_and_a_deletion_is_not() {
    let account = cloudflare(&[]).await;
    for line in ["www A 192.0.2.1", "mail A 192.0.2.2"] {
        account.run(&format!("dns record set {ZONE} {line}")).await.done();
    }
    account.has(&["192.0.2.1 false", "192.0.2.2 false"]).await;
    account.run(&format!("dns zone set {ZONE} --mode watch")).await.done();
    account.run(&format!("dns record delete {ZONE} mail A")).await.done();
    account.run(&format!("dns record pause {ZONE} www A")).await.done();
    account.tells("to nothing").await;
    account.run(&format!("dns zone set {ZONE} --mode manage")).await.done();
    account.has(&["192.0.2.2 false"]).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_watched_name_is_down_until_somebody_else_moves_it_and_its_incident_compares() {
    let home = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let port = home.local_addr().unwrap().port();
    let _spare = TcpListener::bind(("127.0.0.2", port)).await.unwrap();
    let record = CloudflareRecord { ttl: 60, ..CloudflareRecord::new(WWW, "A", "127.0.0.1") };
    let account = cloudflare(&[record]).await;
    let servers = format!("home=127.0.0.1 spare=127.0.0.2 --check-tcp {port}");
    account.run(&format!("dns failover {WWW} {servers} --mode watch")).await.done();
    portolan_says(&account.group, "availability --kind service", "up, only watched").await;
    drop(home);
    portolan_says(&account.group, "incident show 1 --json", "would have changed").await;
    portolan_says(&account.group, "availability --kind service", "down, only watched").await;
    account.vendor.edit(&account.vendor.records()[0].id, |it| it.content = "127.0.0.2".into());
    portolan_says(&account.group, "incident show 1 --json", "somebody else has set").await;
    assert_eq!(account.writes(), 0);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_watched_name_is_judged_by_the_server_that_the_vendor_leads_to() {
    let home = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let port = home.local_addr().unwrap().port();
    let spare = TcpListener::bind(("127.0.0.2", port)).await.unwrap();
    let record = CloudflareRecord { ttl: 60, ..CloudflareRecord::new(WWW, "A", "127.0.0.2") };
    let account = cloudflare(&[record]).await;
    let servers = format!("home=127.0.0.1 spare=127.0.0.2 --check-tcp {port}");
    account.run(&format!("dns failover {WWW} {servers} --mode watch")).await.done();
    portolan_says(&account.group, "availability --kind service", "up, only watched").await;
    drop(home);
    portolan_says(&account.group, "incident show 1 --json", "lost a spare server").await;
    let said = portolan(&account.group, "availability --kind service").await;
    assert!(said.contains("up, only watched"), "{said}");

    let _home = TcpListener::bind(("127.0.0.1", port)).await.unwrap();
    drop(spare);
    portolan_says(&account.group, "incident list --json", "Portolan only watches the zone").await;
    portolan_says(&account.group, "availability --kind service", "down, only watched").await;
}

/// Production, which has changed a record since its backup, and the group that was restored from that.
async fn with_staging(mode: &str) -> (Account<CloudflareStub>, Cluster) {
    let account = cloudflare(&[]).await;
    account.run(&format!("dns record set {ZONE} www A 192.0.2.1")).await.done();
    account.run("dns sync --wait").await.done();
    let setup = Setup { config: CONFIG.into(), ..Setup::default() };
    let staging = staging_copy(&account.group, setup, mode).await;
    account.run(&format!("dns record set {ZONE} www A 192.0.2.2")).await.done();
    portolan_says(&staging, "timeline --json", "would have changed").await;
    account.has(&["192.0.2.2 false"]).await;
    (account, staging)
}

#[tokio::test(flavor = "multi_thread")]
async fn a_group_that_was_restored_for_watching_writes_nothing() {
    let (account, staging) = with_staging("watch").await;
    assert_eq!(account.writes(), 2);
    assert!(!staging.client(0).get("/api/v1/status").await.body.contains("(yielded)"));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_restored_group_yields_a_contested_zone_until_an_operator_decides() {
    let (mut account, staging) = with_staging("manage").await;
    assert_eq!(account.writes(), 6, "each group has repaired the record twice");
    portolan_says(&staging, "status --json", "(yielded)").await;
    account.group.kill9_all();
    Remedy::of(ChangeFailed, &staging.members[0], "--mode manage").await.works().await;
    account.has(&["192.0.2.1 false"]).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn the_mode_of_the_group_reaches_its_zones_and_a_takeover_deletes_nothing() {
    let account = cloudflare(&[]).await;
    account.run(&format!("dns record set {ZONE} mail A 192.0.2.2")).await.done();
    account.has(&["192.0.2.2 false"]).await;
    account.run("group set --mode watch").await.done();
    account.run(&format!("dns record set {ZONE} www A 192.0.2.1")).await.done();
    let preview = account.run("group preview").await.done();
    assert!(preview.contains("192.0.2.1"), "{preview}");
    assert_eq!(account.writes(), 1);
    account.run(&format!("dns record delete {ZONE} mail A")).await.done();
    account.run("group set --mode manage").await.done();
    account.run("dns sync --wait").await.done();
    account.has(&["192.0.2.1 false", "192.0.2.2 false"]).await;
}
