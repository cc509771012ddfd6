//! Follows what each node's files hold, from probe to probe. [`crate::files`] says what that is for.

use std::collections::{BTreeMap, HashSet};
use std::time::Duration;

use futures_util::future::join_all;
use portolan_engine::{
    DataMark, Durability, Lineage, NodeAccess, NodeId, Probe, Role, SetTag, Storage,
};
use tokio::time::Instant;

use super::health::ProbeHistory;
use crate::files::{Files, Position, appended};
use crate::model::{Cluster, Node};
use crate::nodes::Nodes;
use crate::probed::{ProbeResult, ProbedShard};

/// After this long, a write is on the disk of a server with `appendfsync everysec`. It is a little under the usual
/// probe interval, so that the last probe but one counts.
const SYNCED: Duration = Duration::from_millis(800);
/// After this long, the operating system has written what a server never syncs itself.
const WRITTEN_BACK: Duration = Duration::from_secs(60);
/// How often a node's [`Durability`] is read while nothing suggests a change.
const ASK_EVERY: Duration = Duration::from_secs(60);
/// A snapshot that may have more replication ids than this counts as having an unknown one.
const MOST_HISTORIES: usize = 8;

/// A node's state at a probe during which it saved no snapshot. Its next snapshot has at least that.
struct Unsaved {
    position: Position,
    /// Its replication id, if a snapshot would record that.
    history: Option<String>,
}

#[derive(Default)]
struct NodeFiles {
    files: Files,
    /// Like [`Files::histories`], but also while the node has no replication backlog.
    histories: Vec<String>,
    storage: Option<Storage>,
    /// The node's replication id at its last probe.
    history: Option<String>,
    durability: Option<(Durability, Instant)>,
    /// Whether Portolan has changed the mark since `durability` was read.
    is_in_doubt: bool,
    /// The position that becomes the floor of a log once it is old enough.
    recent: Option<(Position, Instant)>,
    unsaved: Option<Unsaved>,
}

impl NodeFiles {
    fn mark(&self) -> Option<DataMark> {
        self.durability?.0.mark
    }

    fn is_due(&self, probe: &Probe, masters_mark: Option<DataMark>, now: Instant) -> bool {
        let libraries = |storage: Option<Storage>| storage.map(|it| it.libraries);
        self.is_in_doubt
            || self.durability.is_none_or(|(_, at)| now - at >= ASK_EVERY)
            || self.files.process != probe.process
            || libraries(self.storage) != libraries(probe.storage)
            || probe.is_linked && self.mark() != masters_mark
    }

    /// Records a probe. Returns whether the node has been flushed since the one before.
    fn record(
        &mut self,
        probe: &Probe,
        storage: Storage,
        set: Option<SetTag>,
        now: Instant,
    ) -> bool {
        let is_new = self.files.process != probe.process;
        let is_flushed = !is_new && storage.flushes > self.files.flushes;
        let generation = self.mark().filter(|it| Some(it.set) == set).map_or(0, |it| it.generation);
        match &probe.lineage {
            Some(lineage) if !lineage.is_logged => {
                let position = Position { generation, offset: probe.sequence };
                self.record_snapshots(probe, (lineage, storage), position, is_flushed);
            }
            _ => self.record_log(probe, generation, is_flushed, now),
        }
        self.files.process.clone_from(&probe.process);
        (self.files.flushes, self.files.flushed_to) = (storage.flushes, None);
        self.storage = Some(storage);
        self.history = probe.lineage.as_ref().map(|it| it.id.clone());
        is_flushed
    }

    fn record_log(&mut self, probe: &Probe, generation: u64, is_flushed: bool, now: Instant) {
        let base_bytes = probe.lineage.as_ref().map(|it| it.base_bytes.unwrap_or(0));
        let offset = base_bytes.map_or(probe.sequence, |_| appended(probe).unwrap_or(0));
        let position = Position { generation, offset };
        // A rewrite, a full copy or the removal of the mark takes the files back.
        let most = if base_bytes == self.files.base_bytes { offset } else { 0 };
        let capped = |it: Position| Position {
            generation: it.generation.min(generation),
            offset: it.offset.min(most),
        };
        let mut floor = capped(self.files.floor);
        let (recent, since) = self.recent.map_or((position, now), |(it, at)| (capped(it), at));
        let is_synced = self.durability.is_some_and(|(it, _)| it.syncs_its_log);
        self.recent = Some((recent, since));
        if is_flushed || now - since >= if is_synced { SYNCED } else { WRITTEN_BACK } {
            floor = if is_flushed { position } else { recent };
            self.recent = Some((position, now));
        }
        self.files = Files { floor, base_bytes, is_marked: generation > 0, ..Files::default() };
        (self.histories, self.unsaved) = (vec![], None);
    }

