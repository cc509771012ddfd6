//! Validating resolvers, Debian's Unbound and `delv`, that know one server and one trust anchor, and nothing else.

use std::fs;
use std::net::{Ipv4Addr, SocketAddr};
use std::process::Command;

use tempfile::TempDir;

use crate::ports::Port;
use crate::process::Process;
use crate::wait::eventually;

/// An Unbound with its cache, and `delv` without one. Both ask from one address of loopback, which selects their line.
#[derive(Debug)]
pub struct Validators {
    _unbound: Process,
    server: SocketAddr,
    source: Ipv4Addr,
    root: String,
    // After the process: it ends before its files and its port go.
    home: TempDir,
    port: Port,
}

impl Validators {
    /// `zones` are those of the server. `ds` is the data of the first one's DS record, the trust anchor.
    pub async fn start(server: SocketAddr, source: Ipv4Addr, zones: &[&str], ds: &str) -> Self {
        let root = zones[0];
        let (home, port) = (TempDir::new().expect("create a temporary directory"), Port::reserve());
        let (fields, digest) = ds.rsplit_once(' ').expect("a DS record");
        let anchor = format!("trust-anchors {{ {root}. static-ds {fields} \"{digest}\"; }};\n");
        fs::write(home.path().join("anchor"), anchor).expect("write the trust anchor");
        let at = format!("{}@{}", server.ip(), server.port());
        // The root is a stub zone, too, so that no query goes to any other server.
        let stub = |zone: &&str| format!("stub-zone:\n name: \"{zone}\"\n stub-addr: {at}\n");
        let stubs: String = zones.iter().chain(&["."]).map(stub).collect();
        let configuration = format!(
            "server:\n interface: 127.0.0.1@{}\n outgoing-interface: {source}\n do-ip6: no\n\
             do-daemonize: no\n username: \"\"\n chroot: \"\"\n pidfile: \"\"\n use-syslog: no\n\
             directory: {:?}\n do-not-query-localhost: no\n local-zone: \"test.\" nodefault\n\
             module-config: \"validator iterator\"\n trust-anchor: \"{root}. DS {ds}\"\n\
             trust-anchor-signaling: no\n aggressive-nsec: yes\n use-caps-for-id: yes\n val-log-level: 2\n\
             {stubs}",
            port.number(),
            home.path(),
        );
        let file = home.path().join("unbound.conf");
        fs::write(&file, configuration).expect("write unbound.conf");
        let mut command = Command::new("unbound");
        command.arg("-c").arg(file);
        let unbound = Process::start("unbound", command, &home.path().join("log"));
        eventually("unbound runs", async || {
            let log = unbound.log();
            log.contains("start of service").then_some(()).ok_or(log)
        })
        .await;
        Self { _unbound: unbound, server, source, root: root.to_owned(), home, port }
    }

    /// Where Unbound listens.
    pub fn address(&self) -> SocketAddr {
        (Ipv4Addr::LOCALHOST, self.port.number()).into()
    }

    /// What Unbound answers: `secure` or `insecure`, and the sorted data of the records. Panics if it rejects the
    /// answer.
    pub fn unbound(&self, name: &str, rtype: &str) -> String {
        let mut dig = Command::new("dig");
        dig.args(["@127.0.0.1", "-p", &self.port.number().to_string()]);
        let said = printed(dig.args([
            "+tries=1",
            "+time=30",
            "+noall",
            "+comments",
            "+answer",
            name,
            rtype,
        ]));
        let is_answered = said.contains("status: NOERROR") || said.contains("status: NXDOMAIN");
        assert!(is_answered, "unbound rejects {name} {rtype}: {said}");
        outline(said.contains(" ad;"), &said)
    }

    /// The same of `delv`.
    pub fn delv(&self, name: &str, rtype: &str) -> String {
        let mut delv = Command::new("delv");
        delv.arg(format!("@{}", self.server.ip()));
        delv.args(["-p", &self.server.port().to_string(), "-b", &self.source.to_string()]);
        delv.arg("-a").arg(self.home.path().join("anchor"));
        let said = printed(delv.args([&format!("+root={}", self.root), "+nodnssec", name, rtype]));
        let (is_secure, is_insecure) =
            (said.contains("fully validated"), said.contains("unsigned answer"));
        let has_failed =
            |line: &str| line.contains("resolution failed") && !line.contains("ncache");
        assert!(
            (is_secure || is_insecure) && !said.lines().any(has_failed),
            "delv rejects {name} {rtype}: {said}"
        );
        outline(!is_insecure, &said)
    }
}

fn printed(command: &mut Command) -> String {
    let output = command.output().expect("run dig or delv (package bind9-dnsutils)");
    String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned()
}

fn outline(is_secure: bool, said: &str) -> String {
    let records = said.lines().filter(|line| !line.is_empty() && !line.starts_with(';'));
    let data =
        |line: &str| Vec::from_iter(line.split_whitespace().skip(4)).join(" ").to_lowercase();
    let mut words = Vec::from_iter(records.map(data));
    words.sort();
    words.insert(0, if is_secure { "secure" } else { "insecure" }.to_owned());
    words.join(" ")
}
