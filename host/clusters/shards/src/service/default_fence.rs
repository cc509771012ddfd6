//! Decides whether the master of a new replica set needs a replica to take writes.
//!
//! That limits what a master loses when it is cut off. But only a leader can lift the requirement, so it must not be possible for
//! one failure to take all replicas and the group's quorum.

use portolan_consensus::is_loopback;
use portolan_engine::{EngineKind, NodeAddr};
use portolan_types::{Message, message};

use super::Provisioner;
use crate::model::{Cluster, Node};
use crate::names::ClusterRef;
use crate::nodes::subscribed_sentinels;

impl Provisioner {
    /// Turns the fence on for a cluster that is about to be stored, if it suits. An operator's own `min-replicas-to-write` stays,
    /// and so does the behaviour of a set that Sentinels watch. A node that does not answer may have either.
    pub(super) async fn choose_fence(&self, cluster: &mut Cluster) {
        let voters = self.store.group.voter_addresses();
        let voters = Vec::from_iter(voters.iter().filter_map(|it| it.parse().ok()));
        if cluster.engine == EngineKind::Redis
            && !cluster.mode.is_sharded()
            && can_always_be_lifted(&cluster.shards[0].nodes, &voters)
        {
            let seen = self.nodes.probe_all(cluster).await;
            let settings = self.nodes.known_failover_settings(cluster, &seen).await;
            cluster.is_fenced_by_default =
                settings.iter().all(|it| it.is_some_and(|it| it.min_replicas == 0))
                    && subscribed_sentinels(&seen).is_none_or(|it| it == 0);
        }
    }
}

/// What an operator should know about a fence that nobody has asked for.
pub(super) fn advice(cluster_ref: &ClusterRef, cluster: &Cluster) -> Option<Message> {
    (cluster.wanted_replicas().is_some() && cluster.settings.min_replicas_to_write.is_none()).then(|| {
        message!(
            "cluster-fenced-by-default",
            "A master that is cut off from its replicas stops taking writes after about three seconds. \
             `portolan cluster set NS/NAME --min-replicas-to-write 0` declines that."
        )
        .filled(&[("NS/NAME", cluster_ref)])
    })
}

/// Whether, whichever node is the master, no host or site can take its replicas together with the quorum.
fn can_always_be_lifted(nodes: &[Node], voters: &[NodeAddr]) -> bool {
    // A voter on loopback may be on any node's machine.
    let has_quorum_without = |host: &str| {
        2 * voters.iter().filter(|it| it.host() != host && !is_loopback(it.as_str())).count()
            > voters.len()
    };
    let is_safe = |master: &Node| {
        let mut replicas = nodes.iter().filter(|it| it.id != master.id);
        let Some(first) = replicas.next() else { return false };
        let share_host = replicas.clone().all(|it| it.addr.host() == first.addr.host());
        // The sites of the voters are not known here.
        let share_other_site = first
            .site()
            .is_some_and(|site| !master.is_at(site) && replicas.all(|it| it.is_at(site)));
        !share_other_site && (!share_host || has_quorum_without(first.addr.host()))
    };
    !voters.is_empty() && nodes.iter().all(is_safe)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::model::samples::cluster;

    /// Each digit is the host of a node or of a voter, and 0 is loopback. Each letter is a node's site.
    fn suits(hosts: &str, sites: &str, voters: &str) -> bool {
        let addr = |host| {
            format!("{}:1", if host == '0' { "127.0.0.1".into() } else { format!("10.0.0.{host}") })
                .parse()
                .unwrap()
        };
        let mut nodes = cluster(1, hosts.len()).shards.remove(0).nodes;
        nodes.iter_mut().zip(hosts.chars()).for_each(|(node, host)| node.addr = addr(host));
        nodes
            .iter_mut()
            .zip(sites.chars())
            .for_each(|(node, site)| node.placement.site = Some(site.into()));
        can_always_be_lifted(&nodes, &Vec::from_iter(voters.chars().map(addr)))
    }

    #[test]
    fn no_single_failure_may_take_the_replicas_and_the_quorum() {
        assert!(suits("123", "", "1"), "two replicas on two hosts");
        assert!(suits("12", "", "123") && suits("12", "", "3"));
        assert!(!suits("12", "", "2"));
        assert!(!suits("12", "", "1"), "after a failover");
        assert!(!suits("12", "", "0") && !suits("000", "", "000"));
        assert!(!suits("122", "", "223"));
        assert!(!suits("1", "", "234"), "no replica");
        assert!(suits("123", "aaa", "456") && suits("123", "abc", "456"));
        assert!(!suits("123", "abb", "456"));
    }
}
