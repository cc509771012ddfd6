//! What plugins cost: to load, to call, to keep, and to endure. `make bench` builds those that this needs.

use std::collections::BTreeMap;
use std::fs;
use std::path::Path;
use std::process::Command;
use std::time::{Duration, Instant};

use portolan_tests::{Connection, Daemon, binary, built_plugins, compile_plugins};
use serde::{Deserialize, Serialize};
use serde_json::json;
use tempfile::TempDir;
use tokio::task::JoinSet;

use crate::plugin_calls::{self, Calls};
use crate::{SETTLE, progress};

const EXAMPLES: &str = "target/examples";
const HOSTILE: &str = "target/wasm32-wasip2/plugin/portolan_sandbox_guest.wasm";
/// What the hostile plugin does, and in how many calls at once.
const ATTACKS: [(&str, usize); 6] =
    [("loop", 8), ("memory", 8), ("host-calls", 8), ("panic", 8), ("shout", 8), ("sleep", 100)];

#[derive(Debug, Serialize)]
pub(crate) struct Plugins {
    pub(crate) languages: BTreeMap<&'static str, Language>,
    pub(crate) calls: Vec<Calls>,
    /// Resident megabytes of a member without plugins, and with 100.
    pub(crate) idle_mb: [f64; 2],
    /// From the start with the files of all included plugins and a cold cache until the member is ready.
    pub(crate) ready_ms: f64,
    pub(crate) reads: Vec<Reads>,
}

/// What `portolan plugin bench` says of an example.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct Language {
    cold_load_seconds: f64,
    pub(crate) cached_load_seconds: f64,
    pub(crate) call_seconds: f64,
}

/// Median and 99th percentile of reads from the store, before an attack and during it.
#[derive(Debug, Serialize)]
pub(crate) struct Reads {
    attack: &'static str,
    pub(crate) quiet_us: [f64; 2],
    pub(crate) attacked_us: [f64; 2],
}

pub(crate) async fn measure(directory: &Path) -> Plugins {
    let home = || TempDir::new_in(directory).unwrap();
    progress("calling plugins");
    let calls = plugin_calls::measure(directory).await;
    progress("reading beside a hostile plugin");
    let reads = reads_under_attack(home().path()).await;
    progress("starting with plugins");
    let ready_ms = ready_ms(home().path()).await;
    let idle_mb = [idle_mb(home().path(), 0).await, idle_mb(home().path(), 100).await];
    let languages = ["rust", "c", "go", "js", "js-fetch", "python"].map(|language| {
        progress(&format!("loading the example in {language}"));
        let file = format!("{EXAMPLES}/{language}/plugin.wasm");
        let times = plugin(&["bench", &file, "--setting", "url=https://api.example", "--json"]);
        (language, serde_json::from_slice(&times).unwrap())
    });
    Plugins { languages: languages.into(), calls, idle_mb, ready_ms, reads }
}

fn plugin(arguments: &[&str]) -> Vec<u8> {
    let output = Command::new(binary()).arg("plugin").args(arguments).output().unwrap();
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    output.stdout
}

fn member(home: &Path, plugins: &Path) -> Daemon {
    let cache = home.join("cache");
    Daemon::new(home, 1)
        .plugins(plugins)
        .variable("PORTOLAN_SANDBOX_CACHE_DIR", cache.to_str().unwrap())
}

/// A member, not started, with `count` plugins made of this component, compiled ahead.
fn with_copies(home: &Path, component: &str, world: &str, count: usize) -> Daemon {
    let (plugins, file) = (home.join("plugins"), home.join("manifest.json"));
    fs::create_dir(&plugins).unwrap();
    for number in 0..count {
        let manifest =
            json!({"manifest": 1, "name": format!("p{number}"), "version": "1", "world": world});
        fs::write(&file, manifest.to_string()).unwrap();
        let packed = format!("{}/{number}.wasm", plugins.display());
        plugin(&["pack", component, "--manifest", file.to_str().unwrap(), "-o", &packed]);
    }
    assert!(count == 0 || compile_plugins(&plugins, &home.join("cache")).status.success());
    member(home, &plugins)
}

