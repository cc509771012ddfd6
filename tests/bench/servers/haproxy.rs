//! HAProxy with the same checks as the member, and no traffic.

use std::fmt::Write as _;
use std::fs;
use std::process::Command;

use portolan_tests::Process;

use super::farm::{Farm, HOST, Scheme};

/// Starts HAProxy at its cheapest: with one thread, and with the TLS sessions that it resumes by default.
pub(super) fn start(farm: &Farm, names: u32, scheme: Scheme) -> Process {
    let tls = if scheme == Scheme::Https { " check-ssl verify none" } else { "" };
    let mut config = format!(
        "global\n nbthread 1\n maxconn 100\n\
         defaults\n mode http\n timeout connect 1500\n timeout client 5s\n timeout server 5s\n\
         \x20option httpchk GET /\n default-server check inter 1s{tls}\n\
         frontend idle\n bind 127.0.0.1:8080\n"
    );
    for name in 0..names {
        writeln!(config, "backend s{name}").unwrap();
        for (server, address) in ["a", "b"].into_iter().zip(Farm::addresses(name)) {
            writeln!(config, " server {server} {address}:{}", scheme.port()).unwrap();
        }
    }
    let (file, mut haproxy) = (farm.home.path().join("haproxy.cfg"), Command::new("haproxy"));
    fs::write(&file, config).expect("write HAProxy's configuration");
    haproxy.arg("-db").arg("-f").arg(file);
    let log = farm.home.path().join("haproxy.log");
    Process::start("haproxy", farm.network.on(HOST, &haproxy), &log)
}
