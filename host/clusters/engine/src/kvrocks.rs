//! The engine for Kvrocks. It uses `CLUSTERX` and the read-only `CLUSTER` commands.

mod collections;
mod contents;
mod cursor;
mod hold;
mod log;
mod migrate;
mod probe;
mod quarantine;
mod resync;
mod text;
mod topology;
mod waiters;

use std::collections::BTreeMap;
use std::collections::HashMap;
use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use parking_lot::Mutex;
use portolan_types::{Message, message};

use self::text::{parse_nodes, parse_version};
use crate::capacity::Capacity;
use crate::clusterx::Clusterx;
use crate::commands::EngineCommands;
use crate::contents::{Contents, Depth, Emptied, Ttl};
use crate::disk::{self, DiskRoom};
use crate::engine::Engine;
use crate::figures::NodeFigures;
use crate::forks::LogComparison;
use crate::functions;
use crate::info::{field, number, replication, without_cluster_mode};
use crate::kind::{ClusterMode, EngineKind};
use crate::link::{NodeConnections, command};
use crate::migration::{Choice, Method, Mover, StepTerms, Transfer};
use crate::names::{NodeAddr, NodeId};
use crate::node::{Inspection, NodeAccess, NodeError, Probe, Statistics};
use crate::permit::Permit;
use crate::profile::{Asked, Profile};
use crate::slots::{SlotRange, SlotSet};
use crate::standing::{EarlyFence, StandingConnection};
use crate::topology::{PushMode, Pushed, Topology};
use crate::{rehearsal, risks, write_test};

pub(crate) use self::topology::set_nodes_by_force;

/// Part of the error of a node that belongs to no cluster. Older servers put `ERR ` in front.
const NOT_INITIALISED: &str = "The cluster is not initialized";
/// Text in the error that a Kvrocks node returns for a `CLIENT` subcommand that it does not know.
const NO_SUCH_CLIENT_COMMAND: &str = "try CLIENT";
/// The setting by which a node keeps its topology in `nodes.conf`. Switching it off deletes that file.
const PERSIST: &str = "persist-cluster-nodes-enabled";
/// How many keys one `SCAN` asks for when it looks for the first key.
const A_FEW: &str = "10";
/// How long to wait for a page of keys or their elements, which may have to come from disk.
const READING: Duration = Duration::from_secs(10);

/// The Kvrocks engine.
#[derive(Clone)]
pub struct Kvrocks {
    pub(crate) links: NodeConnections,
    /// The connections on which keys are read, so that probes do not wait behind them.
    slow_links: NodeConnections,
    writes: Arc<Mutex<HashMap<NodeAddr, probe::WriteProbe>>>,
    cursors: Arc<Mutex<HashMap<NodeAddr, cursor::LastCursor>>>,
}

impl Kvrocks {
    /// Creates an engine whose connections appear in a node's `CLIENT LIST` as `client_name`.
    pub fn new(client_name: &str) -> Self {
        Self {
            links: NodeConnections::new(client_name),
            slow_links: NodeConnections::patient(client_name, READING),
            writes: Arc::default(),
            cursors: Arc::default(),
        }
    }

    async fn text(&self, node: &NodeAccess, words: &[&str]) -> Result<String, NodeError> {
        self.links.ask(node, &command(words)).await
    }

    /// The sequence number of a node's data.
    async fn sequence(&self, node: &NodeAccess) -> Result<u64, NodeError> {
        let info = self.text(node, &["INFO", "replication"]).await?;
        Ok(replication(&info)?.sequence)
    }

    /// Whether a node has no key, found with `SCAN`. `DBSIZE` would not do, because it counts only after a scan. Nor
    /// would `RANDOMKEY`: without keys it returns an empty string, which is also a valid key.
    pub(crate) async fn is_empty(&self, node: &NodeAccess) -> Result<bool, NodeError> {
        let mut cursor = "0".to_owned();
        loop {
            let scan = command(&["SCAN", &cursor, "COUNT", A_FEW]);
            let (next, keys): (String, Vec<Vec<u8>>) = self.links.ask(node, &scan).await?;
            if !keys.is_empty() {
                return Ok(false);
            }
            if next == "0" || next == cursor {
                return Ok(true);
            }
            cursor = next;
        }
    }
}

