//! Steering policies, judged by what the embedded DNS server answers.

use std::fs;
use std::net::TcpListener;
use std::path::{Path, PathBuf};

use portolan_tests::{Cluster, Port, Setup, built_plugins, dig_from, eventually};
use serde_json::{Value, json};
use tempfile::TempDir;

use crate::access::ran;
use crate::command_line::portolan;
use crate::dns::bind;

const SH: &str = "127.0.0.2";
const BJ: &str = "127.0.0.3";
const HK: &str = "127.0.0.4";
const CT: &str = "203.0.113.0/24";
const CU: &str = "198.51.100.0/24";

/// The policy that misbehaves.
fn wayward() -> PathBuf {
    portolan_tests::built_component("sandbox-guest-steering")
}

/// The service `shop`. sh lists all of its lines, and bj and then hk take them over.
struct Shop {
    group: Cluster,
    /// What the service's check finds at sh, bj and hk.
    listeners: Vec<TcpListener>,
    home: TempDir,
    _port: Port,
}

impl Shop {
    async fn start(plugin: &Path, more: &str) -> Self {
        let (home, port) = (TempDir::new().unwrap(), Port::reserve());
        let (lines, plugins) = (home.path().join("lines.txt"), home.path().join("plugins"));
        fs::write(&lines, format!("CT {CT}\nCU {CU}\n")).unwrap();
        fs::create_dir(&plugins).unwrap();
        fs::copy(plugin, plugins.join("policy.wasm")).expect("run `make guests`");
        let mut group = Cluster::start_with(Setup {
            config: format!("{more}\n[dns]\nlines = {:?}\n", lines.display().to_string()),
            plugins: Some(plugins),
            dns: true,
            members: Some(1),
            ..Setup::default()
        })
        .await;
        group.all_ready().await;
        bind(&group.client(0), "own", &json!({"plugin": "local", "zones": ["shop.test"]})).await;
        let listen = |address| TcpListener::bind((address, port.number())).unwrap();
        let listeners = [SH, BJ, HK].map(listen).into();
        let check = json!({"type": "tcp", "port": port.number(), "up_after": 1});
        let shop = Self { group, listeners, home, _port: port };
        shop.run(&format!("site set sh --line CT --line CU --line default --ipv4 {SH}")).await;
        shop.run(&format!("site set bj --fallback 1 --ipv4 {BJ}")).await;
        shop.run(&format!("site set hk --fallback 2 --ipv4 {HK}")).await;
        let service = json!({"zone": "shop.test", "record": "www", "types": ["A"], "check": check});
        let reply = shop.group.client(0).put("/api/v1/dns/services/shop", &service).await;
        assert!(reply.status < 300, "{}", reply.body);
        shop.answers(CT, SH).await;
        shop
    }

    /// Repeats a command while the plugin is being compiled, or the group has no leader.
    async fn run(&self, line: &str) -> String {
        eventually(line, async || match portolan(&self.group, line).await {
            (printed, Some(0)) => Ok(printed),
            (printed, _) => Err(printed),
        })
        .await
    }

    async fn shows(&self, line: &str, words: &str) {
        eventually(words, async || {
            let (printed, _) = portolan(&self.group, line).await;
            printed.contains(words).then_some(()).ok_or(printed)
        })
        .await;
    }

    async fn answers(&self, client: &str, address: &str) {
        let server = self.group.members[0].dns_address();
        eventually(&format!("{client} gets {address}"), async || {
            match dig_from(server, client, "www.shop.test", "A") {
                got if got == [address] => Ok(()),
                got => Err(format!("{got:?}\n{}", self.run("dns service show shop").await)),
            }
        })
        .await;
    }

    async fn get(&self, path: &str) -> Value {
        self.group.client(0).get(&format!("/api/v1/{path}")).await.json()
    }

    async fn is_in_trouble(&self, expected: bool) {
        eventually(&format!("the trouble is there: {expected}"), async || {
            let status = self.get("status").await.to_string();
            (status.contains("policy-failed") == expected).then_some(()).ok_or(status)
        })
        .await;
    }

    async fn calls(&self) -> f64 {
        self.group.members[0].sum("portolan_plugin_calls_total", "steer").await
    }
}

