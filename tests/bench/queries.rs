//! DNS queries per second, as `dnsperf` counts them: the embedded server beside BIND, gdnsd, Knot and PowerDNS.
//!
//! All of them serve the same zone, gdnsd and Knot both with one thread and with one for each core. They are
//! queried in turns, so that other load on the machine affects all of them alike.

use std::collections::BTreeMap;
use std::fs;
use std::net::SocketAddr;
use std::path::Path;
use std::process::Command;

use portolan_tests::{Daemon, NameServer, PowerDns, eventually};
use serde::Serialize;
use serde_json::json;

use crate::median;
use crate::name_servers::{Zones, cores};
use crate::steal::undisturbed;

/// The zone that the harness gives BIND.
pub(crate) const ZONE: &str = "example.com";
pub(crate) const NAMES: usize = 500;
pub(crate) const ROUNDS: usize = 5;
/// Of each server, in each round.
const SECONDS: &str = "2";

/// How many queries a server answers.
#[derive(Debug, Serialize)]
pub(crate) struct Queries {
    pub(crate) server: &'static str,
    /// The median of the rounds.
    pub(crate) per_second: f64,
}

/// The embedded server first.
pub(crate) async fn measure(directory: &Path) -> Vec<Queries> {
    let home = directory.join("queries");
    let _ = fs::remove_dir_all(&home);
    fs::create_dir_all(&home).expect("create the daemon's home");
    let daemon = embedded(&home, &[ZONE.to_owned()], NAMES).await;
    let zones = Zones { below: &home, names: &[ZONE.to_owned()], hosts: NAMES };
    let knots = [zones.at_knot(1).await, zones.at_knot(cores()).await];
    let gdnsds = [zones.at_gdnsd(1).await, zones.at_gdnsd(cores()).await];
    let bind = NameServer::bind().await;
    let add = |number| format!("update add host-{number}.{ZONE}. 300 A {}", address(number));
    bind.nsupdate("default", &Vec::from_iter((0..NAMES).map(add)).join("\n"));
    let powerdns = PowerDns::start(ZONE).await;
    for number in 0..NAMES {
        let (name, address) = (format!("host-{number}.{ZONE}"), address(number));
        powerdns.replace(&name, "A", 300, &[&address]).await;
    }

    let file = home.join("queries");
    let lines = (0..NAMES).map(|number| format!("host-{number}.{ZONE} A\n"));
    fs::write(&file, lines.collect::<String>()).expect("write the queries");
    let servers = [
        ("portolan", daemon.dns_address()),
        ("BIND", bind.itself()),
        ("Knot, one thread", knots[0].address()),
        ("Knot, all cores", knots[1].address()),
        ("gdnsd, one thread", gdnsds[0].address()),
        ("gdnsd, all cores", gdnsds[1].address()),
        ("PowerDNS", powerdns.dns_address()),
    ];
    let mut measured: BTreeMap<&str, Vec<f64>> = BTreeMap::new();
    for _ in 0..ROUNDS {
        for (name, server) in servers {
            let per_second = ask(server, &file, &[]);
            measured.entry(name).or_default().push(per_second);
        }
    }
    drop(daemon);
    let _ = fs::remove_dir_all(&home);
    let queries = servers.into_iter().map(|(server, _)| Queries {
        server,
        per_second: median(measured.remove(server).unwrap_or_default()),
    });
    queries.collect()
}

/// A member that serves these zones without rate limits, each with `host-0` and so on.
pub(crate) async fn embedded(home: &Path, zones: &[String], hosts: usize) -> Daemon {
    let config = "[dns.rate]\nanswers_per_second = 0\n";
    let mut daemon = Daemon::new(&home.join("member"), 1).config(config).with_dns();
    daemon.start_ready().await;
    let client = daemon.client();
    let local = json!({"plugin": "local", "zones": zones});
    let bound = client.put("/api/v1/dns/providers/here", &local).await;
    assert_eq!(bound.status / 100, 2, "{}", bound.body);
    let record = |number| {
        let name = format!("host-{number}");
        json!({"name": name, "type": "A", "ttl": 300, "values": [address(number)]})
    };
    let records = json!({"records": Vec::from_iter((0..hosts).map(record))});
    for zone in zones {
        let path = format!("/api/v1/dns/zones/{zone}/records");
        let wanted = client.put(&path, &records).await;
        assert_eq!(wanted.status / 100, 2, "{}", wanted.body);
    }
    serves(daemon.dns_address(), zones, hosts).await;
    daemon
}

/// Returns when a server answers for the last host of the last zone.
pub(crate) async fn serves(server: SocketAddr, zones: &[String], hosts: usize) {
    let last = format!("host-{}.{}", hosts - 1, zones.last().expect("a zone"));
    eventually("the zones are served", async || {
        let answer = portolan_tests::dig(server, &last, "A");
        (!answer.is_empty()).then_some(()).ok_or("no answer")
    })
    .await;
}

fn address(number: usize) -> String {
    format!("198.51.{}.{}", number / 250, number % 250)
}

/// Queries that a server answers in a second; panics if it leaves more than a few unanswered.
pub(crate) fn ask(server: SocketAddr, queries: &Path, options: &[&str]) -> f64 {
    undisturbed(|| dnsperf(server, queries, options))
}

fn dnsperf(server: SocketAddr, queries: &Path, options: &[&str]) -> f64 {
    let output = Command::new("dnsperf")
        .args(["-s", &server.ip().to_string(), "-p", &server.port().to_string()])
        .args(["-l", SECONDS, "-c", "4", "-q", "200", "-d"])
        .arg(queries)
        .args(options)
        .output()
        .unwrap_or_else(|error| panic!("cannot run dnsperf (package dnsperf): {error}"));
    let said = String::from_utf8_lossy(&output.stdout).into_owned();
    let value = |label: &str| {
        let line = said.lines().find_map(|line| line.trim().strip_prefix(label));
        let line = line.unwrap_or_else(|| panic!("dnsperf says no {label}: {said}"));
        let number = line.split_whitespace().next().expect("a number");
        number.parse::<f64>().expect("a number")
    };
    let (sent, answered) = (value("Queries sent:"), value("Queries completed:"));
    assert!(answered >= 0.99 * sent, "{server} loses queries: {said}");
    let is_right = said.contains(&format!("NOERROR {answered} "));
    assert!(is_right, "{server} lacks answers: {said}");
    value("Queries per second:")
}
