//! One interface to both groups.

use std::fmt;
use std::ops::Range;
use std::path::Path;

use portolan_tests::{Cluster, Endpoint, Etcd, Load, Process, Setup};

/// How many clients load keys.
const LOADERS: usize = 64;

pub(crate) const VALUE_BYTES: usize = 256;

/// A running group of three.
pub(crate) enum System {
    Etcd(Etcd),
    Portolan(Cluster),
}

/// Which group.
#[derive(Debug, Clone, Copy, PartialEq, Eq, clap::ValueEnum)]
pub(crate) enum Name {
    Etcd,
    Portolan,
}

/// Which request a workload sends.
#[derive(Debug, Clone, Copy, PartialEq, Eq, serde::Serialize, clap::ValueEnum)]
#[serde(rename_all = "lowercase")]
pub(crate) enum Operation {
    Write,
    Read,
    /// Not sent to a group: nodes of sharded clusters are probed.
    Probe,
    /// Not sent to a group: DNS zones are compared with what is wanted.
    Steer,
    /// Not sent to a group: sites and masters are killed, and DNS is asked.
    Move,
    /// Not sent to a group: providers change zones at their services.
    Vendor,
    /// Not sent to a group: one zone has very many record sets.
    Large,
    /// Not sent to a group: nameservers are asked.
    Query,
    /// Writes, reads and new connections, in clear and over TLS, with groups of its own.
    Secure,
    /// Not sent to a group: plugins are loaded and called.
    Plugin,
    /// Writes beside many watchers, with a group of its own.
    Watch,
    /// Everything at three sizes.
    Growth,
    /// ISPs are cut from sites, in network namespaces. It needs root.
    Isp,
    /// What the verification of many services costs.
    Verify,
    /// A million networks are imported, and clients are looked up in them.
    Lines,
    /// The console's pages, one record's change and `portolan diff`, with 100,000 record sets and 2,000 services.
    Everyday,
    /// The pages of the timeline, with 90 days of history for 10,000 services.
    History,
    /// A member that does nothing, alone and as a follower.
    Idle,
    /// Replica sets: failover beside Sentinel, a rolling restart, and many sets and subscribers.
    Sentinel,
    /// The evacuation of a site, and the forecast for a large installation.
    Sites,
    /// How soon the name of a primary under Patroni follows its promotion.
    Postgres,
    /// Masters and whole sites fall silent, in network namespaces. It needs root.
    Outage,
    /// Thousands of servers are checked, beside HAProxy, in a network namespace. It needs root.
    Servers,
    /// A scale-out beside the servers' own tools. The row at a distance needs root.
    Resharding,
    /// The instructions and allocations of a write and a read, under callgrind.
    Counts,
    /// The size and the rates of the packaged program.
    Packaged,
    /// Counts false failovers among stalls and lost packets, for an hour. It needs root. Only on request.
    Stall,
    /// Members stand still for moments, for an hour. Only on request.
    Pause,
}

impl fmt::Display for Operation {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.pad(&format!("{self:?}").to_lowercase())
    }
}

impl System {
    /// With `is_secure`, members and clients speak TLS, and clients of Portolan show a token.
    pub(crate) async fn start(name: Name, is_secure: bool, directory: &Path) -> Self {
        match name {
            Name::Etcd if is_secure => Self::Etcd(Etcd::start_secure(directory).await),
            Name::Etcd => Self::Etcd(Etcd::start(directory).await),
            Name::Portolan => {
                let setup =
                    Setup { is_secure, below: Some(directory.to_owned()), ..Setup::default() };
                Self::Portolan(Cluster::start_with(setup).await)
            }
        }
    }

