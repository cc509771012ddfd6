//! Repairs nodes whose topology differs from the stored one.

use std::collections::HashSet;
use std::sync::Arc;

use portolan_consensus::documents::Stored;
use portolan_engine::{EngineKind, Member, NodeId, Pushed, Standing, Topology};
use tokio::task::JoinSet;

use super::data::was_replaced;
use super::health::{Health, Seen};
use crate::error::ShardsError;
use crate::events::EventKind;
use crate::model::{Cluster, Node};
use crate::names::Place;
use crate::shards::Shards;

/// After this many rounds of probes, the full topology of nodes at the right version is compared too.
const COMPARE_EVERY: u64 = 10;

/// What has to be done for a node.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Need {
    /// The node is behind: push the topology.
    Push,
    /// The version is right: compare the content.
    Compare,
    /// The node is ahead, because it got a topology from outside Portolan: report that.
    Explain,
    Nothing,
}

/// The result of repairing a node.
#[derive(Debug)]
enum Told {
    /// The node has the right topology. The text says what it had before; none if there was nothing to do.
    Mended(Option<String>),
    /// The node has other content at the stored version. Nodes ignore a version that they already have, so
    /// the same topology is sent again with the next version. Forcing the current version could undo a
    /// failover: by the time it arrives, the node may have a newer version and writes of its own.
    Differs(String),
    Conflict(String),
}

/// Nodes under repair. Each has its own task, so a slow node does not delay the others.
#[derive(Default)]
pub(super) struct Mending {
    busy: HashSet<NodeId>,
    tasks: JoinSet<(NodeId, u64, Told)>,
    /// A version and the nodes that got it. They become one event as soon as no repair is running.
    given: (u64, Vec<String>),
    /// The last version that has its event.
    told: u64,
}

impl Mending {
    fn gave(&mut self, version: u64, to: String, health: &mut Health) {
        if self.given.0 != version {
            self.tell(health);
            self.given.0 = version;
        }
        self.given.1.push(to);
    }

    fn tell(&mut self, health: &mut Health) {
        let (version, nodes) = (self.given.0, std::mem::take(&mut self.given.1));
        if !nodes.is_empty() && version != self.told {
            self.told = version;
            let text = format!("version {version} was given to {}", nodes.join(", "));
            health.tell(EventKind::TopologyPushed, text);
        }
    }
}

impl Shards {
    /// Collects the results of finished repairs, and starts new ones.
    ///
    /// # Errors
    /// If a new version for a node with other content could not be stored. The next round tries again.
    pub(super) async fn heal(
        self: &Arc<Self>,
        place: &Place,
        stored: &Stored<Cluster>,
        seen: &[Seen],
        health: &mut Health,
        mending: &mut Mending,
    ) -> Result<(), ShardsError> {
        let cluster = &stored.document;
        let mut different = vec![];
        while let Some(done) = mending.tasks.try_join_next() {
            // A task that panicked returns no id, so its node stays busy until the next leader.
            let Ok((id, version, told)) = done else {
                continue;
            };
            mending.busy.remove(&id);
            match told {
                Told::Mended(text) => {
                    health.told(&id, version);
                    if let Some(was) = text {
                        mending.gave(version, was, health);
                    }
                }
                // A result for an old version no longer matters.
                _ if version != cluster.version => {}
                Told::Differs(was) => different.push(was),
                Told::Conflict(text) => health.tell_once(EventKind::Conflict, text),
            }
        }
        if mending.busy.is_empty() {
            mending.tell(health);
        }
        if !different.is_empty() {
            let mut again = cluster.clone();
            again.say_again();
            let text = format!(
                "{} with other content; the same topology follows as version {}",
                different.join(", "),
                again.version
            );
            let different = [(EventKind::TopologyPushed, text)];
            return self.amend(place, stored, again, &different).await.map(drop);
        }
        // Not in the same round for all clusters.
        let compare = (health.rounds + stored.created.0).is_multiple_of(COMPARE_EVERY);
        let needy: Vec<_> = cluster
            .nodes()
            .zip(seen)
            .filter_map(|((_, node), seen)| {
                let was_told = health.was_told(&node.id, cluster.version);
                let need = need(cluster, node, seen, compare, was_told);
                let probe = seen.as_ref().ok()?;
                (need != Need::Nothing).then(|| (node.clone(), need, probe.standing))
            })
            .filter(|(node, ..)| !mending.busy.contains(&node.id))
            .collect();
        if needy.is_empty() {
            return Ok(());
        }
        let topology = Arc::new(self.topology(place, cluster).await);
        for (node, need, standing) in needy {
            mending.busy.insert(node.id.clone());
            let (shards, place) = (self.clone(), place.clone());
            let (topology, kind) = (topology.clone(), cluster.engine);
            mending.tasks.spawn(async move {
                let mend = shards.mend(&place, kind, &node, need, standing, &topology);
                let told = mend.await;
                (node.id, topology.version, told)
            });
        }
        Ok(())
    }

