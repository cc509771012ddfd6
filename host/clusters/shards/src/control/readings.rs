//! Stores each master's last sequence number and process id from time to time. If the leader and a master die together,
//! the next leader still knows how much a failover would lose, and notices that the master was restarted.

use std::collections::BTreeMap;
use std::time::Duration;

use futures_util::future::join_all;
use portolan_consensus::documents::{Document, Stored, encode};
use portolan_consensus::{Consistency, Space, Txn};
use portolan_engine::{EngineKind, Lineage, NodeId, PING_BYTES, Probe, Role};
use portolan_types::{Message, message};
use serde::{Deserialize, Serialize};
use tokio::time::Instant;

use super::files::FileTracker;
use super::health::{DataReading, ProbeHistory, leads};
use crate::error::ShardsError;
use crate::files::Files;
use crate::keys;
use crate::model::{Cluster, Node};
use crate::names::ClusterRef;
use crate::nodes::{Nodes, log_mark};
use crate::store::ClusterStore;

/// How often the masters' sequence numbers are stored if the masters have accepted writes. A new process id or
/// replication id is stored at once.
const EVERY: Duration = Duration::from_secs(10);
/// How often the masters' sequence numbers are stored if they seem to have grown only through replication pings,
/// without client writes. The interval is long so that idle Redis or Valkey clusters cause few Raft writes.
const EVERY_IF_IDLE: Duration = Duration::from_secs(300);

/// How many data identifiers are kept for each shard, so that Portolan can recognise the shard's data later. An
/// identifier is a replication id, or the digest of a Kvrocks log entry.
const HISTORIES: usize = 16;
/// How often Portolan saves a hash of the latest entry in a Kvrocks master's write log, if there are new writes.
/// Finding that entry on a server later shows that the server holds this shard's data. By default, Kvrocks keeps a log
/// entry for three hours.
const MARK_EVERY: Duration = Duration::from_secs(300);

#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Readings {
    /// The sequence number of each master in its last answer.
    masters: BTreeMap<NodeId, u64>,
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    processes: BTreeMap<NodeId, String>,
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    lineages: BTreeMap<NodeId, Lineage>,
    /// The identifiers of each shard's data, by shard id and oldest first: replication ids, or digests of Kvrocks log
    /// entries.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    histories: BTreeMap<u64, Vec<String>>,
    /// What the files of each master, and of each node of a replica set, are known to hold.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub(crate) files: BTreeMap<NodeId, Files>,
    /// A sample of keys that release 0.4.0 stores. It is not used, and goes with the next write.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    sealed_sample: Option<String>,
}

impl Document for Readings {}

impl Readings {
    pub(crate) async fn load(
        store: &ClusterStore,
        cluster_ref: &ClusterRef,
    ) -> Result<Self, ShardsError> {
        let stored = store.load(&keys::sequences(cluster_ref), Consistency::Stale).await?;
        Ok(stored.map(|stored| stored.document).unwrap_or_default())
    }

    /// The last stored reading of each master.
    pub(crate) fn by_master(&self) -> Vec<(NodeId, DataReading)> {
        self.masters.keys().filter_map(|master| Some((master.clone(), self.of(master)?))).collect()
    }

    pub(crate) fn of(&self, master: &NodeId) -> Option<DataReading> {
        let sequence = *self.masters.get(master)?;
        Some(DataReading {
            sequence,
            written: sequence,
            process: self.processes.get(master).cloned(),
            lineage: self.lineages.get(master).cloned(),
        })
    }

    pub(crate) fn histories_of(&self, shard: u64) -> &[String] {
        self.histories.get(&shard).map_or(&[], Vec::as_slice)
    }

    /// Returns a reason to wait if `master` has restarted and its data is not checked yet. It compares the process id
    /// in `probe` with the stored one.
    pub(crate) fn unchecked(&self, master: &Node, probe: &Probe) -> Option<Message> {
        let is_another = self.processes.get(&master.id)? != probe.process.as_ref()?;
        is_another.then(|| {
            message!(
                "cluster-restarted-data-being-checked",
                "{addr} was restarted, and its data is being checked",
                addr = master.addr
            )
        })
    }

    /// Whether these readings of a cluster's masters show the same server processes, replication histories and means
    /// of proof as `earlier`. Sequence numbers are not compared.
    fn continues(&self, earlier: &Self) -> bool {
        let (ours, theirs) = (self.lineages.values(), earlier.lineages.values());
        self.processes == earlier.processes
            && self.histories == earlier.histories
            && proofs(&self.files).eq(proofs(&earlier.files))
            && ours.map(|it| &it.id).eq(theirs.map(|it| &it.id))
    }

