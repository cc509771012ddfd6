//! Two sites, each with a web server and database nodes, and the group that moves them.

mod database;
mod patroni;
mod plans;

use std::fs;
use std::net::{Ipv4Addr, SocketAddr};
use std::process::Command;
use std::sync::Arc;

use serde_json::{Value, json};
use tempfile::TempDir;

pub use self::database::{Database, Writers};
pub use self::patroni::Patroni;
use crate::client::Client;
use crate::cluster::Setup;
use crate::managed_cluster::ManagedCluster;
use crate::network::Network;
use crate::ports::Port;
use crate::powerdns::PowerDns;
use crate::process::Process;
use crate::resolver::resolve;
use crate::wait::eventually;

/// A site. Its number is that of its host in a network, and the index of its member.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Site {
    /// It serves the line `default`.
    East,
    /// It serves the line `CU`.
    West,
}

impl Site {
    /// Both.
    pub const ALL: [Self; 2] = [Self::East, Self::West];

    /// Its code, which is also the page of its web server.
    pub fn code(self) -> &'static str {
        ["east", "west"][self as usize]
    }

    /// The other one.
    pub fn other(self) -> Self {
        Self::ALL[1 - self as usize]
    }
}

/// Of three members, one stands at each site, and the third is the witness. A single member stands at neither.
#[derive(Debug)]
pub struct TwoSites {
    /// The members, with the namespace `ns`.
    pub portolan: ManagedCluster,
    web_servers: [Option<Process>; 2],
    // After the processes: they end before their files and their network go.
    web_port: Port,
    home: TempDir,
    network: Option<Arc<Network>>,
}

impl TwoSites {
    /// Starts the members and the web servers, and declares the sites.
    pub async fn start(setup: Setup) -> Self {
        Self::checked(setup, json!({"interval_ms": 500})).await
    }

    /// The same, with these fields in the sites' check. A line returns as soon as its site answers.
    pub async fn checked(mut setup: Setup, mut check: Value) -> Self {
        setup.sentinel = true;
        let mut sites = Self {
            network: setup.network.clone(),
            portolan: ManagedCluster::empty(setup).await,
            web_servers: [None, None],
            web_port: Port::reserve(),
            home: TempDir::new().expect("create a temporary directory"),
        };
        (check["type"], check["path"]) = (json!("http"), json!("/"));
        check["port"] = json!(sites.web_port.number());
        (check["up_after"], check["stable_ms"]) = (json!(1), json!(0));
        for (site, line) in Site::ALL.into_iter().zip(["default", "CU"]) {
            sites.start_web_server(site).await;
            let addresses = json!({"ipv4": [sites.address(site)]});
            let mut body = json!({"lines": [line], "addresses": addresses, "check": check});
            if sites.portolan.group.members.len() > 1 {
                body["member"] = json!(site as u64 + 1);
            }
            sites.put(&format!("dns/sites/{}", site.code()), &body).await;
        }
        sites
    }

    /// The address of all servers at a site.
    pub fn address(&self, site: Site) -> Ipv4Addr {
        match &self.network {
            Some(network) => network.address(site as u8),
            None => Ipv4Addr::new(127, 73, 0, site as u8 + 1),
        }
    }

    /// Where a site's web server listens.
    pub fn web_address(&self, site: Site) -> SocketAddr {
        (self.address(site), self.web_port.number()).into()
    }

    /// Starts a site's web server, and waits until it answers.
    pub async fn start_web_server(&mut self, site: Site) {
        let pages = self.home.path().join(site.code());
        fs::create_dir_all(&pages).expect("create the directory of pages");
        fs::write(pages.join("index.html"), site.code()).expect("write the page");
        let client = Client::new(self.web_address(site).to_string());
        let mut server = Command::new("busybox");
        server.args(["httpd", "-f", "-p", client.address(), "-h"]).arg(&pages);
        if let Some(network) = &self.network {
            server = network.on(site as u8, &server);
        }
        let server = Process::start("a web server", server, &pages.with_extension("log"));
        self.web_servers[site as usize] = Some(server);
        eventually("the web server answers", async || client.send("GET", "/", &[], "").await).await;
    }

