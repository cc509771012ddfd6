//! A million imported networks: how long the import takes, what it adds to a member, and what it costs in queries with
//! client subnets. gdnsd and Knot answer the same queries from the same database.
//!
//! The client has to make a new query each time, and on a small machine it is slower than the servers. So the rate
//! that counts is that of answers per second of the server's processor time.

mod database;
mod load;
mod rivals;

use std::fs;
use std::net::{SocketAddr, TcpStream};
use std::path::Path;
use std::process::Command;
use std::time::{Duration, Instant};

use portolan_tests::{Daemon, Process, binary, dig_from, eventually_within};
use serde_json::json;
use tempfile::TempDir;
use tokio::time::sleep;

use self::database::{COUNTRIES, Database};
use crate::report::MEBIBYTE;
use crate::steal::undisturbed;
use crate::verdict::{Verdict, at_least, at_most};
use crate::{SETTLE, median, progress};

const ZONE: &str = "geo.test";
/// The zone has so many names. Each has an address for the first few countries, and one for all others.
const NAMES: usize = 100;
const STEERED: usize = 4;
const ROUNDS: usize = 5;

pub(crate) async fn measure(directory: &Path, is_quick: bool) -> Vec<Verdict> {
    progress("importing line data");
    let count = if is_quick { 50_000 } else { 1_000_000 };
    let (home, database) =
        (TempDir::new_in(directory).expect("create a directory"), Database(count));
    let (list, mmdb) = (home.path().join("all.txt"), home.path().join("all.mmdb"));
    fs::write(&list, database.list()).expect("write the list");
    fs::write(&mmdb, database.mmdb()).expect("write the database");

    let plain = member(&home.path().join("plain")).await;
    let (_, list_seconds, list_mib) = import(&home.path().join("list"), &list, database).await;
    let (full, mmdb_seconds, mmdb_mib) = import(&home.path().join("mmdb"), &mmdb, database).await;
    let (gdnsd, knot) = (rivals::gdnsd(home.path(), &mmdb), rivals::knot(home.path(), &mmdb));
    let servers: [(&str, &Process, SocketAddr); 4] = [
        ("Portolan without data", plain.running(), plain.dns_address()),
        ("Portolan", full.running(), full.dns_address()),
        ("gdnsd", &gdnsd.0, gdnsd.1),
        ("Knot", &knot.0, knot.1),
    ];
    for (_, _, address) in &servers[1..] {
        steers(*address, database).await;
    }
    let mut rates: [Vec<f64>; 4] = Default::default();
    for _ in 0..ROUNDS {
        for (index, (_, process, address)) in servers.iter().enumerate() {
            rates[index].push(undisturbed(|| load::rate(process, *address, database, index > 0)));
        }
    }
    println!(
        "line data: {count} networks; from a list {list_seconds:.1} s and {list_mib:.0} MiB, from an MMDB \
         {mmdb_seconds:.1} s and {mmdb_mib:.0} MiB"
    );
    let rates = rates.map(median);
    for ((name, process, _), rate) in servers.iter().zip(rates) {
        let resident = process.resident_bytes() as f64 / MEBIBYTE;
        println!("line data, {name}: {rate:.0} queries per second of a core, {resident:.0} MiB");
    }
    let [without, with, gdnsd, knot] = rates;
    println!("line data: Portolan ÷ gdnsd {:.2}, ÷ Knot {:.2}", with / gdnsd, with / knot);
    vec![
        at_most(format!("importing {count} networks, s"), 10.0, list_seconds.max(mmdb_seconds)),
        at_most(format!("{count} networks in a member, MiB"), 60.0, list_mib.max(mmdb_mib)),
        at_least(format!("queries/s with {count} networks ÷ without"), 0.9, with / without),
    ]
}

/// The last byte of the address that the clients of a country get.
fn answer(country: usize) -> u8 {
    country.min(STEERED) as u8 + 1
}

/// A member that serves the zone without rate limits.
async fn member(home: &Path) -> Daemon {
    let mut daemon = Daemon::new(home, 1).config("[dns.rate]\nanswers_per_second = 0\n").with_dns();
    daemon.start_ready().await;
    let mut lines =
        Vec::from_iter(COUNTRIES[..STEERED].iter().map(|(_, it)| format!("country-{it}")));
    let provider = json!({"plugin": "local", "zones": [ZONE], "settings": {"lines": lines}});
    lines.push("default".to_owned());
    let records = (0..NAMES).flat_map(|name| {
        lines.iter().enumerate().map(move |(country, line)| {
            let address = format!("192.0.2.{}", answer(country));
            json!({"name": format!("h{name:03}"), "type": "A", "ttl": 300, "line": line, "values": [address]})
        })
    });
    let records = json!({"records": Vec::from_iter(records)});
    for (path, body) in
        [("providers/here", provider), (format!("zones/{ZONE}/records").as_str(), records)]
    {
        let reply = daemon.client().put(&format!("/api/v1/dns/{path}"), &body).await;
        assert_eq!(reply.status, 200, "{}", reply.body);
    }
    gets(daemon.dns_address(), "198.51.100.0/24", STEERED).await;
    daemon
}

/// A member with the networks of a file, the seconds from the start of the command to the first right answer, and the
/// MiB that the member has grown by.
async fn import(home: &Path, file: &Path, database: Database) -> (Daemon, f64, f64) {
    let daemon = member(home).await;
    sleep(SETTLE).await;
    let (before, began) = (daemon.running().resident_bytes(), Instant::now());
    let mut command = Command::new(binary());
    command.args(["dns", "line", "import", "all"]).arg(file);
    command.env("PORTOLAN_SERVER", format!("http://{}", daemon.address()));
    let output = command.output().expect("run the import");
    let said = String::from_utf8_lossy(&output.stdout);
    assert!(said.contains(&format!("has {} networks", database.0)), "{output:?}");
    steers(daemon.dns_address(), database).await;
    let seconds = began.elapsed().as_secs_f64();
    sleep(SETTLE * 2).await;
    let grown = daemon.running().resident_bytes().saturating_sub(before);
    (daemon, seconds, grown as f64 / MEBIBYTE)
}

/// Returns when a server knows the networks.
async fn steers(server: SocketAddr, database: Database) {
    let last = (0..database.0).rfind(|it| database.country(*it) == 0).expect("a network");
    gets(server, &database.network(last).to_string(), 0).await;
}

async fn gets(server: SocketAddr, subnet: &str, country: usize) {
    let (name, address) =
        (format!("h{:03}.{ZONE}", NAMES - 1), format!("192.0.2.{}", answer(country)));
    eventually_within(Duration::from_secs(120), "the server answers", async || {
        // gdnsd listens only when it has read the database.
        TcpStream::connect(server).map_err(|error| format!("{server}: {error}"))?;
        let found = dig_from(server, subnet, &name, "A");
        (found == [address.as_str()]).then_some(()).ok_or(format!("{server}: {found:?}"))
    })
    .await;
}
