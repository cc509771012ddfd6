//! DNS queries for many zones, with and without a client subnet, beside Knot with a worker for each core.

use std::fs;
use std::net::{Ipv4Addr, SocketAddr};
use std::path::Path;
use std::process::Command;

use portolan_tests::{Port, Process};
use tempfile::TempDir;
use tokio::time::sleep;

use super::plot::Plot;
use crate::queries::{ask, embedded, serves};
use crate::verdict::{Verdict, at_least};
use crate::{SETTLE, median, progress};

const SIZES: [u64; 4] = [1, 10, 100, 1_000];
const HOSTS: usize = 10;
const ROUNDS: usize = 3;
/// For dnsperf: the client subnet 10.1.2.0/24.
const SUBNET: &[&str] = &["-E", "8:000118000a0102"];

pub(super) async fn measure(directory: &Path, verdicts: &mut Vec<Verdict>) -> Plot {
    let mut plot = Plot::new(
        "DNS queries, thousands per second",
        "zones of 10 names",
        &SIZES,
    );
    for count in SIZES {
        progress(&format!("asking for {count} zones"));
        let home = TempDir::new_in(directory).expect("create the servers' home");
        let zones: Vec<String> = (0..count).map(|it| format!("zone-{it}.test")).collect();
        let port = Port::reserve();
        let (_knot, daemon) = (
            knot(home.path(), &port, &zones),
            embedded(home.path(), &zones, HOSTS).await,
        );
        let (ours, theirs) = (
            daemon.dns_address(),
            SocketAddr::from((Ipv4Addr::LOCALHOST, port.number())),
        );
        serves(theirs, &zones, HOSTS).await;
        sleep(SETTLE).await;
        let file = home.path().join("queries");
        let queries = zones
            .iter()
            .flat_map(|zone| (0..HOSTS).map(move |it| format!("host-{it}.{zone} A\n")));
        fs::write(&file, queries.collect::<String>()).expect("write the queries");
        let cases = [
            ("Portolan", ours, &[][..]),
            ("Knot", theirs, &[]),
            ("Portolan, client subnet", ours, SUBNET),
            ("Knot, client subnet", theirs, SUBNET),
        ];
        let rounds =
            [(); ROUNDS].map(|()| cases.map(|(_, server, options)| ask(server, &file, options)));
        for (at, (name, ..)) in cases.iter().enumerate() {
            plot.add(name, median(rounds.map(|round| round[at]).into()) / 1e3);
        }
        for (at, with) in [(0, ""), (2, ", client subnet")] {
            let ratios = rounds.map(|round| round[at] / round[at + 1]);
            let what = format!("DNS queries ÷ Knot's, zones: {count}{with}");
            verdicts.push(at_least(what, 1.0, median(ratios.into())).of_rounds(&ratios));
        }
    }
    plot
}

fn knot(home: &Path, port: &Port, zones: &[String]) -> Process {
    let hosts: String = (0..HOSTS)
        .map(|it| format!("host-{it} A 192.0.2.1\n"))
        .collect();
    let records =
        format!("$TTL 300\n@ SOA host-0 hostmaster 1 3600 600 86400 60\n@ NS host-0\n{hosts}");
    fs::write(home.join("zone"), records).expect("write the zone");
    let mut text = format!(
        "server:\n  rundir: {home:?}\n  listen: 127.0.0.1@{}\n  edns-client-subnet: on\n\
         database:\n  storage: {home:?}\nzone:\n",
        port.number()
    );
    for zone in zones {
        text += &format!("  - domain: {zone}\n    file: {:?}\n", home.join("zone"));
    }
    fs::write(home.join("knot.conf"), text).expect("write knot.conf");
    let mut command = Command::new("knotd");
    command.arg("-c").arg(home.join("knot.conf"));
    Process::start("knot", command, &home.join("knot.log"))
}
