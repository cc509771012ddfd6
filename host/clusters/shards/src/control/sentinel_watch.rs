//! Keeps track of whether Sentinels with a quorum watch a replica set, without delaying the probes of its nodes.

use std::time::Duration;

use futures_util::FutureExt as _;
use portolan_engine::NodeId;
use tokio::time::Instant;
use tokio_util::task::AbortOnDropHandle;

use crate::model::Cluster;
use crate::nodes::{Nodes, SentinelSurvey, subscribed_sentinels};
use crate::probed::ProbeResult;

/// How long too few Redis Sentinels must be connected before their quorum counts as lost. Short gaps are normal: a
/// Sentinel that changes a node's role closes the connections of all Sentinels.
const RECONNECT: Duration = Duration::from_secs(3);

/// How often a replica set's Redis Sentinels are queried when too few remain to reach their failover quorum. They still
/// matter, because an operator may lower that quorum.
const LEFTOVER_EVERY: Duration = Duration::from_secs(60);

/// What is known of the Sentinels of a replica set.
#[derive(Debug, Default)]
pub(super) struct SentinelVerdict {
    /// Whether the Sentinels have the quorum to replace the master. `None` while that is uncertain.
    pub(super) have_quorum: Option<bool>,
    /// The node that the Sentinels name as the master. Answers that predate the last stored failover are ignored.
    pub(super) master: Option<NodeId>,
}

/// The result of querying the Redis Sentinels, paired with the topology version of the last failover that happened
/// before those queries began.
type DatedSurvey = (SentinelSurvey, u64);

#[derive(Default)]
pub(super) struct SentinelWatch {
    running: Option<AbortOnDropHandle<DatedSurvey>>,
    last: Option<DatedSurvey>,
    /// How many Redis Sentinels were heard on their Pub/Sub channel in the second-to-last check. A failover can
    /// interrupt one check, so it takes two to conclude that Sentinels are gone.
    heard_before: Option<u32>,
    too_few_since: Option<Instant>,
    surveyed_at: Option<Instant>,
}

impl SentinelWatch {
    /// Returns whether enough Sentinels are alive to run failovers, and which master they name. While enough are
    /// connected, it keeps querying them in the background.
    pub(super) fn verdict(
        &mut self,
        nodes: &Nodes,
        cluster: &Cluster,
        seen: &[ProbeResult],
    ) -> SentinelVerdict {
        let Some(subscribed) = subscribed_sentinels(seen).filter(|_| !cluster.mode.is_sharded())
        else {
            return SentinelVerdict::default();
        };
        let forked_at = cluster.shards.first().map_or(0, |shard| shard.forks.newest());
        if let Some(ended) = self.running.take_if(|it| it.is_finished()) {
            self.heard_before = self.last.as_ref().and_then(|(survey, _)| survey.heard);
            self.last = ended.now_or_never().and_then(Result::ok);
        }
        let is_leftover =
            self.last.as_ref().is_some_and(|(it, _)| {
                it.heard >= Some(subscribed) && subscribed < it.votes_needed()
            }) && self.surveyed_at.is_some_and(|at| at.elapsed() < LEFTOVER_EVERY);
        if subscribed > 0 && !is_leftover && self.running.is_none() {
            self.surveyed_at = Some(Instant::now());
            let (nodes, cluster) = (nodes.clone(), cluster.clone());
            let survey = async move { (nodes.survey_sentinels(&cluster).await, forked_at) };
            self.running = Some(AbortOnDropHandle::new(tokio::spawn(survey)));
        }

        // Count only the Sentinels whose hello messages were received recently. The number of subscribers can be too
        // high, because a dead machine's subscription lingers for minutes.
        let unknown = SentinelSurvey::default();
        let survey = self.last.as_ref().map_or(&unknown, |(survey, _)| survey);
        let heard =
            survey.heard.zip(self.heard_before).map_or(u32::MAX, |(last, before)| last.max(before));
        let are_enough = subscribed.min(heard) >= survey.votes_needed();
        self.too_few_since = (!are_enough).then(|| self.too_few_since.unwrap_or_else(Instant::now));
        let is_lost = self.too_few_since.is_some_and(|since| since.elapsed() >= RECONNECT);
        let current = self.last.as_ref().filter(|(_, began_at)| *began_at == forked_at);
        let master = current.and_then(|(survey, _)| survey.master.clone());
        if is_lost && subscribed == 0 {
            (self.running, self.last) = (None, None);
        }
        SentinelVerdict { have_quorum: (are_enough || is_lost).then_some(are_enough), master }
    }
}
