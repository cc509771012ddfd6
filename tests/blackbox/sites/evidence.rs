//! A site is safe only while all that its recovery depends on is proven.

use std::sync::Arc;
use std::time::{Duration, Instant};

use portolan_tests::Site::{East, West};
use portolan_tests::{
    CLUSTERS, Database, Flavour, Hold, HoldingProxy, ManagedCluster, Network, Port, PowerDns,
    PowerDnsOptions, RedisOptions, RedisServer, Setup, TwoSites, binary,
};
use serde_json::{Value, json};

use super::{CONFIG, FOLLOWED, WWW, ZONE, items, on_loopback, replica_set};
use crate::scene::portolan;

/// A site that is safe, with a replica set whose master is in the east.
async fn safe_east(members: u64) -> (TwoSites, Database) {
    let (sites, _) = on_loopback(members).await;
    let set = replica_set(&sites, [East, West]).await;
    sites.can_lose(East).await;
    (sites, set)
}

/// Waits until the east has a dependency of this kind in this state, and returns it. `site check` must fail then.
pub(super) async fn has(sites: &TwoSites, kind: &str, state: &str) -> Value {
    let is_it = |it: &&Value| it["kind"] == kind && it["state"] == state;
    let forecast = sites
        .until(&format!("{kind} is {state}"), "sites/east/check", |it| {
            items(&it["dependencies"]).any(|it| is_it(&it))
        })
        .await;
    let mut command = tokio::process::Command::new(binary());
    let server = format!("http://{}", sites.portolan.group.members[0].address());
    let output = command
        .env_clear()
        .args(["site", "check", "east", "--server", &server])
        .output()
        .await
        .unwrap();
    let text = String::from_utf8(output.stdout).unwrap();
    assert_eq!(output.status.code(), Some(1), "{text}");
    assert!(!text.contains("now, everything would recover"), "{text}");
    items(&forecast["dependencies"]).find(is_it).unwrap().clone()
}

#[track_caller]
pub(super) fn says(text: &Value, part: &str) {
    assert!(text.to_string().contains(part), "{part}: {text}");
}

pub(super) async fn is_refused(sites: &TwoSites, part: &str) {
    let reply =
        sites.portolan.client().post("/api/v1/sites/east/evacuate", &json!({"apply": true})).await;
    assert!(reply.status == 409 && reply.body.contains(part), "{} {}", reply.status, reply.body);
}

/// Starts the evacuation of the east, and returns its id.
async fn evacuate(sites: &TwoSites, force: bool) -> u64 {
    let request = json!({"apply": true, "force": force});
    let reply = sites.portolan.client().post("/api/v1/sites/east/evacuate", &request).await;
    assert_eq!(reply.status, 201, "{}", reply.body);
    reply.json()["id"].as_u64().unwrap()
}

#[tokio::test]
async fn a_safe_site_names_each_dependency_with_the_survivors_that_have_proven_it() {
    let (sites, _set) = safe_east(3).await;
    sites.lead_from(East).await;
    let forecast = sites.can_lose(East).await;
    let checked_by = |kind: &str| {
        let found = items(&forecast["dependencies"]).find(|it| it["kind"] == kind);
        found
            .map(|it| it["checked_by"].clone())
            .unwrap_or_else(|| panic!("no {kind} in {forecast:#}"))
    };
    for kind in ["name-servers", "discovery"] {
        assert_eq!(checked_by(kind), json!([3]), "the {kind} of member 2");
    }
    for kind in ["quorum", "spare", "commands"] {
        assert_eq!(checked_by(kind), json!([2, 3]), "{kind}");
    }
    for kind in ["detection", "records", "quota", "failover", "replication", "equality"] {
        assert_eq!(checked_by(kind), json!([1]), "{kind}");
    }
    assert!(
        items(&forecast["dependencies"])
            .all(|it| it["state"] == "proven" && it["checked_ms"].is_u64())
    );
    let text = portolan(&sites.portolan.group, "site check east").await;
    println!("{text}");
    assert!(text.rsplit("\n\n").next().unwrap().starts_with("Portolan cannot know:"), "{text}");
}

