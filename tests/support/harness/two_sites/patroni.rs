//! PostgreSQL under Patroni, with a member at each site. Its store is one etcd at the witness.

use std::fs;
use std::net::{Ipv4Addr, SocketAddr};
use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::Arc;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use serde_json::{Value, json};
use tempfile::TempDir;

use super::{Site, TwoSites};
use crate::client::Client;
use crate::network::Network;
use crate::ports::Port;
use crate::postgres::query;
use crate::process::Process;
use crate::wait::eventually;

const WITNESS: u8 = 2;

/// The servers. Dropping it ends them.
#[derive(Debug)]
pub struct Patroni {
    members: [Option<Process>; 3],
    store: Option<Process>,
    hosts: [Ipv4Addr; 2],
    store_address: SocketAddr,
    python: PathBuf,
    // After the processes: they end before their files and their network go.
    /// Those of the API, of PostgreSQL, and the two of etcd.
    ports: [Port; 4],
    home: TempDir,
    network: Option<Arc<Network>>,
}

impl TwoSites {
    /// Starts them, with the primary in the east and the table `writes`, and waits until the west follows.
    pub async fn patroni(&self) -> Patroni {
        self.patroni_from("patroni").await
    }

    /// The same with the release that the `requirements.txt` in a folder of `tests` names.
    pub async fn patroni_from(&self, folder: &'static str) -> Patroni {
        Patroni::launch(self.network.clone(), Site::ALL.map(|it| self.address(it)), folder).await
    }

    /// Sets the resource `db` for them, and a service with a name such as `db.shop.test` that points to its primary.
    pub async fn manage(&self, patroni: &Patroni, name: &str) {
        self.put("site-resources/db", &patroni.resource()).await;
        let (record, zone) = name.split_once('.').expect("a name in a zone");
        let service = json!({"zone": zone, "record": record, "types": ["A"], "ttl": 1, "target": {"resource": "db"}});
        self.put(&format!("dns/services/{record}"), &service).await;
    }
}

fn python(folder: &str) -> PathBuf {
    let tests = Path::new(env!("CARGO_MANIFEST_DIR"));
    let output = Command::new(tests.join("python.sh"))
        .arg(tests.join("servers").join(folder))
        .output()
        .expect("run python.sh");
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    String::from_utf8_lossy(&output.stdout).trim().into()
}

/// Where Debian has the programs of the server.
fn programs() -> PathBuf {
    let releases =
        fs::read_dir("/usr/lib/postgresql").expect("PostgreSQL is installed: tests/setup.sh all");
    releases
        .map(|it| it.expect("read a directory").path().join("bin"))
        .max()
        .expect("a release of PostgreSQL")
}

impl Patroni {
    /// That of the REST API.
    pub const PASSWORD: &str = "open-sesame-of-patroni";

    /// Starts the servers without Portolan, on the hosts 0 to 2 of a network.
    pub async fn on(network: &Arc<Network>) -> Self {
        Self::launch(Some(Arc::clone(network)), [0, 1].map(|it| network.address(it)), "patroni")
            .await
    }

    async fn launch(
        network: Option<Arc<Network>>,
        hosts: [Ipv4Addr; 2],
        folder: &'static str,
    ) -> Self {
        let ports = [(); 4].map(|()| Port::reserve());
        let witness = network.as_ref().map_or(Ipv4Addr::LOCALHOST, |it| it.address(WITNESS));
        let mut patroni = Self {
            members: [None, None, None],
            store: None,
            hosts,
            store_address: (witness, ports[2].number()).into(),
            python: tokio::task::spawn_blocking(|| python(folder)).await.expect("install Patroni"),
            ports,
            home: TempDir::new().expect("create a temporary directory"),
            network,
        };
        patroni.start_store().await;
        patroni.start(Site::East);
        let create = "CREATE TABLE writes (number bigint PRIMARY KEY)";
        patroni.answers(Site::East, "/primary").await;
        eventually("the primary takes writes", async || {
            query(patroni.database(Site::East), create).await
        })
        .await;
        patroni.start(Site::West);
        patroni.is_at(Site::East).await;
        patroni
    }

    /// The body of a site resource for them.
    pub fn resource(&self) -> Value {
        let nodes = Site::ALL.map(|it| format!("http://{}", self.api(it)));
        json!({
            "plugin": "patroni", "hosts": nodes, "credentials": {"password": Self::PASSWORD},
            "settings": {"nodes": nodes, "store_sites": ["witness"]},
        })
    }

    /// Where a member's REST API listens.
    pub fn api(&self, site: Site) -> SocketAddr {
        (self.hosts[site as usize], self.ports[0].number()).into()
    }

    /// Where a member's PostgreSQL listens.
    pub fn database(&self, site: Site) -> SocketAddr {
        (self.hosts[site as usize], self.ports[1].number()).into()
    }

    /// Where etcd listens.
    pub fn store(&self) -> SocketAddr {
        self.store_address
    }

    fn run(&self, name: &str, host: u8, mut command: Command) -> Process {
        if let Some(network) = &self.network {
            command = network.on(host, &command);
        }
        Process::start(name, command, &self.home.path().join(format!("{name}.log")))
    }

    async fn start_store(&mut self) {
        let clients = format!("http://{}", self.store_address);
        let peers = format!("http://{}:{}", self.store_address.ip(), self.ports[3].number());
        let mut etcd = Command::new("etcd");
        etcd.arg("--data-dir").arg(self.home.path().join("etcd"));
        etcd.args(["--listen-client-urls", &clients, "--advertise-client-urls", &clients]);
        etcd.args(["--listen-peer-urls", &peers, "--initial-advertise-peer-urls", &peers]);
        etcd.args(["--initial-cluster", &format!("default={peers}")]);
        self.store = Some(self.run("etcd", WITNESS, etcd));
        let client = Client::new(self.store_address.to_string());
        eventually("etcd answers", async || client.send("GET", "/health", &[], "").await).await;
    }

