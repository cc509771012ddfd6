//! Signed answers per line, beside unsigned ones: the embedded server with and without DNSSEC, Knot with its geoip module
//! and signing, and gdnsd, which cannot sign.
//!
//! Each has the same names with one address for a line and one for all others, and gets the same queries: with a client
//! subnet on that line, and with the flag DO. They are queried in turns.

use std::fs;
use std::net::SocketAddr;
use std::path::Path;
use std::process::Command;

use portolan_tests::{Daemon, Port, Process, eventually};
use serde_json::json;
use tempfile::TempDir;

use crate::queries::{NAMES, ROUNDS, ZONE, ask};
use crate::verdict::{Verdict, at_least, ratios};
use crate::{median, progress};

/// Signed queries per second, as a share of unsigned ones.
const GOAL: f64 = 0.8;
const NETWORK: &str = "203.0.113.0/24";
/// That network as an EDNS option, for `dnsperf`.
const SUBNET: &str = "8:00011800cb0071";
const ON_THE_LINE: &str = "192.0.2.1";
const ELSEWHERE: &str = "192.0.2.2";
const APEX: &str = "$TTL 300\n@ SOA ns hostmaster 1 3600 600 86400 60\n@ NS ns\nns A 192.0.2.53\n";

pub(crate) async fn measure(directory: &Path) -> Verdict {
    progress("asking for signed answers");
    let home = TempDir::new_in(directory).expect("create the servers' home");
    let home = &home.path().canonicalize().expect("find the servers' home");
    let (signed, unsigned) = (embedded(home, true).await, embedded(home, false).await);
    let ports = [Port::reserve(), Port::reserve()];
    let _rivals = [knot(home, &ports[0]), gdnsd(home, &ports[1])];
    let at = |port: &Port| SocketAddr::from(([127, 0, 0, 1], port.number()));
    let servers = [
        ("portolan, signed", signed.dns_address(), true),
        ("portolan, unsigned", unsigned.dns_address(), false),
        ("Knot with geoip, signed", at(&ports[0]), true),
        ("gdnsd, unsigned", at(&ports[1]), false),
    ];
    for (name, server, is_signed) in servers {
        answers_by_line(name, server, is_signed).await;
    }

    let file = home.join("queries");
    write(&file, &for_each_host(|host| format!("{host}.{ZONE} A\n")));
    let mut rounds = servers.map(|_| Vec::new());
    for _ in 0..ROUNDS {
        for ((_, server, _), rounds) in servers.iter().zip(&mut rounds) {
            rounds.push(ask(*server, &file, &["-D", "-E", SUBNET]));
        }
    }
    for ((name, ..), rounds) in servers.iter().zip(&rounds) {
        println!("answers per line: {name}: {:.0} queries/s", median(rounds.clone()));
    }
    let shares = ratios(&rounds[0], &rounds[1]);
    at_least("signed ÷ unsigned queries/s".into(), GOAL, median(shares.clone())).of_rounds(&shares)
}

fn hosts() -> impl Iterator<Item = String> {
    (0..NAMES).map(|number| format!("host-{number}"))
}

fn for_each_host(text: impl Fn(String) -> String) -> String {
    hosts().map(text).collect()
}

fn write(file: &Path, text: &str) {
    fs::create_dir_all(file.parent().expect("a directory")).expect("create a directory");
    fs::write(file, text).expect("write a file");
}

async fn answers_by_line(name: &str, server: SocketAddr, is_signed: bool) {
    eventually(&format!("{name} answers"), async || {
        let mut dig = Command::new("dig");
        dig.args([&format!("@{}", server.ip()), "-p", &server.port().to_string()]);
        dig.args(["+short", "+dnssec", &format!("+subnet={NETWORK}")]);
        let output = dig.arg(format!("host-{}.{ZONE}", NAMES - 1)).output();
        let said = String::from_utf8_lossy(&output.expect("run dig").stdout).into_owned();
        let is_right = said.starts_with(ON_THE_LINE) && said.contains("\nA 13 ") == is_signed;
        is_right.then_some(()).ok_or(said)
    })
    .await;
}

