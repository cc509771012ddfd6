//! Checks periodically, without failing over, that each cluster's failover commands would work. Every voter runs these
//! rehearsals, because any voter may become the leader.

use std::collections::HashMap;
use std::time::Duration;

use futures_util::future::join_all;
use futures_util::stream::{self, StreamExt};
use portolan_consensus::Member;
use tokio::time::{Instant, sleep};

use crate::names::ClusterRef;
use crate::nodes::Blocker;
use crate::shards::Shards;

/// The topic on which members ask each other for the results of their failover dry runs. The request is empty, and the
/// answer lists all problems that would block a failover.
const TOPIC: &str = "shards/blockers";
/// How often a member checks which clusters are due for a failover dry run, and asks the other members for the results
/// of theirs.
const LOOK_AGAIN: Duration = Duration::from_secs(2);
/// The time between two failover dry runs of a cluster, in probe intervals, as the pair
/// `(after a clean run, after a run that found a problem)`.
const EVERY: (u32, u32) = (10, 3);
const LONGEST_INTERVAL: Duration = Duration::from_secs(60);
/// The interval between failover dry runs is at least this long times the total number of nodes, which limits the load
/// with many nodes.
const PER_NODE: Duration = Duration::from_millis(20);
/// How many clusters get a failover dry run at a time.
const AT_ONCE: usize = 16;

/// A cluster's last failover dry run.
struct Rehearsed {
    due: Instant,
    nodes: u32,
    blockers: Vec<Blocker>,
}

/// Runs failover dry runs and exchanges their results with the other members, until the future is dropped.
pub(super) async fn run(member: &Member, shards: &Shards) {
    let blockers = shards.nodes.blockers.clone();
    member.on_ask(TOPIC, move |_| {
        // The answer is plain data, so serializing it with serde_json cannot fail.
        std::future::ready(portolan_types::messages::json::answer(&blockers.own()))
    });
    tokio::join!(rehearse(member, shards), ask_others(member, shards));
}

async fn rehearse(member: &Member, shards: &Shards) {
    let mut last: HashMap<ClusterRef, Rehearsed> = HashMap::new();
    loop {
        sleep(LOOK_AGAIN).await;
        let all = match member.voters().contains(&member.id()) {
            true => shards.store.cluster_refs().await.unwrap_or_default(),
            false => vec![],
        };
        let least = PER_NODE * last.values().map(|it| it.nodes).sum();
        let mut former = std::mem::take(&mut last);
        let all = Vec::from_iter(all.into_iter().map(|it| (former.remove(&it), it)));
        for cluster_ref in former.keys() {
            shards.nodes.blockers.set_own(cluster_ref, vec![]);
            shards.nodes.rehearsals.forget(cluster_ref);
        }
        let leads = member.leadership().borrow().leader == Some(member.id());
        let mut rehearsed = stream::iter(all)
            .map(|(before, cluster_ref)| {
                Box::pin(rehearse_if_due(shards, cluster_ref, before, least, leads))
            })
            .buffer_unordered(AT_ONCE);
        while let Some(next) = rehearsed.next().await {
            last.extend(next);
        }
    }
}

async fn rehearse_if_due(
    shards: &Shards,
    cluster_ref: ClusterRef,
    before: Option<Rehearsed>,
    least: Duration,
    leads: bool,
) -> Option<(ClusterRef, Rehearsed)> {
    let earlier = match before {
        Some(before) if Instant::now() < before.due => return Some((cluster_ref, before)),
        before => before.map(|it| it.blockers).unwrap_or_default(),
    };
    let cluster = shards.store.here(&cluster_ref).await.ok()??.document;
    // Only the leader's dry run compares the replicas with their masters. The result is needed only to predict
    // failovers after the loss of a site, which the leader does.
    let compares = leads && cluster.has_sites();
    let rehearsal = shards.nodes.rehearse(&cluster_ref, &cluster, compares).await;
    let blockers = rehearsal.blockers.clone();
    let lasting = blockers.iter().filter(|it| !it.is_silence || earlier.contains(it));
    shards.nodes.blockers.set_own(&cluster_ref, lasting.cloned().collect());
    let probes = shards.nodes.options.with(&cluster.settings).probe_interval();
    let interval = match blockers.is_empty() {
        true => (probes * EVERY.0).min(LONGEST_INTERVAL).max(least),
        false => (probes * EVERY.1).min(LONGEST_INTERVAL),
    };
    let rehearsed = Rehearsed {
        due: Instant::now() + interval,
        nodes: cluster.nodes().count().try_into().unwrap_or_default(),
        blockers,
    };
    Some((cluster_ref, rehearsed))
}

/// Fetches the results of the other members' failover dry runs periodically, so that a status request need not wait for
/// them.
async fn ask_others(member: &Member, shards: &Shards) {
    loop {
        sleep(LOOK_AGAIN).await;
        let has_clusters = shards.store.cluster_refs().await.is_ok_and(|it| !it.is_empty());
        let others = member.voters().into_iter().filter(|id| has_clusters && *id != member.id());
        let answers = others.map(|id| async move {
            let answer = member.ask(id, TOPIC, vec![], LOOK_AGAIN).await.ok()?;
            Some((id, serde_json::from_slice(&answer).ok()?))
        });
        shards.nodes.blockers.set_others(join_all(answers).await.into_iter().flatten().collect());
    }
}
