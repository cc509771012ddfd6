//! Real Sentinels: Debian's `redis-server --sentinel`.

use std::fs;
use std::net::{Ipv4Addr, SocketAddr};
use std::process::Command;
use std::time::Duration;

use tempfile::TempDir;
use tokio::time::timeout;

use super::{Flavour, RedisServer};
use crate::ports::Port;
use crate::process::Process;
use crate::resp::{Resp, RespClient};
use crate::wait::eventually;

/// How long a client waits for one Sentinel, before it asks the next.
const REPLY_TIMEOUT: Duration = Duration::from_secs(2);

/// One Sentinel, in clear and without a password. Dropping it ends it.
#[derive(Debug)]
pub struct RedisSentinel {
    process: Process,
    addr: SocketAddr,
    _home: TempDir,
    _port: Port,
}

impl RedisSentinel {
    /// Starts `count` Sentinels for `nodes`, of which the first is the master and the others follow it already. Each
    /// runs on the host of one node, and their quorum is a majority. Returns when all know the replicas and one another.
    pub async fn watching(
        nodes: &[RedisServer],
        name: &str,
        count: usize,
        down_after: Duration,
    ) -> Vec<Self> {
        let master = &nodes[0];
        let (host, port, quorum) = (master.host(), master.port(), count / 2 + 1);
        // After a split vote, the next election waits for twice the timeout, which is three minutes by default.
        let mut config = format!(
            "sentinel monitor {name} {host} {port} {quorum}\n\
             sentinel down-after-milliseconds {name} {}\n\
             sentinel failover-timeout {name} 3000\n",
            down_after.as_millis()
        );
        if let Some(password) = &master.options().password {
            config += &format!("sentinel auth-pass {name} {password:?}\n");
        }
        let neighbours = nodes.iter().cycle().take(count);
        let sentinels: Vec<_> = neighbours.map(|node| Self::beside(node, &config)).collect();
        for sentinel in &sentinels {
            sentinel.knows("REPLICAS", name, nodes.len() - 1).await;
            sentinel.knows("SENTINELS", name, count - 1).await;
        }
        sentinels
    }

    fn beside(node: &RedisServer, monitoring: &str) -> Self {
        let home = TempDir::new().expect("create a temporary directory");
        let port = Port::reserve();
        let file = home.path().join("sentinel.conf");
        let mut command = Command::new(Flavour::Redis7.program());
        command.arg(&file).arg("--sentinel");
        let (host, command) = match &node.options().at {
            Some((network, host)) => (network.address(*host), network.on(*host, &command)),
            None => (Ipv4Addr::LOCALHOST, command),
        };
        let addr = SocketAddr::from((host, port.number()));
        let own = format!("bind {host}\nport {}\ndir {:?}\n", addr.port(), home.path());
        fs::write(&file, own + monitoring).expect("write the configuration");
        let name = format!("the Sentinel at {addr}");
        Self {
            process: Process::start(&name, command, &home.path().join("log")),
            addr,
            _home: home,
            _port: port,
        }
    }

    /// Waits until it is connected to so many replicas or other Sentinels.
    async fn knows(&self, kind: &str, name: &str, count: usize) {
        let is_connected = |peer: &Resp| matches!(peer, Resp::Array(fields) if !fields.iter().any(|it| it.text().contains("disconnected")));
        eventually(&format!("{} knows {count} {kind}", self.addr), async || {
            match ask(&self.addr(), &["SENTINEL", kind, name]).await? {
                Resp::Array(peers) if peers.len() == count && peers.iter().all(is_connected) => {
                    Ok(())
                }
                _ => Err(self.log()),
            }
        })
        .await;
    }

    /// `ip:port`.
    pub fn addr(&self) -> String {
        self.addr.to_string()
    }

    /// The reply to a command on a connection of its own.
    pub async fn call(&self, command: &[&str]) -> Resp {
        let client = RespClient::connect(&self.addr()).await;
        client.expect("connect to the Sentinel").call(command).await
    }

    /// Everything that it has logged.
    pub fn log(&self) -> String {
        self.process.log()
    }
}

/// The address of the master `name`, according to the Sentinel or the member that listens at `sentinel`.
pub async fn master_named_by(sentinel: &str, name: &str) -> Result<String, String> {
    match ask(sentinel, &["SENTINEL", "GET-MASTER-ADDR-BY-NAME", name]).await? {
        Resp::Array(addr) if addr.len() == 2 => {
            Ok(format!("{}:{}", addr[0].text(), addr[1].text()))
        }
        other => Err(format!("{sentinel} names no master: {other:?}")),
    }
}

async fn ask(sentinel: &str, command: &[&str]) -> Result<Resp, String> {
    let talk = async { RespClient::connect(sentinel).await?.try_call(command).await };
    let reply = timeout(REPLY_TIMEOUT, talk).await;
    let reply = reply.unwrap_or_else(|elapsed| Err(elapsed.into()));
    reply.map_err(|error| format!("{sentinel} does not answer: {error}"))
}
