//! A name at PowerDNS, and two web servers. A visitor who is sent to the other server loses a session.

use std::fs;
use std::net::SocketAddr;
use std::process::Command;
use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use portolan_tests::{Client, Network, PowerDns, Process, eventually, resolve};
use portolan_types::mode::Mode;
use portolan_vendors::{AnyFront as _, Front, Relay};
use serde_json::json;
use tempfile::TempDir;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpStream;
use tokio::time::{sleep, timeout};

use crate::clients::{Clients, IMPATIENT, PAUSE, Receipts};
use crate::member::Member;
use crate::schedule::Disturbance;
use crate::world::{Servers, Settings};

const ZONE: &str = "shop.test";
const WWW: &str = "www.shop.test";
const TTL: u64 = 100;

pub(crate) struct Name {
    web_servers: [Option<Process>; 2],
    vendor: PowerDns,
    /// Logs Portolan's requests to the vendor.
    front: Front<Relay>,
    home: TempDir,
    network: Arc<Network>,
}

impl Name {
    pub(crate) async fn on(network: &Arc<Network>) -> Self {
        let (vendor, home) = (PowerDns::start(ZONE).await, TempDir::new().unwrap());
        fs::write(home.path().join("index.html"), "shop").unwrap();
        vendor.replace(WWW, "A", TTL, &[&network.address(0).to_string()]).await;
        let front = Front::start_on(network.caller(), Relay::to(vendor.api_address())).await;
        let mut name =
            Self { web_servers: [None, None], vendor, front, home, network: Arc::clone(network) };
        name.comment("rack 7").await;
        for host in [0, 1] {
            name.start(host).await;
        }
        name
    }

    async fn comment(&self, text: &str) {
        let comments = [json!({"content": text, "account": "web", "modified_at": 1})];
        let set = json!({"name": format!("{WWW}."), "type": "A", "changetype": "REPLACE", "comments": comments});
        self.vendor.patch(&set).await;
    }
}

/// Resolves the name for each request, as new visitors do.
async fn visit(name_server: SocketAddr, receipts: Receipts) {
    loop {
        let fetched = async {
            let (address, mut page) = (resolve(name_server, WWW).await.ok()?, String::new());
            let mut stream = TcpStream::connect((address, 80)).await.ok()?;
            stream.write_all(b"GET / HTTP/1.0\r\n\r\n").await.ok()?;
            stream.read_to_string(&mut page).await.ok()?;
            page.ends_with("shop").then_some(address)
        };
        if let Ok(Some(address)) = timeout(IMPATIENT, fetched).await {
            receipts.add(address.to_string());
        }
        sleep(2 * PAUSE).await;
    }
}

#[async_trait(?Send)]
impl Servers for Name {
    async fn hand_to(&self, portolan: &Member, mode: Mode) {
        let (url, key) = (self.front.url(), self.vendor.key());
        let provider = json!({
            "plugin": "powerdns", "zones": [ZONE], "hosts": [url], "credentials": {"api-key": key},
            "settings": {"url": url}, "verify": {"enabled": false},
        });
        portolan.put("dns/providers/vendor", &provider).await;
        let [home, spare] = [0, 1].map(|host| self.network.address(host));
        portolan.run(&format!("dns failover {WWW} home={home} spare={spare} --check-http :80/ --ttl {TTL} --mode {mode}")).await;
    }

    async fn take_from(&self, portolan: &Member) -> String {
        portolan.run(&format!("dns service delete {WWW} --keep-records")).await
    }

    fn clients(&self, _: Option<&Member>) -> Clients {
        let mut clients = Clients::default();
        clients.start(|receipts| visit(self.vendor.dns_address(), receipts));
        clients
    }

    async fn primary(&self, portolan: Option<&Member>) -> Result<u8, String> {
        if let Some(portolan) = portolan {
            let checks = portolan.get("dns/checks").await;
            if checks.contains("\"unknown\"") || checks.contains("\"down\"") {
                return Err(checks);
            }
        }
        Ok((resolve(self.vendor.dns_address(), WWW).await? == self.network.address(1)).into())
    }

    fn patience(&self, disturbance: Disturbance) -> Duration {
        match disturbance {
            Disturbance::Stall(..) | Disturbance::Silence(..) => Duration::from_secs(TTL / 10),
            _ => Duration::from_millis(800),
        }
    }

    async fn lost(&self, _: u8, receipts: &[String]) -> usize {
        receipts.windows(2).filter(|pair| pair[0] != pair[1]).count()
    }

    async fn loss_reports(&self, portolan: &Member) -> usize {
        let history = portolan.get(&format!("dns/zones/{ZONE}/history")).await;
        history.matches(&format!("\"{}\"", self.network.address(1))).count()
    }

    async fn settings(&self) -> Settings {
        let mut zone = self.vendor.read_zone(ZONE).await.json();
        let sets =
            zone["rrsets"].as_array_mut().unwrap().iter_mut().filter(|it| it["type"] != "SOA");
        let settings = sets.map(|set| {
            // The address stays where Portolan has left it.
            if set["type"] == "A" {
                set["records"][0]["content"].take();
            }
            (format!("{} {}", set["name"], set["type"]), set.to_string())
        });
        settings.collect()
    }

    async fn changes(&self) -> Vec<String> {
        self.front.seen().into_iter().filter(|it| it.is_write).map(|it| it.name).collect()
    }

    fn set_paused(&self, host: u8, is_paused: bool) {
        let server = self.web_servers[usize::from(host)].as_ref().unwrap();
        if is_paused { server.pause() } else { server.resume() }
    }

    fn kill(&mut self, host: u8) {
        self.web_servers[usize::from(host)] = None;
    }

    async fn start(&mut self, host: u8) {
        let (home, client) =
            (self.home.path(), Client::new(format!("{}:80", self.network.address(host))));
        let command = self.network.on(
            host,
            Command::new("busybox").args(["httpd", "-f", "-p", client.address(), "-h"]).arg(home),
        );
        self.web_servers[usize::from(host)] =
            Some(Process::start("a web server", command, &home.join("log")));
        eventually("the web server answers", async || client.send("GET", "/", &[], "").await).await;
    }

    async fn edit(&self) {
        self.vendor.replace(WWW, "TXT", TTL, &["\"of another tool\""]).await;
        self.comment("rack 8").await;
    }
}
