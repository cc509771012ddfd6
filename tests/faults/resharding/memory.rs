//! Memory limits that are cut to the size of a move. The sizes come from the servers, and not from Portolan's estimates.

use std::collections::BTreeMap;

use portolan_tests::{Flavour, RedisServer, Resp};

use crate::dataset::{Dataset, Purpose};
use crate::scenario::Limit;
use crate::slots::{Claims, Slots};
use crate::testbed::Testbed;

/// The size of each server's replication backlog.
pub(crate) const BACKLOG_BYTES: u64 = 256 << 10;
/// A target with a tight limit is at most so full before the move. Otherwise, no policy would choose it.
const FIRST_FILL_PERCENT: u64 = 85;

/// The memory that the keys of each used slot take.
#[derive(Debug, Default)]
pub(crate) struct Weights(BTreeMap<u16, u64>);

impl Weights {
    /// Writes the dataset, and measures how the masters grow.
    pub(crate) async fn load(testbed: &Testbed, dataset: &Dataset, claims: &Claims) -> Self {
        let (mut weights, mut client) = (Self::default(), testbed.client());
        let is_limited = testbed.scenario.limit != Limit::None;
        let (big, small): (Vec<_>, Vec<_>) =
            dataset.batches.iter().partition(|batch| batch.purpose == Purpose::Big);
        let alike = small.chunk_by(|one, next| claims.owner(one.slot) == claims.owner(next.slot));
        for batches in alike.chain(big.chunks(1)) {
            let master = &testbed.nodes_of(claims.owner(batches[0].slot))[0];
            let before = if is_limited { data_bytes(master).await } else { 0 };
            for batch in batches {
                batch.write(&mut client).await;
            }
            let after = if is_limited { data_bytes(master).await } else { 0 };
            let keys: usize = batches.iter().map(|batch| batch.count).sum();
            for batch in batches {
                let share = after.saturating_sub(before) * batch.count as u64 / keys as u64;
                *weights.0.entry(batch.slot).or_default() += share;
            }
        }
        weights
    }

    /// Sets the scenario's limit at the nodes of each target, given the slots that it is to get. Slots that it has are left out.
    pub(crate) async fn limit(&self, testbed: &Testbed, incoming: &BTreeMap<usize, Slots>) {
        let claims = Claims::of(testbed).await;
        for (&shard, slots) in incoming {
            let is_coming = |slot: u16| slots.contains(&slot) && claims.owner(slot) != shard;
            let coming: u64 =
                self.0.iter().filter(|(slot, _)| is_coming(**slot)).map(|(_, bytes)| bytes).sum();
            let mut used = 0;
            for node in testbed.nodes_of(shard) {
                used = used.max(data_bytes(node).await + BACKLOG_BYTES);
            }
            let limit = match testbed.scenario.limit {
                Limit::None => return,
                Limit::Roomy { percent } => (used + coming) * 100 / percent,
                Limit::Tight { percent }
                | Limit::TightAfterPlanning { percent }
                | Limit::TightAfterPause { percent } => {
                    (used + coming * percent / 100).max(used * 100 / FIRST_FILL_PERCENT)
                }
                // An empty server needs some room for its own buffers.
                Limit::Full => used.max(coming),
            };
            testbed.note(format!(
                "shard {shard} uses {used} of {limit} bytes, and is to get {coming}"
            ));
            for node in testbed.nodes_of(shard) {
                let set = node.call(&["CONFIG", "SET", "maxmemory", &limit.to_string()]).await;
                assert_eq!(set, Resp::ok());
            }
        }
    }
}

/// Raises the limits. Reading a big key takes several times its size, and would evict other keys.
pub(crate) async fn make_room_for_audit(testbed: &Testbed) {
    for node in testbed.nodes.iter().filter(|it| it.is_running()) {
        if node.flavour() != Flavour::Kvrocks && node.config("maxmemory").await != "0" {
            let [peak] = info_figures(node, ["used_memory_peak"]).await;
            testbed.note(format!("{} has used at most {peak} bytes", node.addr()));
            assert_eq!(node.call(&["CONFIG", "SET", "maxmemory", "1gb"]).await, Resp::ok());
        }
    }
}

/// How many keys the living servers have evicted. Notes their memory, too.
pub(crate) async fn evicted_keys(testbed: &Testbed) -> usize {
    if testbed.scenario.flavour == Flavour::Kvrocks {
        return 0;
    }
    let mut evicted = 0;
    for node in testbed.nodes.iter().filter(|node| node.is_running()) {
        let names = ["evicted_keys", "used_memory", "used_memory_peak", "maxmemory"];
        let [keys, used, peak, limit] = info_figures(node, names).await;
        if limit > 0 {
            let addr = node.addr();
            testbed.note(format!(
                "{addr} uses {used} of {limit} bytes, at most {peak}; evicted {keys}"
            ));
        }
        evicted += keys as usize;
    }
    evicted
}

/// The memory of a server without the buffers that come and go.
async fn data_bytes(node: &RedisServer) -> u64 {
    let [used, buffers] =
        info_figures(node, ["used_memory", "mem_total_replication_buffers"]).await;
    used - buffers
}

/// Fields of one `INFO`, so that they are of the same moment.
pub(crate) async fn info_figures<const N: usize>(node: &RedisServer, names: [&str; N]) -> [u64; N] {
    let info = node.call(&["INFO"]).await.text();
    names.map(|name| {
        let value = info.lines().find_map(|line| line.strip_prefix(name)?.strip_prefix(':'));
        value.and_then(|it| it.parse().ok()).unwrap_or_else(|| panic!("no {name} in {info}"))
    })
}