    /// Whether it is time to store these readings of the masters' sequence numbers. They would replace `earlier`, whose
    /// age is `age`.
    fn are_due(&self, earlier: &Self, age: Duration) -> bool {
        let interval = match self.is_idle_since(earlier, age) {
            true => EVERY_IF_IDLE,
            false => EVERY,
        };
        self != earlier && (age >= interval || !self.continues(earlier))
    }

    /// Whether all masters were idle since the `earlier` readings: their key and write counts are unchanged, and their
    /// replication offsets grew only by the size of replication pings, at most one a second.
    fn is_idle_since(&self, earlier: &Self, age: Duration) -> bool {
        let has_only_pinged = |(id, sequence): (&NodeId, &u64)| {
            let bytes = earlier.masters.get(id).and_then(|it| sequence.checked_sub(*it));
            self.lineages.contains_key(id)
                && bytes.is_some_and(|it| {
                    it.is_multiple_of(PING_BYTES) && it / PING_BYTES <= age.as_secs()
                })
        };
        self.lineages == earlier.lineages
            && self.files == earlier.files
            && self.masters.iter().all(has_only_pinged)
    }
}

fn proofs(all: &BTreeMap<NodeId, Files>) -> impl Iterator<Item = (&Option<String>, bool, bool)> {
    all.values().map(|it| (&it.process, it.can_prove(), it.keeps_nothing))
}

/// The masters' sequence numbers and process ids as they were last stored, and the time of that write.
#[derive(Default)]
pub(super) struct StoredReadings {
    readings: Readings,
    at: Option<Instant>,
    /// For each shard id, the values by which a server with the shard's data can be recognised: replication ids, or
    /// digests of Kvrocks log entries. Includes values not yet written to the Raft store.
    histories: BTreeMap<u64, Vec<String>>,
    /// Limits how often each shard's Kvrocks master is asked for a digest of its log. The tuple is (earliest time of
    /// the next request, server process that was last asked, sequence number of the last digest).
    marked: BTreeMap<u64, (Instant, Option<String>, Option<u64>)>,
}

impl StoredReadings {
    /// Loads the masters' sequence numbers and process ids that the previous leader has stored.
    pub(super) async fn recall(
        store: &ClusterStore,
        cluster_ref: &ClusterRef,
        health: &mut ProbeHistory,
        files: &mut FileTracker,
    ) -> Result<Self, ShardsError> {
        let readings = Readings::load(store, cluster_ref).await?;
        for (master, reading) in readings.by_master() {
            health.recall(&master, reading);
        }
        files.recall(&readings.files);
        Ok(Self { histories: readings.histories.clone(), readings, ..Self::default() })
    }

    /// Records the current replication id, or the digest of the latest log entry, of each shard whose master has
    /// answered.
    async fn note_histories(&mut self, nodes: &Nodes, cluster: &Cluster, health: &ProbeHistory) {
        self.histories.retain(|id, _| cluster.index_of(*id).is_some());
        self.marked.retain(|id, _| cluster.index_of(*id).is_some());
        let (mut found, mut asked) = (vec![], vec![]);
        for shard in cluster.shards.iter().filter(|_| !cluster.uses_gossip()) {
            let master = shard.master().filter(|it| health.stability(&it.id) > 0);
            let Some((master, reading)) = master.and_then(|it| Some((it, health.reading(&it.id)?)))
            else {
                continue;
            };
            let sequence = reading.sequence;
            // If the master's process has changed, fetch a new log digest at once. The new process may lack the log
            // entry of the previous digest, for example after a full copy.
            let is_due = |(at, process, marked): &(Instant, Option<String>, Option<u64>)| {
                *process != reading.process || *marked != Some(sequence) && Instant::now() >= *at
            };
            if let Some(lineage) = &reading.lineage {
                found.extend(lineage.ids().map(|id| (shard.id, id.clone())));
            } else if sequence > 1 && self.marked.get(&shard.id).is_none_or(is_due) {
                asked.push(async move {
                    let process = reading.process.clone();
                    (
                        shard.id,
                        reading,
                        nodes.log_digest(cluster, (master, process), sequence).await,
                    )
                });
            }
        }
        for (shard, reading, digest) in join_all(asked).await {
            let (pause, sequence) = match digest {
                Ok(Some(_)) => (MARK_EVERY, Some(reading.sequence)),
                Ok(None) => (EVERY, Some(reading.sequence)),
                Err(_) => (EVERY, None),
            };
            self.marked.insert(shard, (Instant::now() + pause, reading.process.clone(), sequence));
            found.extend(digest.ok().flatten().map(|it| (shard, log_mark(reading.sequence, &it))));
        }
        for (shard, history) in found {
            let known = self.histories.entry(shard).or_default();
            if !known.contains(&history) {
                known.push(history);
                known.drain(..known.len().saturating_sub(HISTORIES));
            }
        }
    }

