//! Knot and gdnsd with plain zones, each of which has `host-0` and so on.

use std::fs;
use std::net::{Ipv4Addr, SocketAddr, TcpStream};
use std::path::Path;
use std::process::Command;

use portolan_tests::{Port, Process, eventually};
use tempfile::TempDir;

use crate::queries::serves;

/// A running server.
pub(crate) struct Rival {
    pub(crate) process: Process,
    port: Port,
    _home: TempDir,
}

/// What a server is started with.
pub(crate) struct Zones<'a> {
    pub(crate) below: &'a Path,
    pub(crate) names: &'a [String],
    pub(crate) hosts: usize,
}

impl Zones<'_> {
    pub(crate) async fn at_knot(&self, threads: usize) -> Rival {
        self.start("knot", |home, port, records| {
            let file = home.join("zone");
            fs::write(&file, records).expect("write the zone");
            let mut text = format!(
                "server:\n  rundir: {home:?}\n  listen: 127.0.0.1@{port}\n  udp-workers: {threads}\n  \
                 edns-client-subnet: on\ndatabase:\n  storage: {home:?}\nzone:\n"
            );
            for zone in self.names {
                text += &format!("  - domain: {zone}\n    file: {file:?}\n");
            }
            fs::write(home.join("knot.conf"), text).expect("write knot.conf");
            let mut command = Command::new("knotd");
            command.arg("-c").arg(home.join("knot.conf"));
            command
        })
        .await
    }

    pub(crate) async fn at_gdnsd(&self, threads: usize) -> Rival {
        self.at_gdnsd_with(threads, "", "").await
    }

    /// With more of a configuration, and more records.
    pub(crate) async fn at_gdnsd_with(&self, threads: usize, plugins: &str, more: &str) -> Rival {
        self.start("gdnsd", |home, port, records| {
            let records = &[records, more].concat();
            fs::create_dir(home.join("zones")).expect("create the directory of zones");
            for zone in self.names {
                fs::write(home.join("zones").join(zone), records).expect("write a zone");
            }
            let text = format!(
                "options => {{ listen => 127.0.0.1:{port}, udp_threads => {threads}, tcp_threads => 1,\n\
                 run_dir => {home:?}, state_dir => {home:?} }}\n{plugins}"
            );
            fs::write(home.join("config"), text).expect("write the configuration");
            let mut command = Command::new("gdnsd");
            command.arg("-c").arg(home).arg("start");
            command
        })
        .await
    }

    async fn start(&self, name: &str, set_up: impl FnOnce(&Path, u16, &str) -> Command) -> Rival {
        let home = TempDir::new_in(self.below).expect("create the server's home");
        let hosts = String::from_iter((0..self.hosts).map(|it| format!("host-{it} A 192.0.2.1\n")));
        let records =
            format!("$TTL 300\n@ SOA host-0 hostmaster 1 3600 600 86400 60\n@ NS host-0\n{hosts}");
        let port = Port::reserve();
        let command = set_up(home.path(), port.number(), &records);
        let rival = Rival {
            process: Process::start(name, command, &home.path().join("log")),
            port,
            _home: home,
        };
        eventually("it listens", async || {
            TcpStream::connect(rival.address()).map_err(|error| error.to_string())
        })
        .await;
        serves(rival.address(), self.names, self.hosts).await;
        rival
    }
}

impl Rival {
    pub(crate) fn address(&self) -> SocketAddr {
        (Ipv4Addr::LOCALHOST, self.port.number()).into()
    }
}

/// The number of cores.
pub(crate) fn cores() -> usize {
    std::thread::available_parallelism().map_or(1, usize::from)
}
