//! Random deaths and edits, with one service each at `local`, PowerDNS and BIND. `dig` is the judge: on each line,
//! clients get healthy addresses, or a trouble says what they get. `PORTOLAN_SEED=7` tells another story.

use std::collections::{BTreeMap, BTreeSet};
use std::net::Ipv4Addr;
use std::time::{Duration, Instant};

use portolan_tests::{Client, Cluster, NameServer, Port, PowerDns, dig_from, eventually};
use rand::rngs::StdRng;
use rand::{RngExt as _, SeedableRng as _};
use serde_json::{Value, json};
use tokio::net::TcpListener;
use tokio_util::task::AbortOnDropHandle;

use super::{CT, ZONE, at_bind, at_powerdns, bind, member, no_trouble, put};

const STEPS: usize = 10;
const SITES: u8 = 3;
/// The rule must hold this long without a break. Within it, the daemon has reacted to an event.
const QUIET: Duration = Duration::from_millis(1_200);
/// The services, each with its zone.
const SERVICES: [(&str, &str); 3] = [("own", "own.test"), ("pdns", "pdns.test"), ("bind", ZONE)];

struct Stage {
    cluster: Cluster,
    powerdns: PowerDns,
    bind: NameServer,
    port: Port,
    /// The servers that run.
    alive: BTreeMap<Ipv4Addr, AbortOnDropHandle<()>>,
    /// The sites that exist and are not drained.
    in_use: BTreeSet<u8>,
    story: Vec<String>,
}

fn addresses(site: u8) -> [Ipv4Addr; 2] {
    [1, 2].map(|host| Ipv4Addr::new(127, 31, site, host))
}

impl Stage {
    fn client(&self) -> Client {
        self.cluster.client(0)
    }

    /// Sets the site, and starts its servers.
    async fn raise(&mut self, site: u8, lines: &[&str]) {
        for address in addresses(site) {
            if !self.alive.contains_key(&address) {
                let listener = TcpListener::bind((address, self.port.number())).await.unwrap();
                let server = tokio::spawn(async move { while listener.accept().await.is_ok() {} });
                self.alive.insert(address, AbortOnDropHandle::new(server));
            }
        }
        let body = json!({"lines": lines, "addresses": {"ipv4": addresses(site)}});
        put(&self.client(), &format!("sites/s{site}"), body).await;
        self.order(site, "resume").await;
        self.in_use.insert(site);
    }

    async fn order(&self, site: u8, order: &str) {
        let path = format!("/api/v1/dns/sites/s{site}/{order}");
        let reply = self.client().send("POST", &path, &[], "").await.unwrap();
        assert_eq!(reply.status, 200, "{}", reply.body);
    }

    async fn step(&mut self, random: &mut StdRng) {
        let site = random.random_range(0..SITES);
        let event = match random.random_range(0..6) {
            choice if choice == 0 || !self.in_use.contains(&site) => {
                let lines = ["default", "CT"].into_iter().filter(|_| random.random_bool(0.4));
                let lines: Vec<&str> = lines.collect();
                self.raise(site, &lines).await;
                format!("is up with {lines:?}")
            }
            1 => {
                self.order(site, "drain").await;
                self.in_use.remove(&site);
                "is drained".to_owned()
            }
            2 => {
                let path = format!("/api/v1/dns/sites/s{site}?force=true");
                assert_eq!(self.client().send("DELETE", &path, &[], "").await.unwrap().status, 204);
                self.in_use.remove(&site);
                "is deleted".to_owned()
            }
            choice => {
                let dead = &addresses(site)[[0..1, 1..2, 0..2][choice - 3].clone()];
                self.alive.retain(|address, _| !dead.contains(address));
                format!("loses {dead:?}")
            }
        };
        self.story.push(format!("s{site} {event}"));
    }

