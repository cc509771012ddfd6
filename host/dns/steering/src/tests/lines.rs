//! Tests of DNS failover for ISP lines, from a site's failing health check to the changed record.

mod leaving;
mod second_writer;

use std::sync::Arc;

use portolan_consensus::{Space, Txn};
use portolan_dns::fixtures::set;
use portolan_lines::SiteState;
use portolan_types::TroubleKind;
use serde_json::{Value, json};
use tokio::net::TcpListener;
use tokio::task::JoinHandle;
use tokio_util::task::AbortOnDropHandle;

use super::fixtures::{Rig, eventually};
use crate::catalogue::SiteOrder;

/// A server at one of this machine's loopback addresses. It can be killed and started again.
struct Server {
    address: String,
    port: u16,
    running: Option<AbortOnDropHandle<()>>,
}

impl Server {
    async fn start(address: &str, port: u16) -> Self {
        let listener = TcpListener::bind((address, port)).await.unwrap();
        let port = listener.local_addr().unwrap().port();
        let accepting: JoinHandle<()> = tokio::spawn(async move {
            loop {
                let _ = listener.accept().await;
            }
        });
        Self { address: address.to_owned(), port, running: Some(AbortOnDropHandle::new(accepting)) }
    }

    async fn kill(&mut self) {
        if let Some(running) = self.running.take() {
            running.abort();
            let _ = running.await;
        }
    }

    async fn restart(&mut self) {
        *self = Self::start(&self.address, self.port).await;
    }
}

/// A test setup with two sites: `bj` serves CU and `default`, and `sh` serves CT. Each has a server that is checked.
struct Stage {
    rig: Rig,
    bj: Server,
    sh: Server,
}

const BJ: &str = "127.0.0.2";
const SH: &str = "127.0.0.3";

impl Stage {
    async fn new() -> Self {
        let rig = Rig::bound().await;
        let bj = Server::start(BJ, 0).await;
        let sh = Server::start(SH, bj.port).await;
        let stage = Self { rig, bj, sh };
        stage.site("bj", BJ, json!(["default", "CU"])).await;
        stage.site("sh", SH, json!(["CT"])).await;
        stage
    }

    async fn site(&self, code: &str, address: &str, lines: Value) {
        let body = json!({"lines": lines, "addresses": {"ipv4": [address]}});
        self.rig.steering.catalogue.sites.put(code, body, None).await.unwrap();
    }

    async fn service(&self, change: Value) {
        let check = json!({
            "type": "tcp", "port": self.bj.port, "interval_ms": 200, "timeout_ms": 200,
            "down_after": 2, "up_after": 2, "stable_ms": 300,
        });
        let mut body = json!({
            "zone": "example.com", "record": "www", "types": ["A"], "ttl": 60, "check": check,
        });
        for (field, value) in change.as_object().unwrap() {
            body[field] = value.clone();
        }
        let steering = &self.rig.steering;
        steering.catalogue.services.put("shop", body, None).await.unwrap();
    }

    /// The addresses that the service's record set for a line has in the zone.
    fn at(&self, line: &str) -> Vec<String> {
        let data = self.rig.at(&format!("www A {line}"));
        let values = data.map(|data| data.values).unwrap_or_default();
        values.into_iter().map(|value| value.content).collect()
    }

    async fn line_is(&self, line: &str, address: &str) {
        eventually(&format!("{line} is at {address}"), || self.at(line) == [address]).await;
    }

    async fn events(&self) -> Vec<String> {
        let events = self.rig.steering.store.events().list().await.unwrap();
        events.into_iter().map(|event| event.text.to_string()).collect()
    }
}

#[tokio::test]
async fn a_dead_sites_line_moves_and_comes_back() {
    let mut stage = Stage::new().await;
    let work = stage.rig.work();
    stage.service(json!({})).await;
    stage.line_is("CT", SH).await;
    stage.line_is("CU", BJ).await;
    stage.line_is("default", BJ).await;

    stage.sh.kill().await;
    stage.line_is("CT", BJ).await;
    assert_eq!(stage.at("CU"), [BJ]);
    let service = stage.rig.steering.catalogue.services.get("shop").await.unwrap();
    let shown = serde_json::to_value(service).unwrap();
    let owner = &shown["served_by"]["CT"]["ipv4"];
    assert_eq!(owner["sites"], json!(["bj"]));
    assert_eq!(owner["why"], "sh is down");

    stage.sh.restart().await;
    stage.line_is("CT", SH).await;
    let events = stage.events().await.join("\n");
    for told in [
        "shop at sh: down (tcp :",
        "1 of 1 voters see it down",
        "shop: CT (ipv4) goes from sh to bj: sh is down",
        "shop at sh: up again",
        "shop: CT (ipv4) goes from bj to sh: sh is back",
    ] {
        assert!(events.contains(told), "{told} is missing:\n{events}");
    }
    assert_eq!(stage.rig.metric("portolan_dns_line_moves_total"), 2.0);
    let history = stage.rig.steering.store.histories().of_zone("example.com").await.unwrap();
    let reasons: Vec<&str> = history.iter().map(|entry| entry.reason.as_str()).collect();
    assert!(reasons.contains(&"CT: sh is down"), "{reasons:?}");
    work.stop().await;
}

