//! The forecast tries spares, name servers and disks as a client would.

use std::sync::Arc;

use portolan_tests::Site::{East, West};
use portolan_tests::{
    Disk, Flavour, Network, RedisOptions, Setup, TwoSites, ahead_of_other_tests, dig, eventually,
    resolve,
};
use serde_json::{Value, json};

use super::evidence::{has, is_refused, says};
use super::web::{SHOP, Setting, WebServers};
use super::{CONFIG, WWW, ZONE, items, on_loopback, replica_set};
use crate::site_resources::portolan;

async fn shop(members: u64) -> (TwoSites, WebServers, Arc<Network>) {
    let network = Arc::new(Network::new(3));
    let config = format!("{CONFIG}\n[dns]\nlisten = \"0.0.0.0:53\"");
    let sites = TwoSites::start(Setup {
        config,
        members: Some(members),
        network: Some(Arc::clone(&network)),
        ..Setup::default()
    })
    .await;
    sites.bind_local(ZONE).await;
    (sites, WebServers::start(&network).await, network)
}

async fn fail_over(sites: &TwoSites, flags: &str) -> Value {
    let line = format!(
        "dns failover {WWW} {} {} --ttl 1 --json {flags}",
        sites.address(East),
        sites.address(West)
    );
    serde_json::from_str(&portolan(sites, line.trim_end()).await.done()).unwrap()
}

#[tokio::test]
async fn a_spare_with_an_open_port_is_not_safe_if_visitors_would_fail_there() {
    let (sites, mut web, network) = shop(3).await;
    fail_over(&sites, "--check-tcp 443").await;
    // The first verdicts are not in yet.
    assert!(portolan(&sites, "site check east").await.done().contains("serves visitors as"));
    for (setting, state, words) in [
        (Setting::Expired, "failed", "expired"),
        (Setting::NotYetValid, "failed", "not valid yet"),
        (Setting::OtherName, "failed", "another name"),
        (Setting::SelfSigned, "failed", "self signed"),
        (Setting::OtherAuthority, "unproven", "one from `CN=Shop #"),
        (Setting::NoIntermediate, "unproven", "intermediate"),
        (Setting::NoTls, "failed", "gives no answer"),
        (Setting::DEFAULT_PAGE, "failed", "default page"),
        (Setting::BAD_GATEWAY, "failed", "status 502"),
    ] {
        web.set(West, setting).await;
        assert!(web.serves(West).await.is_err(), "{setting:?}");
        let is_it = |it: &Value| {
            it["state"] == state
                && it["rests_on"] == "tried"
                && it["message"].to_string().contains(words)
        };
        sites.until(words, "sites/east/check", |it| items(&it["dependencies"]).any(is_it)).await;
    }
    is_refused(&sites, "status 502").await;
    web.set(East, Setting::Serves("rewrite ^/$ /login redirect; return 200;")).await;
    web.set(West, Setting::Serves("rewrite ^/$ /login redirect; return 503;")).await;
    is_refused(&sites, "status 503").await;
    // The comparison keeps no name at a dead server.
    network.firewall(East as u8, 443);
    sites.resolves_to((network.address(2), 53).into(), WWW, West).await;
}

#[tokio::test]
async fn a_spare_with_another_page_is_reported_and_only_that_page_can_be_accepted() {
    let (sites, mut web, _network) = shop(3).await;
    web.set(West, Setting::MAINTENANCE).await;
    fail_over(&sites, "").await;
    let found = has(&sites, "spare", "unproven").await;
    says(&found, "`Back soon`, and the active server `Shop`");
    let remedy = found["message"].as_str().unwrap().split_once("`portolan ").unwrap().1;
    portolan(&sites, remedy.trim_end_matches('`')).await.done();
    let forecast = sites.can_lose(East).await;
    assert!(
        items(&forecast["dependencies"])
            .any(|it| it["kind"] == "spare" && it["rests_on"] == "stated"),
        "{forecast:#}"
    );
    web.set(West, Setting::Serves("return 200 '<title>Install</title>';")).await;
    says(&has(&sites, "spare", "unproven").await, "Install");
}

#[tokio::test]
async fn a_spare_that_cannot_renew_its_certificate_is_reported_ahead_without_a_question() {
    // The warning takes three evaluations, and the leader rests twenty times as long as each of them took.
    ahead_of_other_tests();
    let (sites, mut web, _network) = shop(3).await;
    web.set(West, Setting::ExpiresSoon).await;
    web.serves(West).await.unwrap();
    fail_over(&sites, "--check-tcp 80").await;
    sites
        .until("the status warns", "status", |it| it.to_string().contains("expires in 9 days"))
        .await;
}

