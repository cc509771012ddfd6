//! A BIND or a Knot that is a secondary of another server's zone.

use std::fs;
use std::net::{Ipv4Addr, SocketAddr};
use std::process::Command;

use tempfile::TempDir;

use crate::ports::Port;
use crate::powerdns::dig;
use crate::process::Process;
use crate::wait::eventually;

/// The name, the algorithm and the secret of a TSIG key.
type Key<'a> = [&'a str; 3];

/// A running secondary of one zone. Dropping it ends it and removes its data.
#[derive(Debug)]
pub struct Secondary {
    process: Process,
    zone: String,
    // After the process: it ends before its files and its port go.
    _home: TempDir,
    port: Port,
}

impl Secondary {
    /// Starts a BIND that already has the zone, with this serial, from an earlier primary. It asks its primary every
    /// second.
    pub async fn start(port: Port, primary: SocketAddr, zone: &str, serial: u32) -> Self {
        let home = TempDir::new().expect("create a temporary directory");
        let records = format!(
            "{zone}. 60 IN SOA ns1.{zone}. hostmaster.{zone}. {serial} 1 1 86400 60\n\
             {zone}. 60 IN NS ns1.{zone}.\n\
             ns1.{zone}. 60 IN A 192.0.2.53\n"
        );
        fs::write(home.path().join("zone"), records).expect("write the zone");
        let options = "min-refresh-time 1; max-refresh-time 1; min-retry-time 1; max-retry-time 1;";
        let text = bind_configuration(&home, &port, zone, options, &bind_primary(primary));
        Self::run(("named", &text), home, port, zone).await
    }

    /// Starts a BIND that signs its requests, and learns of changes from notifications alone.
    pub async fn bind_with_key(port: Port, primary: SocketAddr, zone: &str, key: Key<'_>) -> Self {
        let (home, [name, algorithm, secret]) = (TempDir::new().expect("create a directory"), key);
        let primary = format!("{} key \"{name}\"", bind_primary(primary));
        let text = bind_configuration(&home, &port, zone, "", &primary)
            + &format!("key \"{name}\" {{ algorithm {algorithm}; secret \"{secret}\"; }};\n");
        Self::run(("named", &text), home, port, zone).await
    }

    /// The same with a Knot, which accepts only notifications that are signed with the key.
    pub async fn knot_with_key(port: Port, primary: SocketAddr, zone: &str, key: Key<'_>) -> Self {
        let (home, [name, algorithm, secret]) = (TempDir::new().expect("create a directory"), key);
        let (path, number) = (home.path().display(), port.number());
        let text = format!(
            "server:\n  rundir: \"{path}\"\n  listen: 127.0.0.1@{number}\n  \
               udp-workers: 1\n  tcp-workers: 1\n  background-workers: 1\n\
             log:\n  - target: stderr\n    any: info\n\
             database:\n  storage: \"{path}\"\n\
             key:\n  - id: {name}\n    algorithm: {algorithm}\n    secret: {secret}\n\
             remote:\n  - id: primary\n    address: {}@{}\n    key: {name}\n\
             acl:\n  - id: signed\n    key: {name}\n    action: notify\n\
             zone:\n  - domain: {zone}\n    storage: \"{path}\"\n    master: primary\n    acl: signed\n",
            primary.ip(),
            primary.port()
        );
        Self::run(("knotd", &text), home, port, zone).await
    }

    async fn run((program, text): (&str, &str), home: TempDir, port: Port, zone: &str) -> Self {
        let file = home.path().join("configuration");
        fs::write(&file, text).expect("write the configuration");
        let (flags, ready): (&[&str], _) = match program {
            "named" => (&["-g", "-n", "1"], " running\n"),
            _ => (&[], "server started"),
        };
        let mut command = Command::new(program);
        command.args(flags).arg("-c").arg(file);
        let process = Process::start("the secondary", command, &home.path().join("log"));
        eventually("the secondary runs", async || {
            let log = process.log();
            log.contains(ready).then_some(()).ok_or(log)
        })
        .await;
        Self { process, zone: zone.to_owned(), _home: home, port }
    }

    /// What it answers.
    pub fn answer(&self, name: &str, rtype: &str) -> Vec<String> {
        let address = SocketAddr::from((Ipv4Addr::LOCALHOST, self.port.number()));
        dig(address, name, rtype)
    }

    /// The serial that it has.
    pub fn serial(&self) -> u32 {
        let soa = self.answer(&self.zone, "SOA");
        let serial = soa[0].split(' ').nth(2).expect("a SOA's third field");
        serial.parse().expect("a number")
    }

    /// What it has written to its log.
    pub fn log(&self) -> String {
        self.process.log()
    }
}

fn bind_primary(primary: SocketAddr) -> String {
    format!("{} port {}", primary.ip(), primary.port())
}

fn bind_configuration(
    home: &TempDir,
    port: &Port,
    zone: &str,
    options: &str,
    primary: &str,
) -> String {
    let (home, port) = (home.path().display(), port.number());
    format!(
        "options {{\n\
           directory \"{home}\"; pid-file \"{home}/named.pid\";\n\
           session-keyfile \"{home}/session.key\"; lock-file none;\n\
           listen-on port {port} {{ 127.0.0.1; }}; listen-on-v6 {{ none; }};\n\
           recursion no; dnssec-validation no; notify no; empty-zones-enable no;\n\
           {options}\n\
         }};\n\
         controls {{ }};\n\
         zone \"{zone}\" {{\n\
           type secondary; file \"zone\"; masterfile-format text;\n\
           primaries {{ {primary}; }};\n\
         }};\n"
    )
}
