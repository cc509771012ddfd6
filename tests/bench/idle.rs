//! What a member with all included plugins costs while it does nothing, alone and as a follower beside one of etcd, and
//! how soon it uses a plugin after a cold start.

use std::fs;
use std::path::Path;
use std::time::{Duration, Instant};

use portolan_tests::{Daemon, PowerDns, Process};
use serde_json::json;
use tempfile::TempDir;
use tokio::time::sleep;

use crate::report::MEBIBYTE;
use crate::system::{Name, System};
use crate::verdict::{Verdict, at_most};
use crate::{SETTLE, progress};

/// Processor time is counted in steps of 10 ms.
const IDLE_FOR: Duration = Duration::from_secs(40);
const GOAL_MIB: f64 = 45.0;
const GOAL_PERCENT: f64 = 0.2;

const ZONE: &str = "example.test";
const PROVIDER: &str = "/api/v1/dns/providers/home";

/// What a process costs while nobody asks it anything.
struct Idle {
    /// Its share of one core.
    percent: f64,
    mebibytes: f64,
    anonymous_mebibytes: f64,
}

impl Idle {
    async fn of(process: &Process) -> Self {
        sleep(SETTLE).await;
        let before = process.cpu_seconds();
        sleep(IDLE_FOR).await;
        Self {
            percent: 100.0 * (process.cpu_seconds() - before) / IDLE_FOR.as_secs_f64(),
            mebibytes: process.resident_bytes() as f64 / MEBIBYTE,
            anonymous_mebibytes: process.anonymous_bytes() as f64 / MEBIBYTE,
        }
    }
}

pub(crate) async fn measure(directory: &Path) -> Vec<Verdict> {
    progress("idling");
    let server = PowerDns::start(ZONE).await;
    let home = TempDir::new_in(directory).expect("create the daemon's home");
    let cache = home.path().join("cache");
    let variable = cache.to_str().expect("a path in UTF-8");
    let mut daemon = Daemon::new(home.path(), 1).variable("PORTOLAN_SANDBOX_CACHE_DIR", variable);
    daemon.start_ready().await;
    let listed = daemon.client().get("/api/v1/plugins").await.json();
    let included = listed["plugins"].as_array().expect("a list").len();
    let alone = Idle::of(daemon.running()).await;

    let url = format!("http://{}", server.api_address());
    let account = json!({"plugin": "powerdns", "settings": {"url": url}, "hosts": [url], "zones": [ZONE],
        "credentials": {"api-key": server.key()}});
    let set = daemon.client().put(PROVIDER, &account).await;
    assert!(set.status < 300, "{}", set.body);
    daemon.stop().await;
    fs::remove_dir_all(&cache).expect("empty the cache of compiled plugins");
    let cold_start = until_the_provider_answers(&mut daemon).await;
    sleep(SETTLE).await;
    let bound_bytes = daemon.running().resident_bytes();

    drop((daemon, server));

    let (ours, etcd) =
        (follower(Name::Portolan, directory).await, follower(Name::Etcd, directory).await);
    vec![
        at_most(format!("idle, {included} included plugins: MiB"), GOAL_MIB, alone.mebibytes)
            .beside([("of which no file backs", alone.anonymous_mebibytes)]),
        at_most("idle, one of them bound: MiB".into(), GOAL_MIB, bound_bytes as f64 / MEBIBYTE),
        at_most(
            "from a cold start to a bound provider's first answer: s".into(),
            2.0,
            cold_start.as_secs_f64(),
        ),
        at_most(
            format!("idle, {included} included plugins: % of a core"),
            GOAL_PERCENT,
            alone.percent,
        ),
        at_most("idle follower: MiB".into(), GOAL_MIB, ours.mebibytes)
            .beside([("etcd", etcd.mebibytes)]),
        at_most("idle follower: % of a core".into(), GOAL_PERCENT, ours.percent)
            .beside([("etcd", etcd.percent)]),
    ]
}

/// What a follower in an idle group of three costs.
async fn follower(name: Name, directory: &Path) -> Idle {
    let system = System::start(name, false, directory).await;
    let leader = system.leader().await;
    Idle::of(system.processes()[usize::from(leader == 0)]).await
}

/// Starts the daemon, and waits until its provider has listed the zones of the server.
async fn until_the_provider_answers(daemon: &mut Daemon) -> Duration {
    let (began, client) = (Instant::now(), daemon.client());
    daemon.start();
    let check = format!("{PROVIDER}/check");
    loop {
        let reply = client.send("POST", &check, &[], "").await;
        if reply.as_ref().is_ok_and(|it| it.status == 200) {
            return began.elapsed();
        }
        assert!(began.elapsed() < IDLE_FOR, "{:?}", reply.map(|it| it.body));
        sleep(Duration::from_millis(10)).await;
    }
}
