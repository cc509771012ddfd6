//! One large zone: services with many record sets, made one by one, and a site that dies.
//!
//! A daemon of its own serves the zone with its provider `local`. The rival is gdnsd, which chooses the site at
//! each query and stores nothing.

use std::fs;
use std::net::{IpAddr, Ipv4Addr, SocketAddr, UdpSocket};
use std::path::Path;
use std::sync::Arc;
use std::time::{Duration, Instant};

use hickory_proto::op::Message;
use hickory_proto::rr::RecordType;
use portolan_tests::{Client, Daemon, Port};
use serde::Serialize;
use serde_json::{Value, json};
use tokio::task::JoinSet;

use crate::any_moment;
use crate::moves::serve;
use crate::name_servers::{Rival, Zones};
use crate::subnet_query::{connect, query, question};

const ZONE: &str = "large.test";
const SERVICES: usize = 10_000;
/// The line of the site that dies, and the lines of the other one.
const DYING: &str = "CT";
const OTHERS: [&str; 4] = ["default", "CU", "CMCC", "CNEdu"];
/// A record set of each family for each line.
const RECORD_SETS: usize = SERVICES * 2 * (OTHERS.len() + 1);
/// Services that are made at the same time.
const AT_ONCE: usize = 32;
/// Where the sites are checked; their records hold these addresses, and one of IPv6 each.
const SITES: [&str; 2] = ["127.71.0.1", "127.71.0.2"];
const SITES_V6: [&str; 2] = ["2001:db8::1", "2001:db8::2"];
/// The /24 of the clients on the line.
const SUBNET: Ipv4Addr = Ipv4Addr::new(203, 0, 113, 0);
const ROUNDS: usize = 7;
/// What takes longer has failed.
const GIVES_UP: Duration = Duration::from_secs(600);
/// Rarely enough to leave the CPU to the daemon.
const LOOK_EVERY: Duration = Duration::from_millis(100);
const ASK_EVERY: Duration = Duration::from_millis(10);

/// What a large zone costs.
#[derive(Debug, Serialize)]
pub(crate) struct Large {
    pub(crate) services: usize,
    pub(crate) record_sets: usize,
    /// From the first service to the last, and until all record sets exist.
    pub(crate) made_s: f64,
    pub(crate) stands_s: f64,
    /// The daemon's CPU seconds for the first and the last tenth of the services, and until all record sets
    /// exist.
    pub(crate) cpu_s: [f64; 3],
    /// From the death of a site until all services of its line are answered with the other.
    pub(crate) moves_ms: Vec<f64>,
    pub(crate) gdnsd_ms: Vec<f64>,
    pub(crate) resident_bytes: u64,
}

pub(crate) async fn measure(directory: &Path) -> Large {
    let home = directory.join("large");
    let _ = fs::remove_dir_all(&home);
    fs::create_dir_all(&home).expect("create the daemon's home");
    let lines = home.join("lines.txt");
    fs::write(&lines, format!("{DYING} {SUBNET}/24\n")).expect("write the lines");
    let config = format!("[dns]\nlines = {lines:?}\n[dns.rate]\nanswers_per_second = 0\n");
    let mut daemon = Daemon::new(&home.join("member"), 1).config(&config).with_dns();
    daemon.start_ready().await;
    let stage = Stage { client: Arc::new(daemon.client()), daemon, check: Port::reserve() };
    let measured = stage.measure(&home).await;
    drop(stage);
    let _ = fs::remove_dir_all(&home);
    measured
}

struct Stage {
    client: Arc<Client>,
    daemon: Daemon,
    /// Where the sites' servers listen.
    check: Port,
}

impl Stage {
    async fn measure(&self, home: &Path) -> Large {
        let port = self.check.number();
        let mut dying = serve(SITES[0], port, home);
        let _other = serve(SITES[1], port, home);
        self.prepare().await;

        let began = Instant::now();
        let cpu = || self.daemon.running().cpu_seconds();
        let mut tenths = vec![cpu()];
        for tenth in 0..10 {
            self.make(tenth * SERVICES / 10..(tenth + 1) * SERVICES / 10).await;
            tenths.push(cpu());
        }
        let made_s = began.elapsed().as_secs_f64();
        line_is_at(self.daemon.dns_address(), 0).await;
        self.settled().await;
        let stands_s = began.elapsed().as_secs_f64();
        let cpu_s = [tenths[1] - tenths[0], tenths[10] - tenths[9], cpu() - tenths[0]];

        let gdnsd = gdnsd(home, port).await;
        let (mut moves_ms, mut gdnsd_ms) = (vec![], vec![]);
        for _ in 0..ROUNDS {
            let servers = [self.daemon.dns_address(), gdnsd.address()];
            for (server, all_ms) in servers.into_iter().zip([&mut moves_ms, &mut gdnsd_ms]) {
                any_moment().await;
                let began = Instant::now();
                dying.kill9();
                all_ms.push((line_is_at(server, 1).await - began).as_secs_f64() * 1e3);
                line_is_at(self.daemon.dns_address(), 1).await;
                dying = serve(SITES[0], port, home);
                for server in servers {
                    line_is_at(server, 0).await;
                }
                self.settled().await;
            }
        }
        Large {
            services: SERVICES,
            record_sets: RECORD_SETS,
            made_s,
            stands_s,
            cpu_s,
            moves_ms,
            gdnsd_ms,
            resident_bytes: self.daemon.running().resident_bytes(),
        }
    }

