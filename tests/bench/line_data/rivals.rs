//! gdnsd (Debian's `gdnsd`) and Knot (`knot-module-geoip`), with one thread for UDP each. Both read the database
//! itself, which is their way for many networks, and neither limits its rate.

use std::fs;
use std::net::SocketAddr;
use std::path::Path;
use std::process::Command;

use portolan_tests::{Port, Process};

use super::database::COUNTRIES;
use super::{NAMES, STEERED, ZONE, answer};

/// A running server, and its address.
pub(super) type Rival = (Process, SocketAddr, Port);

const APEX: &str = "$TTL 300\n@ SOA ns admin 1 7200 1800 259200 300\n@ NS ns\nns A 192.0.2.53\n";

pub(super) fn gdnsd(home: &Path, mmdb: &Path) -> Rival {
    let (home, port) = (home.join("gdnsd"), Port::reserve());
    fs::create_dir_all(home.join("zones")).expect("create gdnsd's home");
    let places = COUNTRIES[..STEERED].iter().enumerate();
    let places = places.map(|(index, (continent, country))| {
        format!("{continent} => {{ {country} => [d{index}] }} ")
    });
    let centres = (0..=STEERED).rev().map(|index| format!("d{index} "));
    let addresses = (0..=STEERED).map(|index| format!("d{index} => 192.0.2.{} ", answer(index)));
    let config = format!(
        "options => {{ listen => {}, udp_threads => 1, tcp_threads => 1, run_dir => {home:?}, state_dir => {home:?} }}\n\
         plugins => {{ geoip => {{\n\
           maps => {{ all => {{ geoip2_db => {mmdb:?}, datacenters => [{}], map => {{ {} }} }} }}\n\
           resources => {{ www => {{ map => all, service_types => up, dcmap => {{ {} }} }} }}\n\
         }} }}\n",
        port.address(),
        String::from_iter(centres),
        String::from_iter(places),
        String::from_iter(addresses),
    );
    let names = (0..NAMES).map(|name| format!("h{name:03} 300 DYNA geoip!www\n"));
    fs::write(home.join("config"), config).expect("write gdnsd's configuration");
    fs::write(home.join("zones").join(ZONE), APEX.to_owned() + &String::from_iter(names))
        .expect("write the zone");
    let mut command = Command::new("gdnsd");
    command.arg("-c").arg(&home).arg("start");
    start("gdnsd", command, &home, port)
}

pub(super) fn knot(home: &Path, mmdb: &Path) -> Rival {
    let (home, port) = (home.join("knot"), Port::reserve());
    fs::create_dir_all(&home).expect("create Knot's home");
    let countries = COUNTRIES[..STEERED].iter().map(|(_, country)| *country).chain(["*"]);
    let views = countries.enumerate();
    let views = views.map(|(index, country)| {
        format!("  - geo: \"{country}\"\n    A: 192.0.2.{}\n", answer(index))
    });
    let views = String::from_iter(views);
    let names = (0..NAMES).map(|name| format!("h{name:03}.{ZONE}:\n{views}"));
    let (geo, file) = (home.join("geo.conf"), home.join("knot.conf"));
    let config = format!(
        "server:\n  rundir: {home:?}\n  listen: 127.0.0.1@{}\n  udp-workers: 1\n  tcp-workers: 1\n  \
           background-workers: 1\n  edns-client-subnet: on\n\
         log:\n  - target: stderr\n    any: info\n\
         database:\n  storage: {home:?}\n\
         mod-geoip:\n  - id: all\n    config-file: {geo:?}\n    ttl: 300\n    mode: geodb\n    \
           geodb-file: {mmdb:?}\n    geodb-key: country/iso_code\n\
         zone:\n  - domain: {ZONE}\n    storage: {home:?}\n    file: zone\n    module: mod-geoip/all\n",
        port.number()
    );
    fs::write(geo, String::from_iter(names)).expect("write Knot's views");
    fs::write(home.join("zone"), APEX).expect("write the zone");
    fs::write(&file, config).expect("write Knot's configuration");
    let mut command = Command::new("knotd");
    command.arg("-c").arg(file);
    start("Knot", command, &home, port)
}

fn start(name: &str, command: Command, home: &Path, port: Port) -> Rival {
    let process = Process::start(name, command, &home.join("log"));
    (process, port.address().parse().expect("a socket address"), port)
}
