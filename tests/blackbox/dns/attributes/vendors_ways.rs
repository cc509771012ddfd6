//! What a vendor refuses or does by itself is known beforehand, or reported as it has happened.

use portolan_tests::PowerDns;
use tokio::net::TcpListener;

use super::*;
use crate::scene::{portolan, portolan_says};

/// More refusals than a test has requests.
const ALWAYS: usize = 200;

#[tokio::test(flavor = "multi_thread")]
async fn a_name_whose_move_is_refused_is_down_and_has_not_moved() {
    let home = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let port = home.local_addr().unwrap().port();
    let _spare = TcpListener::bind(("127.0.0.2", port)).await.unwrap();
    let account = cloudflare(&[proxied(WWW, "A", "127.0.0.1", "shop")]).await;
    let servers = format!("home=127.0.0.1 cloud=127.0.0.2 --check-tcp {port}");
    account.run(&format!("dns failover {WWW} {servers}")).await.done();
    portolan_says(&account.group, "availability --kind service --json", "\"up\"").await;
    (0..ALWAYS).for_each(|_| account.vendor.refuse_next(403, 9109));
    drop(home);
    let incident = "incident show 1 --json";
    portolan_says(&account.group, incident, "is DOWN: the provider does not take the new record")
        .await;
    let said = portolan(&account.group, incident).await;
    assert!(said.contains("9109") && !said.contains("went from"), "{said}");

    account.vendor.front().clear_troubles();
    account.run(&format!("dns sync {ZONE}")).await.done();
    portolan_says(&account.group, incident, "traffic went from home to cloud").await;
    account.has(&["127.0.0.2 true shop team:web"]).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_private_spare_behind_the_proxy_is_unproven_and_the_proxy_stays() {
    let account = cloudflare(&[proxied(WWW, "A", "192.0.2.1", "shop")]).await;
    account.run(&format!("dns failover {WWW} {SERVERS}")).await.done();
    // The name has no AAAA record, so an IPv6 address never reaches the proxy.
    account.run(&format!("dns service set {WWW} --type A")).await.done();
    let unused = "192.0.2.2 --ipv6 fd00::2";
    for (spare, is_doubted) in [(unused, false), ("100.64.0.2", true), ("10.0.0.2", true)] {
        account.run(&format!("site set spare --ipv4 {spare}")).await.done();
        account.run("dns sync --wait").await.done();
        let said = account.run("site evacuate home --json").await.stdout;
        assert_eq!(said.contains("may refuse the private address"), is_doubted, "{spare}: {said}");
    }
    account.run("site drain home").await.done();
    portolan_says(&account.group, "status --json", "9003").await;
    account.has(&["192.0.2.1 true shop team:web"]).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn the_record_of_a_worker_is_not_taken_over() {
    let worker = CloudflareRecord { read_only: true, ..proxied(WWW, "AAAA", "100::", "") };
    let account = cloudflare(&[worker]).await;
    for flag in ["", " --replace"] {
        let refusal = account.run(&format!("dns failover {WWW} {SERVERS}{flag}")).await.complaint();
        assert!(
            refusal.contains("belongs to a Worker") && !refusal.contains("--replace"),
            "{refusal}"
        );
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn managing_a_zone_with_a_token_that_cannot_write_gives_a_warning() {
    let account = cloudflare(&[]).await;
    for is_refused in [false, true] {
        account.run(&format!("dns zone set {ZONE} --mode watch")).await.done();
        (0..if is_refused { ALWAYS } else { 0 })
            .for_each(|_| account.vendor.refuse_next(403, 10_000));
        let said = account.run(&format!("dns zone set {ZONE} --mode manage")).await.stderr;
        assert_eq!(said.contains("warning: failovers may be refused"), is_refused, "{said}");
        account.has(&[]).await;
    }
}

async fn alibaba_with_two_addresses() -> Account<AliStub> {
    let vendor = AliStub::start("key", "a-secret-of-the-account", &[ZONE]).await;
    for address in ["192.0.2.1", "192.0.2.2"] {
        vendor.insert(AliRecord::new("www", "A", address));
    }
    let account = Account::at(vendor).await;
    for line in [
        format!("dns failover {WWW} home=192.0.2.1 spare=192.0.2.9 --no-check --replace"),
        "site set home --ipv4 192.0.2.1,192.0.2.2".to_owned(),
        "dns sync --wait".to_owned(),
    ] {
        account.run(&line).await.done();
    }
    assert_eq!(account.vendor.records().len(), 2);
    account
}

#[tokio::test(flavor = "multi_thread")]
async fn a_key_without_the_right_to_change_remarks_still_takes_an_address_out() {
    let account = alibaba_with_two_addresses().await;
    (0..ALWAYS)
        .for_each(|_| account.vendor.fail_next("UpdateDomainRecordRemark", 403, "Forbidden.RAM"));
    account.run(&format!("dns service set {WWW} --attribute remark=shop")).await.done();
    portolan_says(&account.group, "status --json", "Forbidden.RAM").await;
    account.run("site set home --ipv4 192.0.2.1").await.done();
    eventually("only one address is left", async || {
        let values = Vec::from_iter(account.vendor.records().into_iter().map(|it| it.value));
        (values == ["192.0.2.1"]).then_some(()).ok_or(format!("{values:?}"))
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn alibaba_may_answer_with_one_of_two_addresses_but_with_no_other() {
    let (account, server) = (alibaba_with_two_addresses().await, PowerDns::start(ZONE).await);
    account.verify_with(json!({"servers": [server.dns_address()]})).await;
    for (answer, code) in [("192.0.2.2", 0), ("192.0.2.3", 1)] {
        server.replace(WWW, "A", 600, &[answer]).await;
        eventually("the answer is judged", async || {
            let ran = account.run(&format!("dns verify {WWW}")).await;
            (ran.code == Some(code)).then_some(()).ok_or(ran.stdout + &ran.stderr)
        })
        .await;
    }
}
