//! The nodes of clusters: probes them, and gives them their topology.
//!
//! * `identity` and `provenance` say whether the server at a node's address is that node. `quarantine` stops the writes
//!   of one that may be.
//! * `door` sends every command that changes a server. `push`, `leaving`, `originals` and `early_fences` go through it.
//! * `sentinels` finds out whether Sentinels are in charge of a replica set's failovers.
//! * `rehearsal` and `comparison` check beforehand that a failover would work.

mod comparison;
mod desired;
mod door;
mod early_fences;
mod hidden_keys;
mod identity;
mod known_processes;
mod last_copy;
mod leaving;
mod letting_go;
mod load;
mod originals;
mod provenance;
mod push;
mod quarantine;
mod rehearsal;
mod reserved;
mod sentinels;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use futures_util::future::join_all;
use portolan_engine::{
    ClusterMode, Engine, EngineKind, Engines, FailoverSettings, Inspection, Method, NoAnswer,
    NodeAccess, NodeError, NodeId, Peer, Report, SlotRange, SlotSet, Transfer,
};
use portolan_types::{Message, ToMessage as _, message};
use tokio::time::timeout;

pub use self::comparison::{Comparison, Link};
pub(crate) use self::desired::{DesiredTopology, migrated};
pub(crate) use self::door::cannot_copy;
use self::early_fences::EarlyFences;
pub(crate) use self::early_fences::FenceOrder;
use self::known_processes::KnownProcesses;
use self::load::LastLoads;
pub(crate) use self::load::Purpose;
pub(crate) use self::provenance::log_mark;
pub use self::push::PushReport;
pub(crate) use self::push::Unreached;
pub(crate) use self::rehearsal::Blocker;
pub use self::rehearsal::Rehearsal;
use self::rehearsal::{Blockers, Rehearsals};
use self::reserved::ReservedNodes;
pub(crate) use self::sentinels::{SentinelSurvey, subscribed_sentinels};
use crate::control::is_barred;
use crate::error::ShardsError;
use crate::files::LatestFiles;
use crate::lags::Lags;
use crate::model::{Cluster, Node};
use crate::moves::DueChecks;
use crate::options::ShardsOptions;
use crate::patience::SiteHealth;
use crate::placement;
use crate::probed::ProbeResult;
use crate::secrets::NodeSecrets;
use crate::sightings::Sightings;
use crate::store::ClusterStore;
use crate::surveys::LastAnswers;

/// The most nodes that one warning names.
const NAMED: usize = 3;

/// Whether a probe failed because its timeout expired.
pub(crate) fn has_timed_out(seen: &ProbeResult) -> bool {
    matches!(seen, Err(NodeError::Unreachable(NoAnswer::TimedOut(_))))
}

/// The connections to the database nodes, which use each node's stored credentials. Clones share the connections.
#[derive(Clone)]
pub(crate) struct Nodes {
    pub(crate) store: ClusterStore,
    engines: Engines,
    pub(crate) secrets: NodeSecrets,
    /// The daemon's options, without the settings of a cluster.
    pub(crate) options: Arc<ShardsOptions>,
    pub(crate) last_answers: LastAnswers,
    pub(crate) sightings: Sightings,
    pub(crate) lags: Lags,
    pub(crate) files: LatestFiles,
    pub(crate) last_loads: LastLoads,
    pub(crate) reserved: ReservedNodes,
    pub(crate) blockers: Blockers,
    pub(crate) rehearsals: Rehearsals,
    pub(crate) early_fences: EarlyFences,
    pub(crate) site_health: Arc<OnceLock<Box<dyn SiteHealth>>>,
    pub(crate) known_processes: KnownProcesses,
    pub(crate) due_checks: DueChecks,
    /// A lock that is held while a node's original settings are stored, so that such writes for several nodes do not
    /// conflict on the cluster's document.
    recording: Arc<tokio::sync::Mutex<()>>,
    /// Limits the total rate at which exited masters are polled for their return. Each polling task holds this lock
    /// while it sleeps, so the tasks take turns.
    pub(crate) pace: Arc<tokio::sync::Mutex<()>>,
}

impl Nodes {
    pub(crate) fn new(store: ClusterStore, engines: Engines, options: ShardsOptions) -> Self {
        Self {
            secrets: NodeSecrets::new(store.group.clone()),
            store,
            engines,
            options: Arc::new(options),
            last_answers: LastAnswers::default(),
            sightings: Sightings::default(),
            lags: Lags::default(),
            files: LatestFiles::default(),
            last_loads: LastLoads::default(),
            reserved: ReservedNodes::default(),
            blockers: Blockers::default(),
            rehearsals: Rehearsals::default(),
            early_fences: EarlyFences::default(),
            site_health: Arc::default(),
            known_processes: KnownProcesses::default(),
            due_checks: DueChecks::default(),
            recording: Arc::default(),
            pace: Arc::default(),
        }
    }

