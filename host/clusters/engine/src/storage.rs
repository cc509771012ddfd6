//! What a server says about its files: what it loaded at its start, when it saves, and what it would keep in a crash.

use redis::{Pipeline, Value, from_redis_value};

use crate::data_mark::{self, DataMark};
use crate::info::{command_calls, field, number};
use crate::link::NodeConnections;
use crate::node::{NodeAccess, NodeError};

/// The part of a probe that describes a server's files. A figure that the server does not report is 0.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Storage {
    pub uptime_s: u64,
    /// How often the process has executed `FLUSHALL` or `FLUSHDB`.
    pub flushes: u64,
    /// How many keys the process has loaded from a snapshot. Redis 6.2 does not tell. Kvrocks shows only
    /// that it has loaded none: it has no table file then, because it turns the log that it finds at its start into one.
    pub loaded_keys: Option<u64>,
    /// How many snapshots the process has begun.
    pub saves: u64,
    /// When the last snapshot was complete, or else when the process started, in seconds by the server's clock.
    pub saved_at: u64,
    pub is_saving: bool,
    /// Whether the server has a replication backlog. Only then does a snapshot get a replication id.
    pub has_backlog: bool,
    pub evicted_keys: u64,
    /// The number of function libraries.
    pub libraries: u64,
}

impl Storage {
    /// Reads `INFO`. The flushes are counted only if it has the section `commandstats`.
    pub(crate) fn of(info: &str) -> Self {
        let count = |name| number(info, name).unwrap_or(0);
        Self {
            uptime_s: count("uptime_in_seconds"),
            flushes: flushes(info),
            loaded_keys: number(info, "rdb_last_load_keys_loaded")
                .or_else(|| number(info, "used_db_size").filter(|it| *it == 0)),
            saves: count("rdb_saves"),
            saved_at: count("rdb_last_save_time"),
            is_saving: field(info, "rdb_bgsave_in_progress") == Some("1"),
            has_backlog: field(info, "repl_backlog_active") == Some("1"),
            evicted_keys: count("evicted_keys"),
            libraries: count("number_of_libraries"),
        }
    }
}

pub(crate) fn flushes(info: &str) -> u64 {
    match memchr::memmem::find(info.as_bytes(), b"cmdstat_flush") {
        Some(_) => command_calls(info, |name| ["flushall", "flushdb"].contains(&name)),
        None => 0,
    }
}

/// What a server keeps through a restart, as far as a probe does not show it.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Durability {
    /// Whether the server is known to have no save points.
    pub never_saves: bool,
    /// Whether the server has its append-only file written to the disk at least once a second.
    pub syncs_its_log: bool,
    pub mark: Option<DataMark>,
    /// Whether Portolan may list the server's function libraries, and no other library has the name of the mark.
    pub can_be_marked: bool,
}

/// Implements [`Engine::durability`](crate::Engine::durability).
pub(crate) async fn durability(
    links: &NodeConnections,
    node: &NodeAccess,
) -> Result<Durability, NodeError> {
    let mut commands = Pipeline::new();
    commands.cmd("CONFIG").arg("GET").arg("save").cmd("CONFIG").arg("GET").arg("appendfsync");
    let answers: Vec<Value> = links.ask_all(node, commands.ignore_errors()).await?;
    let settings = Vec::from_iter(answers.into_iter().flat_map(from_redis_value::<[String; 2]>));
    let value = |name| settings.iter().find(|[it, _]| it == name).map(|[_, it]| it.as_str());
    let (mark, can_be_marked) = data_mark::read(links, node).await?;
    Ok(Durability {
        never_saves: value("save") == Some(""),
        syncs_its_log: value("appendfsync").is_some_and(|it| it != "no"),
        mark,
        can_be_marked,
    })
}
