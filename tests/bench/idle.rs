//! What a member with all included plugins costs while it does nothing, how soon it uses one after a cold start, and
//! the size of the program.

use std::fs;
use std::path::Path;
use std::process::Command;
use std::time::{Duration, Instant};

use portolan_tests::{Daemon, PowerDns, binary};
use serde_json::json;
use tempfile::TempDir;
use tokio::time::sleep;

use crate::report::MEBIBYTE;
use crate::verdict::{Verdict, at_most};
use crate::{SETTLE, progress};

/// Processor time is counted in steps of 10 ms.
const IDLE_FOR: Duration = Duration::from_secs(40);

const ZONE: &str = "example.test";
const PROVIDER: &str = "/api/v1/dns/providers/home";

pub(crate) async fn measure(directory: &Path) -> [Verdict; 5] {
    progress("idling");
    let server = PowerDns::start(ZONE).await;
    let home = TempDir::new_in(directory).expect("create the daemon's home");
    let cache = home.path().join("cache");
    let variable = cache.to_str().expect("a path in UTF-8");
    let mut daemon = Daemon::new(home.path(), 1).variable("PORTOLAN_SANDBOX_CACHE_DIR", variable);
    daemon.start_ready().await;
    let listed = daemon.client().get("/api/v1/plugins").await.json();
    let included = listed["plugins"].as_array().expect("a list").len();
    sleep(SETTLE).await;
    let (process, before) = (daemon.running(), daemon.running().cpu_seconds());
    sleep(IDLE_FOR).await;
    let share = (process.cpu_seconds() - before) / IDLE_FOR.as_secs_f64();
    let unused_bytes = process.resident_bytes();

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

    let stripped = home.path().join("stripped");
    let status = Command::new("strip").arg("-o").arg(&stripped).arg(binary()).status();
    assert!(status.expect("run strip (package binutils)").success());
    let size = fs::metadata(stripped).expect("the stripped program").len();
    [
        at_most(
            format!("idle, {included} included plugins: MiB"),
            45.0,
            unused_bytes as f64 / MEBIBYTE,
        ),
        at_most("idle, one of them bound: MiB".into(), 45.0, bound_bytes as f64 / MEBIBYTE),
        at_most(
            "from a cold start to a bound provider's first answer: s".into(),
            2.0,
            cold_start.as_secs_f64(),
        ),
        at_most(format!("idle, {included} included plugins: % of a core"), 0.2, 100.0 * share),
        at_most("program, stripped: MiB".into(), 70.0, size as f64 / MEBIBYTE),
    ]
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
