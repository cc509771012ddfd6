//! Asks the server at a node's address what it can prove. It only reads.

use futures_util::future::join_all;
use portolan_consensus::Consistency;
use portolan_engine::{ClusterState, DataMark, Lineage, NodeError, Probe, Role};
use portolan_types::message;
use tokio::sync::OnceCell;

use super::Evidence;
use crate::control::{DataReading, Readings};
use crate::files::{Files, Start};
use crate::keys;
use crate::model::{Cluster, Node, Shard};
use crate::names::ClusterRef;
use crate::nodes::Nodes;
use crate::nodes::identity::{check_id, node_at};
use crate::nodes::known_processes::Finding;

/// The most log entries that a Kvrocks server without keys may have. It logs an entry of its own at each start.
const OWN_ENTRIES: u64 = 8;

/// Formats the identifier of a Kvrocks log entry, by which the shard's data can be recognised later.
pub(crate) fn log_mark(sequence: u64, digest: &str) -> String {
    format!("{sequence}:{digest}")
}

/// The server at the address of a node, and what is stored about that node.
pub(super) struct Candidate<'a> {
    nodes: &'a Nodes,
    cluster: &'a Cluster,
    /// `None` for a node that was removed from the cluster.
    shard: Option<&'a Shard>,
    node: &'a Node,
    probe: &'a Probe,
    stored: Readings,
    mark: OnceCell<Option<DataMark>>,
    /// How many write commands the process has executed.
    writes: OnceCell<u64>,
}

impl<'a> Candidate<'a> {
    pub(super) async fn new(
        nodes: &'a Nodes,
        cluster: &'a Cluster,
        node: &'a Node,
        probe: &'a Probe,
    ) -> Result<Self, NodeError> {
        let stored = async {
            match nodes
                .store
                .load::<ClusterRef>(&keys::address(&node.addr), Consistency::Stale)
                .await?
            {
                Some(owner) => Readings::load(&nodes.store, &owner.document).await,
                None => Ok(Readings::default()),
            }
        };
        let stored = stored.await.map_err(|error| {
            NodeError::Unsupported(message!(
                "cluster-cannot-be-identified",
                "cannot be identified: {error}"
            ))
        })?;
        let (shard, mark, writes) = (cluster.shard_of(&node.id), OnceCell::new(), OnceCell::new());
        Ok(Self { nodes, cluster, shard, node, probe, stored, mark, writes })
    }

    /// Whether this very process has answered as the node before.
    pub(super) fn is_known_process(&self) -> bool {
        let id = &self.node.id;
        let readings = [self.nodes.known_processes.reading(id), self.stored.of(id)];
        let mut known = readings.into_iter().flatten().map(|it| it.process);
        let is_it = |it: Option<String>| it.is_some() && it == self.probe.process;
        known.any(is_it) || self.files().is_some_and(|it| is_it(it.process))
    }

    pub(super) async fn evidence(&self) -> Result<Evidence, NodeError> {
        let Self { nodes, cluster, node, probe, .. } = *self;
        let (mark, has_started_empty) = tokio::try_join!(self.mark(), self.has_started_empty())?;
        let is_ours = |theirs| cluster.tag.map(|ours| ours == theirs);
        let uptime_s = probe.storage.map(|it| it.uptime_s);
        // Clients may write to a server before the first probe sees it.
        let interval = nodes.options.with(&cluster.settings).probe_interval();
        let has_just_started = uptime_s.is_some_and(|it| it <= interval.as_secs().max(1) + 1);
        let silence_s = nodes.known_processes.since_answer(&node.id).map(|it| it.as_secs());
        let mut evidence = Evidence {
            is_tagged_as_ours: probe.set_tag.and_then(is_ours),
            is_marked_as_ours: mark.and_then(|it| is_ours(it.set)),
            has_our_history: self.has_known_id(),
            follows_a_node: self.follows_a_node().await,
            replicates_with_outsiders: self.replicates_with_outsiders().await,
            is_empty: has_started_empty && has_just_started || self.has_no_keys().await?,
            // Both times are rounded to seconds.
            ran_beside_node: uptime_s.zip(silence_s).is_some_and(|(up, silent)| up > silent + 1),
            lacks_due_proof: !has_started_empty && self.files().is_some_and(|it| it.can_prove()),
        };
        if probe.lineage.is_none() && mark.is_none() && !evidence.is_empty {
            evidence.has_our_history = self.has_our_log().await;
            // The log of a node that was emptied contradicts the shard's, too.
            evidence.lacks_due_proof |=
                !has_started_empty && nodes.known_processes.has(&node.id, probe, Finding::OtherLog);
        }
        Ok(evidence)
    }

