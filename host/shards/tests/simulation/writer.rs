//! A client that writes all the time, and remembers which writes were acknowledged.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use portolan_engine::{NodeAddr, Role, SlotRange, SlotSet, hash_slot};
use portolan_shards::Cluster;
use rand::rngs::StdRng;
use rand::{Rng, SeedableRng};
use tokio::task::JoinHandle;
use tokio::time::sleep;

use crate::stage::Stage;

const PAUSE: Duration = Duration::from_millis(3);

/// Keys that must never be lost. Each was acknowledged by a node that was the stored master of its slot both
/// before and after the write. Each key is written once.
#[derive(Default)]
pub(crate) struct Promises {
    pub(crate) kept: Mutex<BTreeMap<String, (String, NodeAddr)>>,
    /// Slots whose source failed between sending them and getting the new topology, with the nodes of its shard.
    /// What those accept afterwards can be lost, as docs/clusters.md says. Earlier writes, and the target's, must stay.
    pub(crate) forgotten: Mutex<Vec<(SlotRange, Vec<NodeAddr>)>>,
}

impl Promises {
    fn is_forgotten(&self, key: &str, by: &NodeAddr) -> bool {
        let slot = hash_slot(key);
        let forgotten = self.forgotten.lock();
        forgotten.iter().any(|(slots, nodes)| {
            (slots.first()..=slots.last()).contains(&slot) && nodes.contains(by)
        })
    }

    /// Drops the keys of some slots that are missing.
    pub(crate) fn give_up(&self, slots: &SlotSet, find: impl Fn(&str) -> Option<String>) {
        self.kept.lock().retain(|key, (value, _)| {
            let slot = SlotRange::single(hash_slot(key));
            let concerned = slot.is_some_and(|slot| slots.contains(slot));
            !concerned || find(key).as_ref() == Some(value)
        });
    }
}

/// Writes until the task is aborted.
pub(crate) fn write(stage: Arc<Stage>, promises: Arc<Promises>, seed: u64) -> JoinHandle<()> {
    tokio::spawn(async move {
        let mut random = StdRng::seed_from_u64(!seed);
        for number in 0_u64.. {
            let (key, value) = (format!("key-{number}"), format!("value-{number}"));
            let before = stage.stored().await;
            let nodes: Vec<&NodeAddr> = before.nodes().map(|(_, node)| &node.addr).collect();
            let known = nodes[random.random_range(0..nodes.len())];
            if let Ok(node) = stage.twin.set(known, &key, &value) {
                let after = stage.stored().await;
                let is_master = |cluster| owner(cluster, &key) == Some(&node);
                if is_master(&before) && is_master(&after) && !promises.is_forgotten(&key, &node) {
                    promises.kept.lock().insert(key, (value, node));
                }
            }
            sleep(PAUSE).await;
        }
    })
}

/// The stored master of a key's slot.
fn owner<'a>(cluster: &'a Cluster, key: &str) -> Option<&'a NodeAddr> {
    let slot = SlotRange::single(hash_slot(key))?;
    let shard = cluster
        .shards
        .iter()
        .find(|shard| shard.slots.contains(slot))?;
    let master = shard.nodes.iter().find(|node| node.role == Role::Master)?;
    Some(&master.addr)
}