    /// What a client of CT, and one of no line, get for a service.
    fn answers(&self, service: &str, zone: &str) -> [Vec<String>; 2] {
        let name = format!("www.{zone}");
        let by_subnet = |server| [CT, "198.18.0.0/24"].map(|it| dig_from(server, it, &name, "A"));
        match service {
            "own" => by_subnet(self.cluster.members[0].dns_address()),
            "pdns" => by_subnet(self.powerdns.dns_address()),
            _ => {
                [2, 1].map(|host| self.bind.answers_to(Ipv4Addr::new(127, 0, 0, host), &name, "A"))
            }
        }
    }

    fn is_healthy(&self, answer: &[String]) -> bool {
        let mut addresses = answer.iter().map(|it| it.parse::<Ipv4Addr>().unwrap());
        !answer.is_empty()
            && addresses
                .all(|it| self.alive.contains_key(&it) && self.in_use.contains(&it.octets()[2]))
    }

    /// Waits until all clients get healthy addresses, or a trouble of these kinds names their service.
    async fn settles(&self, excuses: &[&str]) {
        let mut since = Instant::now();
        eventually("the rule holds", async || {
            let troubles = self.client().get("/api/v1/status").await.json()["troubles"].take();
            for (service, zone) in SERVICES {
                let subjects = [service.to_owned(), format!("www.{zone}")];
                let explains = |it: &Value| {
                    excuses.iter().any(|kind| it["kind"] == *kind)
                        && subjects.iter().any(|subject| it["subject"] == *subject)
                };
                let answers = self.answers(service, zone);
                let is_healthy = answers.iter().all(|answer| self.is_healthy(answer));
                if !is_healthy && !troubles.as_array().unwrap().iter().any(explains) {
                    since = Instant::now();
                    return Err(format!("{service}: {answers:?}; {troubles}; {:#?}", self.story));
                }
            }
            (since.elapsed() > QUIET).then_some(()).ok_or_else(|| "not for long".to_owned())
        })
        .await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn on_real_servers_clients_get_healthy_addresses_or_a_trouble_says_what_they_get() {
    let home = tempfile::tempdir().unwrap();
    let lines = home.path().join("lines.txt");
    std::fs::write(&lines, format!("CT {CT}\n")).unwrap();
    let mut stage = Stage {
        cluster: member(&format!("[dns]\nlines = {lines:?}\n"), true).await,
        powerdns: PowerDns::start("pdns.test").await,
        bind: NameServer::bind().await,
        port: Port::reserve(),
        alive: BTreeMap::new(),
        in_use: BTreeSet::new(),
        story: Vec::new(),
    };
    let client = stage.client();
    let powerdns = at_powerdns(&stage.powerdns, "pdns.test", &[stage.powerdns.dns_address()]);
    bind(&client, "own", &json!({"plugin": "local", "zones": ["own.test"]})).await;
    bind(&client, "pdns", &powerdns).await;
    bind(&client, "bind", &at_bind(&stage.bind)).await;
    // No site lists `default`.
    stage.raise(0, &["CT"]).await;
    stage.raise(1, &[]).await;
    for (service, zone) in SERVICES {
        let check = json!({
            "type": "tcp", "port": stage.port.number(), "interval_ms": 200,
            "down_after": 1, "up_after": 1, "stable_ms": 0,
        });
        let body = json!({"zone": zone, "record": "www", "types": ["A"], "check": check});
        put(&client, &format!("services/{service}"), body).await;
    }
    stage.settles(&[]).await;

    let seed = std::env::var("PORTOLAN_SEED").ok().and_then(|it| it.parse().ok());
    let mut random = StdRng::seed_from_u64(seed.unwrap_or(0));
    for _ in 0..STEPS {
        stage.step(&mut random).await;
        stage.settles(&["wrong-answer", "service-unserved"]).await;
    }
    for site in 0..SITES {
        stage.raise(site, &["default"]).await;
    }
    stage.settles(&[]).await;
    no_trouble(&client).await;
}
