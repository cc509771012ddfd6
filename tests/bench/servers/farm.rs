//! One nginx that plays thousands of servers, each at an address of its own on the loopback of a network namespace.

use std::fs;
use std::net::Ipv4Addr;
use std::path::Path;
use std::process::Command;
use std::sync::Arc;
use std::time::Duration;

use portolan_tests::{Client, Network, Process, eventually};
use tempfile::TempDir;
use tokio::time::sleep;

use crate::SETTLE;

/// The host on which the servers and their checker run.
pub(super) const HOST: u8 = 0;
/// For how long checks are counted. It is longer than the usual pause between two rounds of background work.
const COUNTED_FOR: Duration = Duration::from_secs(20);
/// The network of the preferred servers of a quarter of the names.
const QUARTER: Ipv4Addr = Ipv4Addr::new(127, 3, 0, 0);

const NGINX: &str = "daemon off; master_process off; pid nginx.pid; error_log stderr;
events { worker_connections 16384; }
http {
    access_log off;
    server {
        listen 80 backlog=4096;
        listen 443 ssl backlog=4096;
        ssl_protocols TLSv1.3; ssl_certificate server.pem; ssl_certificate_key server.key;
        location / { return 200; }
        location /counters { stub_status; }
    }
}";

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Scheme {
    Http,
    Https,
}

impl Scheme {
    pub(super) fn port(self) -> u16 {
        match self {
            Self::Http => 80,
            Self::Https => 443,
        }
    }
}

pub(super) struct Farm {
    _nginx: Process,
    pub(super) network: Arc<Network>,
    pub(super) home: TempDir,
}

impl Farm {
    pub(super) async fn start(directory: &Path) -> Self {
        let home = TempDir::new_in(directory).expect("create the servers' home");
        let mut openssl = Command::new("openssl");
        let request = "req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=farm.test \
                       -keyout server.key -out server.pem";
        let made = openssl.args(request.split_whitespace()).current_dir(home.path()).output();
        assert!(made.expect("run openssl (package openssl)").status.success());
        fs::write(home.path().join("nginx.conf"), NGINX).expect("write nginx's configuration");

        let (network, mut nginx) = (Arc::new(Network::new(1)), Command::new("nginx"));
        nginx.arg("-p").arg(home.path()).args(["-e", "stderr", "-c", "nginx.conf"]);
        let log = home.path().join("nginx.log");
        let farm =
            Self { _nginx: Process::start("nginx", network.on(HOST, &nginx), &log), network, home };
        eventually("nginx answers", async || farm.requests().await).await;
        farm
    }

    /// Whether the preferred server of a name is among those that go silent together.
    pub(super) fn is_in_quarter(name: u32) -> bool {
        name.is_multiple_of(4)
    }

    /// The addresses of a name's preferred server and of its spare.
    pub(super) fn addresses(name: u32) -> [Ipv4Addr; 2] {
        let preferred =
            if Self::is_in_quarter(name) { QUARTER } else { Ipv4Addr::new(127, 1, 0, 0) };
        [preferred, Ipv4Addr::new(127, 2, 0, 0)].map(|it| Ipv4Addr::from(it.to_bits() + 1 + name))
    }

    /// Drops all packets to the preferred servers of these names: one name, or the whole quarter.
    pub(super) fn silence(&self, names: &[u32]) {
        let addresses = match names {
            [only] => Self::addresses(*only)[0].to_string(),
            _ => format!("{QUARTER}/16"),
        };
        let mut iptables = Command::new("iptables");
        iptables.args(["-A", "INPUT", "-d", &addresses, "-j", "DROP"]);
        let status = self.network.on(HOST, &iptables).status();
        assert!(status.expect("run iptables (package iptables)").success());
    }

    /// Lets all servers answer again.
    pub(super) fn mend(&self) {
        self.network.lose_nothing();
    }

    /// The processor time of a checker, with all its background work, for each request that reaches nginx.
    pub(super) async fn time_per_check_us(&self, checker: &Process) -> f64 {
        sleep(2 * SETTLE).await;
        let (requests, seconds) = (self.requests().await.unwrap(), checker.cpu_seconds());
        sleep(COUNTED_FOR).await;
        let checks = self.requests().await.unwrap() - requests - 1;
        assert!(checks > 0, "nothing checks the servers: {}", checker.log());
        (checker.cpu_seconds() - seconds) * 1e6 / checks as f64
    }

    /// How many requests nginx has got.
    async fn requests(&self) -> Result<u64, String> {
        let client = Client::new(format!("{}:80", self.network.address(HOST)));
        let reply = client.send("GET", "/counters", &[], "").await.map_err(|it| it.to_string())?;
        let requests = reply.body.lines().nth(2).and_then(|it| it.split_whitespace().nth(2));
        requests.and_then(|it| it.parse().ok()).ok_or(reply.body.clone())
    }
}