    /// Whether the server has started from other files than the node had written. A finding holds for the whole life
    /// of the process, whose new writes could hide it.
    pub(super) async fn is_restored(&self) -> Result<bool, NodeError> {
        let Self { nodes, cluster, node, probe, .. } = *self;
        let Some(files) = self.files().filter(|it| it.process != probe.process) else {
            return Ok(false);
        };
        if nodes.known_processes.has(&node.id, probe, Finding::Restored) {
            return Ok(true);
        }
        let mark = self.mark().await?.filter(|it| Some(it.set) == cluster.tag);
        let lineages =
            self.members().filter(|it| it.id != node.id).filter_map(|it| self.lineage_of(it));
        let start = Start {
            probe,
            generation: mark.map_or(0, |it| it.generation),
            current_histories: lineages.map(|it| it.id).collect(),
        };
        let is_restored = files.are_replaced_in(&start)
            && !self.has_started_empty().await?
            && !self.has_no_keys().await?;
        if is_restored {
            nodes.known_processes.note(&node.id, probe, Finding::Restored);
        }
        Ok(is_restored)
    }

    /// What the node's files are known to hold. The leader knows that better than the store.
    fn files(&self) -> Option<Files> {
        let id = &self.node.id;
        self.nodes.files.get(id).or_else(|| self.stored.files.get(id).cloned())
    }

    async fn mark(&self) -> Result<Option<DataMark>, NodeError> {
        if self.cluster.tag.is_none() {
            return Ok(None);
        }
        let (engine, access) = self.nodes.reach(self.cluster, self.node)?;
        let read =
            async || Ok(self.nodes.in_time(self.cluster, engine.durability(&access)).await?.mark);
        self.mark.get_or_try_init(read).await.copied()
    }

    fn members(&self) -> impl Iterator<Item = &'a Node> + use<'a> {
        self.shard.into_iter().flat_map(|it| &it.nodes)
    }

    /// The nodes that are known to hold the shard's data: its master, and the replicas that have synced. Any other node
    /// may have copied its data from a foreign server.
    fn witnesses(&self) -> impl Iterator<Item = &'a Node> + use<'a> {
        self.members().filter(|it| it.role == Role::Master || it.has_synced)
    }

    fn lineage_of(&self, node: &Node) -> Option<Lineage> {
        self.nodes.known_processes.reading(&node.id)?.lineage
    }

    fn stored_histories(&self) -> &[String] {
        self.shard.map_or(&[], |it| self.stored.histories_of(it.id))
    }

    /// Whether `matches` accepts one of the shard's replication ids: the stored ones, and those that its master has last
    /// reported.
    fn has_history(&self, matches: impl Fn(&str) -> bool) -> bool {
        let master = self.shard.and_then(Shard::master).and_then(|it| self.lineage_of(it));
        let ids = self.stored_histories().iter().chain(master.iter().flat_map(Lineage::ids));
        ids.into_iter().any(|id| matches(id))
    }

    /// Whether the server's replication history is the shard's. That proves nothing if the shard has copied this
    /// server, because a restarted node would have begun a new history.
    fn has_known_id(&self) -> bool {
        let Some(own) = &self.probe.lineage else {
            return false;
        };
        let mut remembered = self.witnesses().filter_map(|witness| {
            let reading = self.nodes.known_processes.reading(&witness.id);
            reading.filter(|it| !self.has_copied_unknown(witness, it))?.lineage
        });
        let of_own_files = self.files().map(|it| it.histories).unwrap_or_default();
        !self.has_history(|id| self.is_source_of(id))
            && (own.ids().any(|id| self.stored_histories().contains(id))
                || own.ids().any(|id| of_own_files.contains(id) && !self.is_source_of(id))
                || remembered.any(|it| it.is_related_to(own) && !self.is_source_of(&it.id)))
    }

