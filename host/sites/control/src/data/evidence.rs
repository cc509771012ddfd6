//! Lists the conditions that moving a master depends on, and runs the tests that check them.

use std::collections::BTreeMap;
use std::sync::Arc;

use futures_util::future::join_all;
use portolan_shards::{
    Cluster, ClusterRef, DiskRoom, Link, Node, Rehearsal, Severity, ShardOutlook, Shards,
};
use portolan_site_model::{
    Dependency, DependencyKind, Effort, Evidence, Finding, Grounds, Need, Proof, Scenario,
    SiteChange, Trial,
};
use portolan_types::{Joined as _, Message, message};

use crate::data::clusters::{SitedClusters, shard_name};

/// The most disks that one request may test.
const DISKS_AT_ONCE: usize = 64;

/// Adds to `evidence` the conditions that must hold for a cluster's shards to get through the `scenario`. That is a
/// site's loss, evacuation or return to service.
pub(crate) fn add(
    evidence: &mut Evidence,
    (cluster_ref, cluster): (&ClusterRef, &Cluster),
    scenario: &Scenario,
    outlooks: &[ShardOutlook],
    effort: Effort,
) {
    let (name, change) = (cluster_ref.to_string(), scenario.change);
    let is_needed = |node: &&Node| {
        node.outage.is_none()
            && !node.is_drained
            && (change != SiteChange::Loss || !node.is_at(&scenario.site))
    };
    let commands = |subject: Message, nodes: Vec<&Node>| Need {
        kind: DependencyKind::Commands,
        subject,
        claim: message!(
            "site-nodes-take-commands-failover-new",
            "its nodes take the commands of a failover on new connections"
        ),
        trial: Trial::Commands {
            cluster: name.clone(),
            nodes: nodes.iter().map(|it| it.addr.to_string()).collect(),
            is_automatic: change == SiteChange::Loss,
        },
    };
    let moves =
        Vec::from_iter(outlooks.iter().filter_map(|it| Some((it, &it.successor.as_ref()?.node))));
    for (outlook, successor) in &moves {
        let (subject, addr) = (shard_name(&name, outlook.index), &successor.addr);
        if outlook.obstacle.is_none() {
            let message = message!("site-would-take-over", "{addr} would take over");
            evidence.decided.push(Dependency::new(
                DependencyKind::Failover,
                &subject,
                Proof::Proven,
                message,
            ));
        }
        let shard = &cluster.shards[outlook.index];
        let others = shard.nodes.iter().filter(|it| it.id != successor.id).filter(is_needed);
        let nodes = Vec::from_iter([*successor].into_iter().chain(others));
        // The replica to be promoted must have a live replication link. Skip this requirement when a site returns to
        // service. The return itself waits until the site's former master has caught up.
        if change != SiteChange::Return {
            evidence.needs.push(Need {
                kind: DependencyKind::Replication,
                subject: subject.clone(),
                claim: message!(
                    "site-data-master-live-link",
                    "{addr} has the data of its master, and a live link"
                ),
                trial: Trial::Link { cluster: name.clone(), node: addr.to_string() },
            });
        }
        // If a site is lost, check every replica that may be promoted, because whichever has the most data becomes the
        // master.
        let could_succeed =
            |it: &&&Node| it.id == successor.id || change == SiteChange::Loss && !it.is_barred();
        evidence.needs.extend(nodes.iter().filter(could_succeed).map(|node| Need {
            kind: DependencyKind::Equality,
            subject: subject.clone(),
            claim: message!(
                "site-settings-users-modules-release-room",
                "{addr} has the settings, users, modules, release and room of its master",
                addr = node.addr
            ),
            trial: Trial::Equality {
                cluster: name.clone(),
                node: node.addr.to_string(),
                is_returning: change == SiteChange::Return,
            },
        }));
        if effort > Effort::Routine {
            evidence.needs.extend(nodes.iter().filter(could_succeed).map(|node| Need {
                kind: DependencyKind::Failover,
                subject: subject.clone(),
                claim: message!(
                    "site-disk-has-room",
                    "the disk of {addr} has room",
                    addr = node.addr
                ),
                trial: Trial::Disk { cluster: name.clone(), node: node.addr.to_string() },
            }));
        }
        evidence.needs.push(commands(subject, nodes));
    }
    // Kvrocks has no gossip, so also test that the nodes of the other shards accept topology updates. Without an
    // update, they keep redirecting clients to the old master.
    if cluster.mode.is_sharded() && !cluster.uses_gossip() && !moves.is_empty() {
        let is_rehearsed = |index: usize| cluster.shards[index].nodes.len() > 1;
        let bystanders = cluster.nodes().filter(|(index, _)| {
            is_rehearsed(*index) && moves.iter().all(|it| it.0.index != *index)
        });
        let nodes = Vec::from_iter(bystanders.map(|it| it.1).filter(is_needed));
        evidence
            .needs
            .extend((!nodes.is_empty()).then(|| commands(Message::verbatim(name.clone()), nodes)));
    }
}