    async fn prepare(&self) {
        let local = json!({"plugin": "local", "zones": [ZONE]});
        put(&self.client, "/api/v1/dns/providers/here", &local).await;
        // The line returns at once, so that the next round can begin.
        let check = json!({
            "type": "http", "port": self.check.number(), "path": "/",
            "interval_ms": 500, "stable_ms": 0, "up_after": 1,
        });
        let sites = [("dies", vec![DYING]), ("stays", OTHERS.to_vec())];
        for (index, (code, lines)) in sites.into_iter().enumerate() {
            let addresses = json!({"ipv4": [SITES[index]], "ipv6": [SITES_V6[index]]});
            let site = json!({
                "lines": lines, "addresses": addresses, "check": check,
                "check_address": SITES[index],
            });
            put(&self.client, &format!("/api/v1/dns/sites/{code}"), &site).await;
        }
    }

    async fn make(&self, numbers: std::ops::Range<usize>) {
        let mut making = JoinSet::new();
        for first in numbers.clone().take(AT_ONCE) {
            let (client, end) = (Arc::clone(&self.client), numbers.end);
            making.spawn(async move {
                for number in (first..end).step_by(AT_ONCE) {
                    let service = json!({
                        "zone": ZONE, "record": name(number), "types": ["A", "AAAA"], "ttl": 5,
                    });
                    let path = format!("/api/v1/dns/services/{}", name(number));
                    put(&client, &path, &service).await;
                }
            });
        }
        while let Some(made) = making.join_next().await {
            made.expect("services are made");
        }
    }

    /// Waits until no change is pending.
    async fn settled(&self) {
        let began = Instant::now();
        loop {
            let status = self.client.get("/api/v1/dns/status").await.json();
            if status["zones"][0]["state"] == "in-sync" && status["zones"][0]["pending"] == 0 {
                return;
            }
            assert!(began.elapsed() < GIVES_UP, "{}", status["zones"]);
            tokio::time::sleep(LOOK_EVERY).await;
        }
    }
}

/// gdnsd cannot check more often than each 2 s, so it believes the first failure.
async fn gdnsd(home: &Path, port: u16) -> Rival {
    let [dies, stays] = [0, 1].map(|site| {
        format!(
            "{{ plugin => multifo, addrs_v4 => {{ service_types => web, only => {} }},\n\
             addrs_v6 => {{ service_types => up, only => {} }} }}",
            SITES[site], SITES_V6[site]
        )
    });
    let plugins = format!(
        "service_types => {{ web => {{ plugin => http_status, port => {port}, interval => 2, timeout => 1,\n\
           down_thresh => 1, up_thresh => 1, ok_thresh => 1 }} }}\n\
         plugins => {{ geoip => {{\n\
           maps => {{ lines => {{ datacenters => [stays, dies], nets => {{ {SUBNET}/24 => [dies, stays] }} }} }}\n\
           resources => {{ sites => {{ map => lines, dcmap => {{ dies => {dies}, stays => {stays} }} }} }}\n\
         }} }}\n"
    );
    let records = String::from_iter((0..SERVICES).map(|it| name(it) + " 5 DYNA geoip!sites\n"));
    let zones = Zones { below: home, names: &[ZONE.to_owned()], hosts: 1 };
    zones.at_gdnsd_with(1, &plugins, &records).await
}

/// Waits until all services are answered with this site, and returns when the last wrong answer became right. It begins
/// with the name that is changed last, so that few queries fall into the move.
async fn line_is_at(server: SocketAddr, site: usize) -> Instant {
    let (socket, began) = (connect(server), Instant::now());
    let mut right_since = began;
    for number in (0..SERVICES).rev() {
        while answers(&socket, number, RecordType::A) != [SITES[site]]
            || answers(&socket, number, RecordType::AAAA) != [SITES_V6[site]]
        {
            assert!(began.elapsed() < GIVES_UP, "the line has not moved in time");
            tokio::time::sleep(ASK_EVERY).await;
            right_since = Instant::now();
        }
    }
    right_since
}

fn answers(socket: &UdpSocket, number: usize, rtype: RecordType) -> Vec<String> {
    let question = question(&format!("{}.{ZONE}.", name(number)), rtype);
    socket.send(&query(0, &question, IpAddr::V4(SUBNET))).expect("send a query");
    let mut reply = [0; 512];
    let length = socket.recv(&mut reply).expect("an answer");
    let reply = Message::from_vec(&reply[..length]).expect("a DNS message");
    reply.answers.iter().map(|it| it.data.to_string()).collect()
}

fn name(number: usize) -> String {
    format!("service-{number:05}")
}

async fn put(client: &Client, path: &str, body: &Value) {
    let reply = client.put(path, body).await;
    assert_eq!(reply.status / 100, 2, "{path}: {}", reply.body);
}
