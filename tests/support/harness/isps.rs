//! Three ISPs, each with an observer and a resolver, two sites and a CDN, all in network namespaces of their own.
//!
//! The group has one voter, which is on no line and answers DNS queries. The observers are learners.

use std::fs;
use std::net::{SocketAddr, TcpListener};
use std::sync::Arc;
use std::time::{Duration, Instant};

use serde_json::{Value, json};
use tempfile::TempDir;
use tokio::task::JoinSet;

use crate::client::Client;
use crate::daemon::Daemon;
use crate::network::Network;
use crate::powerdns::{dig, dig_from};
use crate::resolver::Resolver;
use crate::wait::eventually;

const NAME: &str = "www.shop.test";
const CDN_NAME: &str = "edge.cdn.test";
const VOTER_HOST: u8 = 0;
const DNS_PORT: u16 = 53;
const WEB_PORT: u16 = 80;

/// An ISP, and the number of its host.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Isp {
    /// China Telecom. Its line is at [`Origin::Shanghai`], like `default`.
    Telecom = 1,
    /// China Unicom. Its line is at [`Origin::Beijing`].
    Unicom,
    /// China Mobile. Its line is at [`Origin::Shanghai`].
    Mobile,
}

impl Isp {
    /// All three.
    pub const ALL: [Self; 3] = [Self::Telecom, Self::Unicom, Self::Mobile];

    /// The code of its line.
    pub fn line(self) -> &'static str {
        ["CT", "CU", "CMCC"][self as usize - 1]
    }

    /// The site that serves its line, and the one that takes over.
    pub fn sites(self) -> [Origin; 2] {
        match self {
            Self::Unicom => [Origin::Beijing, Origin::Shanghai],
            Self::Telecom | Self::Mobile => [Origin::Shanghai, Origin::Beijing],
        }
    }
}

/// A place that serves clients, and the number of its host.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Origin {
    /// The site `sh`.
    Shanghai = 4,
    /// The site `bj`.
    Beijing,
    /// The site `cdn`, which is a host name.
    Cdn,
}

impl Origin {
    /// All three.
    pub const ALL: [Self; 3] = [Self::Shanghai, Self::Beijing, Self::Cdn];
}

/// The running scene. Dropping it ends everything.
#[derive(Debug)]
pub struct Isps {
    /// The voter, and then the observers in the order of [`Isp::ALL`].
    pub members: Vec<Daemon>,
    _resolvers: Vec<Resolver>,
    servers: Vec<(Origin, JoinSet<()>)>,
    // After the processes: they end before their files and their network go.
    _home: TempDir,
    network: Arc<Network>,
}

impl Isps {
    /// Starts everything. There is no service before [`Isps::steer`].
    pub async fn start() -> Self {
        let network = Arc::new(Network::new(Origin::Cdn as u8 + 1));
        let home = TempDir::new().expect("create a temporary directory");
        let dns = SocketAddr::from((network.address(VOTER_HOST), DNS_PORT));
        let row = |isp: Isp| format!("{} {}/32\n", isp.line(), network.address(isp as u8));
        let lines = home.path().join("lines.txt");
        fs::write(&lines, Isp::ALL.map(row).concat()).expect("write the lines");
        let resolvers = format!("[verify]\nresolvers = [\"{dns}\"]\n");
        let member = |host: u8| Daemon::new(home.path(), u64::from(host) + 1).at(&network, host);
        let config = format!("{resolvers}[dns]\nlisten = \"{dns}\"\nlines = {lines:?}\n");
        let mut members = vec![member(VOTER_HOST).config(&config)];
        for isp in Isp::ALL {
            let observer = member(isp as u8).config(&resolvers).standby();
            members.push(observer.argument("--line").argument(isp.line()));
        }
        members.iter_mut().for_each(Daemon::start);
        let resolver =
            |isp: Isp| Resolver::start(&network, isp as u8, dns, &["shop.test", "cdn.test"]);
        let mut isps = Self {
            members,
            _resolvers: Isp::ALL.map(resolver).into(),
            servers: Origin::ALL.map(|it| (it, serve(&network, it))).into(),
            _home: home,
            network,
        };
        isps.members[0].ready().await;
        let client = isps.client();
        for observer in &mut isps.members[1..] {
            observer.listening().await;
            let learner = json!({"id": observer.id(), "address": observer.address()});
            let reply = client.post("/api/v1/members", &learner).await;
            assert_eq!(reply.status, 201, "{}", reply.body);
        }
        isps.create_sites().await;
        isps
    }

    /// A client of the first member.
    pub fn client(&self) -> Client {
        self.members[0].client()
    }

    async fn put(&self, path: &str, body: Value) {
        let reply = self.client().put(&format!("/api/v1/dns/{path}"), &body).await;
        assert!(matches!(reply.status, 200 | 201), "{path}: {}", reply.body);
    }