#[tokio::test]
async fn a_successor_without_a_link_or_without_the_keys_is_no_copy() {
    let (sites, set) = safe_east(1).await;
    let [master, replica] = &set.nodes[..] else { unreachable!() };
    replica.call(&["CONFIG", "SET", "masterauth", "wrong"]).await;
    master.call(&["CLIENT", "KILL", "TYPE", "replica"]).await;
    says(&has(&sites, "replication", "failed").await, "not linked");
    is_refused(&sites, &replica.addr()).await;

    replica.call(&["CONFIG", "SET", "masterauth", ""]).await;
    master.call(&["MSET", "a", "1", "b", "2", "c", "3"]).await;
    replica.caught_up_with(master).await;
    sites.can_lose(East).await;
    for command in [
        &["CONFIG", "SET", "replica-read-only", "no"][..],
        &["FLUSHALL"],
        &["CONFIG", "SET", "replica-read-only", "yes"],
    ] {
        replica.call(command).await;
    }
    says(&has(&sites, "replication", "failed").await, "keys of its master");
}

#[tokio::test]
async fn no_failover_that_somebody_asks_for_goes_to_a_replica_without_room() {
    let (sites, set) = safe_east(1).await;
    let [master, replica] = &set.nodes[..] else { unreachable!() };
    let pairs = (0..10_000).map(|it| (format!("key-{it}"), "x".repeat(1_000)));
    set.client().pipeline_set(pairs).await.unwrap();
    for (node, limit) in [(master, "256mb"), (replica, "6mb")] {
        node.call(&["CONFIG", "SET", "maxmemory", limit, "maxmemory-policy", "allkeys-lru"]).await;
    }
    portolan(
        &sites.portolan.group,
        &format!("cluster set ns/{FOLLOWED} --accept-differences maxmemory,room"),
    )
    .await;
    says(&has(&sites, "equality", "failed").await, "would evict keys");
    is_refused(&sites, "would evict keys").await;
    let path = format!("{CLUSTERS}/{FOLLOWED}/shards/0/failover");
    let reply = sites.portolan.client().post(&path, &json!({"force": true})).await;
    assert!(reply.status == 409 && reply.body.contains("would evict keys"), "{}", reply.body);

    let plan = sites.plan_is(evacuate(&sites, true).await, "done").await;
    says(&plan["report"]["differences"], &master.addr());
    set.is_at(East).await;
    assert_eq!(master.call(&["DBSIZE"]).await.number(), 10_000);
}

#[tokio::test]
async fn a_config_difference_between_nodes_is_reported_until_it_is_accepted() {
    let (sites, _) = on_loopback(1).await;
    let plain =
        RedisOptions::standalone(Flavour::Redis7).with_config_file().with_password("sesame");
    let mut set = sites.database(FOLLOWED, &plain, &[[East, West]]).await;
    set.nodes[0].call(&["ACL", "SETUSER", "app", "on", ">secret-of-app", "+@all"]).await;
    set.nodes[1].call(&["CONFIG", "SET", "notify-keyspace-events", "KEA", "hz", "20"]).await;
    set.nodes[1].call(&["CONFIG", "REWRITE"]).await;
    set.nodes[1].kill();
    let file = set.nodes[1].data().with_file_name("server.conf");
    std::fs::write(&file, std::fs::read_to_string(&file).unwrap() + "\nrename-command GET FETCH\n")
        .unwrap();
    set.nodes[1].restart().await;
    let names = "notify-keyspace-events,users,commands";
    let found = has(&sites, "equality", "failed").await;
    says(&found, &format!("--accept-differences {names}`"));
    says(&found, "`notify-keyspace-events AKE`");
    portolan(
        &sites.portolan.group,
        &format!("cluster set ns/{FOLLOWED} --accept-differences notify-keyspace-events,users"),
    )
    .await;
    says(&has(&sites, "equality", "failed").await, "lacks commands of its master: get");
    portolan(
        &sites.portolan.group,
        &format!("cluster set ns/{FOLLOWED} --accept-differences {names}"),
    )
    .await;
    sites.can_lose(East).await;

    set.nodes[1].call(&["CONFIG", "SET", "lua-time-limit", "1"]).await;
    let reply = sites
        .portolan
        .client()
        .post(&format!("{CLUSTERS}/{FOLLOWED}/shards/0/failover"), &json!({}))
        .await;
    says(&reply.json()["pushed"]["warnings"], "`busy-reply-threshold 1`");
}