#[async_trait]
impl Engine for Kvrocks {
    async fn inspect(&self, node: &NodeAccess) -> Result<Inspection, NodeError> {
        let server = self.text(node, &["INFO", "server"]).await?;
        if field(&server, "kvrocks_version").is_none() {
            let what = match field(&server, "redis_version") {
                Some(version) => message!(
                    "node-redis-like-server-not-kvrocks",
                    "is a Redis-like server {version}, not Kvrocks"
                ),
                None => message!(
                    "node-not-kvrocks",
                    "is not Kvrocks: its INFO names no kvrocks_version"
                ),
            };
            return Err(NodeError::WrongServer(what));
        }
        if field(&server, "kvrocks_mode") == Some("standalone") {
            return Err(without_cluster_mode(&server));
        }
        let version = self.text(node, &["CLUSTERX", "VERSION"]).await?;
        Ok(Inspection {
            id: None,
            in_cluster: parse_version(&version)?.is_some(),
            is_empty: self.is_empty(node).await?,
        })
    }

    async fn probe(&self, node: &NodeAccess) -> Result<Probe, NodeError> {
        self.read_state(node).await
    }

    async fn digest_at(
        &self,
        node: &NodeAccess,
        sequence: u64,
    ) -> Result<Option<String>, NodeError> {
        self.digest_of_batch(node, sequence).await
    }

    async fn functions(&self, node: &NodeAccess) -> Result<BTreeMap<String, String>, NodeError> {
        functions::list(&self.links, node).await
    }

    async fn risks(&self, node: &NodeAccess) -> Result<Vec<Message>, NodeError> {
        risks::find(EngineKind::Kvrocks, ClusterMode::Sharded, &self.links, node).await
    }

    async fn rehearse(&self, node: &NodeAccess) -> Result<Option<NodeAccess>, NodeError> {
        rehearsal::run(EngineKind::Kvrocks, ClusterMode::Sharded, node).await
    }

    async fn profile(&self, node: &NodeAccess) -> Result<Profile, NodeError> {
        let links = &self.links;
        Asked { links, node }.as_kvrocks().await
    }

    async fn admits_replica(&self, node: &NodeAccess, login: &NodeAccess) -> Result<(), NodeError> {
        rehearsal::admits_replica(EngineKind::Kvrocks, node, login).await
    }

    async fn compare(
        &self,
        master: &NodeAccess,
        replica: &NodeAccess,
        from: u64,
    ) -> Result<Option<LogComparison>, NodeError> {
        self.compare_logs(master, replica, from).await
    }

    async fn has_resynced(&self, replica: &NodeAccess, mark: u64) -> Result<bool, NodeError> {
        self.has_lost_padding(replica, mark).await
    }

    async fn persists_topology(&self, node: &NodeAccess) -> Result<bool, NodeError> {
        Ok(self.links.setting(node, PERSIST).await?.as_deref() == Some("yes"))
    }

    async fn topology(&self, node: &NodeAccess) -> Result<Option<Topology>, NodeError> {
        let nodes = match self.text(node, &["CLUSTER", "NODES"]).await {
            Err(NodeError::Refused(reason)) if reason.contains(NOT_INITIALISED) => return Ok(None),
            nodes => nodes?,
        };
        let info = self.text(node, &["CLUSTER", "INFO"]).await?;
        let version = number(&info, "cluster_current_epoch")
            .ok_or_else(|| NodeError::InvalidReply("CLUSTER INFO without its epoch".into()))?;
        let members = parse_nodes(&nodes).map_err(NodeError::InvalidReply)?;
        Ok(Some(Topology { version, members, ..Topology::default() }))
    }

    async fn write_forbidden_slots(
        &self,
        node: &NodeAccess,
        slots: &SlotSet,
    ) -> Result<Option<SlotRange>, NodeError> {
        self.find_write_forbidden(node, slots).await
    }

