//! The latest probe results for the nodes of replica sets and of clusters that are assigned to sites. The leader keeps
//! them so that two features need not contact any node. These are the Sentinel port and the predictions of what losing
//! a site would cause.

use std::collections::HashMap;
use std::sync::Arc;

use parking_lot::Mutex;
use portolan_engine::{FailoverSettings, NodeId};

use crate::control::DataReading;
use crate::model::Cluster;
use crate::names::ClusterRef;
use crate::probed::ProbeResult;
use crate::service::InstanceReport;
use crate::survey::Survey;

/// The probes and failover settings of a cluster's nodes at one time.
pub(crate) struct NodeAnswers {
    /// The cluster's topology version at the time of the probes. `ids` lists its nodes in the order of the probes.
    version: u64,
    ids: Vec<NodeId>,
    pub(crate) seen: Vec<ProbeResult>,
    pub(crate) settings: Vec<FailoverSettings>,
    /// For each master that failed its latest probe, its last known replication position. It is used to estimate the
    /// writes that a failover would lose.
    pub(crate) readings: Vec<(NodeId, DataReading)>,
}

impl NodeAnswers {
    pub(crate) fn new(
        cluster: &Cluster,
        seen: Vec<ProbeResult>,
        settings: Vec<FailoverSettings>,
        reading: impl Fn(&NodeId) -> Option<DataReading>,
    ) -> Self {
        let masters = cluster.probed(&seen).filter_map(|shard| shard.master());
        let silent = masters.filter(|(_, seen)| seen.is_err());
        let readings =
            silent.filter_map(|(it, _)| Some((it.id.clone(), reading(&it.id)?))).collect();
        Self {
            version: cluster.version,
            ids: cluster.nodes().map(|(_, node)| node.id.clone()).collect(),
            seen,
            settings,
            readings,
        }
    }

    /// Whether these probes were made for the cluster's current version and nodes.
    pub(crate) fn are_of(&self, cluster: &Cluster) -> bool {
        self.version == cluster.version && cluster.nodes().map(|(_, node)| &node.id).eq(&self.ids)
    }

    /// Returns a `Survey`: a view of `cluster` together with these probe results. They must [belong to that
    /// cluster](Self::are_of).
    pub(crate) fn survey<'a>(&'a self, cluster: &'a Cluster) -> Survey<'a> {
        Survey { cluster, seen: &self.seen, settings: &self.settings }
    }

    /// The probe of one node.
    pub(crate) fn of(&self, id: &NodeId) -> Option<&ProbeResult> {
        self.seen.get(self.ids.iter().position(|it| it == id)?)
    }
}

/// The results of each cluster's last probe round. Clones share the same data.
#[derive(Clone, Default)]
pub(crate) struct LastAnswers {
    surveys: Arc<Mutex<HashMap<ClusterRef, Arc<NodeAnswers>>>>,
    instances: Arc<Mutex<HashMap<ClusterRef, HashMap<NodeId, InstanceReport>>>>,
}

impl LastAnswers {
    pub(crate) fn get(&self, cluster_ref: &ClusterRef) -> Option<Arc<NodeAnswers>> {
        self.surveys.lock().get(cluster_ref).cloned()
    }

    pub(crate) fn keep(&self, cluster_ref: &ClusterRef, answers: Option<NodeAnswers>) {
        match answers {
            Some(answers) => self.surveys.lock().insert(cluster_ref.clone(), Arc::new(answers)),
            None => self.surveys.lock().remove(cluster_ref),
        };
    }

    /// What the nodes of all replica sets last reported to the leader's probes.
    pub(crate) fn instances(&self) -> HashMap<NodeId, InstanceReport> {
        let all = self.instances.lock();
        all.values().flatten().map(|(id, report)| (id.clone(), *report)).collect()
    }

    /// Updates the reports of a replica set's nodes. A node that did not answer keeps its last report.
    pub(crate) fn keep_instances(
        &self,
        cluster_ref: &ClusterRef,
        cluster: &Cluster,
        seen: &[ProbeResult],
    ) {
        let mut all = self.instances.lock();
        let known = all.entry(cluster_ref.clone()).or_default();
        let reports = cluster.nodes().zip(seen).filter_map(|((_, node), seen)| {
            let report = seen.as_ref().ok().map(InstanceReport::from);
            Some((node.id.clone(), report.or(known.get(&node.id).copied())?))
        });
        *known = reports.collect();
    }

    pub(crate) fn forget(&self, cluster_ref: &ClusterRef) {
        self.keep(cluster_ref, None);
        self.instances.lock().remove(cluster_ref);
    }
}
