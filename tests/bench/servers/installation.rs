//! One member that serves many names with its provider `local`, each over two sites of its own.

use std::fs;
use std::process::Command;
use std::time::{Duration, Instant};

use portolan_tests::{Daemon, PATIENCE, binary, resolve};
use serde_json::{Map, Value, json};
use tempfile::TempDir;
use tokio::time::sleep;

use super::farm::{Farm, HOST, Scheme};
use crate::any_moment;

const ZONE: &str = "farm.test";
/// The pause between two queries for a name that has not moved yet.
const LOOK_EVERY: Duration = Duration::from_millis(20);

pub(super) struct Installation {
    pub(super) daemon: Daemon,
    _home: TempDir,
}

impl Installation {
    /// Returns when all names point to their preferred servers. Also returns the seconds that `portolan apply` took.
    pub(super) async fn start(
        farm: &Farm,
        names: u32,
        scheme: Scheme,
        interval_ms: u32,
    ) -> (Self, f64) {
        let home = TempDir::new_in(farm.home.path()).expect("create the member's home");
        let mut daemon = Daemon::new(home.path(), 1).at(&farm.network, HOST).with_dns();
        daemon.start_ready().await;
        let (file, mut apply) = (home.path().join("names.json"), Command::new(binary()));
        fs::write(&file, desired_state(names, scheme, interval_ms).to_string())
            .expect("write the names");
        let server = format!("http://{}", daemon.address());
        apply.arg("apply").arg(file).args(["--yes", "--server", &server]);
        let began = Instant::now();
        let output = apply.output().expect("run portolan");
        let apply_s = began.elapsed().as_secs_f64();
        assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
        let installation = Self { daemon, _home: home };
        installation.all_point_to(0, &Vec::from_iter(0..names)).await;
        (installation, apply_s)
    }

    /// The seconds from the silence of these names' preferred servers until all the names point to their spares.
    /// Returns when the names are back.
    pub(super) async fn failover_s(&self, farm: &Farm, names: &[u32]) -> f64 {
        any_moment().await;
        farm.silence(names);
        let began = Instant::now();
        self.all_point_to(1, names).await;
        let seconds = began.elapsed().as_secs_f64();
        farm.mend();
        self.all_point_to(0, names).await;
        seconds
    }

    /// Waits until each name points to its preferred server (0) or to its spare (1).
    async fn all_point_to(&self, server: usize, names: &[u32]) {
        let (began, dns) = (Instant::now(), self.daemon.dns_address());
        for name in names {
            let (domain, address) = (format!("s{name}.{ZONE}"), Farm::addresses(*name)[server]);
            while resolve(dns, &domain).await != Ok(address) {
                assert!(began.elapsed() < PATIENCE, "{domain} does not point to {address}");
                sleep(LOOK_EVERY).await;
            }
        }
    }

    /// The number of the newest event of sites and lines.
    pub(super) async fn last_event(&self) -> u64 {
        self.events().await.iter().filter_map(|it| it["number"].as_u64()).max().expect("an event")
    }

    /// How many events after this one declare a server down.
    pub(super) async fn alarms_after(&self, number: u64) -> usize {
        let is_alarm = |it: &&Value| it["kind"] == "down" && it["number"].as_u64() > Some(number);
        self.events().await.iter().filter(is_alarm).count()
    }

    async fn events(&self) -> Vec<Value> {
        let reply = self.daemon.client().get("/api/v1/dns/events").await.json();
        reply["events"].as_array().expect("a list of events").clone()
    }
}

fn desired_state(names: u32, scheme: Scheme, interval_ms: u32) -> Value {
    // The return is immediate, so that the next failover can begin.
    let mut check =
        json!({"type": "http", "port": scheme.port(), "interval_ms": interval_ms, "stable_ms": 0});
    if scheme == Scheme::Https {
        (check["type"], check["danger_accept_any_certificate"]) = ("https".into(), true.into());
    }
    let (mut sites, mut services) = (Map::new(), Map::new());
    for name in 0..names {
        let codes = [format!("a{name}"), format!("b{name}")];
        for (code, address) in codes.iter().zip(Farm::addresses(name)) {
            sites.insert(
                code.clone(),
                json!({"lines": ["default"], "addresses": {"ipv4": [address]}}),
            );
        }
        let service = json!({
            "zone": ZONE, "record": format!("s{name}"), "types": ["A"], "ttl": 5,
            "primary": codes[0], "spares": [codes[1]], "check": check,
        });
        services.insert(format!("s{name}"), service);
    }
    let providers = json!({"own": {"plugin": "local", "zones": [ZONE]}});
    json!({"providers": providers, "sites": sites, "services": services})
}
