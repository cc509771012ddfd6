//! Compares what happens to the masters of a watched cluster with what Portolan would have done. Pure: times are arguments.

use std::collections::BTreeMap;
use std::time::Duration;

use portolan_engine::{NodeAddr, NodeId, Role};
use portolan_types::mode::seconds;
use portolan_types::{Message, message};
use tokio::time::Instant;

use super::decide::watch::Successors;
use crate::model::{Cluster, Node};
use crate::probed::{ProbeResult, ProbedShard};

/// The ongoing failures of masters in a watch-only cluster, by shard id. They are tracked to report what Portolan would
/// have done.
#[derive(Default)]
pub(super) struct WhatIf(BTreeMap<u64, Failure>);

struct Failure {
    master: NodeId,
    /// The start of the first probe that the master failed.
    since: Instant,
    /// In a watch-only cluster, the replica that Portolan would have promoted. The duration is the time from the
    /// master's first failed probe to that promotion.
    successor: Option<(NodeAddr, Duration)>,
}

impl WhatIf {
    /// For a watch-only cluster, compares what happened to its masters with what Portolan would have done as its
    /// manager. Covers one round of probes, from `began` until `now`. Returns the texts of the resulting events.
    pub(super) fn compare(
        &mut self,
        cluster: &Cluster,
        seen: &[ProbeResult],
        successors: &Successors,
        (began, now): (Instant, Instant),
    ) -> Vec<Message> {
        let (mut earlier, mut texts) = (std::mem::take(&mut self.0), vec![]);
        for shard in cluster.probed(seen).filter(|_| cluster.is_watched) {
            let (Some((master, seen)), id) = (shard.master(), shard.shard.id) else {
                continue;
            };
            let serves =
                seen.as_ref().is_ok_and(|it| it.role == Role::Master && it.write_refusal.is_none());
            let is_well = serves && !successors.contains_key(&id);
            let mut failure = match earlier.remove(&id) {
                Some(failure) if is_well || failure.master != master.id => {
                    texts.extend(failure.outcome(shard, master, now));
                    continue;
                }
                Some(failure) => failure,
                // Do not report a failure for a master that has become a replica: it gave up its role in a planned
                // failover.
                None if is_well || seen.as_ref().is_ok_and(|it| it.role == Role::Slave) => continue,
                None => Failure { master: master.id.clone(), since: began, successor: None },
            };
            if let Some(addr) = successors.get(&id).filter(|_| failure.successor.is_none()) {
                failure.successor = Some((addr.clone(), now - failure.since));
                texts.push(message!(
                    "cluster-what-if-fails",
                    "{addr}, the master of shard {index}, has failed. {ours}",
                    addr = master.addr,
                    index = shard.index,
                    ours = failure.decision(master)
                ));
            }
            self.0.insert(id, failure);
        }
        texts
    }
}

impl Failure {
    /// Describes how a master's failure ended in a cluster that Portolan only watches. `master` is the shard's current
    /// master. `None` if there was no failover and Portolan would not have made one either.
    fn outcome(&self, shard: ProbedShard<'_>, master: &Node, now: Instant) -> Option<Message> {
        let (addr, index) = (&master.addr, shard.index);
        let (after, ours) = (seconds(now - self.since), self.decision(master));
        Some(match (master.id == self.master, shard.cluster.is_left_to_sentinels) {
            (true, _) if self.successor.is_none() => return None,
            (true, _) => message!(
                "cluster-what-if-returned",
                "{addr} served shard {index} again after {after} s, without a failover. {ours}"
            ),
            (false, true) => message!(
                "cluster-what-if-sentinel",
                "Sentinel promoted {addr} in shard {index} after {after} s. {ours}"
            ),
            (false, false) => message!(
                "cluster-what-if-promoted",
                "{addr} was promoted in shard {index} after {after} s. {ours}"
            ),
        })
    }

    /// A sentence that says which node Portolan would have promoted, if any, had it managed the cluster. It is meant to
    /// follow a sentence about the node `named`.
    fn decision(&self, named: &Node) -> Message {
        match self.successor.as_ref().map(|(addr, time)| (addr, seconds(*time))) {
            None => message!("cluster-what-if-waited", "Portolan would not have acted by then."),
            Some((addr, after)) if *addr == named.addr => message!(
                "cluster-what-if-same",
                "Portolan would have promoted the same node after {after} s."
            ),
            Some((addr, after)) => message!(
                "cluster-what-if-other",
                "Portolan would have promoted {addr} after {after} s."
            ),
        }
    }
}