#[tokio::test]
async fn the_default_check_is_the_strongest_that_the_preferred_server_passes() {
    let (sites, mut web, network) = shop(1).await;
    for (setting, check) in [
        (Setting::Expired, "http :80 /"),
        (Setting::NoTls, "http :80 /"),
        (Setting::Serves("return 401;"), "https :443 /"),
        (Setting::Serves("return 302 /login;"), "https :443 /"),
        (Setting::Serves(SHOP), "https :443 /"),
    ] {
        web.set(East, setting).await;
        fail_over(&sites, "--no-check").await;
        let done = fail_over(&sites, "").await;
        assert!(
            done["check"] == check && done["servers"][0]["failure"].is_null(),
            "{setting:?}: {done}"
        );
    }
    web.set(East, Setting::BAD_GATEWAY).await;
    sites.resolves_to((network.address(0), 53).into(), WWW, West).await;
}

#[tokio::test]
async fn a_dead_api_loses_its_name_whatever_it_answered_at_its_root() {
    let (sites, mut web, network) = shop(1).await;
    let is_noticed = |status: &Value| status.to_string().contains("a redirect on port 80 passes");
    web.set(East, Setting::NoTls).await;
    fail_over(&sites, "").await;
    sites.until("the status warns of the redirect", "status", is_noticed).await;

    for (answer, is_healthy) in [("return 429;", false), ("deny all;", true), ("return 404;", true)]
    {
        web.set(East, Setting::Serves(answer)).await;
        fail_over(&sites, "--no-check").await;
        let done = fail_over(&sites, "").await;
        assert_eq!(done["check"], "https :443 /", "{answer}");
        assert_eq!(done["servers"][0]["failure"].is_null(), is_healthy, "{done}");
        assert_eq!(done["notes"].to_string().contains("/healthz"), is_healthy, "{done}");
    }
    assert!(!is_noticed(&sites.get("status").await));
    let name_server = (network.address(0), 53).into();
    sites.resolves_to(name_server, WWW, East).await;
    web.set(East, Setting::BAD_GATEWAY).await;
    sites.resolves_to(name_server, WWW, West).await;
}

#[tokio::test]
async fn a_name_with_its_own_check_stays_while_only_the_member_at_its_site_is_stopped() {
    let (mut sites, mut web, network) = shop(3).await;
    for site in [East, West] {
        let path = format!("/api/v1/dns/sites/{}", site.code());
        let reply =
            sites.portolan.client().send_json("PATCH", &path, &json!({"check": null})).await;
        assert_eq!(reply.status, 200, "{}", reply.complaint());
    }
    fail_over(&sites, "").await;
    let (name_server, plain) = ((network.address(2), 53).into(), format!("plain.{ZONE}"));
    sites.steer(&plain, 1, None).await;
    sites.resolves_to(name_server, &plain, East).await;

    sites.portolan.group.members[0].stop().await;
    // Both names are assigned in the same step.
    sites.resolves_to(name_server, &plain, West).await;
    assert_eq!(dig(name_server, WWW, "A"), [sites.address(East).to_string()]);
    web.set(East, Setting::BAD_GATEWAY).await;
    sites.resolves_to(name_server, WWW, West).await;
}

#[tokio::test]
async fn a_login_and_a_token_in_the_url_of_a_check_are_sent_and_never_shown() {
    let (sites, mut web, _network) = shop(1).await;
    let guarded = "if ($http_authorization != 'Basic YW5uOnNlc2FtZQ==') { return 401; } if ($args != 'deep=1&token=hunter2') { return 403; } return 200;";
    web.set(East, Setting::Serves(guarded)).await;
    let line = format!(
        "dns service set www --zone {ZONE} --record www --check-http https://ann:sesame@{WWW}/up?token=hunter2&deep=1"
    );
    for _ in 0..2 {
        portolan(&sites, &line).await.done();
    }
    let client = sites.portolan.client();
    let patch = async |check: Value| {
        client.send_json("PATCH", "/api/v1/dns/services/www", &json!({"check": check})).await
    };
    web.set(West, Setting::Serves("if ($http_x_tenant != shop) { return 404; } return 200;")).await;
    assert_eq!(
        patch(json!({"danger_accept_any_certificate": true, "headers": {"X-Tenant": "shop"}}))
            .await
            .status,
        200
    );
    eventually("both servers pass", async || {
        let shown = portolan(&sites, "dns check").await.stdout;
        (shown.lines().filter(|it| it.contains("https :443") && it.contains(" up")).count() == 2)
            .then_some(())
            .ok_or(shown)
    })
    .await;
    let mut shown = sites.portolan.group.members[0].log();
    for line in [
        "dns service show www --json",
        "dns check --json",
        "export",
        "timeline --json",
        "site check --json",
    ] {
        shown += &portolan(&sites, line).await.stdout;
    }
    assert!(
        shown.contains("deep=1")
            && !["hunter2", "sesame", "YW5uOnNlc2FtZQ"].iter().any(|it| shown.contains(it)),
        "{shown}"
    );

    let credentials = sites.get("site-credentials").await["credentials"].take();
    assert_eq!(items(&credentials).count(), 2);
    let line = format!("site credential delete {}", credentials[0]["name"].as_str().unwrap());
    assert!(portolan(&sites, &line).await.complaint().contains("the check of www"));
    for headers in
        [json!({"Authorization": "Bearer x"}), json!({"Host": "a"}), json!({"X-A": "a\r\nX-B: b"})]
    {
        assert_eq!(patch(json!({"headers": headers})).await.status, 422, "{headers}");
    }
    sites
        .put("site-credentials/hook", &json!({"origin": format!("https://{WWW}"), "value": "x"}))
        .await;
    patch(json!({"credentials": ["hook"]})).await;
    sites
        .until("a hook's credential is not sent", "dns/services/www", |it| {
            it.to_string().contains("no credential hook for checks")
        })
        .await;
}

