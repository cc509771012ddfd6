//! A service whose list of records has no end, behind a plugin of single records.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use axum::Router;
use axum::extract::State;
use axum::http::{StatusCode, Uri};
use portolan_tests::{Client, Cluster, Setup, built_plugins, eventually};
use serde_json::json;
use tokio::net::TcpListener;
use tokio_util::task::AbortOnDropHandle;

use super::{bind, status_says, want_accepted};

const ZONE: &str = "example.com";
const PROVIDER: &str = "/api/v1/dns/providers/slow";

/// Answers in the form of DigitalOcean's API. The real service is not known to do this.
struct Endless {
    url: String,
    pages: Arc<AtomicU64>,
    _server: AbortOnDropHandle<()>,
}

async fn page(State(pages): State<Arc<AtomicU64>>, uri: Uri) -> (StatusCode, String) {
    if !uri.path().ends_with("/records") {
        return (StatusCode::OK, json!({"domains": []}).to_string());
    }
    let id = pages.fetch_add(1, Ordering::SeqCst);
    tokio::time::sleep(Duration::from_millis(100)).await;
    let page = json!({
        "domain_records": [{"id": id, "type": "A", "name": "old", "data": "192.0.2.9", "ttl": 60}],
        "links": {"pages": {"next": "yes"}},
        "meta": {"total": 1_000_000},
    });
    (StatusCode::OK, page.to_string())
}

impl Endless {
    async fn start() -> Self {
        let pages = Arc::<AtomicU64>::default();
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let url = format!("http://{}", listener.local_addr().unwrap());
        let router = Router::new().fallback(page).with_state(pages.clone());
        let server = tokio::spawn(async { axum::serve(listener, router).await.unwrap() });
        Self { url, pages, _server: AbortOnDropHandle::new(server) }
    }

    async fn bind(&self, client: &Client) {
        let binding = json!({
            "plugin": "digitalocean", "settings": {"endpoint": self.url}, "hosts": [self.url],
            "credentials": {"token": "the-token"}, "zones": [ZONE], "calls_per_second": 1_000,
        });
        bind(client, "slow", &binding).await;
    }

    async fn is_being_read(&self) {
        eventually("the list is being read", async || {
            let pages = self.pages.load(Ordering::SeqCst);
            (pages >= 3).then_some(()).ok_or(pages)
        })
        .await;
    }

    async fn is_left_alone(&self) {
        eventually("no more pages are read", async || {
            let before = self.pages.load(Ordering::SeqCst);
            tokio::time::sleep(Duration::from_secs(1)).await;
            let after = self.pages.load(Ordering::SeqCst);
            (after == before).then_some(()).ok_or(after)
        })
        .await;
    }
}

async fn reading(service: &Endless, config: &str) -> (Cluster, Client) {
    let cluster = Cluster::start_with(Setup {
        config: config.to_owned(),
        plugins: Some(built_plugins()),
        members: Some(1),
        ..Setup::default()
    })
    .await;
    let client = cluster.client(0);
    service.bind(&client).await;
    let www = json!([{"name": "www", "type": "A", "ttl": 60, "values": ["192.0.2.1"]}]);
    want_accepted(&client, ZONE, www).await;
    (cluster, client)
}

#[tokio::test]
async fn a_read_ends_at_its_deadline_and_is_trouble() {
    let service = Endless::start().await;
    let (_cluster, client) = reading(&service, "[steering]\nread_ms = 700\n").await;
    status_says(&client, ZONE, &["failing", "steering.read_ms"]).await;
    eventually("the status has the trouble", async || {
        let status = client.get("/api/v1/status").await.body;
        let is_told = status.contains("zone-failing") && status.contains("steering.read_ms");
        is_told.then_some(()).ok_or(status)
    })
    .await;
    let plan = client.get(&format!("/api/v1/dns/plan?zone={ZONE}")).await;
    assert!(plan.body.contains("steering.read_ms"), "{}", plan.body);
}

#[tokio::test]
async fn a_read_ends_when_its_binding_is_changed_or_deleted() {
    let (first, second) = (Endless::start().await, Endless::start().await);
    let (_cluster, client) = reading(&first, "").await;
    first.is_being_read().await;

    second.bind(&client).await;
    second.is_being_read().await;
    first.is_left_alone().await;

    let path = format!("{PROVIDER}?force=true");
    let deleted = client.send("DELETE", &path, &[], "").await.unwrap();
    assert!((200..300).contains(&deleted.status), "{}", deleted.body);
    second.is_left_alone().await;
}