    /// Stores the masters' sequence numbers and process ids, if they have changed and a write is due.
    pub(super) async fn update(
        &mut self,
        nodes: &Nodes,
        cluster_ref: &ClusterRef,
        stored: &Stored<Cluster>,
        health: &ProbeHistory,
        files: &FileTracker,
    ) {
        let (store, cluster) = (&nodes.store, &stored.document);
        self.note_histories(nodes, cluster, health).await;
        let mut readings = Readings { histories: self.histories.clone(), ..Readings::default() };
        for (_, node) in cluster.nodes() {
            let may_be_demoted = !cluster.uses_gossip() && !node.has_synced;
            let is_judged =
                node.role == Role::Master || !cluster.mode.is_sharded() || may_be_demoted;
            let known = files.files(&node.id).filter(|_| is_judged);
            readings.files.extend(known.map(|it| (node.id.clone(), it.clone())));
        }
        // Keep storing a replaced Redis or Valkey master's process id and sequence number until it is seen as a
        // replica. Any leader can then detect its restart by a changed process id.
        let awaits_demotion = |node: &Node| {
            cluster.engine == EngineKind::Redis && !node.has_synced && !health.was_replica(&node.id)
        };
        for (_, master) in cluster.nodes().filter(|(index, it)| {
            leads(cluster, &cluster.shards[*index], it) || awaits_demotion(it)
        }) {
            let Some(reading) = health.reading(&master.id).cloned() else {
                continue;
            };
            let id = || master.id.clone();
            readings.masters.insert(id(), reading.sequence);
            readings.processes.extend(reading.process.map(|it| (id(), it)));
            readings.lineages.extend(reading.lineage.map(|it| (id(), it)));
        }
        let age = self.at.map_or(Duration::MAX, |at| at.elapsed());
        if !readings.are_due(&self.readings, age) {
            return;
        }
        // Write the masters' sequence numbers only if the cluster's document is unchanged. If the cluster had been
        // deleted meanwhile, nothing would ever delete this key.
        let change = Txn::new()
            .guard(Space::Shards, keys::cluster(cluster_ref), stored.modified)
            .put(Space::Shards, keys::sequences(cluster_ref), encode(&readings));
        // If the cluster has just changed, the commit fails and the next probe round tries again.
        if store.commit(change).await.is_ok() {
            (self.readings, self.at) = (readings, Some(Instant::now()));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn readings(sequence: u64, unsaved: Option<u64>) -> Readings {
        let id: NodeId = "a".repeat(40).parse().unwrap();
        let lineage = unsaved.map(|unsaved| Lineage {
            id: "history".into(),
            parent: None,
            keys: 1,
            expiring: 0,
            is_logged: false,
            log_bytes: None,
            base_bytes: None,
            unsaved,
        });
        Readings {
            lineages: lineage.map(|it| (id.clone(), it)).into_iter().collect(),
            masters: [(id, sequence)].into(),
            ..Readings::default()
        }
    }

    #[test]
    fn readings_are_stored_sooner_after_writes_than_after_pings() {
        let is_due = |sequence, unsaved, age| {
            readings(sequence, Some(unsaved)).are_due(&readings(100, Some(0)), age)
        };
        assert!(!is_due(128, 0, EVERY) && is_due(128, 0, EVERY_IF_IDLE));
        assert!(!is_due(128, 1, EVERY / 2) && is_due(128, 1, EVERY));
        assert!(is_due(127, 0, EVERY) && is_due(1_500, 0, EVERY), "written, then saved");
        assert!(!is_due(100, 0, Duration::MAX));
        assert!(
            readings(114, None).are_due(&readings(100, None), EVERY),
            "Kvrocks counts no pings"
        );
    }
}
