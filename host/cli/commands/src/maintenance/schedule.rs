//! Decides, without I/O, whether a rolling restart may take a node out of service, and which node is next.

use portolan_engine::{NodeAddr, Role};
use portolan_shards::{ClusterView, NodeStatus, NodeView, ShardView};

pub(crate) fn nodes(cluster: &ClusterView) -> impl Iterator<Item = &NodeView> {
    cluster.shards.iter().flat_map(|shard| &shard.nodes)
}

/// The nodes that still have to be restarted, replicas first. With that order each shard fails over only once, to a
/// node that has already been restarted.
pub(crate) fn pending<'a>(cluster: &'a ClusterView, done: &[NodeAddr]) -> Vec<&'a NodeView> {
    let mut pending = Vec::from_iter(nodes(cluster).filter(|it| !done.contains(&it.addr)));
    pending.sort_by_key(|node| node.role == Role::Master);
    pending
}

/// The masters of `before` that have to take over again, so that each host and site has as many masters as it had. Each
/// comes with the index of its shard.
pub(crate) fn displaced<'a>(
    before: &ClusterView,
    now: &'a ClusterView,
) -> Vec<(usize, &'a NodeView)> {
    let place = |it: &NodeView| (it.site.clone(), it.addr.host().to_owned());
    let places = |cluster| {
        let mut places =
            Vec::from_iter(nodes(cluster).filter(|it| it.role == Role::Master).map(place));
        places.sort();
        places
    };
    if places(before) == places(now) {
        return vec![];
    }
    let was_master =
        |node: &&NodeView| nodes(before).any(|it| it.addr == node.addr && it.role == Role::Master);
    let shards = now.shards.iter().enumerate().filter_map(|(index, shard)| {
        let former = shard
            .nodes
            .iter()
            .find(was_master)
            .filter(|it| !it.drained && it.priority != Some(0))?;
        let master = shard.nodes.iter().find(|it| it.role == Role::Master)?;
        (place(master) != place(former)).then_some((index, former))
    });
    shards.collect()
}

/// The id of the node's server process, which changes with each restart. None if the node does not answer.
pub(crate) fn process(node: &NodeView) -> Option<&str> {
    match node.status.as_ref()? {
        NodeStatus::Up(report) | NodeStatus::Behind(report) => report.process.as_deref(),
        _ => None,
    }
}

/// Why the rolling restart must wait before it restarts a node. `None` if it may go on. A drained replica does not
/// block it if the replica is in `skipped` or is `current`. The rolling restart has drained `current` itself.
pub(crate) fn obstacle(
    cluster: &ClusterView,
    skipped: &[NodeAddr],
    current: Option<&NodeAddr>,
) -> Option<String> {
    let of_node = |node: &NodeView| {
        let is_current = Some(&node.addr) == current;
        let why = match node.drained {
            true if node.role == Role::Master => "is drained, but is a master".to_owned(),
            true if skipped.contains(&node.addr) => return None,
            true if !is_current => "is drained: resume it, or leave it out with --skip".to_owned(),
            false if is_current => "was resumed by somebody else".to_owned(),
            _ => fault(node)?,
        };
        Some(format!("node {} {why}", node.addr))
    };
    let of_shard = |(index, shard)| Some(format!("shard {index} {}", shard_fault(shard)?));
    let mut shards = cluster.shards.iter().enumerate();
    nodes(cluster).find_map(of_node).or_else(|| shards.find_map(of_shard))
}

/// What is wrong with a node, as a phrase such as `is behind its master`. None if the node is healthy.
pub(crate) fn fault(node: &NodeView) -> Option<String> {
    Some(match &node.status {
        None => "has no status".to_owned(),
        Some(NodeStatus::Down { reason }) => format!("is down: {reason}"),
        Some(NodeStatus::Refusing { reason }) => format!("is refusing: {reason}"),
        Some(NodeStatus::Loading) => "is loading its data".to_owned(),
        Some(NodeStatus::Behind(_)) => "is behind its master".to_owned(),
        Some(NodeStatus::Up(it)) if it.role != node.role => "has not taken its role".to_owned(),
        Some(NodeStatus::Up(_)) if node.needs_resync => "needs a resync".to_owned(),
        Some(NodeStatus::Up(_)) => return None,
    })
}

