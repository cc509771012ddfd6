//! The same logic three ways: compiled natively, as a plugin, and as a webhook in another process.
//!
//! The logic is `normalize` of the provider `hetzner`, which sends no request. external-dns has the same call in its
//! webhook protocol: `POST /adjustendpoints`, with JSON over a connection that stays open.

use std::hint::black_box;
use std::path::Path;
use std::process::Command;
use std::sync::Arc;
use std::time::Instant;
use std::{env, fs};

use axum::{Json, Router, routing::post};
use portolan_hetzner::Hetzner;
use portolan_plugin::testing::set;
use portolan_plugin::{Provider as _, settings};
use portolan_sandbox::{Grants, RecordKey, RecordSet, RecordValue, Sandbox, SandboxOptions};
use portolan_tests::{Port, Process, built_plugins, eventually};
use serde::{Deserialize, Serialize};

use crate::median;

const ZONE: &str = "example.com";
const CALLS: usize = 3_000;

/// Median microseconds of one call.
#[derive(Debug, Serialize)]
pub(crate) struct Calls {
    pub(crate) record_sets: usize,
    pub(crate) native_us: f64,
    pub(crate) plugin_us: f64,
    pub(crate) webhook_us: f64,
}

/// A record set as external-dns has it.
#[derive(Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
struct Endpoint {
    dns_name: String,
    record_type: String,
    #[serde(rename = "recordTTL")]
    ttl: u32,
    targets: Vec<String>,
}

fn adjust(endpoints: &[Endpoint]) -> Vec<Endpoint> {
    let provider: Hetzner = settings("{}").unwrap();
    let adjusted = |it: &Endpoint| {
        let set =
            provider.normal(ZONE, set(&it.dns_name, &it.record_type, &[&it.targets[0]])).unwrap();
        let targets = set.values.into_iter().map(|value| value.content).collect();
        Endpoint { dns_name: set.key.name, record_type: set.key.rtype, ttl: set.ttl, targets }
    };
    endpoints.iter().map(adjusted).collect()
}

fn record_set(it: &Endpoint) -> RecordSet {
    RecordSet {
        key: RecordKey {
            name: it.dns_name.clone(),
            rtype: it.record_type.clone(),
            line: "default".into(),
            set_id: String::new(),
        },
        ttl: it.ttl,
        values: vec![RecordValue { content: it.targets[0].clone(), weight: None, enabled: true }],
        comment: None,
        handle: String::new(),
        extras: String::new(),
        attributes: Vec::new(),
        facts: portolan_sandbox::Facts::NONE,
    }
}

pub(crate) async fn serve_webhook(address: &str) {
    let handler = async |Json(endpoints): Json<Vec<Endpoint>>| Json(adjust(&endpoints));
    let listener = tokio::net::TcpListener::bind(address).await.unwrap();
    axum::serve(listener, Router::new().route("/adjustendpoints", post(handler))).await.unwrap();
}

pub(crate) async fn measure(directory: &Path) -> Vec<Calls> {
    let sandbox = Sandbox::new(SandboxOptions::default(), &prometheus::Registry::new()).unwrap();
    let plugin =
        sandbox.load(fs::read(built_plugins().join("hetzner.wasm")).unwrap()).await.unwrap();
    let credentials = [("token".into(), "unused".into())].into();
    let plugin = plugin.dns(Arc::new(Grants { credentials, ..Grants::default() }));

    let port = Port::reserve();
    let mut serve = Command::new(env::current_exe().unwrap());
    serve.args(["--webhook", &port.address()]);
    let _webhook = Process::start("webhook", serve, &directory.join("webhook.log"));
    let client = reqwest::Client::builder().no_proxy().build().unwrap();
    let url = format!("http://{}/adjustendpoints", port.address());
    eventually("the webhook listens", async || client.get(&url).send().await).await;

    let mut rows = Vec::new();
    for record_sets in [1, 100] {
        let endpoint = |number| Endpoint {
            dns_name: format!("host-{number}.{ZONE}"),
            record_type: "A".into(),
            ttl: 600,
            targets: vec![format!("192.0.2.{number}")],
        };
        let endpoints: Vec<Endpoint> = (0..record_sets).map(endpoint).collect();
        let sets: Vec<RecordSet> = endpoints.iter().map(record_set).collect();
        let posted = async || {
            let response = client.post(&url).json(&endpoints).send().await.unwrap();
            response.json::<Vec<Endpoint>>().await.unwrap()
        };
        rows.push(Calls {
            record_sets,
            native_us: median_us(async || adjust(&endpoints)).await,
            plugin_us: median_us(async || plugin.normalize(ZONE, &sets).await.unwrap()).await,
            webhook_us: median_us(posted).await,
        });
    }
    rows
}

async fn median_us<T>(call: impl AsyncFn() -> T) -> f64 {
    let mut times = Vec::with_capacity(CALLS);
    for _ in 0..CALLS {
        let began = Instant::now();
        black_box(call().await);
        times.push(began.elapsed().as_secs_f64() * 1e6);
    }
    median(times)
}