    /// The name, the API and the database of the member on a host.
    fn member(&self, host: u8) -> (&'static str, SocketAddr, SocketAddr) {
        let at_witness = |port: &Port| SocketAddr::new(self.store_address.ip(), port.number());
        match Site::ALL.get(usize::from(host)) {
            Some(site) => (site.code(), self.api(*site), self.database(*site)),
            None => ("witness", at_witness(&self.ports[0]), at_witness(&self.ports[1])),
        }
    }

    fn write_config(&self, host: u8, tags: &Value) -> PathBuf {
        let (name, api, database) = self.member(host);
        let (home, file) = (self.home.path(), self.home.path().join(format!("{name}.yml")));
        let config = json!({
            "scope": "shop", "name": name, "tags": tags, "watchdog": {"mode": "off"},
            "etcd3": {"host": self.store_address},
            "restapi": {
                "listen": api, "connect_address": api,
                "authentication": {"username": "patroni", "password": Self::PASSWORD},
            },
            // The shortest lease that Patroni allows.
            "bootstrap": {
                "dcs": {"ttl": 20, "loop_wait": 2, "retry_timeout": 8, "postgresql": {"use_pg_rewind": true}},
                "initdb": ["no-sync", "data-checksums", {"locale": "C"}, {"wal-segsize": "1"}],
            },
            "postgresql": {
                "listen": database, "connect_address": database, "bin_dir": programs(),
                "data_dir": home.join(name), "pgpass": home.join(format!("{name}.pgpass")),
                "authentication": {"superuser": {"username": "postgres"}, "replication": {"username": "replicator"}},
                "pg_hba": ["host all all all trust", "host replication all all trust"],
                "basebackup": ["no-sync", {"checkpoint": "fast"}],
                "parameters": {"unix_socket_directories": "", "dynamic_shared_memory_type": "mmap", "shared_buffers": "16MB"},
            },
        });
        fs::write(&file, config.to_string()).expect("write Patroni's configuration");
        file
    }

    /// Starts a member, or starts it again on its data.
    pub fn start(&mut self, site: Site) {
        self.start_on(site as u8);
    }

    /// The same for a third member at the witness of a network. Returns where its API and its database listen.
    pub fn start_third(&mut self) -> (SocketAddr, SocketAddr) {
        self.start_on(WITNESS);
        let (_, api, database) = self.member(WITNESS);
        (api, database)
    }

    /// Kills the third member.
    pub fn kill_third(&mut self) {
        self.members[usize::from(WITNESS)] = None;
    }

    fn start_on(&mut self, host: u8) {
        // PostgreSQL refuses to run as root. The namespace of processes ends it together with Patroni.
        let mut command = Command::new("unshare");
        command.args([
            "--map-user=65534",
            "--map-group=65534",
            "--ipc",
            "--pid",
            "--kill-child",
            "--mount-proc",
        ]);
        command.arg(&self.python).args(["-m", "patroni"]).arg(self.write_config(host, &json!({})));
        self.members[usize::from(host)] =
            Some(self.run(&format!("patroni-{}", self.member(host).0), host, command));
    }

    /// Kills a member with its PostgreSQL.
    pub fn kill(&mut self, site: Site) {
        self.members[site as usize] = None;
    }

    /// Kills etcd.
    pub fn kill_store(&mut self) {
        self.store = None;
    }

    /// The answer of a member's REST API, if that has a status of success.
    pub async fn call(
        &self,
        site: Site,
        method: &str,
        path: &str,
        body: &Value,
    ) -> Result<String, String> {
        let login = format!("Basic {}", STANDARD.encode(format!("patroni:{}", Self::PASSWORD)));
        let body = if body.is_null() { String::new() } else { body.to_string() };
        let reply = Client::new(self.api(site).to_string())
            .send(method, path, &[("authorization", &login)], body)
            .await?;
        if reply.status < 300 { Ok(reply.body) } else { Err(reply.body) }
    }

    async fn answers(&self, site: Site, path: &str) {
        eventually(&format!("Patroni at {site:?} answers {path}"), async || {
            self.call(site, "GET", path, &Value::Null).await
        })
        .await;
    }

    /// Waits until a member's live state meets a condition.
    pub async fn says(&self, site: Site, what: &str, is_met: impl Fn(&Value) -> bool) {
        eventually(&format!("Patroni at {site:?} says that {what}"), async || {
            let body = self.call(site, "GET", "/patroni", &Value::Null).await?;
            serde_json::from_str(&body).ok().filter(&is_met).ok_or(body)
        })
        .await;
    }

    /// Gives a member other tags. It takes a moment until it has them.
    pub async fn tag(&self, site: Site, tags: &Value) -> Result<String, String> {
        self.write_config(site as u8, tags);
        self.call(site, "POST", "/reload", &Value::Null).await
    }

    /// Waits until the primary is at a site, and the other one follows it.
    pub async fn is_at(&self, site: Site) {
        self.answers(site, "/primary").await;
        self.says(site, "it sends its log", |it| it["replication"][0]["state"] == "streaming")
            .await;
        // Patroni 3.0 reports neither its name nor its link.
        let streams =
            |it: &Value| it["replication_state"] == "streaming" || it["patroni"]["name"].is_null();
        self.says(site.other(), "it streams", streams).await;
        // A replica streams before Patroni's next loop changes its state from `starting`.
        self.says(site.other(), "it runs", |it| it["state"] == "running").await;
    }
}