    /// The process of a site's web server, which must run.
    pub fn web_server(&self, site: Site) -> &Process {
        self.web_servers[site as usize].as_ref().expect("the web server runs")
    }

    /// Kills a site's web server.
    pub fn kill_web_server(&mut self, site: Site) {
        self.web_servers[site as usize] = None;
    }

    /// Reads a path below `/api/v1`, from the first member that serves it.
    pub async fn get(&self, path: &str) -> Value {
        self.request("GET", path, "").await
    }

    /// Stores a document at a path below `/api/v1`.
    pub async fn put(&self, path: &str, body: &Value) {
        self.request("PUT", path, &body.to_string()).await;
    }

    /// The request goes to one member after the other, for as long as they are starting or have no leader.
    async fn request(&self, method: &str, path: &str, body: &str) -> Value {
        let (group, path) = (&self.portolan.group, format!("/api/v1/{path}"));
        let mut members = group.running().into_iter().cycle();
        eventually(&format!("{method} {path} is served"), async || {
            let client = group.client(members.next().expect("a member runs"));
            let reply = client.send(method, &path, &[], body.to_owned()).await?;
            match reply.status {
                200 | 201 => Ok(reply.json()),
                503 | 504 => Err(reply.body),
                status => panic!("{method} {path}: {status} {}", reply.body),
            }
        })
        .await
    }

    /// Waits until the document at a path below `/api/v1` meets a condition, and returns it.
    pub async fn until(&self, what: &str, path: &str, is_met: impl Fn(&Value) -> bool) -> Value {
        eventually(what, async || match self.get(path).await {
            document if is_met(&document) => Ok(document),
            document => Err(document),
        })
        .await
    }

    /// Has the embedded DNS server serve a zone.
    pub async fn bind_local(&self, zone: &str) {
        let provider = json!({"plugin": "local", "zones": [zone]});
        self.put("dns/providers/here", &provider).await;
    }

    /// Has a PowerDNS serve a zone, as the provider `pdns`. `unicom` is the network of the line `CU`.
    pub async fn bind_powerdns(&self, server: &PowerDns, zone: &str, unicom: &str) {
        let url = format!("http://{}", server.api_address());
        let provider = json!({
            "plugin": "powerdns", "zones": [zone], "hosts": [url], "credentials": {"api-key": server.key()},
            "settings": {"url": url, "lines": {"CU": [unicom]}},
            "verify": {"servers": [server.dns_address()]},
        });
        self.put("dns/providers/pdns", &provider).await;
    }

    /// Sets a service for a name such as `www.shop.test`, which may follow a cluster. It is named after the first label.
    pub async fn steer(&self, name: &str, ttl: u64, follows: Option<&str>) {
        let (record, zone) = name.split_once('.').expect("a name in a zone");
        let mut service = json!({"zone": zone, "record": record, "types": ["A"], "ttl": ttl});
        if let Some(cluster) = follows {
            service["follow"] = json!({"namespace": "ns", "cluster": cluster});
        }
        self.put(&format!("dns/services/{record}"), &service).await;
    }

    /// Waits until a name server or a resolver answers with a site.
    pub async fn resolves_to(&self, server: SocketAddr, name: &str, site: Site) {
        eventually(&format!("{name} is at {site:?}"), async || {
            let found = resolve(server, name).await?;
            (found == self.address(site)).then_some(()).ok_or(found.to_string())
        })
        .await;
    }

    /// Makes a site's member the leader.
    pub async fn lead_from(&self, site: Site) {
        let path = format!("/api/v1/members/{}/transfer", site as u64 + 1);
        eventually(&format!("the leader is at {site:?}"), async || {
            if self.portolan.group.leader().await == site as usize {
                return Ok(());
            }
            Err(self.portolan.client().send("POST", &path, &[], "").await?.body)
        })
        .await;
    }
}