    /// A clone that shares the connections and caches but uses another store.
    pub(crate) fn over(&self, store: ClusterStore) -> Self {
        Self { store, ..self.clone() }
    }

    /// The nodes that answer and may not become a master, whether the operator or their own settings say so.
    pub(crate) async fn barred(&self, cluster: &Cluster, seen: &[ProbeResult]) -> BTreeSet<NodeId> {
        let barred = cluster.nodes().zip(seen).map(|((_, node), probe)| async move {
            let probe = probe.as_ref().ok()?;
            let views = BTreeMap::from([(node.id.clone(), self.peers(cluster, node).await)]);
            is_barred(node, probe, &views).then(|| node.id.clone())
        });
        join_all(Vec::from_iter(barred)).await.into_iter().flatten().collect()
    }

    pub(crate) fn engine(&self, cluster: &Cluster) -> &dyn Engine {
        self.engine_for(cluster.engine, cluster.mode)
    }

    pub(crate) fn engine_for(&self, kind: EngineKind, mode: ClusterMode) -> &dyn Engine {
        self.engines.of(kind, mode)
    }

    /// Detects which kind of server answers, and whether it can join a cluster.
    pub(crate) async fn detect(
        &self,
        server: &NodeAccess,
        mode: ClusterMode,
    ) -> Result<(EngineKind, Inspection), NodeError> {
        self.engines.detect(server, mode).await
    }

    /// The engine of a cluster, and the address and credentials of one of its nodes.
    pub(crate) fn reach(
        &self,
        cluster: &Cluster,
        node: &Node,
    ) -> Result<(&dyn Engine, NodeAccess), NodeError> {
        let access = self.access(cluster, node);
        let access = access.map_err(|error| NodeError::Password(error.to_message()))?;
        Ok((self.engine(cluster), access))
    }

    /// Returns what is needed to read a node: its address, its credentials and the cluster's probe timeout.
    pub(crate) fn access(&self, cluster: &Cluster, node: &Node) -> Result<NodeAccess, ShardsError> {
        Ok(NodeAccess {
            is_read_only: true,
            process: None,
            addr: node.addr.clone(),
            username: node.username.clone(),
            password: self.secrets.open(node)?,
            tls: self.secrets.tls(cluster.sealed_tls.as_ref())?,
            patience: self.probe_timeout(cluster),
        })
    }

    /// Describes the transfer of some slots between two masters.
    pub(crate) fn transfer(
        &self,
        cluster: &Cluster,
        slots: SlotRange,
        source: &Node,
        target: &Node,
    ) -> Result<Transfer, ShardsError> {
        let end =
            |node: &Node| Ok::<_, ShardsError>((node.id.clone(), self.access(cluster, node)?));
        Ok(Transfer::new(slots, end(source)?, end(target)?))
    }

    /// What the two ends say about a transfer.
    pub(crate) async fn report(
        &self,
        cluster: &Cluster,
        method: Method,
        transfer: &Transfer,
    ) -> Report {
        self.engines.report(cluster.engine, method, transfer).await
    }

    pub(crate) fn probe_timeout(&self, cluster: &Cluster) -> Duration {
        self.options.with(&cluster.settings).probe_timeout()
    }

    /// Waits for a node's answer for at most the cluster's probe timeout.
    pub(crate) async fn in_time<T>(
        &self,
        cluster: &Cluster,
        answer: impl Future<Output = Result<T, NodeError>>,
    ) -> Result<T, NodeError> {
        let patience = self.probe_timeout(cluster);
        timeout(patience, answer).await.unwrap_or_else(|_| Err(NodeError::timed_out(patience)))
    }

    /// How many write commands a node's process has executed.
    pub(crate) async fn writes_since_start(
        &self,
        cluster: &Cluster,
        node: &Node,
    ) -> Result<u64, NodeError> {
        let (engine, access) = self.reach(cluster, node)?;
        Ok(self.in_time(cluster, engine.since_start(&access)).await?.writes)
    }

    /// The digest of an entry in a Kvrocks node's log, or `None` if the log lacks that entry. With `process`, only that
    /// process is asked.
    pub(crate) async fn log_digest(
        &self,
        cluster: &Cluster,
        (node, process): (&Node, Option<String>),
        sequence: u64,
    ) -> Result<Option<String>, NodeError> {
        let (engine, access) = self.reach(cluster, node)?;
        self.in_time(cluster, engine.digest_at(&NodeAccess { process, ..access }, sequence)).await
    }

    /// Probes all nodes at once. The results are in the order of [`Cluster::nodes`].
    pub(crate) async fn probe_all(&self, cluster: &Cluster) -> Vec<ProbeResult> {
        self.probe_but(cluster, &BTreeSet::new()).await
    }