#[tokio::test]
async fn load_is_shed_by_capacity_and_stays_so_after_a_restart() {
    let mut shop = Shop::start(&built_plugins().join("shed-load.wasm"), "").await;
    let set = "dns service set shop";
    shop.shows(&format!("{set} --policy nothing"), "no plugin `nothing`").await;
    shop.shows(
        &format!("{set} --policy shed-load --policy-setting max_percent=0"),
        "the setting max_percent of shed-load is wrong",
    )
    .await;
    shop.run(&format!("{set} --policy shed-load --policy-hold 1s --capacity sh=1000")).await;
    shop.run(&format!("{set} --capacity bj=100 --policy-setting margin_percent=20")).await;
    shop.shows("dns service show shop", "its policy warns: no line has a demand").await;
    shop.shows("plugin show shed-load", "the service shop").await;

    // CU is the smaller line, and bj is too small for it.
    shop.shows("dns service report shop --demand CMCC=1", "no record on the line CMCC").await;
    shop.run("dns service report shop --demand CT=900,CU=300").await;
    shop.answers(CU, HK).await;
    shop.answers(CT, SH).await;
    let reason = "the policy shed-load: sh is over its capacity";
    shop.shows("dns service show shop", reason).await;
    shop.shows("timeline", reason).await;

    let state = shop.home.path().join("state.yaml");
    let exported = shop.run("export").await;
    assert!(exported.contains("margin_percent: 20") && !exported.contains("demand"), "{exported}");
    fs::write(&state, exported.replace("bj: 100", "bj: 150")).unwrap();
    shop.run(&format!("apply --yes {}", state.display())).await;
    let capacity = json!({"bj": 150, "sh": 1000});
    assert_eq!(shop.get("dns/services/shop").await["policy"]["capacity"], capacity);

    shop.group.kill9_all();
    shop.group.restart_all().await;
    shop.run("dns service report shop --demand CT=400").await;
    shop.answers(CU, SH).await;
    let events = shop.get("dns/events").await.to_string();
    assert_eq!(
        events.matches("CU (ipv4) goes from").count(),
        2,
        "a new leader has moved it: {events}"
    );

    shop.run(&format!("{set} --spread")).await;
    shop.run("dns service report shop --demand CT=2000,CU=none").await;
    shop.shows("dns service show shop", "bj (weight 7), hk (weight 43), sh (weight 50)").await;
    shop.answers(CT, HK).await;
    shop.run(&format!("{set} --policy none")).await;
    shop.shows("dns service show shop", "the built-in rule decides again").await;
}

#[tokio::test]
async fn a_dead_sites_lines_move_although_the_policy_hangs_or_lies() {
    // The call that hangs outlasts the test, so the line cannot have waited for its end.
    let patient = "[sandbox]\ncompute_ms = 600000\ndeadline_ms = 600000";
    let mut shop = Shop::start(&wayward(), patient).await;
    let set = "dns service set shop";
    shop.run(&format!(
        "{set} --policy wayward --policy-setting act=choose-the-dead --policy-hold 1s"
    ))
    .await;
    shop.answers(CT, HK).await;

    shop.run("site force bj down").await;
    shop.shows("status", "gets bj, which is not among its candidates").await;
    shop.is_in_trouble(true).await;
    shop.answers(CT, SH).await;
    // With time for several of the leader's passes, none of which may repeat the call.
    tokio::time::sleep(std::time::Duration::from_millis(1_500)).await;
    let calls = shop.calls().await;
    shop.run("site set sh --name Shanghai").await;
    tokio::time::sleep(std::time::Duration::from_millis(1_500)).await;
    assert!(calls > 0.0 && shop.calls().await == calls, "the input is the same");

    shop.run("site resume bj").await;
    shop.is_in_trouble(false).await;
    shop.answers(CT, HK).await;

    shop.run(&format!("{set} --policy-setting act=hang --policy-hold 1h")).await;
    drop(shop.listeners.pop());
    shop.answers(CT, SH).await;
    drop(shop.listeners.remove(0));
    shop.answers(CT, BJ).await;
}

#[tokio::test]
async fn the_included_policy_passes_the_suite_and_one_that_flaps_or_lies_does_not() {
    let home = TempDir::new().unwrap();
    let cache = home.path().display().to_string();
    let own = [("XDG_CACHE_HOME", cache.as_str()), ("TMPDIR", &cache)];
    let included = built_plugins().join("shed-load.wasm").display().to_string();
    let passed = ran(&format!("plugin test {included}"), &own).await.done();
    assert!(passed.contains("passes the conformance suite"), "{passed}");

    let snapshot =
        concat!(env!("CARGO_MANIFEST_DIR"), "/../examples/plugins/steering/snapshot.json");
    let line = format!("plugin run {included} steer --snapshot {snapshot}");
    let proposed = ran(&line, &own).await.done();
    assert!(proposed.contains("default: bj (weight 100): sh is over"), "{proposed}");

    for (act, words) in
        [("flap", "does not settle"), ("choose-the-dead", "not among its candidates")]
    {
        let line = format!("plugin test {} --setting act={act}", wayward().display());
        let failed = ran(&line, &own).await;
        assert!(failed.code != Some(0) && failed.stderr.contains(words), "{}", failed.stderr);
    }
}