    async fn mend(
        &self,
        place: &Place,
        kind: EngineKind,
        node: &Node,
        need: Need,
        standing: Standing,
        topology: &Topology,
    ) -> Told {
        let engine = self.engines.of(kind);
        let access = match self.secrets.access(node) {
            Ok(access) => access,
            Err(error) => return Told::Conflict(format!("{}: {error}", node.addr)),
        };
        let was = match standing {
            Standing::At(version) => format!("at version {version}"),
            Standing::Outside => "in no cluster".into(),
            Standing::Gossip => "not as it should be".into(),
        };
        match need {
            Need::Nothing => return Told::Mended(None),
            Need::Explain => {
                return Told::Conflict(format!(
                    "{} is {was}, ahead of the version {} here: its topology came from elsewhere; adopt \
                     that with POST …/sync?adopt=true, or overwrite it with POST …/sync?force=true",
                    node.addr, topology.version
                ));
            }
            Need::Push => {}
            Need::Compare => {
                return match engine.topology(&access).await {
                    Ok(Some(theirs)) if differs(&theirs, topology) => {
                        Told::Differs(format!("{} is {was}", node.addr))
                    }
                    Ok(Some(_)) => match engine.probe(&access).await {
                        // The node has stored the version without changing its role. A push of its id and
                        // topology makes it try again.
                        Ok(probe) if probe.role != node.role => {
                            match self.tell(place, kind, node, topology, false).await {
                                Ok(_) => {
                                    Told::Mended(Some(format!("{} (in another role)", node.addr)))
                                }
                                Err(error) => Told::Conflict(refused(node, &was, topology, error)),
                            }
                        }
                        _ => Told::Mended(None),
                    },
                    // The next round tries again.
                    Ok(None) | Err(_) => Told::Mended(None),
                };
            }
        }
        match self.tell(place, kind, node, topology, false).await {
            Ok(Pushed::Unchanged) => Told::Mended(None),
            Ok(_) => Told::Mended(Some(format!("{} ({was})", node.addr))),
            Err(error) => Told::Conflict(refused(node, &was, topology, error)),
        }
    }
}

fn refused(node: &Node, was: &str, topology: &Topology, error: ShardsError) -> String {
    let reason = match error {
        ShardsError::Node { error, .. } => error.to_string(),
        error => error.to_string(),
    };
    format!(
        "{} is {was} and does not take version {}: {reason}",
        node.addr, topology.version
    )
}