    async fn create_sites(&self) {
        let address = |origin: Origin| [self.network.address(origin as u8)];
        let zones = json!({"plugin": "local", "zones": ["shop.test", "cdn.test"]});
        self.put("providers/here", zones).await;
        let edge = json!({"name": "edge", "type": "A", "ttl": 1, "values": address(Origin::Cdn)});
        self.put("zones/cdn.test/records", json!({"records": [edge]})).await;
        let sites = [
            ("sh", Origin::Shanghai, json!(["default", "CT", "CMCC"])),
            ("bj", Origin::Beijing, json!(["CU"])),
        ];
        for (code, origin, lines) in sites {
            let site =
                json!({"lines": lines, "fallback": 1, "addresses": {"ipv4": address(origin)}});
            self.put(&format!("sites/{code}"), site).await;
        }
        let cdn = json!({"host": {"name": CDN_NAME, "allow_private": true}, "fallback": 2});
        self.put("sites/cdn", cdn).await;
    }

    /// A pace for checks that notices lost packets sooner than the default.
    pub fn brisk() -> Value {
        json!({"interval_ms": 500, "timeout_ms": 400})
    }

    /// Sets the service `www`, whose check has this pace, and lets lines return at once. Waits until all observers
    /// have judged all sites, and every line is at its own.
    pub async fn steer(&self, pace: Value) {
        let mut check = json!({"type": "tcp", "port": WEB_PORT, "up_after": 1, "stable_ms": 0});
        for (field, value) in pace.as_object().expect("an object") {
            check[field] = value.clone();
        }
        let service =
            json!({"zone": "shop.test", "record": "www", "types": ["A"], "ttl": 1, "check": check});
        self.put("services/www", service).await;
        self.all_is_well().await;
    }

    /// Waits until all observers reach all sites, and each resolver answers with its line's own site.
    pub async fn all_is_well(&self) {
        eventually("all observers reach all sites", async || {
            let matrix = self.client().get("/api/v1/dns/health").await.json();
            let lines = matrix["lines"].as_array().into_iter().flatten();
            let cells = lines.flat_map(|line| line["sites"].as_array().into_iter().flatten());
            let reached = cells.filter(|it| it["basis"] == "observers" && it["state"] == "up");
            let is_well = reached.count() == Isp::ALL.len() * Origin::ALL.len();
            is_well.then_some(()).ok_or(matrix)
        })
        .await;
        for isp in Isp::ALL {
            // The name server comes first, because a resolver remembers for long that a name does not exist.
            self.is_served(isp, isp.sites()[0]).await;
            self.resolves_to(isp, isp.sites()[0]).await;
        }
    }

    /// Loses all packets from an ISP to these places, from one moment to the next.
    pub fn cut(&self, isp: Isp, origins: &[Origin]) {
        self.network.cut_from(isp as u8, origins.iter().map(|it| *it as u8));
    }

    /// Ends a [`cut`](Self::cut).
    pub fn mend(&self, isp: Isp, origins: &[Origin]) {
        self.network.mend_from(isp as u8, origins.iter().map(|it| *it as u8));
    }

    /// Ends the server of a place.
    pub fn kill(&mut self, origin: Origin) {
        self.servers.retain(|(at, _)| *at != origin);
    }

    /// Cuts an ISP from its site. Returns the time until the name server gives its line the other site, and until its
    /// resolver does.
    pub async fn time_a_cut(&self, isp: Isp) -> [Duration; 2] {
        let [own, other] = isp.sites();
        let began = Instant::now();
        self.cut(isp, &[own]);
        self.is_served(isp, other).await;
        let moved = began.elapsed();
        self.resolves_to(isp, other).await;
        [moved, began.elapsed()]
    }

    async fn is_served(&self, isp: Isp, origin: Origin) {
        let dns = SocketAddr::from((self.network.address(VOTER_HOST), DNS_PORT));
        let subnet = format!("{}/32", self.network.address(isp as u8));
        self.answers(isp, origin, || dig_from(dns, &subnet, NAME, "A")).await;
    }

    /// Waits until an ISP's resolver sends its clients to this place.
    pub async fn resolves_to(&self, isp: Isp, origin: Origin) {
        let resolver = SocketAddr::from((self.network.address(isp as u8), DNS_PORT));
        self.answers(isp, origin, || dig(resolver, NAME, "A")).await;
    }

    async fn answers(&self, isp: Isp, origin: Origin, ask: impl Fn() -> Vec<String>) {
        let mut wanted = vec![self.network.address(origin as u8).to_string()];
        wanted.extend((origin == Origin::Cdn).then(|| format!("{CDN_NAME}.")));
        eventually(&format!("{isp:?} gets {origin:?}"), async || match ask() {
            found if found == wanted => Ok(()),
            found => Err(format!("{found:?}")),
        })
        .await;
    }
}

/// Accepts connections at a place, until the result is dropped.
fn serve(network: &Network, origin: Origin) -> JoinSet<()> {
    let address = (network.address(origin as u8), WEB_PORT);
    let listener = network.within(origin as u8, async || TcpListener::bind(address));
    let listener = listener.expect("listen at a site");
    listener.set_nonblocking(true).expect("a socket's mode");
    let listener = tokio::net::TcpListener::from_std(listener).expect("register a socket");
    let mut server = JoinSet::new();
    server.spawn(async move { while listener.accept().await.is_ok() {} });
    server
}
