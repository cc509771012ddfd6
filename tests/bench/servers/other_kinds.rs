//! `portolan apply` of names whose sites are host names, and of names in survivor mode.

use std::fs;
use std::path::Path;
use std::process::Command;
use std::time::Instant;

use portolan_tests::{Daemon, PowerDns, binary};
use serde_json::{Map, Value, json};
use tempfile::TempDir;

use super::farm::{Farm, HOST};

const ZONE: &str = "kinds.test";
const KEY_VARIABLE: &str = "POWERDNS_KEY";

/// What is applied, with the milliseconds that it takes for so many names.
pub(super) async fn apply_ms(farm: &Farm, names: u32) -> [(String, f64); 2] {
    let (server, homes) = (
        PowerDns::start(ZONE).await,
        [(); 2].map(|()| TempDir::new_in(farm.home.path()).expect("a home")),
    );
    // In the farm's network, the lookups of the hosts reach no name server.
    let member = Daemon::new(homes[0].path(), 1).at(&farm.network, HOST).with_dns();
    let hosts = timed(member, homes[0].path(), &with_hosts(names), "").await;
    let member = Daemon::new(homes[1].path(), 1);
    let survivors =
        timed(member, homes[1].path(), &in_survivor_mode(names, &server), server.key()).await;
    [
        ("`portolan apply` with host sites".to_owned(), hosts),
        ("`portolan apply` in survivor mode".to_owned(), survivors),
    ]
}

async fn timed(mut daemon: Daemon, home: &Path, state: &Value, key: &str) -> f64 {
    daemon.start_ready().await;
    let apply = |state: &Value| {
        let (file, mut apply) = (home.join("names.json"), Command::new(binary()));
        fs::write(&file, state.to_string()).expect("write the names");
        apply.env(KEY_VARIABLE, key).arg("apply").arg(file).args([
            "--yes",
            "--server",
            &format!("http://{}", daemon.address()),
        ]);
        let began = Instant::now();
        let output = apply.output().expect("run portolan");
        assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
        began.elapsed().as_secs_f64() * 1e3
    };
    // The provider goes first, so that the compiling of its plugin is not measured.
    apply(&json!({"providers": state["providers"]}));
    apply(state)
}

fn with_hosts(names: u32) -> Value {
    let (mut sites, mut services) = (Map::new(), Map::new());
    for name in 0..names {
        let codes = [format!("a{name}"), format!("b{name}")];
        for code in &codes {
            sites.insert(
                code.clone(),
                json!({"lines": ["default"], "host": {"name": format!("{code}.cdn.test")}}),
            );
        }
        let service = json!({"zone": ZONE, "record": format!("s{name}"), "primary": codes[0], "spares": [codes[1]]});
        services.insert(format!("s{name}"), service);
    }
    json!({"providers": {"own": {"plugin": "local", "zones": [ZONE]}}, "sites": sites, "services": services})
}

fn in_survivor_mode(names: u32, server: &PowerDns) -> Value {
    let site = |member: u8| json!({"member": member, "lines": ["default"], "addresses": {"ipv4": [format!("127.0.0.{member}")]}, "check": {"type": "tcp", "port": 9}});
    let service = |name| {
        let service = json!({"zone": ZONE, "record": format!("s{name}"), "types": ["A"], "survivor": {"interval_ms": 60_000}});
        (format!("s{name}"), service)
    };
    let url = format!("http://{}", server.api_address());
    let provider = json!({
        "plugin": "powerdns", "zones": [ZONE], "settings": {"url": url}, "hosts": [url],
        "credentials": {"api-key": {"env": KEY_VARIABLE}},
    });
    json!({"providers": {"own": provider}, "sites": {"a": site(1), "b": site(2)}, "services": Map::from_iter((0..names).map(service))})
}
