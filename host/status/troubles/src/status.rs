//! The state of the whole system, and its troubles.

use std::collections::{BTreeMap, BTreeSet};

use portolan_consensus::WorkerView;
use portolan_shards::ClusterView;
use portolan_site_model::SitesStatus;
use portolan_steering::{Overview, SiteView, SteeringEvent, ZoneStatus};
use portolan_types::{MemberId, Message, Trouble};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::conditions::Conditions;
use crate::domains::clusters::sites;
use crate::domains::group::{self, MemberStatus};
use crate::domains::{plugins, profile};
use crate::expected;
use crate::report::{Report, Reports};

/// The number of recent events in the status. This many fit on a screen below the rest of the status.
const LAST_EVENTS: usize = 8;

/// The state of the whole system, as the answering member sees it.
#[derive(Debug, Serialize, Deserialize, JsonSchema)]
pub struct Status {
    /// Whether nothing is in trouble. Notices, which only ask for a decision, do not count.
    pub ok: bool,
    /// What needs an operator's attention.
    pub troubles: Vec<Trouble>,
    /// Warnings that are not problems yet, such as node settings that risk data loss, or questionable entries in the
    /// files that assign networks to ISP lines.
    #[serde(default)]
    pub warnings: Vec<Message>,
    /// The Raft group.
    pub group: GroupStatus,
    /// The background tasks that run on the leader.
    pub workers: Vec<WorkerStatus>,
    /// The sites and their health. Null if they could not be read, which is also reported as a trouble.
    pub sites: Option<Vec<SiteView>>,
    /// The zones with desired records.
    pub zones: Option<Vec<ZoneStatus>>,
    /// The database clusters, keyed by `namespace/cluster`.
    pub clusters: Option<BTreeMap<String, ClusterView>>,
    /// The latest DNS steering events, which concern sites and ISP lines.
    pub events: Option<Vec<SteeringEvent>>,
    /// The members at an evacuated site, whose outage is expected. Used for the metrics.
    #[serde(skip)]
    pub(crate) evacuated_members: BTreeSet<MemberId>,
}

/// The Raft group, as the answering member sees it.
#[derive(Debug, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "Group")]
pub struct GroupStatus {
    /// The member that answered the status request.
    pub asked: MemberId,
    /// The leader, if one is known.
    pub leader: Option<MemberId>,
    /// The Raft term.
    pub term: u64,
    /// The group's feature level.
    pub features: u32,
    /// All members.
    pub members: Vec<MemberStatus>,
}

/// A background task of the leader.
#[derive(Debug, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "Worker")]
pub struct WorkerStatus {
    /// The member on which the worker runs.
    pub member: MemberId,
    /// The worker's name, progress and last error.
    #[serde(flatten)]
    pub view: WorkerView,
}

impl Status {
    /// Puts together the reports of the members, and the status data and problems of DNS, clusters and whole sites.
    pub(crate) fn new(
        own: &Report,
        reports: &Reports,
        dns: (Option<Overview>, Conditions),
        clusters: (Option<BTreeMap<String, ClusterView>>, Conditions),
        whole_sites: (Option<SitesStatus>, Conditions),
        webhooks: Conditions,
    ) -> Self {
        let answered = || answered(own, reports);
        let installed = answered().map(|(id, report)| (id, &*report.plugins)).collect();
        let of_members = [
            group::troubles(own, reports),
            profile::troubles(own, reports),
            plugins::differing(&installed),
            plugins::held(&installed),
        ];
        let mut found: Conditions = of_members.into_iter().flatten().collect();
        let (dns, clusters) = (found.add(dns), found.add(clusters));
        if let (Some(dns), Some(clusters)) = (&dns, &clusters) {
            let defined = dns.sites.iter().map(|it| it.code().as_str()).collect();
            found.troubles.extend(sites::undefined(clusters, &defined));
        }
        let whole_sites = found.add(whole_sites).unwrap_or_default();
        let evacuated_members = expected::silence_group(&mut found.troubles, &whole_sites);
        if let Some(clusters) = &clusters {
            expected::silence_nodes(&mut found.troubles, &whole_sites, clusters);
        }
        found.add(((), webhooks));
        let warnings = answered().flat_map(|(_, report)| report.warnings.clone());
        found.warnings.extend(warnings);
        let (sites, zones, events) = dns.map_or((None, None, None), |mut dns| {
            dns.events.drain(..dns.events.len().saturating_sub(LAST_EVENTS));
            (Some(dns.sites), Some(dns.zones), Some(dns.events))
        });
        let workers = answered().flat_map(|(member, report)| {
            let views = report.workers.iter().cloned();
            views.map(move |view| WorkerStatus { member, view })
        });
        Self {
            ok: found.troubles.iter().all(|it| it.kind.is_notice()),
            troubles: found.troubles,
            warnings: found.warnings,
            workers: workers.collect(),
            group: GroupStatus::new(own, reports),
            sites,
            zones,
            clusters,
            events,
            evacuated_members,
        }
    }

    /// How many nodes all clusters have, if they could be read.
    pub(crate) fn node_count(&self) -> Option<usize> {
        let shards = self.clusters.as_ref()?.values().flat_map(|it| &it.shards);
        Some(shards.map(|shard| shard.nodes.len()).sum())
    }

    /// Whether both the DNS sites and the clusters could be read.
    pub(crate) fn is_complete(&self) -> bool {
        self.sites.is_some() && self.clusters.is_some()
    }
}

impl GroupStatus {
    pub(crate) fn new(own: &Report, reports: &Reports) -> Self {
        Self {
            asked: own.group.id,
            leader: own.group.leader,
            term: own.group.term,
            features: own.group_features,
            members: group::members(own, reports),
        }
    }
}

/// The reports of all members that answered, including this member.
fn answered<'a>(
    own: &'a Report,
    reports: &'a Reports,
) -> impl Iterator<Item = (MemberId, &'a Report)> {
    let others = reports.iter().filter_map(|(id, report)| Some((*id, report.as_ref().ok()?)));
    others.chain([(own.group.id, own)])
}

#[cfg(test)]
mod tests {
    use portolan_consensus::WorkerFailure;
    use serde_json::json;

    use super::*;

    #[test]
    fn any_member_shows_the_workers_of_the_leader() {
        let error = WorkerFailure { reason: "no answer".into(), since_ms: 7 };
        let worker = WorkerView {
            name: "steering/zones".into(),
            since_ms: 5,
            error: Some(error),
            progress: Some("1 of 3 under way".into()),
        };
        let leader = Report { workers: vec![worker], ..Report::default() };
        let reports = Reports::from([(1, Ok(leader)), (3, Err("no answer".into()))]);
        let status = Status::new(
            &Report::default(),
            &reports,
            Default::default(),
            Default::default(),
            Default::default(),
            Default::default(),
        );
        let expected = json!([{
            "member": 1,
            "name": "steering/zones",
            "since_ms": 5,
            "error": {"reason": "no answer", "since_ms": 7},
            "progress": "1 of 3 under way",
        }]);
        assert_eq!(serde_json::to_value(&status.workers).unwrap(), expected);
    }
}