    /// Probes all nodes at once, except those in `busy`, which are reported as unreachable.
    pub(crate) async fn probe_but(
        &self,
        cluster: &Cluster,
        busy: &BTreeSet<NodeId>,
    ) -> Vec<ProbeResult> {
        let probes = cluster.nodes().map(|(_, node)| async move {
            match busy.contains(&node.id) {
                true => Err(NodeError::unreachable(message!(
                    "cluster-it-is-being-held",
                    "it is being held"
                ))),
                false => self.probe(cluster, node).await,
            }
        });
        let mut seen = join_all(probes).await;
        self.detect_impostors(cluster, &mut seen).await;
        identity::detect_other_links(cluster, &mut seen);
        seen
    }

    /// Probes a node. An answer from another node is an error.
    pub(crate) async fn probe(&self, cluster: &Cluster, node: &Node) -> ProbeResult {
        let probe = self.identified(cluster, node, self.ask(cluster, node).await).await?;
        match probe.needs_trial_write && !cluster.is_watched {
            true => {
                Box::pin(self.in_time(cluster, self.door(cluster).try_write(node, probe))).await
            }
            false => Ok(probe),
        }
    }

    /// Probes whatever server answers at a node's address, without checking its identity.
    pub(crate) async fn ask(&self, cluster: &Cluster, node: &Node) -> ProbeResult {
        let (engine, access) = self.reach(cluster, node)?;
        self.in_time(cluster, engine.probe(&access)).await
    }

    /// A node's gossip view of itself and its peers. Empty if the node does not answer in time.
    pub(crate) async fn peers(&self, cluster: &Cluster, node: &Node) -> Vec<Peer> {
        let Ok((engine, access)) = self.reach(cluster, node) else {
            return vec![];
        };
        let peers = self.in_time(cluster, engine.peers(&access));
        peers.await.unwrap_or_default()
    }

    /// The slots that a master marks as migrating or importing; none if it does not answer in time.
    pub(crate) async fn open_slots(&self, cluster: &Cluster, node: &Node) -> SlotSet {
        let Ok((engine, access)) = self.reach(cluster, node) else {
            return SlotSet::default();
        };
        let topology = self.in_time(cluster, engine.topology(&access)).await;
        topology.ok().flatten().unwrap_or_default().migrating
    }

    /// [`Nodes::known_failover_settings`], with defaults for a node that did not answer.
    pub(crate) async fn failover_settings(
        &self,
        cluster: &Cluster,
        seen: &[ProbeResult],
    ) -> Vec<FailoverSettings> {
        let known = self.known_failover_settings(cluster, seen).await;
        known.into_iter().map(Option::unwrap_or_default).collect()
    }

    /// The failover settings that the operator has configured on each node that answers. `seen` and the result are in
    /// the order of [`Cluster::nodes`].
    pub(crate) async fn known_failover_settings(
        &self,
        cluster: &Cluster,
        seen: &[ProbeResult],
    ) -> Vec<Option<FailoverSettings>> {
        let asked = cluster.nodes().zip(seen).map(|((_, node), seen)| async move {
            seen.as_ref().ok()?;
            let (engine, access) = self.reach(cluster, node).ok()?;
            let mut settings =
                self.in_time(cluster, engine.failover_settings(&access)).await.ok()?;
            settings.abstains &= !node.is_kept_from_elections;
            if cluster.min_replicas.is_some() {
                settings.min_replicas = 0;
            }
            Some(settings)
        });
        join_all(asked).await
    }

    /// One warning for each setting of these nodes that risks data loss, and for each shard whose nodes are all in one
    /// place.
    pub(crate) async fn warnings(&self, cluster: &Cluster, nodes: Vec<&Node>) -> Vec<Message> {
        self.warnings_with(cluster, nodes, vec![]).await
    }

    /// Like [`Self::warnings`], with further risks that the caller has found.
    pub(crate) async fn warnings_with(
        &self,
        cluster: &Cluster,
        nodes: Vec<&Node>,
        found: Vec<(&Node, Message)>,
    ) -> Vec<Message> {
        let asked = nodes.iter().map(|node| async move {
            let (engine, access) = self.reach(cluster, node)?;
            self.in_time(cluster, engine.risks(&access)).await
        });
        let mut concerned: BTreeMap<Message, Vec<&str>> = BTreeMap::new();
        for (node, risks) in nodes.iter().zip(join_all(asked).await) {
            for risk in risks.unwrap_or_default() {
                concerned.entry(risk).or_default().push(node.addr.as_str());
            }
        }
        for (node, risk) in found {
            let addrs = concerned.entry(risk).or_default();
            if !addrs.contains(&node.addr.as_str()) {
                addrs.push(node.addr.as_str());
            }
        }
        let warning = |(risk, addrs): (Message, Vec<&str>)| {
            let (named, more) = addrs.split_at(addrs.len().min(NAMED));
            match more.len() {
                0 => message!("cluster-at", "at {named}, {risk}", named = named.join(", ")),
                more => message!(
                    "cluster-at-and-more",
                    "at {named} and {more} more, {risk}",
                    named = named.join(", ")
                ),
            }
        };
        concerned.into_iter().map(warning).chain(placement::warnings(cluster)).collect()
    }
}