#[tokio::test]
async fn with_all_sites_down_the_records_stay() {
    let mut stage = Stage::new().await;
    let work = stage.rig.work();
    stage.service(json!({})).await;
    stage.line_is("CT", SH).await;
    stage.line_is("CU", BJ).await;
    stage.bj.kill().await;
    stage.line_is("CU", SH).await;
    stage.sh.kill().await;
    eventually("both are down", || {
        let world = stage.rig.steering.store.snapshot();
        world.verdicts.values().all(|it| !it.document.up)
    })
    .await;
    stage.rig.in_sync().await;
    assert_eq!(stage.at("CT"), [SH]);
    assert_eq!(stage.at("CU"), [SH]);
    assert_eq!(stage.at("default"), [SH]);
    work.stop().await;
}

#[tokio::test]
async fn operators_drain_force_and_resume() {
    let stage = Stage::new().await;
    let work = stage.rig.work();
    stage.service(json!({})).await;
    stage.line_is("CT", SH).await;
    let steering = Arc::clone(&stage.rig.steering);
    let order = |code: &'static str, order| {
        let steering = Arc::clone(&steering);
        async move { steering.catalogue.sites.order(code, order).await.unwrap().state }
    };
    assert_eq!(order("sh", SiteOrder::Drain).await, SiteState::Draining);
    stage.line_is("CT", BJ).await;
    assert_eq!(order("sh", SiteOrder::Resume).await, SiteState::Up);
    stage.line_is("CT", SH).await;
    let down = SiteOrder::Force { up: false };
    assert_eq!(order("bj", down).await, SiteState::Forced);
    stage.line_is("CU", SH).await;
    let unknown = steering.catalogue.sites.order("hk", SiteOrder::Drain).await;
    assert!(unknown.unwrap_err().to_string().contains("hk"));
    work.stop().await;
}

#[tokio::test]
async fn unmanaged_record_is_not_overwritten_without_adopt() {
    let stage = Stage::new().await;
    let work = stage.rig.work();
    let foreign = set("www A CT", &["198.51.100.1"]);
    stage.rig.twin.put(foreign);
    stage.service(json!({})).await;
    stage.line_is("CU", BJ).await;
    stage.rig.in_sync().await;
    assert_eq!(stage.at("CT"), ["198.51.100.1"]);
    let status = stage.rig.status().await;
    assert_eq!(status.refused, 1);

    stage.service(json!({"adopt": true})).await;
    stage.line_is("CT", SH).await;
    work.stop().await;
}

#[tokio::test]
async fn a_deleted_service_takes_its_records_along() {
    let stage = Stage::new().await;
    let work = stage.rig.work();
    stage.rig.want(&[("other A", &["192.0.2.9"])]).await;
    stage.service(json!({})).await;
    stage.line_is("CT", SH).await;
    let steering = &stage.rig.steering;
    let clash = json!({"records": [
        {"name": "www", "type": "A", "ttl": 60, "values": ["192.0.2.1"]},
    ]});
    let refused = steering.catalogue.records.put("example.com", clash, None, false).await;
    let refused = refused.unwrap_err();
    assert_eq!(refused.at(), Some("records[0]"));
    assert!(refused.to_string().contains("the service shop"), "{refused}");

    steering.catalogue.services.delete("shop", None, false).await.unwrap();
    eventually("the service's records are gone", || {
        stage.at("CT").is_empty() && stage.at("default").is_empty()
    })
    .await;
    assert!(stage.rig.at("other A").is_some());
    assert!(steering.catalogue.services.get("shop").await.is_err());
    work.stop().await;
}

#[tokio::test]
async fn invalid_sites_and_services_are_refused_with_the_reason() {
    let stage = Stage::new().await;
    let steering = &stage.rig.steering;
    let service = |change: Value| {
        let mut body = json!({"zone": "example.com", "record": "www"});
        for (field, value) in change.as_object().unwrap() {
            body[field] = value.clone();
        }
        steering.catalogue.services.put("other", body, None)
    };
    stage.service(json!({})).await;
    let cases = [
        (json!({"zone": "example.org"}), "no provider serves"),
        (json!({"target": {"sites": ["hk"]}}), "no site has the code hk"),
        (json!({"record": "www"}), "the service shop already has these records"),
        (json!({"name": "third"}), "the path says other"),
        (json!({"check": {"type": "tcp", "port": 0}}), "port"),
        (json!({"colour": 1}), "colour"),
    ];
    for (change, words) in cases {
        let error = service(change.clone()).await.unwrap_err();
        assert!(error.to_string().contains(words), "{change}: {error}");
    }
    let taken = steering.catalogue.sites.put("SH", json!({}), None).await.unwrap_err();
    assert!(taken.to_string().contains("differ in more than their case"));
    let member = json!({"member": 1});
    steering.catalogue.sites.patch("sh", member.clone(), None).await.unwrap();
    let second = steering.catalogue.sites.patch("bj", member, None).await.unwrap_err();
    assert!(second.to_string().contains("also has the site sh"));
}

