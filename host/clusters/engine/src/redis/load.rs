//! Reads what a server counts about its load: as a whole, for each slot, and for its hottest keys.

use std::collections::HashMap;
use std::time::Duration;

use redis::{Value, from_redis_value_ref};
use tokio::time::sleep;

use super::Redis;
use crate::contents::TopKeys;
use crate::info::{field, keyspace, number};
use crate::node::{NodeAccess, NodeError, SlotStatistics, Statistics};
use crate::slots::SLOTS;

/// `HOTKEYS` looks at one command in this many. Looking at all costs nearly half as much again as a `GET`.
const ONE_IN: u64 = 10;

impl Redis {
    pub(super) async fn read_statistics(&self, node: &NodeAccess) -> Result<Statistics, NodeError> {
        let info: String = self.ask(node, &["INFO"]).await?;
        Ok(Statistics {
            ops_per_second: number(&info, "instantaneous_ops_per_sec"),
            commands: number(&info, "total_commands_processed"),
            memory_used: number(&info, "used_memory"),
            memory_limit: number(&info, "maxmemory").filter(|limit| *limit > 0),
            eviction_policy: field(&info, "maxmemory_policy").map(str::to_owned),
            data_bytes: number(&info, "used_memory_dataset"),
            keys: Some(keyspace(&info, ":keys=")),
            ..Statistics::default()
        })
    }

    /// Reads `CLUSTER SLOT-STATS`, which came with Valkey 8.0 and Redis 8.2.
    pub(super) async fn read_slot_statistics(
        &self,
        node: &NodeAccess,
    ) -> Result<Vec<SlotStatistics>, NodeError> {
        let last = (SLOTS - 1).to_string();
        match self.ask(node, &["CLUSTER", "SLOT-STATS", "SLOTSRANGE", "0", &last]).await {
            Ok(answer) => Ok(slot_stats(&answer)),
            Err(NodeError::Refused(_)) => Ok(vec![]),
            Err(error) => Err(error),
        }
    }

    /// Implements [`EngineCommands::track_hot_keys`](crate::EngineCommands::track_hot_keys) with `HOTKEYS` of Redis 8.6.
    pub(super) async fn find_hot_keys(
        &self,
        node: &NodeAccess,
        time: Duration,
    ) -> Result<TopKeys, NodeError> {
        if self.ask::<Value>(node, &["HOTKEYS", "GET"]).await != Ok(Value::Nil) {
            return Ok(TopKeys::default());
        }
        // The duration ends the tracking if this member does not get that far.
        let [count, seconds, one_in] =
            [TopKeys::COUNT as u64, time.as_secs() + 1, ONE_IN].map(|it| it.to_string());
        let start = ["HOTKEYS", "START", "METRICS", "1", "CPU", "COUNT", &count];
        self.execute(node, &[&start[..], &["DURATION", &seconds, "SAMPLE", &one_in]].concat())
            .await?;
        sleep(time).await;
        self.execute(node, &["HOTKEYS", "STOP"]).await?;
        let found = self.ask::<Value>(node, &["HOTKEYS", "GET"]).await;
        self.execute(node, &["HOTKEYS", "RESET"]).await?;
        Ok(hot_keys(&found?).unwrap_or_default())
    }
}

/// Reads the answer to `HOTKEYS GET`: `[[name, value, ...]]`, in which `by-cpu-time-us` has `[key, time, ...]`.
fn hot_keys(answer: &Value) -> Option<TopKeys> {
    let fields: HashMap<String, Value> =
        from_redis_value_ref(answer.as_sequence()?.first()?).ok()?;
    let mut keys = TopKeys::default();
    for [name, time] in fields.get("by-cpu-time-us")?.as_sequence()?.as_chunks().0 {
        let (name, time): (Vec<u8>, u64) =
            (from_redis_value_ref(name).ok()?, from_redis_value_ref(time).ok()?);
        keys.offer(&name, time.saturating_mul(ONE_IN));
    }
    Some(keys)
}

/// Reads `CLUSTER SLOT-STATS`: `[[slot, [name, number, ...]], ...]`. An answer in another format counts as empty.
fn slot_stats(answer: &Value) -> Vec<SlotStatistics> {
    type Counts = HashMap<String, u64>;
    let Ok(rows) = from_redis_value_ref::<Vec<(u16, Counts)>>(answer) else {
        return vec![];
    };
    let read = |(slot, counts): (u16, Counts)| {
        let network = ["network-bytes-in", "network-bytes-out"].map(|name| counts.get(name));
        SlotStatistics {
            slot,
            keys: counts.get("key-count").copied().unwrap_or(0),
            bytes: counts.get("memory-bytes").copied(),
            cpu_usec: counts.get("cpu-usec").copied(),
            network_bytes: match network {
                [Some(bytes_in), Some(bytes_out)] => Some(bytes_in.saturating_add(*bytes_out)),
                _ => None,
            },
        }
    };
    let mut slots = Vec::from_iter(rows.into_iter().map(read));
    slots.sort_by_key(|it| it.slot);
    slots
}
