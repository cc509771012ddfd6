//! `dns failover` takes all that the clients of a name get, or changes nothing.

use portolan_vendors::{AliRecord, AliStub, CloudflareRecord, Moto, Vendor};
use serde_json::json;

use super::{Account, SERVERS, WWW, ZONE, cloudflare, proxied};

async fn is_refused(account: &Account<impl Vendor>, words: &str, reason: &str) {
    let refusal = account.run(&format!("dns failover {words}")).await.complaint();
    assert!(refusal.contains(reason), "{refusal}");
}

#[tokio::test(flavor = "multi_thread")]
async fn failover_refuses_to_leave_an_aaaa_record_unsteered() {
    let ipv6 = CloudflareRecord::new(WWW, "AAAA", "2001:db8::1");
    let (account, words) = (
        cloudflare(&[CloudflareRecord::new(WWW, "A", "192.0.2.1")]).await,
        format!("{WWW} {SERVERS}"),
    );
    is_refused(&account, &format!("{WWW} home=2001:db8::1 {SERVERS}"), "2001:db8::1 is the only")
        .await;
    // The second time, the name has its service already.
    for _ in 0..2 {
        account.vendor.insert(ipv6.clone());
        is_refused(&account, &words, "AAAA is").await;
        account.has(&["192.0.2.1 false", "2001:db8::1 false"]).await;
        account.run(&format!("dns failover {words} --replace")).await.done();
        account.has(&["192.0.2.1 false"]).await;
    }
    account.run(&format!("dns failover {words} --attribute proxied=true")).await.done();
    account.has(&["192.0.2.1 true"]).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_cname_at_the_apex_is_replaced_on_request_and_keeps_its_proxy() {
    let account = cloudflare(&[proxied(ZONE, "CNAME", "pages.example.net", "shop")]).await;
    is_refused(&account, &format!("{ZONE} {SERVERS}"), "--replace").await;
    account.run(&format!("dns failover {ZONE} {SERVERS} --replace")).await.done();
    account.has(&["192.0.2.1 true shop team:web"]).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_locked_record_and_a_paused_one_stay() {
    let vendor = AliStub::start("LTAI-test", "secret", &[ZONE]).await;
    let id = vendor.insert(AliRecord { locked: true, ..AliRecord::new("www", "A", "192.0.2.1") });
    vendor.insert(AliRecord { enabled: false, ..AliRecord::new("www", "A", "192.0.2.2") });
    let (account, replace) = (Account::at(vendor).await, format!("{WWW} {SERVERS} --replace"));
    is_refused(&account, &replace, "is locked").await;
    account.vendor.edit(&id, |it| it.locked = false);
    is_refused(&account, &format!("{WWW} {SERVERS}"), "192.0.2.2 (disabled)").await;
    assert_eq!(account.vendor.records().len(), 2);

    let said = account.run(&format!("dns failover {replace}")).await.done();
    assert!(said.contains("applies a TTL of 600 s"), "{said}");
    account.vendor.edit(&id, |it| it.locked = true);
    account.shows("is locked").await;
    let forecast = account.run("site evacuate home --json").await.stdout;
    assert!(forecast.contains("is locked"), "{forecast}");
}

#[tokio::test(flavor = "multi_thread")]
async fn an_alias_of_route_53_is_listed_and_refused() {
    let vendor = Moto::start().await;
    let target =
        json!({"HostedZoneId": "Z2", "DNSName": "lb.example.net.", "EvaluateTargetHealth": false});
    vendor.insert(ZONE, json!({"Name": WWW, "Type": "AAAA", "AliasTarget": target})).await;
    let account = Account::at(vendor).await;
    let listed = account.run(&format!("dns zone scan {ZONE}")).await.done();
    assert!(listed.contains("is an alias of lb.example.net"), "{listed}");
    is_refused(&account, &format!("{WWW} {SERVERS} --replace"), "is an alias").await;
    assert_eq!(account.vendor.addresses(WWW, "default").await, [""; 0]);
}