#[tokio::test]
async fn a_password_that_only_new_connections_notice_is_found_at_once() {
    let (sites, set) = safe_east(1).await;
    set.nodes[1].call(&["CONFIG", "SET", "requirepass", "the-next-secret"]).await;
    let forecast = sites.get("sites/east/check").await;
    says(&forecast["risks"], "refuses the stored password");
    assert!(!forecast.to_string().contains("the-next-secret"));
}

#[tokio::test]
async fn a_provider_must_admit_the_survivors_and_take_a_write() {
    let (network, ports) = (Arc::new(Network::new(3)), [Port::reserve(), Port::reserve()]);
    let [api, dns] = ports.each_ref().map(|it| network.caller_at(it.number()));
    let (key, zone) = ("sites-key".to_owned(), ZONE.to_owned());
    let powerdns = PowerDns::start_with(PowerDnsOptions { api, dns, key, zone }).await;
    let setup = Setup {
        config: CONFIG.to_owned(),
        network: Some(Arc::clone(&network)),
        ..Setup::default()
    };
    let sites = TwoSites::start(setup).await;
    sites.lead_from(East).await;
    sites.bind_powerdns(&powerdns, ZONE, "198.51.100.0/24").await;
    sites.steer(WWW, 1, None).await;
    sites.can_lose(East).await;
    assert!(powerdns.record_sets().await.keys().all(|(name, _)| !name.contains("trial")));

    network.block(2, api);
    says(&has(&sites, "provider", "failed").await, "tried from member 3");
    is_refused(&sites, "the provider pdns").await;
}

#[tokio::test]
async fn a_provider_that_can_only_be_read_is_unproven() {
    let sites = TwoSites::start(crate::scene::brisk()).await;
    let powerdns = PowerDns::start(ZONE).await;
    sites.bind_powerdns(&powerdns, ZONE, "198.51.100.0/24").await;
    sites.steer(WWW, 1, None).await;
    sites.resolves_to(powerdns.dns_address(), WWW, East).await;
    let proxy = HoldingProxy::start(&powerdns.api_address(), "PATCH", Hold::Request).await;
    let url = format!("http://{}", proxy.address());
    let change = json!({"hosts": [url], "settings": {"url": url}});
    let reply =
        sites.portolan.client().send_json("PATCH", "/api/v1/dns/providers/pdns", &change).await;
    assert_eq!(reply.status, 200, "{}", reply.body);
    sites
        .until("the write is missed", "sites/east/check", |it| {
            it["risks"].to_string().contains("takes no TXT record")
        })
        .await;
}

#[tokio::test]
async fn a_sentinel_port_that_only_the_site_has_strands_the_clients() {
    let (mut sites, _set) = safe_east(3).await;
    for member in &mut sites.portolan.group.members[1..] {
        member.kill9();
        member.close_sentinel_port();
        member.start_ready().await;
    }
    says(&has(&sites, "discovery", "failed").await, "sentinel.listen");

    let last = &mut sites.portolan.group.members[0];
    last.kill9();
    last.close_sentinel_port();
    last.start_ready().await;
    says(&sites.can_lose(East).await["unknowable"], "how clients find the master");
}

