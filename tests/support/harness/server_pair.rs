//! Names that fail over between two web servers, each on a host of its own, with the default timing.

use std::net::SocketAddr;
use std::process::Command;
use std::sync::Arc;

use serde_json::json;
use tempfile::TempDir;

use crate::{Client, Cluster, Network, PATIENCE, Process, Setup, dig, eventually};

/// Serves HTTP and HTTPS. Each handshake has its own thread, so that a lost packet holds up no other.
const WEB_SERVER: &str = r#"
import socketserver, ssl, sys, threading
tls = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
tls.load_cert_chain(sys.argv[1])
class Page(socketserver.BaseRequestHandler):
    def handle(self):
        is_tls = self.server.server_address[1] == 443
        with tls.wrap_socket(self.request, server_side=True) if is_tls else self.request as stream:
            stream.recv(4096)
            stream.sendall(b"HTTP/1.1 200 OK\r\ncontent-length: 0\r\nconnection: close\r\n\r\n")
class Server(socketserver.ThreadingTCPServer):
    request_queue_size = 1024
    def handle_error(self, *_): pass
threading.Thread(target=Server(("", 443), Page).serve_forever).start()
Server(("", 80), Page).serve_forever()
"#;

/// A group, a primary and a spare. Dropping it ends them.
#[derive(Debug)]
pub struct ServerPair {
    /// The primary and the spare.
    pub servers: [Process; 2],
    /// Their hosts. Those of the members come before them.
    pub hosts: [u8; 2],
    group: Cluster,
    _home: TempDir,
    /// The network of all.
    pub network: Arc<Network>,
}

impl ServerPair {
    /// Starts them, with one name for each TTL. Names with the check `tcp` share their probes; with `http` or `https`, each has its own.
    pub async fn start(members: u8, check: &str, ttls: &[u32]) -> Self {
        let (network, home) = (
            Arc::new(Network::new(members + 2)),
            TempDir::new().expect("create a temporary directory"),
        );
        let (hosts, pem) = ([members, members + 1], home.path().join("server.pem"));
        let request = "req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=pair.test -keyout /dev/stdout";
        let made = Command::new("openssl").args(request.split(' ')).output().expect("run openssl");
        std::fs::write(&pem, made.stdout).expect("write the certificate");
        let servers = hosts.map(|host| {
            let server =
                network.on(host, Command::new("python3").args(["-c", WEB_SERVER]).arg(&pem));
            Process::start("a web server", server, &home.path().join(format!("{host}.log")))
        });
        for host in hosts {
            let client = Client::new(format!("{}:80", network.address(host)));
            eventually("the web server answers", async || client.send("GET", "/", &[], "").await)
                .await;
        }
        let setup = Setup {
            config: "[dns]\nlisten = \"0.0.0.0:53\"".into(),
            members: Some(members.into()),
            network: Some(Arc::clone(&network)),
            ..Setup::default()
        };
        let pair =
            Self { servers, hosts, group: Cluster::start_with(setup).await, _home: home, network };
        pair.steer(check, ttls).await;
        pair
    }

    async fn steer(&self, check: &str, ttls: &[u32]) {
        let client = self.group.client(self.group.leader().await).waiting(PATIENCE);
        let servers = self.hosts.map(|it| json!({"address": self.network.address(it)}));
        let check = match check {
            "tcp" => json!({"type": check, "port": 80}),
            "https" => json!({"type": check, "danger_accept_any_certificate": true}),
            _ => json!({"type": check}),
        };
        for (index, ttl) in ttls.iter().enumerate() {
            let request =
                json!({"name": name(index), "servers": servers, "ttl": ttl, "check": check});
            let reply = client.post("/api/v1/dns/failover", &request).await;
            assert_eq!(reply.status, 200, "{}", reply.complaint());
            self.leads_to(index, 0).await;
        }
        eventually("all members see both servers", async || {
            let votes = client.get("/api/v1/dns/checks").await.body;
            (votes.contains("\"up\"") && !votes.contains("\"unknown\"")).then_some(()).ok_or(votes)
        })
        .await;
    }

    /// Whether the name with an index resolves to the server with an index.
    pub fn is_at(&self, index: usize, server: usize) -> bool {
        dig(SocketAddr::from((self.network.address(0), 53)), &name(index), "A")
            == [self.network.address(self.hosts[server]).to_string()]
    }

    /// Waits until it does.
    pub async fn leads_to(&self, index: usize, server: usize) {
        eventually(&format!("{} leads to server {server}", name(index)), async || {
            self.is_at(index, server).then_some(()).ok_or("not yet")
        })
        .await;
    }

    /// Has a server drop all packets of the members, or take them again.
    pub fn set_cut(&self, server: usize, is_cut: bool) {
        match is_cut {
            true => self.network.cut_from(self.hosts[server], 0..self.hosts[0]),
            false => self.network.mend_from(self.hosts[server], 0..self.hosts[0]),
        }
    }

    /// How often a record was pointed to the spare, as far as the zone's history reaches.
    pub async fn moves(&self) -> usize {
        let history = eventually("the history is read", async || {
            let reply = self
                .group
                .client(0)
                .send("GET", "/api/v1/dns/zones/pair.test/history", &[], "")
                .await?;
            (reply.status == 200).then(|| reply.json()).ok_or(reply.body)
        })
        .await;
        let (entries, spare) = (
            history["changes"].as_array().expect("a list of changes"),
            json!(self.network.address(self.hosts[1])),
        );
        entries.iter().filter(|it| it["after"]["values"][0]["content"] == spare).count()
    }
}

fn name(index: usize) -> String {
    format!("n{index}.pair.test")
}