fn need(cluster: &Cluster, node: &Node, seen: &Seen, compare: bool, was_told: bool) -> Need {
    let Ok(probe) = seen else {
        return Need::Nothing;
    };
    if was_replaced(node, probe) {
        // This must be in the store first: once the node follows its master, nothing shows it any more.
        return Need::Nothing;
    }
    // The probe says that the node is not what it should be, or is just changing.
    let is_odd = probe.id.as_ref() != Some(&node.id) || probe.role != node.role;
    match probe.standing {
        Standing::Outside => Need::Push,
        Standing::At(version) if version < cluster.version => Need::Push,
        Standing::At(version) if version > cluster.version => Need::Explain,
        Standing::At(_) if compare || is_odd => Need::Compare,
        Standing::Gossip if compare || is_odd || !was_told => Need::Push,
        Standing::At(_) | Standing::Gossip => Need::Nothing,
    }
}

/// Whether two topologies of the same version differ, in whatever order their nodes are. If the version
/// differs, the node got another topology meanwhile, and the next probe shows it.
fn differs(theirs: &Topology, ours: &Topology) -> bool {
    fn sorted(topology: &Topology) -> Vec<&Member> {
        let mut members = Vec::from_iter(&topology.members);
        members.sort_unstable_by_key(|member| &member.id);
        members
    }
    theirs.version == ours.version && sorted(theirs) != sorted(ours)
}

#[cfg(test)]
mod tests {
    use portolan_engine::{NodeError, Probe, Role, SlotSet};

    use super::*;
    use crate::model::samples::cluster;

    #[test]
    fn who_is_behind_is_pushed_and_who_is_ahead_is_not() {
        let mut cluster = cluster(1, 1);
        cluster.version = 7;
        let node = cluster.shards[0].nodes[0].clone();
        let probe = |standing, role| {
            let id = Some(node.id.clone());
            Ok(Probe {
                id,
                standing,
                role,
                is_linked: role == Role::Slave,
                last_contact_s: None,
                sequence: 0,
            })
        };
        let need_of = |seen: &Seen| need(&cluster, &node, seen, false, true);
        let at = |version, role| probe(Standing::At(version), role);
        assert_eq!(need_of(&probe(Standing::Outside, Role::Master)), Need::Push);
        assert_eq!(need_of(&at(6, Role::Master)), Need::Push);
        assert_eq!(need_of(&at(8, Role::Master)), Need::Explain);
        assert_eq!(need_of(&at(7, Role::Master)), Need::Nothing);
        assert_eq!(need_of(&at(7, Role::Slave)), Need::Compare);
        assert_eq!(need_of(&Err(NodeError::Loading)), Need::Nothing);
        assert_eq!(
            need(&cluster, &node, &at(7, Role::Master), true, true),
            Need::Compare
        );

        let gossip = probe(Standing::Gossip, Role::Master);
        assert_eq!(need_of(&gossip), Need::Nothing);
        assert_eq!(
            need(&cluster, &node, &gossip, false, false),
            Need::Push,
            "it was not told this version"
        );
        assert_eq!(need(&cluster, &node, &gossip, true, true), Need::Push);
        assert_eq!(need_of(&probe(Standing::Gossip, Role::Slave)), Need::Push);
    }

    #[test]
    fn a_node_that_has_heard_of_a_newer_version_does_not_differ_from_an_older_one() {
        let id = |digit: &str| digit.repeat(40).parse::<NodeId>().unwrap();
        let member = |digit: &str, role| Member {
            id: id(digit),
            addr: "10.0.0.1:6666".parse().unwrap(),
            role,
            master: None,
            slots: SlotSet::default(),
        };
        let topology = |version, roles: [Role; 2]| Topology {
            version,
            members: vec![member("a", roles[0]), member("b", roles[1])],
            removed: vec![],
            in_motion: SlotSet::default(),
            appointed: vec![],
            pasts: vec![],
        };
        let ours = topology(7, [Role::Master, Role::Slave]);
        let mut turned = ours.clone();
        turned.members.reverse();
        assert!(!differs(&turned, &ours), "order says nothing");
        let swapped = [Role::Slave, Role::Master];
        assert!(differs(&topology(7, swapped), &ours));
        assert!(!differs(&topology(8, swapped), &ours), "a failover since");
    }
}