    async fn statistics(&self, node: &NodeAccess) -> Result<Statistics, NodeError> {
        let info = self.text(node, &["INFO"]).await?;
        let (disk_used, disk_total) = fuller(&info);
        let held = Capacity::of_kvrocks(&info);
        Ok(Statistics {
            commands: number(&info, "total_commands_processed"),
            keys: Some(held.keys),
            ops_per_second: number(&info, "instantaneous_ops_per_sec"),
            memory_used: number(&info, "used_memory_rss"),
            disk_used,
            disk_total,
            data_bytes: Some(held.data_bytes),
            ..Statistics::default()
        })
    }

    async fn capacity(&self, node: &NodeAccess) -> Result<Capacity, NodeError> {
        Ok(Capacity::of_kvrocks(&self.text(node, &["INFO"]).await?))
    }

    async fn contents(
        &self,
        node: &NodeAccess,
        slots: SlotRange,
        depth: Depth,
    ) -> Result<Contents, NodeError> {
        self.measure(node, slots, depth).await
    }

    async fn choose(&self, transfer: &Transfer, _: StepTerms) -> Result<Choice, NodeError> {
        self.choose_method(transfer).await
    }

    async fn ttls(&self, node: &NodeAccess, keys: &[Vec<u8>]) -> Result<Vec<Ttl>, NodeError> {
        self.read_ttls(node, keys).await
    }

    async fn count_emptied(
        &self,
        node: &NodeAccess,
        keys: &[Vec<u8>],
    ) -> Result<Emptied, NodeError> {
        self.find_emptied(node, keys).await
    }

    async fn waiting_clients(&self, node: &NodeAccess) -> Result<Vec<String>, NodeError> {
        self.blocking_commands(node).await
    }

    async fn figures(&self, node: &NodeAccess) -> Result<NodeFigures, NodeError> {
        let info = self.text(node, &["INFO"]).await?;
        Ok(NodeFigures::of(&info))
    }

    async fn compares_histories(&self, node: &NodeAccess) -> Result<bool, NodeError> {
        // `use-rsid-psync` can be set only in the node's configuration file.
        let setting = self.links.setting(node, "use-rsid-psync").await?;
        Ok(setting.as_deref() == Some("yes"))
    }
}

#[async_trait]
impl EngineCommands for Kvrocks {
    async fn test_write(&self, node: &NodeAccess, slots: SlotRange) -> Result<(), NodeError> {
        write_test::run(EngineKind::Kvrocks, node, slots).await
    }

    async fn try_disk(&self, node: &NodeAccess) -> Result<DiskRoom, NodeError> {
        disk::try_out(&self.links, node).await
    }

    async fn stand_by(&self, node: &NodeAccess) -> Result<Option<StandingConnection>, NodeError> {
        StandingConnection::open(node, EarlyFence::GiveUpSlots).await.map(Some)
    }

    async fn load_functions(&self, node: &NodeAccess, code: &str) -> Result<(), NodeError> {
        functions::load(&self.links, node, code).await
    }

    async fn hold(&self, node: &NodeAccess) -> Result<(), NodeError> {
        self.hold_replica(node).await
    }

    async fn fence(&self, node: &NodeAccess) -> Result<(), NodeError> {
        self.fence_master(node).await
    }

    async fn quarantine(&self, node: &NodeAccess, topology: &Topology) -> Result<(), NodeError> {
        self.follow_nobody(node, topology).await
    }

    async fn lift_quarantine(&self, node: &NodeAccess) -> Result<(), NodeError> {
        self.stop_following_nobody(node).await
    }

    async fn release(&self, permit: &Permit, topology: &Topology) -> Result<(), NodeError> {
        self.release_replica(permit, topology).await
    }

    async fn resync(
        &self,
        permit: &Permit,
        master: &NodeAccess,
        topology: &Topology,
    ) -> Result<u64, NodeError> {
        self.force_full_sync(permit, master, topology).await
    }

    async fn persist_topology(&self, node: &NodeAccess, persist: bool) -> Result<(), NodeError> {
        let value = if persist { "yes" } else { "no" };
        let words = ["CONFIG", "SET", PERSIST, value];
        self.text(node, &words).await.map(drop)
    }

