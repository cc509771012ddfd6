//! Finds out whether the Sentinels that watch a replica set could replace its master, and which node they name as the
//! master.

use std::collections::BTreeSet;

use futures_util::future::join_all;
use portolan_engine::{Hello, NodeAccess, NodeAddr, NodeId, listen_to_sentinels, votes_needed};

use super::Nodes;
use super::identity::node_at;
use crate::model::Cluster;
use crate::probed::ProbeResult;
use crate::sealed::SENTINEL_CONTEXT;

/// How many Redis Sentinels must agree to a failover, if none reports its own quorum. This is a majority of the usual
/// three. So one leftover Sentinel does not count as controlling the replica set.
const USUAL_VOTES: u32 = 2;
/// The most Sentinels that a survey asks, of those that announce themselves.
const ASKED: usize = 5;

/// What the Sentinels of a replica set have announced and answered.
#[derive(Default)]
pub(crate) struct SentinelSurvey {
    /// How many Sentinels were heard. `None` if no node let Portolan listen to their announcements.
    pub(crate) heard: Option<u32>,
    /// How many Sentinels must be alive for a failover. `None` if no Sentinel has answered.
    needed: Option<u32>,
    /// The name by which the Sentinels know the replica set.
    pub(crate) name: String,
    /// The node that the Sentinels announce as the master.
    pub(crate) master: Option<NodeId>,
    /// The Sentinels that answered.
    pub(crate) answering: Vec<NodeAccess>,
}

impl SentinelSurvey {
    pub(crate) fn votes_needed(&self) -> u32 {
        self.needed.unwrap_or(USUAL_VOTES)
    }
}

/// The largest number of Sentinels that are connected to any one node. `None` if no node has answered.
pub(crate) fn subscribed_sentinels(seen: &[ProbeResult]) -> Option<u32> {
    seen.iter().flatten().map(|probe| probe.sentinels).max()
}

impl Nodes {
    /// Listens for Sentinel announcements on all nodes for a few seconds, and then queries the Sentinels that were
    /// heard.
    pub(crate) async fn survey_sentinels(&self, cluster: &Cluster) -> SentinelSurvey {
        let listened = cluster.nodes().map(|(_, node)| async move {
            self.probe(cluster, node).await?;
            listen_to_sentinels(&self.reach(cluster, node)?.1).await
        });
        let heard: Vec<Vec<Hello>> = join_all(listened).await.into_iter().flatten().collect();
        let Some(newest) = heard.iter().flatten().max_by_key(|hello| hello.epoch) else {
            return SentinelSurvey {
                heard: (!heard.is_empty()).then_some(0),
                ..SentinelSurvey::default()
            };
        };
        let alike = heard.iter().flatten().filter(|hello| hello.name == newest.name);
        let addrs = BTreeSet::from_iter(alike.map(|hello| &hello.sentinel));
        let asked = self.sentinel_accesses(cluster, &addrs).into_iter().map(|access| async move {
            let needed = self.in_time(cluster, votes_needed(&access, &newest.name)).await.ok()?;
            Some((needed, access))
        });
        let (needed, answering): (Vec<u32>, _) =
            join_all(asked).await.into_iter().flatten().unzip();
        let master = node_at(cluster.nodes().map(|(_, node)| node), &newest.master).await;
        SentinelSurvey {
            heard: addrs.len().try_into().ok(),
            needed: needed.into_iter().min(),
            name: newest.name.clone(),
            master: master.map(|node| node.id.clone()),
            answering,
        }
    }

    /// The Sentinels to query: first the one from which the cluster was imported, with its credentials, and then the
    /// announced ones, without credentials.
    fn sentinel_accesses(
        &self,
        cluster: &Cluster,
        announced: &BTreeSet<&NodeAddr>,
    ) -> Vec<NodeAccess> {
        let Ok(tls) = self.secrets.tls(cluster.sealed_tls.as_ref()) else {
            return vec![];
        };
        let open =
            |addr: &NodeAddr| NodeAccess { tls: tls.clone(), ..NodeAccess::new(addr.clone()) };
        let imported = cluster.sentinel_login.iter().filter_map(|login| {
            let password =
                self.secrets.unseal(&login.sealed_password, SENTINEL_CONTEXT, |reason| reason);
            Some(NodeAccess {
                username: login.username.clone(),
                password: Some(password.ok()?),
                ..open(&login.addr)
            })
        });
        imported.chain(announced.iter().take(ASKED).map(|addr| open(addr))).collect()
    }
}
