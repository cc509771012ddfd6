//! A zone that Portolan only watches, judged by the requests that the vendor gets.

use super::*;

impl Account<CloudflareStub> {
    fn writes(&self) -> usize {
        self.vendor.front().seen().iter().filter(|it| it.is_write).count()
    }

    async fn tells(&self, words: &str) {
        eventually(&format!("an event says {words:?}"), async || {
            let events = self.run("dns event list --json").await.done();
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
    account.run("dns site drain home").await.done();
    account.tells("Portolan would have changed").await;
    account.run("dns sync --wait").await.done();
    account.run("dns site resume home").await.done();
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
async fn a_file_has_its_zone_watched_before_its_records_count_and_keeps_a_mode_that_it_leaves_out()
{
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
    account.run(&format!("dns service delete {WWW}")).await.done();
    account.run(&format!("dns record set {ZONE} mail A 192.0.2.7")).await.done();
    account.tells("192.0.2.7").await;
    account.run(&format!("dns zone set {ZONE} --mode manage")).await.done();
    account.run("dns sync --wait").await.done();
    account.has(&["192.0.2.1 false", "192.0.2.7 false"]).await;
}