#[tokio::test]
async fn nodes_and_records_belong_to_the_site_whose_address_they_have() {
    let (sites, _) = on_loopback(1).await;
    let (group, mut nodes) = (&sites.portolan.group, vec![]);
    for site in [East, East, West] {
        let mut options = RedisOptions::standalone(Flavour::Valkey9).with_config_file();
        options.host = sites.address(site).into();
        nodes.push(RedisServer::start(options).await);
    }
    sites.portolan.create_from(&ManagedCluster::request(&nodes[..2], 2)).await;
    says(&has(&sites, "failover", "failed").await, "all of its copies are at the site east");
    portolan(group, &format!("node set ns/c {} --site west", nodes[1].addr())).await;
    says(&has(&sites, "placement", "unproven").await, &nodes[1].addr());
    portolan(group, &format!("node set ns/c {} --site east", nodes[1].addr())).await;
    portolan(group, &format!("node add ns/c 0 {}", nodes[2].addr())).await;
    assert_eq!(sites.can_lose(East).await["masters"][0]["to_site"], "west");

    let [east, west] = [East, West].map(|it| sites.address(it).to_string());
    let set = |name: &str, rtype: &str, values: &[&str]| json!({"name": name, "type": rtype, "ttl": 1, "values": values});
    let servers = set("@", "NS", &["ns1.shop.test.", "ns2.shop.test."]);
    let records = [
        set("mail", "A", &[&east]),
        set("vpn.east", "A", &[&east]),
        set("ns1", "A", &[&east]),
        set("ns2", "A", &[&west]),
        servers,
    ];
    sites.put(&format!("dns/zones/{ZONE}/records"), &json!({"records": records})).await;
    portolan(group, "site set east --own-name *.east.shop.test").await;
    let forecast = sites.get("sites/east/check").await;
    assert_eq!(
        Vec::from_iter(items(&forecast["risks"]).map(|it| &it["subject"])),
        ["mail.shop.test"]
    );
    is_refused(&sites, "mail.shop.test").await;
    portolan(group, "site set east --own-name *.east.shop.test,mail.shop.test").await;
    sites.plan_is(evacuate(&sites, false).await, "done").await;
    assert_eq!(nodes[2].follows().await, None);
}

#[tokio::test]
async fn a_recovery_beyond_the_objectives_is_a_risk() {
    let (sites, set) = safe_east(1).await;
    let group = &sites.portolan.group;
    portolan(group, "dns service set www --max-recovery 2s").await;
    says(&has(&sites, "objective", "failed").await, "its objective is 2 s");
    portolan(
        group,
        &format!(
            "dns service set www --max-recovery 1m --follow-data ns/{FOLLOWED} --max-data-loss 1000"
        ),
    )
    .await;
    sites.can_lose(East).await;
    set.nodes[1].call(&["CLIENT", "PAUSE", "600000", "WRITE"]).await;
    set.nodes[0].call(&["SET", "key", &"x".repeat(5_000)]).await;
    says(&has(&sites, "objective", "failed").await, "its objective is 1000");
    set.nodes[1].call(&["CLIENT", "UNPAUSE"]).await;

    portolan(group, "dns service set www --max-recovery none --ttl 86400").await;
    sites
        .until("the TTL is a risk", "sites/east/check", |it| {
            it["risks"].to_string().contains("lower its TTL")
        })
        .await;
}