    pub(crate) fn name(&self) -> &'static str {
        match self {
            Self::Etcd(etcd) if etcd.is_secure() => "etcd, TLS",
            Self::Etcd(_) => "etcd",
            Self::Portolan(cluster) if cluster.is_secure() => "portolan, TLS",
            Self::Portolan(_) => "portolan",
        }
    }

    /// The index of the leader.
    pub(crate) async fn leader(&self) -> usize {
        match self {
            Self::Etcd(etcd) => etcd.leader().await,
            Self::Portolan(cluster) => cluster.leader().await,
        }
    }

    /// Where clients reach the member at `index`.
    pub(crate) fn endpoint(&self, index: usize) -> Endpoint {
        match self {
            Self::Etcd(etcd) => etcd.endpoint(index),
            Self::Portolan(cluster) => cluster.members[index].endpoint(),
        }
    }

    pub(crate) fn kill9(&mut self, index: usize) {
        match self {
            Self::Etcd(etcd) => etcd.kill9(index),
            Self::Portolan(cluster) => cluster.members[index].kill9(),
        }
    }

    /// Starts a killed member again and waits until the group is whole.
    pub(crate) async fn revive(&mut self, index: usize) {
        match self {
            Self::Etcd(etcd) => etcd.start_member(index),
            Self::Portolan(cluster) => cluster.members[index].start_ready().await,
        }
        self.leader().await;
    }

    pub(crate) fn processes(&self) -> Vec<&Process> {
        match self {
            Self::Etcd(etcd) => etcd.processes(),
            Self::Portolan(cluster) => {
                cluster.members.iter().map(portolan_tests::Daemon::running).collect()
            }
        }
    }

    /// CPU seconds of all members so far.
    pub(crate) fn cpu_seconds(&self) -> f64 {
        self.processes().into_iter().map(Process::cpu_seconds).sum()
    }

    /// Resident memory of all members.
    pub(crate) fn resident_bytes(&self) -> u64 {
        self.bytes(Process::resident_bytes)
    }

    /// One kind of memory, of all members.
    pub(crate) fn bytes(&self, kind: fn(&Process) -> u64) -> u64 {
        self.processes().into_iter().map(kind).sum()
    }

    /// What makes requests of this kind for the server at `endpoint`.
    pub(crate) fn requests(
        &self,
        operation: Operation,
        endpoint: &Endpoint,
    ) -> impl Fn(u64) -> Vec<u8> + Send + Sync + use<> {
        type Make = fn(&Endpoint, &str) -> Vec<u8>;
        let make: Make = match (self, operation) {
            (Self::Etcd(_), Operation::Write) => |_, key| Etcd::write_request(key, value()),
            (Self::Etcd(_), Operation::Read) => |_, key| Etcd::read_request(key),
            (Self::Portolan(_), Operation::Write) => |endpoint, key| {
                let put = format!(r#"{{"Put":{{"key":"{key}","value":"{}"}}}}"#, value());
                endpoint.request("POST", "/write", &put)
            },
            (Self::Portolan(_), Operation::Read) => {
                |endpoint, key| endpoint.request("POST", "/read", &format!("\"{key}\""))
            }
            _ => unreachable!("no request of a group's client"),
        };
        let endpoint = endpoint.clone();
        move |number| make(&endpoint, &format!("key-{number:016}"))
    }

    /// Writes these keys.
    pub(crate) async fn load(&self, keys: Range<u64>) {
        let leader = self.endpoint(self.leader().await).multiplexed();
        let make = self.requests(Operation::Write, &leader);
        Load::send_all(&leader, LOADERS, keys.map(make)).await;
    }
}

/// The value of every key.
fn value() -> &'static str {
    const VALUE: [u8; VALUE_BYTES] = [b'v'; VALUE_BYTES];
    std::str::from_utf8(&VALUE).expect("ASCII")
}

#[cfg(test)]
mod tests {
    use portolan_tests::Connection;

    use super::*;

    #[tokio::test]
    async fn etcd_stores_what_is_loaded_and_its_refusals_are_seen() {
        for is_secure in [false, true] {
            let etcd = System::start(Name::Etcd, is_secure, &std::env::temp_dir()).await;
            etcd.load(0..100).await;

            let leader = etcd.endpoint(etcd.leader().await);
            let mut connection = Connection::open(&leader).await.unwrap();
            let read = etcd.requests(Operation::Read, &leader);
            for (key, is_there) in [(99, true), (100, false)] {
                let (status, reply) = connection.round_trip(&read(key)).await.unwrap();
                let reply = String::from_utf8_lossy(reply);
                assert_eq!((status, reply.contains(value())), (200, is_there), "{reply}");
            }

            let without_key = Etcd::write_request("", value());
            let (status, reason) = connection.round_trip(&without_key).await.unwrap();
            let reason = String::from_utf8_lossy(reason);
            assert_eq!(status, 500);
            assert!(reason.contains("key is not provided"), "{reason}");
        }
    }
}