#[tokio::test]
async fn a_port_that_answers_only_its_own_member_is_not_proven() {
    let (sites, _web, network) = shop(3).await;
    sites.steer(WWW, 1, None).await;
    let _set = replica_set(&sites, [East, West]).await;
    sites.can_lose(East).await;
    for (host, state) in [(1, "unproven"), (2, "failed")] {
        network.firewall(host, 53);
        assert!(resolve((network.address(host), 53).into(), WWW).await.is_err());
        says(&has(&sites, "name-servers", state).await, "from outside");
    }
    let port = sites.portolan.group.sentinel_addresses()[1].to_string();
    network.firewall(1, port.rsplit(':').next().unwrap().parse().unwrap());
    says(&has(&sites, "discovery", "unproven").await, &port);
}

#[tokio::test]
async fn a_lone_member_does_not_vouch_for_itself_and_the_last_evacuation_is_named() {
    let (sites, _) = on_loopback(1).await;
    let forecast = sites.can_lose(East).await;
    says(&forecast["unknowable"], "no other member can try");
    assert!(
        forecast["last_evacuated_ms"].is_null()
            && items(&forecast["dependencies"]).all(|it| it["kind"] != "name-servers")
    );
    for direction in ["evacuate", "return"] {
        portolan(&sites, &format!("site {direction} east --apply")).await.done();
    }
    assert!(sites.can_lose(East).await["last_evacuated_ms"].as_u64() > forecast["at_ms"].as_u64());
    assert!(sites.can_lose(West).await["last_evacuated_ms"].is_null());
}

#[tokio::test]
async fn a_chain_of_aliases_is_followed_to_the_site() {
    let (sites, _) = on_loopback(1).await;
    portolan(&sites, "site set east --own-name *.east.shop.test").await.done();
    for record in [
        &format!("*.east A {}", sites.address(East)),
        "b.east CNAME a.east.shop.test.",
        "m CNAME www.shop.test.",
        "cdn CNAME cdn.other.test.",
    ] {
        portolan(&sites, &format!("dns record set {ZONE} {record}")).await.done();
    }
    says(&sites.can_lose(East).await["unknowable"], "cdn.other.test");
    portolan(&sites, &format!("dns record set {ZONE} api CNAME b.east.shop.test.")).await.done();
    says(&has(&sites, "records", "failed").await, "api.shop.test");
}

#[tokio::test]
async fn the_full_disk_of_a_replica_is_found_before_its_next_snapshot_and_without_harm() {
    let Some(disk) = Disk::where_allowed(4 << 20) else { return };
    let (sites, _) = on_loopback(1).await;
    let mut sets = Vec::new();
    for (name, flavour) in [("redis", Flavour::Redis7), ("valkey", Flavour::Valkey9)] {
        let options = RedisOptions::standalone(flavour)
            .with_config_file()
            .with("appendonly", "no")
            .with("save", "3600 1")
            .with("enable-protected-configs", "yes");
        let set = sites.database(name, &options, &[[East, West]]).await;
        says(&sites.can_lose(East).await, &format!("the disk of {} has room", set.nodes[1].addr()));
        disk.fill();
        let own = set.nodes[1].config("dir").await;
        set.nodes[1].call(&["CONFIG", "SET", "dir", disk.path().to_str().unwrap()]).await;
        says(&has(&sites, "failover", "failed").await, "is full");
        set.nodes[0].call(&["SET", "later", "1"]).await;
        set.nodes[1].caught_up_with(&set.nodes[0]).await;
        set.nodes[1].call(&["CONFIG", "SET", "dir", &own]).await;
        sets.push(set);
    }
    sets[0].nodes[1]
        .call(&["CONFIG", "SET", "timeout", "7", "maxmemory-policy", "allkeys-lru"])
        .await;
    sets[0].nodes[0].call(&["ACL", "SETUSER", "app", "on", ">sesame"]).await;
    let found = has(&sites, "equality", "failed").await;
    for part in
        ["timeout 7", "timeout 0", "allkeys-lru", "noeviction", "app (`-`, at its master `on"]
    {
        says(&found, part);
    }
}