#[tokio::test]
async fn a_spare_without_a_check_is_unproven_and_is_tried_before_it_gets_lines() {
    let (mut sites, _) = on_loopback(1).await;
    portolan(&sites.portolan.group, "site set west --no-check").await;
    says(&has(&sites, "spare", "unproven").await, "nothing checks");
    sites.kill_web_server(West);
    has(&sites, "spare", "failed").await;
    is_refused(&sites, "fails").await;

    sites.start_web_server(West).await;
    let id = evacuate(&sites, false).await;
    says(&sites.plan_is(id, "done").await["report"]["unproven"], "nothing checks");
    let text = portolan(&sites.portolan.group, &format!("site plan show {id}")).await;
    assert!(
        text.contains("Not proven, and relied on:") && !text.contains("went as forecast"),
        "{text}"
    );
}

#[tokio::test]
async fn a_hook_that_cannot_be_called_is_named_and_force_passes_it() {
    let (sites, _) = on_loopback(1).await;
    let nobody = Port::reserve();
    for (name, allow_private) in [("forbidden", false), ("closed", true)] {
        let call = json!({"url": format!("http://{}/", nobody.address()), "allow_private": allow_private, "attempts": 1});
        sites
            .put(
                &format!("site-hooks/{name}"),
                &json!({"when": "before", "phase": "traffic", "call": call}),
            )
            .await;
    }
    says(&has(&sites, "hook", "failed").await, "cannot be called");
    is_refused(&sites, "cannot be called").await;
    let report = sites.plan_is(evacuate(&sites, true).await, "done").await["report"].take();
    for name in ["forbidden", "closed"] {
        says(&report["differences"], &format!("{name} is passed over, because the plan is forced"));
    }
}

#[tokio::test]
async fn an_evacuation_waits_until_cached_dns_answers_have_expired() {
    const TTL: u64 = 12;
    let (sites, dns) = on_loopback(1).await;
    sites.steer(WWW, TTL, None).await;
    sites
        .until("the TTL is served", "dns/history", |it| {
            it.to_string().contains(&format!("\"ttl\":{TTL}"))
        })
        .await;
    let cached = Instant::now();
    sites.resolves_to(dns, WWW, East).await;
    portolan(&sites.portolan.group, "dns service set www --ttl 1 --primary west --spares east")
        .await;
    sites.resolves_to(dns, WWW, West).await;
    sites.plan_is(evacuate(&sites, false).await, "done").await;
    assert!(cached.elapsed() >= Duration::from_secs(TTL), "a resolver may still have the east");
}

#[tokio::test]
async fn a_report_names_the_failover_and_the_stall_that_no_leader_has_timed() {
    let (mut sites, mut set) = safe_east(3).await;
    sites
        .put("site-hooks/hold", &json!({"when": "before", "phase": "data", "approval": "Go on?"}))
        .await;
    sites.lead_from(East).await;
    let id = evacuate(&sites, false).await;
    sites.plan_is(id, "awaiting-approval").await;
    set.nodes[0].pause();
    sites.portolan.group.members[0].kill9();
    sites
        .until("the replica takes over", "sites/west", |it| it["nodes"][0]["is_master"] == true)
        .await;
    set.nodes[0].kill();
    sites.act(id, "approve").await;
    let report = sites.plan_is(id, "done").await["report"].take();
    says(&report["differences"], "voters cannot reach");
    assert!(report["longest_stall"]["duration_ms"].as_u64() >= Some(1_000), "{report}");
}

#[tokio::test]
async fn the_last_step_tries_the_service_at_its_new_site() {
    let (mut sites, _) = on_loopback(1).await;
    portolan(&sites.portolan.group, "site set west --no-check").await;
    sites
        .put("site-hooks/hold", &json!({"when": "before", "phase": "verify", "approval": "Go on?"}))
        .await;
    let id = evacuate(&sites, false).await;
    sites.plan_is(id, "awaiting-approval").await;
    sites.kill_web_server(West);
    sites.act(id, "approve").await;
    let waits =
        |plan: &Value| items(&plan["steps"]).last().unwrap()["note"].to_string().contains("fails");
    sites.until("the last step waits", &format!("site-plans/{id}"), waits).await;
    sites.start_web_server(West).await;
    sites.plan_is(id, "done").await;
}
