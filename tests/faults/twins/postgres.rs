//! PostgreSQL under Patroni. Its clients use a name that Portolan steers, or a fixed address.

use std::collections::BTreeSet;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use portolan_tests::{Network, Patroni, Site, eventually, query, resolve};
use portolan_types::mode::Mode;
use serde_json::{Value, json};
use tokio::time::{sleep, timeout};

use crate::clients::{Clients, IMPATIENT, PAUSE, Receipts};
use crate::member::{HOST, Member};
use crate::schedule::Disturbance;
use crate::world::{Servers, Settings};

const NAME: &str = "db.shop.test";

pub(crate) struct Postgres {
    patroni: Patroni,
    name_server: SocketAddr,
}

impl Postgres {
    pub(crate) async fn on(network: &Arc<Network>) -> Self {
        Self {
            patroni: Patroni::on(network).await,
            name_server: (network.address(HOST), 53).into(),
        }
    }
}

fn site(host: u8) -> Site {
    Site::ALL[usize::from(host)]
}

/// Keeps the last address while the name has none.
async fn insert(name_server: Option<SocketAddr>, mut server: SocketAddr, receipts: Receipts) {
    for number in 0..=u64::MAX {
        if let Some(name_server) = name_server
            && let Ok(Ok(address)) = timeout(IMPATIENT, resolve(name_server, NAME)).await
        {
            server.set_ip(address.into());
        }
        let sql = format!("INSERT INTO writes VALUES ({number})");
        if let Ok(Ok(_)) = timeout(IMPATIENT, query(server, &sql)).await {
            receipts.add(number.to_string());
        }
        sleep(3 * PAUSE).await;
    }
}

#[async_trait(?Send)]
impl Servers for Postgres {
    async fn hand_to(&self, portolan: &Member, _: Mode) {
        portolan
            .put("dns/providers/here", &json!({"plugin": "local", "zones": ["shop.test"]}))
            .await;
        portolan.put("site-resources/db", &self.patroni.resource()).await;
        let service = json!({"zone": "shop.test", "record": "db", "types": ["A"], "ttl": 1, "target": {"resource": "db"}});
        portolan.put("dns/services/db", &service).await;
        eventually("the name has an address", async || resolve(self.name_server, NAME).await).await;
    }

    async fn take_from(&self, portolan: &Member) -> String {
        portolan.run("dns service delete db --keep-records").await;
        portolan.run("site resource delete db").await
    }

    fn clients(&self, portolan: Option<&Member>) -> Clients {
        let (name_server, mut clients) = (portolan.map(|_| self.name_server), Clients::default());
        clients.start(|receipts| insert(name_server, self.patroni.database(site(0)), receipts));
        clients
    }

    async fn primary(&self, _: Option<&Member>) -> Result<u8, String> {
        for host in [0, 1] {
            let states =
                query(self.patroni.database(site(host)), "SELECT state FROM pg_stat_replication");
            if states.await? == ["streaming"] {
                return Ok(host);
            }
        }
        Err("neither server streams to the other".into())
    }

    /// Portolan follows Patroni, which gives up its lease after its `retry_timeout`.
    fn patience(&self, _: Disturbance) -> Duration {
        Duration::from_secs(8)
    }

    async fn lost(&self, primary: u8, receipts: &[String]) -> usize {
        let rows = query(self.patroni.database(site(primary)), "SELECT number FROM writes").await;
        let rows = BTreeSet::from_iter(rows.unwrap());
        receipts.iter().filter(|number| !rows.contains(*number)).count()
    }

    /// Portolan cannot count what Patroni's failover has lost, and reports only that failover.
    async fn loss_reports(&self, portolan: &Member) -> usize {
        portolan.get("timeline?subject=db").await.matches("\"failover\"").count()
    }

    async fn settings(&self) -> Settings {
        let read = async || self.patroni.call(site(0), "GET", "/config", &Value::Null).await;
        [("configuration".into(), eventually("Patroni answers", read).await)].into()
    }

    fn kill(&mut self, host: u8) {
        self.patroni.kill(site(host));
    }

    async fn start(&mut self, host: u8) {
        self.patroni.start(site(host));
    }

    async fn edit(&self) {
        let change = json!({"maximum_lag_on_failover": 7_777_777});
        self.patroni.call(site(0), "PATCH", "/config", &change).await.unwrap();
        eventually("Patroni shows the change", async || {
            let shown = format!("{:?}", self.settings().await);
            shown.contains("7777777").then_some(()).ok_or(shown)
        })
        .await;
    }
}