/// Runs, from this member, the live tests of database nodes that check whether a site could fail over. Returns the
/// results in the order of the tests.
pub(crate) async fn try_out(
    shards: &Shards,
    clusters: &SitedClusters,
    trials: &[&Trial],
    effort: Effort,
) -> Vec<Finding> {
    let mut named = BTreeMap::new();
    for name in trials.iter().filter_map(|it| it.cluster()) {
        let find = || clusters.readable.get_key_value(&name.parse().ok()?);
        named.entry(name).or_insert_with(find);
    }
    let named = Vec::from_iter(named.into_iter().filter_map(|(name, it)| Some((name, it?))));
    let asked = Vec::from_iter(
        named.iter().map(|(_, (cluster_ref, cluster))| (*cluster_ref, Arc::as_ref(cluster))),
    );
    let compares = trials.iter().any(|it| it.is_for_leader());
    let rehearsals = shards.inventory.rehearsals(&asked, effort > Effort::Routine, compares).await;
    let finding = |trial: &Trial| {
        let index = named.binary_search_by_key(&trial.cluster()?, |it| it.0).ok()?;
        let rehearsal = rehearsals[index].as_deref()?;
        let found = judge(shards, asked[index].1, rehearsal, trial)?;
        Some(found.aged(rehearsal.age().as_millis().try_into().ok()?))
    };
    let untried = || {
        Finding::untried(message!(
            "site-nodes-not-answered-trial-lately",
            "its nodes have not answered a trial lately: ask again"
        ))
    };
    let mut findings = Vec::from_iter(trials.iter().map(|it| finding(it).unwrap_or_else(untried)));
    let disks = trials.iter().zip(&mut findings).filter_map(|(trial, finding)| {
        let Trial::Disk { cluster, node } = trial else { return None };
        let cluster = asked[named.binary_search_by_key(&cluster.as_str(), |it| it.0).ok()?].1;
        Some((trial.cluster()?, cluster, cluster.find_node(node).ok()?.1, finding))
    });
    let tried = Vec::from_iter(disks.enumerate().map(
        |(index, (name, cluster, node, finding))| async move {
            // Test the nodes' disks only in a full check of a site. The web console runs a lighter check again and
            // again, which must not test the disks each time.
            let room = if index < DISKS_AT_ONCE && effort == Effort::Full {
                shards.inventory.try_disk(cluster, node).await
            } else {
                DiskRoom::Unknown
            };
            *finding = of_disk(name, node, room);
        },
    ));
    join_all(tried).await;
    findings
}

fn of_disk(cluster: &str, node: &Node, room: DiskRoom) -> Finding {
    let addr = &node.addr;
    match room {
        DiskRoom::Enough => Finding::proven(),
        DiskRoom::Unneeded => Finding {
            rests_on: Some(Grounds::Read),
            ..Finding::new(
                Proof::Proven,
                message!("site-disk-unneeded", "{addr} writes no data to its disk"),
            )
        },
        DiskRoom::Lacking => Finding::new(
            Proof::Failed,
            message!(
                "site-disk-full",
                "the disk of {addr} is full or cannot be written, so as a master it could not store writes"
            ),
        ),
        DiskRoom::Unknown => Finding::unknowable(message!(
            "site-disk-unknown",
            "how much room the disks of the replicas of {cluster} have left"
        )),
    }
}

/// Looks up the result of one check (`trial`) in the report of a failover dry run. `None` if the dry run did not cover
/// that check.
fn judge(
    shards: &Shards,
    cluster: &Cluster,
    rehearsal: &Rehearsal,
    trial: &Trial,
) -> Option<Finding> {
    let node = |addr: &str| cluster.find_node(addr).ok().map(|it| it.1);
    let about = |addr: &str, state, text: &str| Finding::new(state, message!("{addr} {text}"));
    Some(match trial {
        Trial::Commands { is_automatic: true, .. } if !shards.inventory.fails_over(cluster) => {
            Finding::new(
                Proof::Failed,
                message!(
                    "site-automatic-failover-switched-off-member",
                    "automatic failover is switched off in a member's options"
                ),
            )
        }
        Trial::Commands { nodes, .. } => {
            let outcomes =
                nodes.iter().map(|addr| Some((addr, rehearsal.outcome_at(&node(addr)?.id)?)));
            let outcomes = Vec::from_iter(outcomes);
            match outcomes.iter().flatten().find_map(|(addr, it)| Some((addr, it.err()?))) {
                Some((addr, text)) => about(addr, Proof::Failed, text),
                None if outcomes.contains(&None) => return None,
                None => Finding::proven(),
            }
        }
        Trial::Link { node: addr, .. } => match &rehearsal.comparison_of(&node(addr)?.id)?.link {
            Link::Live => Finding::proven(),
            Link::Slow(text) => about(addr, Proof::Unproven, text),
            Link::Broken(text) => about(addr, Proof::Failed, text),
        },
        Trial::Equality { cluster: name, node: addr, is_returning } => {
            let comparison = rehearsal.comparison_of(&node(addr)?.id)?;
            let all = Vec::from_iter(comparison.unaccepted(cluster));
            let Some(worst) = all.first() else {
                let accepted =
                    Vec::from_iter(comparison.differences.iter().map(|it| it.text.clone()));
                return Some(match accepted.is_empty() {
                    true => Finding::proven(),
                    false => Finding::accepted(message!(
                        "site-difference-accepted",
                        "{addr} {differences}; you have accepted that",
                        differences = accepted.joined("; ")
                    )),
                });
            };
            if worst.severity == Severity::NoRoom {
                return Some(about(addr, Proof::Failed, &worst.text));
            }
            let accepted = cluster.settings.accepted_differences.iter();
            let names =
                Vec::from_iter(accepted.chain(all.iter().map(|it| &it.name)).map(String::as_str))
                    .join(",");
            let (difference, differs) = (
                Vec::from_iter(all.iter().map(|it| it.text.clone())).joined("; "),
                worst.severity == Severity::Differs,
            );
            let reason = message!(
                "site-if-no-harm-accept-portolan",
                "{addr} {difference}; if that does no harm, accept it with `portolan cluster set {name} --accept-differences {names}`"
            );
            Finding::new(
                if differs && !is_returning { Proof::Failed } else { Proof::Unproven },
                reason,
            )
        }
        _ => return None,
    })
}