async fn ready_ms(home: &Path) -> f64 {
    let mut member = member(home, &built_plugins());
    let began = Instant::now();
    member.start_ready().await;
    began.elapsed().as_secs_f64() * 1e3
}

async fn idle_mb(home: &Path, count: usize) -> f64 {
    let component = format!("{EXAMPLES}/rust/component.wasm");
    let mut member =
        with_copies(home, &component, "portolan:records/records-provider@0.4.0", count);
    member.start_ready().await;
    tokio::time::sleep(SETTLE).await;
    let resident = member.running().resident_bytes();
    let listed = member.client().get("/api/v1/plugins").await.json();
    let listed = listed["plugins"].as_array().unwrap().iter();
    assert_eq!(listed.filter(|it| it["loaded_at"].is_u64()).count(), count);
    resident as f64 / 1e6
}

/// Setting an account calls `describe`, where the plugin does what the settings say. The breaker stays closed.
async fn reads_under_attack(home: &Path) -> Vec<Reads> {
    let member = with_copies(home, HOSTILE, "portolan:dns/dns-provider@0.3.0", 1);
    let mut member = member.config("[sandbox]\nbreaker_failures = 1000000000\n");
    let mut rows = Vec::new();
    for (attack, at_once) in ATTACKS {
        member.start_ready().await;
        member.client().write("key", "value").await.unwrap();
        let quiet_us = read_us(&member).await;
        let mut attackers = JoinSet::new();
        for _ in 0..at_once {
            let client = member.client();
            let account =
                json!({"plugin": "p0", "settings": {"server": format!("describe {attack}")}});
            attackers.spawn(async move {
                loop {
                    let reply = client.put("/api/v1/dns/providers/hostile", &account).await;
                    assert!(
                        reply.body.contains("describe: ") || reply.body.contains("[2J"),
                        "{}",
                        reply.body
                    );
                    // As often as steering calls a provider by default.
                    tokio::time::sleep(Duration::from_millis(100)).await;
                }
            });
        }
        let attacked_us = read_us(&member).await;
        assert!(attackers.try_join_next().is_none(), "the attack has failed");
        attackers.shutdown().await;
        member.kill9();
        rows.push(Reads { attack, quiet_us, attacked_us });
    }
    rows
}

/// A read every millisecond, for some seconds.
async fn read_us(member: &Daemon) -> [f64; 2] {
    let endpoint = member.endpoint();
    let request = endpoint.request("POST", "/read", r#""key""#);
    let mut connection = Connection::open(&endpoint).await.unwrap();
    let (mut times, end) = (Vec::new(), Instant::now() + SETTLE);
    while Instant::now() < end {
        tokio::time::sleep(Duration::from_millis(1)).await;
        let began = Instant::now();
        assert_eq!(connection.round_trip(&request).await.unwrap().0, 200);
        times.push(began.elapsed().as_secs_f64() * 1e6);
    }
    times.sort_by(f64::total_cmp);
    [50, 99].map(|percent| times[times.len() * percent / 100])
}

impl Plugins {
    pub(crate) fn print(&self) {
        println!("\nexample     cold load, s  cached load, ms  call, µs");
        for (name, it) in &self.languages {
            let (cold, cached, call) =
                (it.cold_load_seconds, it.cached_load_seconds * 1e3, it.call_seconds * 1e6);
            println!("{name:10}{cold:14.2}{cached:17.1}{call:10.0}");
        }
        println!("\nrecord sets  native, µs  plugin, µs  webhook, µs  webhook ÷ plugin");
        for Calls { record_sets, native_us, plugin_us, webhook_us } in &self.calls {
            println!(
                "{record_sets:11}{native_us:12.1}{plugin_us:12.1}{webhook_us:13.1}{:18.2}",
                webhook_us / plugin_us
            );
        }
        println!("\nreads beside a hostile plugin, median and p99 in µs");
        for Reads { attack, quiet_us, attacked_us } in &self.reads {
            println!("{attack:12}{attacked_us:6.0?}, quiet {quiet_us:6.0?}");
        }
        let [none, hundred] = self.idle_mb;
        println!("\nan idle member has {none:.0} MB without plugins, and {hundred:.0} MB with 100");
        println!(
            "with all plugins as files and a cold cache, it is ready after {:.0} ms",
            self.ready_ms
        );
    }
}