    /// Whether the replica `witness` has made a full copy from an unknown source, which may be this very server.
    fn has_copied_unknown(&self, witness: &Node, now: &DataReading) -> bool {
        witness.role == Role::Slave
            && self.nodes.known_processes.has_changed_history(&witness.id, now)
            && !self.has_history(|id| now.lineage.iter().flat_map(Lineage::ids).any(|it| it == id))
    }

    /// Whether the server is the master that writes the replication history `id`.
    fn is_source_of(&self, id: &str) -> bool {
        self.probe.role == Role::Master && self.probe.lineage.as_ref().is_some_and(|it| it.id == id)
    }

    async fn follows_a_node(&self) -> bool {
        match &self.probe.follows {
            Some(master) => node_at(self.members(), master).await.is_some(),
            None => false,
        }
    }

    async fn replicates_with_outsiders(&self) -> bool {
        for replica in &self.probe.replicas {
            if node_at(self.members(), replica).await.is_some() {
                return false;
            }
        }
        self.probe.is_linked || !self.probe.replicas.is_empty()
    }

    async fn has_no_keys(&self) -> Result<bool, NodeError> {
        match (&self.probe.lineage, self.probe.sequence) {
            (Some(lineage), _) => Ok(lineage.keys == 0),
            (None, sequence @ ..=OWN_ENTRIES) => {
                let (engine, access) = self.nodes.reach(self.cluster, self.node)?;
                Ok(sequence == 0
                    || self.nodes.in_time(self.cluster, engine.inspect(&access)).await?.is_empty)
            }
            (None, _) => Ok(false),
        }
    }

    /// Whether the process has loaded no data, so that all it has was written since its start.
    async fn has_started_empty(&self) -> Result<bool, NodeError> {
        let Self { nodes, cluster, node, probe, .. } = *self;
        let Some(lineage) = probe.lineage.as_ref().filter(|it| it.is_logged) else {
            return Ok(probe.storage.is_some_and(|it| it.loaded_keys == Some(0)));
        };
        // The process that creates an append-only file reports no base. Neither does one that has loaded a file whose
        // base is empty and has no preamble, so its writes have to account for its keys too.
        let count = || nodes.writes_since_start(cluster, node);
        Ok(lineage.base_bytes == Some(0)
            && lineage.keys <= *self.writes.get_or_try_init(count).await?)
    }

    /// Whether the log of a Kvrocks server has an entry that the leader has noted, or ends like that of another node.
    async fn has_our_log(&self) -> bool {
        let Self { nodes, node, probe, .. } = *self;
        if nodes.known_processes.has(&node.id, probe, Finding::OtherLog) {
            return false;
        }
        let others = Vec::from_iter(self.witnesses().filter(|it| it.id != node.id));
        let (noted, witnessed) = tokio::join!(
            join_all(self.stored_histories().iter().map(|mark| self.has_logged(mark))),
            join_all(others.iter().map(|witness| self.agrees_with(witness)))
        );
        let verdict = noted.iter().chain(&witnessed).flatten().max().copied();
        // A replica may go on to copy this server, and would then vouch for it. So a refutation lasts. It is normal for a
        // former master, though, to differ from the entries that were noted at its successor.
        if verdict == Some(false) && (node.role == Role::Master || witnessed.contains(&verdict)) {
            nodes.known_processes.note(&node.id, probe, Finding::OtherLog);
        }
        verdict == Some(true)
    }

    async fn has_logged(&self, mark: &str) -> Option<bool> {
        let (sequence, digest) = mark.split_once(':')?;
        let asked = self.nodes.log_digest(self.cluster, (self.node, None), sequence.parse().ok()?);
        Some(asked.await.ok()?? == digest)
    }

    async fn agrees_with(&self, witness: &Node) -> Option<bool> {
        let Self { nodes, cluster, node, .. } = *self;
        let theirs = check_id(cluster, witness, nodes.ask(cluster, witness).await).ok()?;
        let known = nodes.known_processes.reading(&witness.id).and_then(|it| it.process);
        let is_identified =
            theirs.cluster_state != ClusterState::Outside || known == theirs.process;
        let has_copied = theirs.is_linked && node.role == Role::Master;
        if !is_identified || theirs.is_empty() || has_copied {
            return None;
        }
        let (engine, candidate) = nodes.reach(cluster, node).ok()?;
        let (_, witness) = nodes.reach(cluster, witness).ok()?;
        nodes.in_time(cluster, engine.logs_agree(&candidate, &witness)).await.ok()?
    }
}