    fn record_snapshots(
        &mut self,
        probe: &Probe,
        (lineage, storage): (&Lineage, Storage),
        position: Position,
        is_flushed: bool,
    ) {
        let history = storage.has_backlog.then(|| lineage.id.clone());
        let mut floor = self.files.floor;
        if self.files.process != probe.process || self.files.base_bytes.is_some() {
            // A replica has saved its master's copy. A master may have saved before it had a replication backlog.
            let has_known_file = probe.role == Role::Slave
                || storage.saves == 0
                    && (storage.loaded_keys == Some(0) || lineage.parent.is_some());
            match has_known_file && self.files.base_bytes.is_none() {
                true => self.histories.push(lineage.id.clone()),
                false => self.histories.clear(),
            }
            (floor, self.unsaved) = (Position::default(), None);
        } else if let Some(before) = self.storage {
            if let Some(unsaved) =
                self.unsaved.as_ref().filter(|_| before.saved_at != storage.saved_at)
            {
                (floor, self.histories) =
                    (unsaved.position, Vec::from_iter(unsaved.history.clone()));
            } else if !before.has_backlog && storage.saves > 0 {
                self.histories.clear();
            }
            if lineage.ids().all(|id| Some(id) != self.history.as_ref()) {
                // A full copy has brought the offsets of another history.
                (floor.offset, self.unsaved) = (0, None);
            }
        }
        if is_flushed {
            floor.offset = position.offset;
            self.unsaved = None;
        }
        if !storage.is_saving {
            self.unsaved = Some(Unsaved { position, history });
        }
        if !self.histories.is_empty() {
            self.histories.extend(lineage.ids().cloned());
            self.histories.sort_unstable();
            self.histories.dedup();
        }
        if self.histories.len() > MOST_HISTORIES {
            self.histories.clear();
        }
        // Redis 6.2 does not show the replication id of the snapshot that a master has loaded.
        let is_named = storage.has_backlog && storage.loaded_keys.is_some();
        let most_keys = lineage.keys + lineage.unsaved + storage.evicted_keys;
        self.recent = None;
        self.files = Files {
            floor: Position { offset: if is_named { floor.offset } else { 0 }, ..floor },
            histories: if is_named { self.histories.clone() } else { vec![] },
            most_keys: is_named.then(|| (probe.written(), most_keys)),
            is_marked: floor.generation.min(position.generation) > 0,
            // The replicas of a sharded cluster are not asked for their save points.
            keeps_nothing: storage.saves == 0
                && self.durability.map_or(probe.role == Role::Slave, |(it, _)| it.never_saves),
            ..Files::default()
        };
    }
}

/// What the leader knows about the files of a cluster's nodes. It publishes that in [`Nodes::files`] until it is
/// dropped.
pub(super) struct FileTracker {
    nodes: Nodes,
    all: BTreeMap<NodeId, NodeFiles>,
}

impl Drop for FileTracker {
    fn drop(&mut self) {
        self.all.keys().for_each(|id| self.nodes.files.forget(id));
    }
}

impl FileTracker {
    pub(super) fn new(nodes: Nodes) -> Self {
        Self { nodes, all: BTreeMap::new() }
    }

    /// Continues from what the previous leader has stored.
    pub(super) fn recall(&mut self, stored: &BTreeMap<NodeId, Files>) {
        for (id, files) in stored {
            self.nodes.files.set(id, files);
            let (histories, files) = (files.histories.clone(), files.clone());
            self.all.insert(id.clone(), NodeFiles { files, histories, ..NodeFiles::default() });
        }
    }

    pub(super) fn files(&self, node: &NodeId) -> Option<&Files> {
        self.all.get(node).map(|it| &it.files)
    }

