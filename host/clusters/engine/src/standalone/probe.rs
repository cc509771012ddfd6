//! Reads the state of a node outside cluster mode.

use std::collections::HashMap;

use portolan_types::{Message, message};
use redis::{Pipeline, Value, from_redis_value};

use super::Standalone;
use super::mark::Mark;
use crate::info::{self, field};
use crate::kind::EngineKind;
use crate::link::{NodeConnections, command};
use crate::names::NodeAddr;
use crate::node::{NodeAccess, NodeError, Probe};
use crate::sentinel::HELLO_CHANNEL;
use crate::topology::Role;

/// Fake master addresses that a Kvrocks node is told to follow. `HELD` keeps it from its real master, and `FENCED`
/// stops its writes. As a replica, the node refuses writes but still feeds its own replicas. The ports are privileged
/// and unassigned. Port 0 is not used: in the configuration file, it would keep Kvrocks from starting.
pub(super) const HELD: [&str; 2] = ["127.0.0.1", "4"];
pub(crate) const FENCED: [&str; 2] = ["127.0.0.1", "6"];
/// The fake master of a server in quarantine, of any kind. The address itself tells every member, and every later
/// leader, that an operator has to decide about the server's data.
pub(crate) const QUARANTINED: [&str; 2] = ["127.0.0.1", "8"];

/// The state of a node outside cluster mode, read in one request: the identity and topology version in its settings,
/// its probe, and its `INFO`.
pub(super) struct Reading {
    pub(super) mark: Mark,
    /// The probe, with only the fields that all kinds of server have in common.
    pub(super) probe: Probe,
    pub(super) info: String,
}

pub(super) async fn read(
    kind: EngineKind,
    links: &NodeConnections,
    node: &NodeAccess,
) -> Result<Reading, NodeError> {
    let reading = read_while_loading(kind, links, node).await?;
    match field(&reading.info, "loading") {
        Some("1") => Err(NodeError::Loading),
        _ => Ok(reading),
    }
}

/// Reads a node's `INFO`, and the identity and topology version in its settings. Works even while a Redis or Valkey
/// node is loading its data.
pub(super) async fn read_while_loading(
    kind: EngineKind,
    links: &NodeConnections,
    node: &NodeAccess,
) -> Result<Reading, NodeError> {
    let mut commands = Pipeline::new();
    // Read the topology version before `INFO`. A change writes that version last, so `INFO` is at least as new as the
    // version.
    Mark::ask(kind, commands.ignore_errors());
    commands.cmd("INFO");
    let mut answers: Vec<Value> = links.ask_all(node, &commands).await?;
    let info: String = match answers.pop().map(from_redis_value) {
        Some(Ok(info)) => info,
        // `INFO` failed in the pipeline. Send it alone to get the server's error.
        _ => {
            links.ask::<String>(node, &command(&["INFO"])).await?;
            return Err(NodeError::Loading);
        }
    };
    check_server(kind, &info).map_err(|what| {
        NodeError::stranger(message!(
            "node-server-at-its-address",
            "the server at its address {what}"
        ))
    })?;
    if kind == EngineKind::Kvrocks && field(&info, "loading") == Some("1") {
        return Err(NodeError::Loading);
    }
    let settings = answers.into_iter().flat_map(from_redis_value::<HashMap<String, String>>);
    let mark = Mark::read(&settings.flatten().collect()).ok_or_else(|| {
        NodeError::Unsupported(message!("node-not-show-settings-replica", "does not show its settings: a replica set needs the command CONFIG, and Redis 6.2 or later"))
    })?;
    let mut probe = info::probe(&info, &mark.id(), mark.state())?;
    probe.is_fenced = mark.is_paused;
    probe.set_tag = mark.set_tag;
    probe.replicas = replicas(&info);
    match master(&info) {
        Some(HELD) => probe.is_held = true,
        Some(FENCED) => (probe.role, probe.is_fenced) = (Role::Master, true),
        Some(QUARANTINED) => {
            (probe.role, probe.is_fenced, probe.is_quarantined) = (Role::Master, true, true)
        }
        master => probe.follows = master.and_then(|it| NodeAddr::listed(&it.join(":"))),
    }
    Ok(Reading { mark, probe, info })
}

impl Standalone {
    pub(super) async fn read_state(&self, node: &NodeAccess) -> Result<Probe, NodeError> {
        let Reading { mut probe, info, .. } = read(self.kind(), self.links(), node).await?;
        if field(&info, "pubsub_channels") != Some("0") {
            let count = command(&["PUBSUB", "NUMSUB", HELLO_CHANNEL]);
            let counted = self.links().ask::<(String, u32)>(node, &count).await;
            probe.sentinels = counted.map_or(0, |(_, count)| count);
        }
        match self {
            Self::Kvrocks(kvrocks) => kvrocks.complete(node, probe, &info).await,
            Self::Redis(redis) => redis.complete(node, probe, &info).await,
        }
    }

    pub(super) async fn is_writable_as_replica(
        &self,
        node: &NodeAccess,
    ) -> Result<bool, NodeError> {
        Ok(self.links().setting(node, "slave-read-only").await?.as_deref() == Some("no"))
    }
}

/// The host and port that a replica follows.
pub(super) fn master(info: &str) -> Option<[&str; 2]> {
    Some([field(info, "master_host")?, field(info, "master_port")?])
}

/// Checks that a server is of this kind and runs outside cluster mode. The error says what the server is instead,
/// worded as the end of a sentence.
pub(super) fn check_server(kind: EngineKind, info: &str) -> Result<(), Message> {
    let mode = field(info, "server_mode").or_else(|| field(info, "redis_mode"));
    let theirs = match field(info, "kvrocks_version").is_some() {
        true => EngineKind::Kvrocks,
        false => EngineKind::Redis,
    };
    match mode {
        Some("sentinel") => Err(message!(
            "node-sentinel-import",
            "is a Sentinel: import the replica set with its address as `sentinel`"
        )),
        Some("cluster") => Err(message!(
            "node-cluster-mode",
            "is in cluster mode: a replica set needs `cluster-enabled no`"
        )),
        _ if theirs != kind => {
            Err(message!("node-is-not", "is a {theirs} node, not a {kind} node"))
        }
        _ => Ok(()),
    }
}

/// The replicas in `INFO replication`, whose lines are like `slave0:ip=10.0.0.2,port=6379,offset=5`.
fn replicas(info: &str) -> Vec<NodeAddr> {
    let replicas = info.lines().filter_map(|line| {
        let (host, rest) = line.split_once(":ip=")?.1.split_once(",port=")?;
        NodeAddr::listed(&format!("{host}:{}", rest.split(',').next()?))
    });
    replicas.collect()
}