#[tokio::test]
async fn custom_line_must_be_listed_by_a_provider_or_declared() {
    let stage = Stage::new().await;
    let steering = &stage.rig.steering;
    let lines = |line: &str| steering.catalogue.sites.patch("sh", json!({"lines": [line]}), None);
    // The in-memory provider lists the line `10=33`.
    lines("10=33").await.unwrap();
    for (line, words) in [
        ("ct", "CT"),
        ("Default", "default"),
        ("CT:x", "CT"),
        ("office", "no provider here lists the line office"),
    ] {
        let error = lines(line).await.unwrap_err();
        assert!(error.to_string().contains(words), "{line}: {error}");
    }
    let address = json!({"addresses": {"ipv4": ["192.0.2.300"]}});
    let error = steering.catalogue.sites.patch("sh", address, None).await.unwrap_err();
    assert!(error.to_string().contains("192.0.2.300"), "{error}");
}

#[tokio::test]
async fn a_site_that_is_needed_is_not_deleted_by_mistake() {
    let stage = Stage::new().await;
    stage.service(json!({"target": {"sites": ["sh"]}})).await;
    let steering = &stage.rig.steering;
    let refused = steering.catalogue.sites.delete("sh", None, false).await.unwrap_err();
    assert!(refused.to_string().contains("serves shop"), "{refused}");
    steering.catalogue.sites.delete("sh", None, true).await.unwrap();

    // The service still refers to a site that was deleted. The service can be changed anyway; only a change that refers
    // to another nonexistent site is refused.
    let patch = |patch| steering.catalogue.services.patch("shop", patch, None);
    let patched = patch(json!({"ttl": 120})).await.unwrap();
    let trouble = patched.trouble.unwrap();
    assert!(trouble.contains("none of its sites exists"), "{trouble}");
    let more = json!({"target": {"sites": ["sh", "hk"]}});
    let error = patch(more).await.unwrap_err();
    assert!(error.to_string().contains("the code hk"), "{error}");

    // The last remaining site cannot be deleted either while a service runs at all sites.
    patch(json!({"target": {"sites": "all"}})).await.unwrap();
    let refused = steering.catalogue.sites.delete("bj", None, false).await.unwrap_err();
    assert!(refused.to_string().contains("serves shop"), "{refused}");
}

#[tokio::test]
async fn a_service_follows_the_nodes_of_a_cluster() {
    let stage = Stage::new().await;
    let (steering, clusters) = (&stage.rig.steering, &stage.rig.clusters);
    let work = stage.rig.work();
    clusters.are_at(&["192.0.2.1"]);
    let target = json!({"namespace": "ns", "cluster": "cart", "shard": 0, "role": "master"});
    let body = json!({
        "zone": "example.com", "record": "cart", "types": ["A"], "target": target,
    });
    steering.catalogue.services.put("cart", body, None).await.unwrap();
    let at = |address: &str| {
        let data = stage.rig.at("cart A");
        data.is_some_and(|data| data.contents().into_iter().eq([address]))
    };
    eventually("the record holds the master", || at("192.0.2.1")).await;
    stage.rig.in_sync().await;

    // Simulate a failover of the cluster's master, as the store would report it.
    clusters.are_at(&["192.0.2.2"]);
    let txn = Txn::new().put(Space::Shards, "cluster/ns/cart", "changed");
    stage.rig.member.txn(txn).await.unwrap();
    eventually("the record follows", || at("192.0.2.2")).await;

    // If nothing is known about a database cluster's nodes, the DNS record keeps its last addresses.
    clusters.are_at(&[]);
    let txn = Txn::new().put(Space::Shards, "cluster/ns/cart", "changed again");
    stage.rig.member.txn(txn).await.unwrap();
    let reason = &stage.rig.in_sync().await.troubles[0].reason;
    assert!(reason.contains("get its last addresses"), "{reason}");
    assert!(at("192.0.2.2"));
    work.stop().await;
}