async fn embedded(home: &Path, is_signed: bool) -> Daemon {
    let lines = home.join("lines.txt");
    write(&lines, &format!("CT {NETWORK}\n"));
    let config = format!("[dns]\nlines = {lines:?}\n[dns.rate]\nanswers_per_second = 0\n");
    let home = home.join(if is_signed { "signed" } else { "unsigned" });
    let mut daemon = Daemon::new(&home, 1).config(&config).with_dns();
    daemon.start_ready().await;
    let records = hosts().flat_map(|name| {
        let record = |(line, address)| json!({"name": name, "type": "A", "line": line, "ttl": 300, "values": [address]});
        [("CT", ON_THE_LINE), ("default", ELSEWHERE)].map(record)
    });
    let mut documents = vec![
        ("providers/here".to_owned(), json!({"plugin": "local", "zones": [ZONE]})),
        (format!("zones/{ZONE}/records"), json!({"records": Vec::from_iter(records)})),
    ];
    documents.extend(is_signed.then(|| (format!("zones/{ZONE}/dnssec"), json!({}))));
    for (path, body) in documents {
        // A zone can be signed once it is served.
        eventually(&path, async || {
            let reply = daemon.client().put(&format!("/api/v1/dns/{path}"), &body).await;
            (reply.status / 100 == 2).then_some(()).ok_or(reply.body)
        })
        .await;
    }
    daemon
}

/// The module signs its answers when it loads them, and needs keys that are managed by hand.
fn knot(home: &Path, port: &Port) -> Process {
    let home = home.join("knot");
    let views = |host| format!("{host}.{ZONE}:\n  - net: {NETWORK}\n    A: {ON_THE_LINE}\n");
    write(&home.join("geo.conf"), &for_each_host(views));
    write(
        &home.join("zone"),
        &(APEX.to_owned() + &for_each_host(|host| format!("{host} A {ELSEWHERE}\n"))),
    );
    let (at, port, file) = (home.display(), port.number(), home.join("knot.conf"));
    let configuration = format!(
        "server:\n  rundir: \"{at}\"\n  listen: 127.0.0.1@{port}\n  udp-workers: 1\n  tcp-workers: 1\n  \
           background-workers: 1\n  edns-client-subnet: on\n\
         database:\n  storage: \"{at}\"\n\
         policy:\n- id: by-hand\n  manual: on\n\
         mod-geoip:\n- id: lines\n  config-file: \"{at}/geo.conf\"\n  ttl: 300\n  mode: subnet\n\
         zone:\n- domain: {ZONE}\n  file: \"{at}/zone\"\n  dnssec-signing: on\n  dnssec-policy: by-hand\n  \
           module: mod-geoip/lines\n"
    );
    write(&file, &configuration);
    let mut keymgr = Command::new("keymgr");
    keymgr.arg("-c").arg(&file).args([ZONE, "generate", "algorithm=13", "ksk=yes", "zsk=yes"]);
    let made = keymgr.output().expect("run keymgr (package knot)");
    assert!(made.status.success(), "keymgr (package knot-module-geoip): {made:?}");
    let mut command = Command::new("knotd");
    command.arg("-c").arg(file);
    Process::start("knot", command, &home.join("log"))
}

fn gdnsd(home: &Path, port: &Port) -> Process {
    let home = home.join("gdnsd");
    let zone = APEX.to_owned() + &for_each_host(|host| format!("{host} DYNA geoip!host\n"));
    write(&home.join("zones").join(ZONE), &zone);
    let (at, port) = (home.display(), port.number());
    let configuration = format!(
        "options => {{ listen => 127.0.0.1:{port}, udp_threads => 1, tcp_threads => 1,\n\
           run_dir => \"{at}/run\", state_dir => \"{at}/state\" }}\n\
         plugins => {{ geoip => {{\n\
           maps => {{ lines => {{ datacenters => [others, ct], nets => {{ {NETWORK} => [ct] }} }} }}\n\
           resources => {{ host => {{ map => lines, dcmap => {{ others => {ELSEWHERE}, ct => {ON_THE_LINE} }} }} }}\n\
         }} }}\n"
    );
    write(&home.join("config"), &configuration);
    let mut command = Command::new("gdnsd");
    command.arg("-c").arg(&home).arg("start");
    Process::start("gdnsd", command, &home.join("log"))
}