fn shard_fault(shard: &ShardView) -> Option<String> {
    if let Some(why) = &shard.unwritable {
        return Some(format!("takes no writes: {why}"));
    }
    if shard.loss.is_some() {
        return Some("has lost writes, and nobody has accepted that".to_owned());
    }
    let slots = shard.leaving()?;
    Some(format!("is migrating the slots {slots}"))
}

/// Returns a message about a master that cannot be failed over before it is restarted, because its shard has no replica
/// that can be promoted. `None` if the cluster has no such master.
pub(crate) fn lone_master(cluster: &ClusterView, skipped: &[NodeAddr]) -> Option<String> {
    let is_promotable =
        |it: &NodeView| it.role == Role::Slave && !it.drained && it.priority != Some(0);
    cluster.shards.iter().enumerate().find_map(|(index, shard)| {
        let master = &shard.nodes.iter().find(|it| it.role == Role::Master)?.addr;
        let is_alone = !shard.nodes.iter().any(is_promotable) && !skipped.contains(master);
        is_alone.then(|| format!(
            "shard {index} has no replica that can be promoted: add one, or leave its master out with --skip {master}"
        ))
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::maintenance::samples::{cluster, node};

    fn at(ports: &[u16]) -> Vec<NodeAddr> {
        ports.iter().map(|it| node(*it, "slave").addr).collect()
    }

    #[test]
    fn all_replicas_come_before_the_first_master() {
        let cluster = cluster();
        let order =
            |done| Vec::from_iter(pending(&cluster, &at(done)).iter().map(|it| it.addr.port()));
        assert_eq!(order(&[]), [2, 4, 1, 3]);
        assert_eq!(order(&[2, 1]), [4, 3]);
    }

    #[test]
    fn a_former_master_takes_over_again_only_if_the_hosts_have_other_numbers_of_masters() {
        let after_roll = |hosts: [&str; 4]| {
            let mut before = cluster();
            for (node, host) in before.shards.iter_mut().flat_map(|it| &mut it.nodes).zip(hosts) {
                node.addr = format!("{host}:{}", node.addr.port()).parse().unwrap();
            }
            let mut now = before.clone();
            for shard in &mut now.shards {
                (shard.nodes[0].role, shard.nodes[1].role) = (Role::Slave, Role::Master);
            }
            Vec::from_iter(displaced(&before, &now).into_iter().map(|(_, it)| it.addr.port()))
        };
        assert_eq!(after_roll(["a", "b", "b", "a"]), [0; 0]);
        assert_eq!(after_roll(["a", "c", "b", "c"]), [1, 3]);
        assert_eq!(after_roll(["a", "a", "b", "a"]), [3]);
    }

    #[test]
    fn a_replica_that_could_not_take_over_is_an_obstacle() {
        let after = |change: fn(&mut NodeView), skipped: &[u16]| {
            let mut cluster = cluster();
            change(&mut cluster.shards[1].nodes[1]);
            let skipped = at(skipped);
            let why = obstacle(&cluster, &skipped, None).or(lone_master(&cluster, &skipped));
            why.unwrap_or_default()
        };
        assert_eq!(after(|_| (), &[]), "");
        let loading = after(|it| it.status = Some(NodeStatus::Loading), &[4]);
        assert_eq!(loading, "node h:4 is loading its data");
        assert_eq!(after(|it| it.needs_resync = true, &[]), "node h:4 needs a resync");
        assert!(after(|it| it.priority = Some(0), &[]).ends_with("--skip h:3"));
        assert_eq!(after(|it| it.priority = Some(0), &[3]), "");
        assert!(after(|it| it.drained = true, &[]).starts_with("node h:4 is drained"));
        assert!(after(|it| it.drained = true, &[4]).starts_with("shard 1 has no replica"));
        assert_eq!(after(|it| (it.drained, it.status) = (true, None), &[3, 4]), "");
    }

    #[test]
    fn only_a_drained_replica_is_restarted() {
        let with = |index: usize, drained| {
            let mut cluster = cluster();
            cluster.shards[0].nodes[index].drained = drained;
            obstacle(&cluster, &[], Some(&cluster.shards[0].nodes[index].addr))
        };
        assert_eq!(with(1, true), None);
        assert!(with(1, false).is_some() && with(0, true).is_some());
    }
}
