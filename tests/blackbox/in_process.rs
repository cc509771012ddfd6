//! `portolan serve` in the test's process, for the stories on virtual time.

use std::ffi::OsStr;
use std::fs::File;
use std::io::Write as _;
use std::process::Command;
use std::sync::Arc;
use std::time::Duration;

use clap::Parser;
use portolan::cli::Options;
use portolan::{Daemon, DaemonError, telemetry};
use portolan_tests::virtual_time::Program;
use portolan_tests::{Cluster, on_virtual_time};
use portolan_types::now_ms;
use prometheus::Registry;
use serde_json::json;
use tokio::runtime::Handle;
use tokio::time::sleep;
use tokio_util::sync::CancellationToken;

/// The checkpoint's thread keeps real time. With this interval it only works when it is asked to.
const NO_TIMED_CHECKPOINT: (&str, &str) = ("PORTOLAN_RAFT_CHECKPOINT_MS", "3600000");

#[derive(Parser)]
struct Serve {
    #[command(flatten)]
    options: Options,
}

pub(crate) fn serve(command: &Command, log: File, stop: CancellationToken) -> Program {
    portolan_tls::install_provider();
    let Serve { options } = Serve::try_parse_from(command.get_args()).unwrap();
    let text = |text: &OsStr| text.to_str().unwrap().to_owned();
    let variables = command.get_envs();
    let variables = variables.filter_map(|(name, value)| Some((text(name), text(value?))));
    let (name, value) = NO_TIMED_CHECKPOINT;
    let variables = variables.chain([(name.to_owned(), value.to_owned())]);
    let loaded = portolan::load(options.config.as_deref(), variables, options.flags());
    let config = loaded.unwrap().config;

    let log = Arc::new(log);
    let lines = tracing_subscriber::fmt()
        .with_env_filter(telemetry::filter(&config.log.level).unwrap())
        .with_ansi(false)
        .with_writer(Arc::clone(&log));
    let run = async move {
        let daemon = Daemon::from_config(config, Registry::new(), Handle::current()).await?;
        daemon.run(Box::pin(stop.cancelled_owned())).await
    };
    let main = async move {
        let ended: Result<(), DaemonError> = run.await;
        let Err(error) = ended else { return 0 };
        let code = if error.is_configuration() { 2 } else { 1 };
        writeln!(&*log, "portolan: {:#}", anyhow::Error::new(error)).unwrap();
        code
    };
    Program { log: lines.finish().into(), main: Box::pin(main) }
}

#[on_virtual_time]
async fn members_live_on_the_clock_of_the_story_however_slow_the_machine_is() {
    let cluster = Cluster::start().await;
    let leader = cluster.leader().await;
    let client = cluster.client(leader);
    let lease = client.post("/api/v1/leases", &json!({"ttl_s": 10})).await;
    let lease = format!("/api/v1/leases/{}", lease.json()["id"].as_str().unwrap());
    let term = async || cluster.members[leader].metrics().await.unwrap()["current_term"].take();
    let (before, began) = (term().await, now_ms());

    // Real processes that stood still for so long would hold an election.
    std::thread::sleep(Duration::from_secs(2));
    assert_eq!(now_ms(), began);
    sleep(Duration::from_secs(9)).await;
    assert!(now_ms().abs_diff(began + 9_000) <= 1, "{}", now_ms() - began);
    assert_eq!(client.get(&lease).await.status, 200);
    sleep(Duration::from_secs(2)).await;
    assert_eq!(client.get(&lease).await.status, 404);
    assert_eq!(term().await, before);
}