    async fn push(
        &self,
        node: &NodeAccess,
        id: &NodeId,
        topology: &Topology,
        mode: PushMode<'_>,
    ) -> Result<Pushed, NodeError> {
        self.push_topology(node, id, topology, mode).await
    }

    fn mover(&self, method: Method) -> Result<Box<dyn Mover + '_>, NodeError> {
        match method {
            Method::Kvrocks => Ok(Box::new(self.clone())),
            Method::Atomic | Method::KeyByKey => Err(NodeError::no_migrations()),
        }
    }

    async fn abort_import(&self, transfer: &Transfer) -> Result<(), NodeError> {
        // An import ends when its connection closes. `CLIENT LIST` cannot tell that connection from those of clients,
        // so kill all normal connections.
        let kill = command(&["CLIENT", "KILL", "TYPE", "normal"]);
        let killed = self.links.ask::<redis::Value>(&transfer.target, &kill);
        killed.await.map(drop)
    }

    async fn keep_sent_keys(&self, transfer: &Transfer) -> Result<(), NodeError> {
        self.disown_without_deleting(transfer).await
    }

    async fn prompt_replicas(&self, node: &NodeAccess) -> Result<(), NodeError> {
        self.links.run(node, [probe::harmless_write()]).await
    }

    async fn free_clients(&self, node: &NodeAccess, ago: Duration) -> Result<usize, NodeError> {
        self.disconnect_stream_readers(node, ago).await
    }

    async fn pause(&self, node: &NodeAccess, time: Duration) -> Result<(), NodeError> {
        let ms = time.as_millis().to_string();
        match self.text(node, &["CLIENT", "PAUSE", &ms, "WRITE"]).await {
            Err(NodeError::Refused(reason)) if reason.contains(NO_SUCH_CLIENT_COMMAND) => {
                let server = self.text(node, &["INFO", "server"]).await?;
                let version = field(&server, "kvrocks_version").unwrap_or("older");
                Err(NodeError::Unsupported(message!(
                    "node-cannot-pause-writes",
                    "cannot pause its writes: that needs Kvrocks 2.16 or later (CLIENT PAUSE), and \
                     this is {version}"
                )))
            }
            answer => answer.map(drop),
        }
    }

    async fn resume(&self, node: &NodeAccess) -> Result<(), NodeError> {
        self.text(node, &["CLIENT", "UNPAUSE"]).await.map(drop)
    }

    async fn reset(&self, permit: &Permit) -> Result<(), NodeError> {
        let node = permit.server();
        match self.text(node, &["CLUSTER", "RESET"]).await {
            Err(NodeError::Refused(reason)) if reason.contains(NOT_INITIALISED) => Ok(()),
            answer => answer.map(drop),
        }
    }

    async fn detach(&self, permit: &Permit, id: &NodeId, rest: &Topology) -> Result<(), NodeError> {
        self.forget_cluster(permit.server(), id, rest).await
    }
}

/// Used and total bytes: of the disk, or of `max-db-size`, whichever is closer to being full.
fn fuller(info: &str) -> (Option<u64>, Option<u64>) {
    let pair = |used, total| -> Option<(u64, u64)> {
        let total = number(info, total).filter(|total| *total > 0)?;
        Some((number(info, used)?, total))
    };
    let share = |(used, total): &(u64, u64)| *used as f64 / *total as f64;
    let pairs = [pair("used_disk_size", "disk_capacity"), pair("used_db_size", "max_db_size")];
    pairs.into_iter().flatten().max_by(|one, other| share(one).total_cmp(&share(other))).unzip()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn max_db_size_counts_when_it_is_closer_to_full_than_the_disk() {
        let info = |limit: u64| {
            format!(
                "used_db_size:90\r\nmax_db_size:{limit}\r\ndisk_capacity:1000\r\nused_disk_size:200\r\n"
            )
        };
        assert_eq!(fuller(&info(100)), (Some(90), Some(100)));
        assert_eq!(fuller(&info(0)), (Some(200), Some(1000)), "no limit");
        assert_eq!(fuller(&info(900)), (Some(200), Some(1000)));
        assert_eq!(fuller(""), (None, None));
    }
}