    pub(super) fn durability(&self, node: &NodeId) -> Option<Durability> {
        Some(self.all.get(node)?.durability?.0)
    }

    /// Has the next round read a node's [`Durability`] again.
    pub(super) fn doubt(&mut self, node: &NodeId) {
        if let Some(it) = self.all.get_mut(node) {
            it.is_in_doubt = true;
        }
    }

    /// Records the probes of a round. A restarted master is left out until its data has been checked.
    pub(super) async fn record(
        &mut self,
        cluster: &Cluster,
        seen: &[ProbeResult],
        health: &ProbeHistory,
    ) {
        let files = &self.nodes.files;
        let ids: HashSet<&NodeId> = cluster.nodes().map(|(_, it)| &it.id).collect();
        self.all.retain(|id, _| {
            let stays = !cluster.is_watched && ids.contains(id);
            if !stays {
                files.forget(id);
            }
            stays
        });
        if cluster.is_watched {
            return;
        }
        let failed = self.ask(cluster, seen, health).await;
        let now = Instant::now();
        for shard in cluster.probed(seen) {
            for (node, probe, storage) in
                trusted(shard, health).filter(|it| !failed.contains(&it.0.id))
            {
                let known = self.all.entry(node.id.clone()).or_default();
                let is_flushed = known.record(probe, storage, cluster.tag, now);
                if cluster.mode.is_sharded() {
                    // Keys leave with their slots, which not every release counts as a change.
                    known.files.most_keys = None;
                }
                self.nodes.files.set(&node.id, &known.files);
                if is_flushed && probe.role == Role::Slave {
                    self.record_flush_of_master(shard, probe, health);
                }
            }
        }
    }

    /// A master may end before a probe has seen its flush. Its replica then tells of it.
    fn record_flush_of_master(
        &mut self,
        shard: ProbedShard<'_>,
        replica: &Probe,
        health: &ProbeHistory,
    ) {
        if let Some((master, seen)) = shard.master()
            && !seen.as_ref().is_ok_and(|it| health.is_trusted(&master.id, it))
            && let Some((known, lineage)) =
                self.all.get_mut(&master.id).zip(replica.lineage.as_ref())
            && known.history.as_ref() == Some(&lineage.id)
        {
            known.files.flushed_to = Some(lineage.keys);
            self.nodes.files.set(&master.id, &known.files);
        }
    }

    /// Reads the [`Durability`] of the nodes for which that is due. Returns those that have not answered.
    async fn ask(
        &mut self,
        cluster: &Cluster,
        seen: &[ProbeResult],
        health: &ProbeHistory,
    ) -> Vec<NodeId> {
        let (nodes, now, mut asked) = (&self.nodes, Instant::now(), vec![]);
        for shard in cluster.probed(seen) {
            let masters_mark = shard.shard.master().and_then(|it| self.all.get(&it.id)?.mark());
            for (node, probe, _) in trusted(shard, health) {
                let is_due =
                    self.all.get(&node.id).is_none_or(|it| it.is_due(probe, masters_mark, now));
                if is_due && (node.role == Role::Master || !cluster.mode.is_sharded()) {
                    asked.push(async move {
                        let answer = async {
                            let (engine, access) = nodes.reach(cluster, node)?;
                            let access = NodeAccess { process: probe.process.clone(), ..access };
                            nodes.in_time(cluster, engine.durability(&access)).await
                        };
                        (node.id.clone(), answer.await)
                    });
                }
            }
        }
        let mut failed = vec![];
        for (id, answer) in join_all(asked).await {
            match answer {
                Ok(durability) => {
                    let known = self.all.entry(id).or_default();
                    (known.durability, known.is_in_doubt) = (Some((durability, now)), false);
                }
                Err(_) => failed.push(id),
            }
        }
        failed
    }
}

fn trusted<'a>(
    shard: ProbedShard<'a>,
    health: &'a ProbeHistory,
) -> impl Iterator<Item = (&'a Node, &'a Probe, Storage)> {
    shard.nodes().filter_map(|(node, seen)| {
        let probe = seen.as_ref().ok().filter(|it| health.is_trusted(&node.id, it))?;
        Some((node, probe, probe.storage?))
    })
}