#[tokio::test]
async fn a_member_finds_the_address_of_its_site() {
    let stage = Stage::new().await;
    let work = stage.rig.work();
    stage.service(json!({})).await;
    stage.line_is("CT", SH).await;
    let found = json!({
        "member": stage.rig.member.id(),
        "lines": ["CT"],
        "addresses": {"ipv4": {"detect": [
            {"method": "interface", "name": "lo", "allow_private": true},
        ]}},
        "check_address": SH,
    });
    let steering = &stage.rig.steering;
    steering.catalogue.sites.put("sh", found, None).await.unwrap();
    stage.line_is("CT", "127.0.0.1").await;
    let events = stage.events().await.join("\n");
    let told = "the site sh has the ipv4 address 127.0.0.1";
    assert!(events.contains(told), "{events}");
    work.stop().await;
}

#[tokio::test]
async fn a_service_that_is_down_is_a_trouble_until_it_is_back() {
    let mut stage = Stage::new().await;
    let work = stage.rig.work();
    stage.service(json!({})).await;
    stage.line_is("CT", SH).await;
    let steering = Arc::clone(&stage.rig.steering);
    let are_down = async |expected: &[&str]| {
        let until_so = async {
            loop {
                let troubles = steering.troubles().await.unwrap();
                let down = troubles.iter().filter(|it| it.kind == TroubleKind::ServiceDown);
                if down.map(|it| &it.subject).eq(expected) {
                    return;
                }
                tokio::time::sleep(std::time::Duration::from_millis(5)).await;
            }
        };
        let ended = tokio::time::timeout(super::fixtures::PATIENCE, until_so).await;
        assert!(ended.is_ok(), "in vain: {expected:?} are down");
    };

    stage.sh.kill().await;
    are_down(&["shop at sh"]).await;
    stage.sh.restart().await;
    are_down(&[]).await;
    work.stop().await;
}

#[tokio::test]
async fn patching_fallback_to_null_stores_null_instead_of_the_default() {
    let stage = Stage::new().await;
    let steering = &stage.rig.steering;
    let never = json!({"fallback": null});
    let site = steering.catalogue.sites.patch("sh", never, None).await.unwrap();
    let site = serde_json::to_value(site).unwrap();
    assert_eq!(site["fallback"], Value::Null);
    let named = steering.catalogue.sites.patch("sh", json!({"name": "Shanghai"}), None).await;
    let named = serde_json::to_value(named.unwrap()).unwrap();
    assert_eq!(named["fallback"], Value::Null, "another patch leaves it");
}

#[tokio::test]
async fn view_without_a_site_follows_the_nearest_enclosing_line() {
    let stage = Stage::new().await;
    let steering = &stage.rig.steering;
    let views = json!({"settings": {"views": {"CT": {}, "CT-gd": {}}}});
    let bound = steering.catalogue.bindings.patch("main", views, None, false);
    bound.await.unwrap();
    let work = stage.rig.work();
    stage.service(json!({})).await;
    stage.line_is("CT", SH).await;
    stage.line_is("CT-gd", SH).await;
    steering.catalogue.sites.delete("sh", None, false).await.unwrap();
    stage.line_is("CT", BJ).await;
    stage.line_is("CT-gd", BJ).await;
    work.stop().await;
}

#[tokio::test]
async fn unlisted_default_line_keeps_its_unmanaged_record() {
    let stage = Stage::new().await;
    stage.site("bj", BJ, json!(["CU"])).await;
    stage.rig.twin.put(set("www A", &["198.51.100.1"]));
    let work = stage.rig.work();
    stage.service(json!({"adopt": true})).await;
    stage.line_is("CT", SH).await;
    stage.line_is("CU", BJ).await;
    assert_eq!(stage.rig.in_sync().await.refused, 0);
    assert_eq!(stage.at("default"), ["198.51.100.1"]);
    work.stop().await;
}

#[tokio::test]
async fn a_service_that_only_updates_creates_and_enables_nothing() {
    let stage = Stage::new().await;
    let twin = &stage.rig.twin;
    twin.set_caps(|caps| caps.features.disable = true);
    let paused = |at, contents| {
        let mut set = set(at, contents);
        set.data.values[0].enabled = false;
        set
    };
    twin.put(paused("www A", &["198.51.100.1"]));
    twin.put(paused("www A CT", &["198.51.100.2", "198.51.100.3"]));
    let work = stage.rig.work();
    let only = json!({"adopt": true, "update_only": true, "check": null});
    stage.service(only).await;
    eventually("CT is updated", || stage.at("CT") == [SH, "198.51.100.2"]).await;
    let status = stage.rig.in_sync().await;
    let values = twin.all().into_iter().flat_map(|set| set.data.values);
    let served: Vec<String> = values.filter(|it| it.enabled).map(|it| it.content).collect();
    assert_eq!(served, [SH]);
    assert_eq!(stage.at("default"), ["198.51.100.1"]);
    let reason = &status.troubles[0].reason;
    assert!(reason.contains("get no address"), "{reason}");
    work.stop().await;
}
