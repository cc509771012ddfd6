//! Identifies a server that has neither a node id nor the identity tag that Portolan stores on its nodes. It is either
//! a node that has forgotten both, or somebody else's database.
//!
//! A node forgets its id and tag if its configuration is generated at each start. Its address and its data directory
//! prove nothing, because containers reuse both. The server is the node if one of these conditions holds:
//!
//! 1. The server's process is the one that an operator has added or adopted, or that has answered as the node before.
//! 2. Its replication id is one that the shard has had.
//! 3. It is configured to follow a node of the shard.
//! 4. It is empty, and replicates with no foreign server. A master that started empty moments ago also counts as empty.
//! 5. Its data is the shard's: its log contains a recorded mark (Kvrocks), or another node has the same keys or writes.
//! 6. No other node can confirm or refute it, and it has most keys of the stored sample (Redis and Valkey).
//! 7. There is no other evidence, and its data has nearly the size that the node last had.

use std::time::Duration;

use futures_util::future::join_all;
use portolan_consensus::Consistency;
use portolan_engine::{ClusterState, KeySample, Lineage, NodeError, Probe, Role, SampleMatch};
use portolan_types::message;
use tokio::time::Instant;

use super::Nodes;
use super::identity::{check_id, node_at};
use crate::control::{DataReading, Readings};
use crate::keys;
use crate::model::{Cluster, Node, Shard};
use crate::names::ClusterRef;

/// The most log entries that a Kvrocks server without keys may have. It logs an entry of its own at each start.
const OWN_ENTRIES: u64 = 8;
/// By how many percent a server's data size may differ from the node's last known size, for the server to be accepted
/// as that node.
const TOLERANCE_PERCENT: u64 = 10;
/// The margin in a size check for recognising a server by its keys. The server may have at most twice the known node's
/// last key count, plus this many. Otherwise matching keys do not identify it as that node.
const FEW_KEYS: u64 = 100;
/// Up to this many equal keys do not prove that two servers hold the same database. Separate databases of one
/// application often share a few keys, such as settings.
const EQUAL_BY_CHANCE: u64 = 16;
/// The largest number of keys at which an unidentified server is compared key by key.
const COMPARED_WHOLE: u64 = 10_000;
/// A server counts as just started while its uptime is at most this many seconds.
const JUST_STARTED_S: u64 = 2;
/// How long after a failover clients may still write to the former master's address. A server that has just started
/// there may get keys from those clients. So during this time, having keys does not prove that it is an unrelated
/// server.
const CLIENTS_LINGER: Duration = Duration::from_secs(4);

/// Formats the identifier of a Kvrocks log entry, by which the shard's data can be recognised later.
pub(crate) fn log_mark(sequence: u64, digest: &str) -> String {
    format!("{sequence}:{digest}")
}

/// An unidentified server at the address of a node: it has neither a node id nor Portolan's identity tag.
#[derive(Clone, Copy)]
struct Candidate<'a> {
    nodes: &'a Nodes,
    cluster: &'a Cluster,
    shard: &'a Shard,
    node: &'a Node,
    probe: &'a Probe,
}

impl Nodes {
    /// Fails with [`NodeError::Stranger`] unless the server that answered `probe` can be shown to be `node`, and not
    /// another server at its address.
    pub(super) async fn check_provenance(
        &self,
        cluster: &Cluster,
        node: &Node,
        probe: &Probe,
    ) -> Result<(), NodeError> {
        // A node that was removed from the cluster has no shard, so check it against an empty one.
        let no_shard = Shard::default();
        let shard = cluster.shard_of(&node.id).unwrap_or(&no_shard);
        match (Candidate { nodes: self, cluster, shard, node, probe }).is_the_node().await? {
            true => Ok(()),
            false => Err(unproven()),
        }
    }
}

/// The error for a server at a node's address whose data has an unknown origin. Portolan leaves the server alone until
/// an operator accepts it as that node.
pub(crate) fn unproven() -> NodeError {
    NodeError::Stranger(message!(
        "cluster-server-with-unknown-data",
        "a server with data of unknown history answers at its address, and is left alone"
    ))
}

impl<'a> Candidate<'a> {
    /// The nodes that are known to hold the shard's data: its master, and the replicas that have synced. Any other node
    /// may have copied its data from a foreign server.
    fn witnesses(self) -> impl Iterator<Item = &'a Node> {
        self.shard.nodes.iter().filter(|it| it.role == Role::Master || it.has_synced)
    }

    async fn is_the_node(self) -> Result<bool, NodeError> {
        let Self { nodes, node, probe, .. } = self;
        let remembered = nodes.known_processes.reading(&node.id);
        let is_process = |known: &Option<String>| known.is_some() && *known == probe.process;
        if is_process(&node.adopted)
            || remembered.as_ref().is_some_and(|it| is_process(&it.process))
        {
            return Ok(true);
        }
        let stored = self.stored_readings().await;
        let (last, histories) = (stored.of(&node.id), stored.histories_of(self.shard.id));
        if last.as_ref().is_some_and(|it| is_process(&it.process)) {
            return Ok(true);
        }
        if self.is_origin_of_shard(histories) {
            return Ok(false);
        }
        if self.has_known_id(histories) || self.follows_a_node().await {
            return Ok(true);
        }
        if self.is_empty().await? || self.has_just_started_empty().await? {
            return Ok(!self.replicates_with_others().await);
        }
        if nodes.known_processes.is_refuted(&node.id, probe) {
            return Ok(false);
        }
        let mut verdict =
            self.compare_data(histories, remembered.as_ref().or(last.as_ref())).await?;
        if verdict.is_none() {
            verdict = self.has_sample(&stored).await?;
        }
        Ok(verdict
            .unwrap_or_else(|| remembered.iter().chain(&last).any(|it| has_size_of(probe, it))))
    }

    async fn stored_readings(self) -> Readings {
        let store = &self.nodes.store;
        let key = keys::address(&self.node.addr);
        match store.load::<ClusterRef>(&key, Consistency::Stale).await {
            Ok(Some(owner)) => Readings::load(store, &owner.document).await,
            _ => Readings::default(),
        }
    }

    /// Whether the shard once replicated from this unidentified server, with no restart of the server since. The server
    /// would then have the shard's data, but that does not prove that it is the shard's restarted node. A restart would
    /// have given that node a new replication id.
    fn is_origin_of_shard(self, histories: &[String]) -> bool {
        self.has_history(histories, |id| self.is_copied_by(id))
    }

    /// Whether the unidentified server shares a replication history with the shard. True if `matches` accepts any of
    /// the shard's replication ids. These are the stored ones in `histories`, and those that the master last reported.
    fn has_history(self, histories: &[String], matches: impl Fn(&str) -> bool) -> bool {
        let master =
            self.shard.master().and_then(|it| self.nodes.known_processes.reading(&it.id)?.lineage);
        histories.iter().chain(master.iter().flat_map(Lineage::ids)).any(|id| matches(id))
    }

    fn has_known_id(self, histories: &[String]) -> bool {
        let Some(own) = &self.probe.lineage else {
            return false;
        };
        let mut remembered = self.witnesses().filter_map(|witness| {
            let reading = self.nodes.known_processes.reading(&witness.id);
            reading.filter(|it| !self.has_copied_unknown(witness, it, histories))?.lineage
        });
        own.ids().any(|id| histories.contains(id))
            || remembered.any(|it| it.is_related_to(own) && !self.is_copied_by(&it.id))
    }

    /// Whether the replica `witness` has made a full copy from an unknown source. Portolan identifies a server by
    /// comparing its data with this replica's. If the replica copied that same server, equal data would prove nothing.
    fn has_copied_unknown(self, witness: &Node, now: &DataReading, histories: &[String]) -> bool {
        witness.role == Role::Slave
            && self.nodes.known_processes.has_changed_history(&witness.id, now)
            && !self.has_history(histories, |id| {
                now.lineage.iter().flat_map(Lineage::ids).any(|it| it == id)
            })
    }

    /// Whether this unidentified server is a master with the replication id `history`. If so, a known node with that id
    /// copied its data from this server. Equal data on the two then does not prove the server's identity.
    fn is_copied_by(self, history: &str) -> bool {
        self.probe.role == Role::Master
            && self.probe.lineage.as_ref().is_some_and(|it| it.id == history)
    }

    async fn follows_a_node(self) -> bool {
        match &self.probe.follows {
            Some(master) => node_at(self.shard.nodes.iter(), master).await.is_some(),
            None => false,
        }
    }

    async fn is_empty(self) -> Result<bool, NodeError> {
        match (&self.probe.lineage, self.probe.sequence) {
            (Some(lineage), _) => Ok(lineage.keys == 0),
            (None, sequence @ ..=OWN_ENTRIES) => {
                let (engine, access) = self.nodes.reach(self.cluster, self.node)?;
                Ok(sequence == 0
                    || self.nodes.in_time(self.cluster, engine.inspect(&access)).await?.is_empty)
            }
            (None, _) => Ok(false),
        }
    }

    /// Whether the server started moments ago, at an address to which clients were being sent. Those clients may have
    /// written to it before any probe saw it.
    async fn has_just_started(self) -> Result<bool, NodeError> {
        let Self { nodes, cluster, node, .. } = self;
        if !nodes.known_processes.was_announced_within(&node.id, CLIENTS_LINGER) {
            return Ok(false);
        }
        let (engine, access) = nodes.reach(cluster, node)?;
        let uptime_s = nodes.in_time(cluster, engine.figures(&access)).await?.uptime_s;
        Ok(uptime_s.is_some_and(|it| it <= JUST_STARTED_S))
    }

    /// Whether the server started moments ago with no data: it has no more keys than writes since its start.
    async fn has_just_started_empty(self) -> Result<bool, NodeError> {
        let Self { nodes, cluster, node, probe, .. } = self;
        if !self.has_just_started().await? {
            return Ok(false);
        }
        let (engine, access) = nodes.reach(cluster, node)?;
        let writes = nodes.in_time(cluster, engine.since_start(&access)).await?.writes;
        Ok(match &probe.lineage {
            Some(lineage) => lineage.parent.is_none() && lineage.keys <= writes,
            // Allow one extra sequence number, because Kvrocks may write one entry to its log when it starts.
            None => probe.sequence <= writes + 1,
        })
    }

    /// Whether this unidentified server replicates with servers outside the shard. That is so if it follows an outside
    /// master. It is also so if it has replicas, and none of them belongs to the shard.
    async fn replicates_with_others(self) -> bool {
        for replica in &self.probe.replicas {
            if node_at(self.shard.nodes.iter(), replica).await.is_some() {
                return false;
            }
        }
        self.probe.is_linked || !self.probe.replicas.is_empty()
    }

    /// Whether the server that now answers at the node's address has the shard's data. `None` if there is no evidence
    /// either way. A negative result is remembered for that server process.
    async fn compare_data(
        self,
        histories: &[String],
        last: Option<&DataReading>,
    ) -> Result<Option<bool>, NodeError> {
        let others = Vec::from_iter(self.witnesses().filter(|it| it.id != self.node.id));
        let (marks, witnesses) = tokio::join!(
            join_all(histories.iter().map(|mark| self.has_logged(mark))),
            join_all(others.iter().map(|witness| self.shares_data_with(witness, histories, last)))
        );
        let verdict = marks.iter().chain(&witnesses).flatten().max().copied();
        if verdict == Some(false)
            && let Some(objector) = witnesses.iter().position(|it| *it == verdict)
            && self.has_masters_keys(others[objector], last).await?
        {
            return Ok(Some(true));
        }
        // The server's data does not match the shard's. Remember it as an unrelated server in only two cases: it should
        // be the master, or another node's data contradicts its data. A mismatch with just the stored digests of the
        // replication log is normal for a former master.
        if verdict == Some(false)
            && (self.node.role == Role::Master || witnesses.contains(&verdict))
        {
            self.nodes.known_processes.refute(&self.node.id, self.probe);
        }
        Ok(verdict)
    }

    /// Whether this unidentified server has at most about twice `keys` keys, the count that the known master had. On a
    /// much larger server, a few sampled keys may match by chance. Such a match does not prove that it is the same
    /// database.
    fn may_have_grown_from(self, keys: u64) -> bool {
        self.probe.lineage.as_ref().is_some_and(|it| it.keys <= 2 * keys + FEW_KEYS)
    }

    /// Returns the stored sample of the master's keys, and how many keys the master had. The sample is used to
    /// recognise an unidentified server. `None` if that server has too many keys for this to work.
    fn sample(self, stored: &Readings) -> Option<(KeySample, u64)> {
        let had = stored.of(&self.shard.master()?.id)?.lineage?.keys;
        let sealed = stored.sealed_sample.as_ref().filter(|_| self.may_have_grown_from(had))?;
        Some((self.nodes.secrets.open_sample(sealed)?, had))
    }

    async fn has_sample(self, stored: &Readings) -> Result<Option<bool>, NodeError> {
        let (Some((sample, had)), Some(lineage)) = (self.sample(stored), &self.probe.lineage)
        else {
            return Ok(None);
        };
        let (engine, access) = self.nodes.reach(self.cluster, self.node)?;
        let found = self.nodes.in_time(self.cluster, engine.find_sample(&access, &sample)).await;
        let SampleMatch { equal, different, absent } = match found {
            // If the server refuses to let Portolan read the keys that would identify it, treat it as a foreign server.
            Err(NodeError::Refused(_)) => return Ok(Some(false)),
            found => found?,
        };
        let (sampled, keys) = (equal + different + absent, lineage.keys);
        // Portolan has sampled some of this master's keys earlier. A master restored from an older snapshot has only
        // part of them. For example, with 40 % of its former keys it should have 40 % of the sample. Accept it if it
        // has more than half of the expected share.
        let is_older = self.node.role == Role::Master
            && different == 0
            && equal > 1
            && 2 * equal * had > sampled * keys;
        Ok((equal == 0 || 2 * equal > sampled || is_older).then_some(equal > 0))
    }

    async fn has_logged(self, mark: &str) -> Option<bool> {
        let (sequence, digest) = mark.split_once(':')?;
        let (engine, access) = self.nodes.reach(self.cluster, self.node).ok()?;
        let asked = engine.digest_at(&access, sequence.parse().ok()?);
        Some(self.nodes.in_time(self.cluster, asked).await.ok()?? == digest)
    }

    async fn shares_data_with(
        self,
        witness: &Node,
        histories: &[String],
        last: Option<&DataReading>,
    ) -> Option<bool> {
        let Self { nodes, cluster, .. } = self;
        let theirs = check_id(cluster, witness, nodes.ask(cluster, witness).await).ok()?;
        let known = nodes.known_processes.reading(&witness.id).and_then(|it| it.process);
        let is_identified =
            theirs.cluster_state != ClusterState::Outside || known == theirs.process;
        let (has_data, has_copied) = match &theirs.lineage {
            Some(lineage) => (lineage.keys > 0, self.is_copied_by(&lineage.id)),
            None => (theirs.sequence > 1, theirs.is_linked && self.node.role == Role::Master),
        };
        if !is_identified
            || !has_data
            || has_copied
            || self.has_copied_unknown(witness, &(&theirs).into(), histories)
        {
            return None;
        }
        let (engine, candidate) = nodes.reach(cluster, self.node).ok()?;
        let (_, witness) = nodes.reach(cluster, witness).ok()?;
        match nodes.in_time(cluster, engine.shares_data(&candidate, &witness)).await.ok()? {
            // If the two Kvrocks nodes have no log entries to compare, judge by their sizes whether they hold the same
            // data. Logs expire after some hours without writes.
            None if theirs.lineage.is_none() => {
                has_size_of(self.probe, &(&theirs).into()).then_some(true)
            }
            Some(false)
                if self.node.role == Role::Master
                    && let Some(lineage) = &theirs.lineage =>
            {
                // The unidentified server is compared with a known node of the shard. Accept it as the shard's master
                // if it has all of that node's keys, even if it has more. A mismatch proves nothing if that node was
                // lagging far behind, so the result then stays undecided.
                let has_all = nodes.in_time(cluster, engine.shares_data(&witness, &candidate));
                let has_grown =
                    self.may_have_grown_from(lineage.keys) && has_all.await == Ok(Some(true));
                (has_grown || !last.is_some_and(|it| was_far_behind(&theirs, it)))
                    .then_some(has_grown)
            }
            verdict => verdict,
        }
    }

    /// Whether an unidentified server is the shard's current or former master, judging by its keys. Its writes since
    /// its start must explain the keys that `witness` lacks. Unless it has just started, it must also have nearly all
    /// keys that the former master had. Only small databases are checked.
    async fn has_masters_keys(
        self,
        witness: &Node,
        last: Option<&DataReading>,
    ) -> Result<bool, NodeError> {
        let Self { nodes, cluster, node, probe, shard } = self;
        let Some((now, then)) = probe.lineage.as_ref().zip(last.and_then(|it| it.lineage.as_ref()))
        else {
            return Ok(false);
        };
        let has_just_started = self.has_just_started().await?;
        let may_have_new_keys = has_just_started || shard.replaced.as_ref() == Some(&node.id);
        if !may_have_new_keys || now.keys > COMPARED_WHOLE {
            return Ok(false);
        }
        let (engine, candidate) = nodes.reach(cluster, node)?;
        let (_, witness) = nodes.reach(cluster, witness)?;
        let deadline = Instant::now() + nodes.probe_timeout(cluster);
        let compared = engine.compare_keys(&witness, &candidate, deadline).await;
        if !compared.is_complete {
            return Err(unproven());
        }
        let writes = nodes.in_time(cluster, engine.since_start(&candidate)).await?.writes;
        let equal = compared.found.equal;
        let (others, tolerated) = (now.keys.saturating_sub(equal), equal * TOLERANCE_PERCENT / 100);
        let has_kept_most = equal > others && equal + tolerated >= then.keys;
        Ok(equal > EQUAL_BY_CHANCE
            && others <= writes + tolerated
            && (has_just_started || has_kept_most))
    }
}

fn was_far_behind(replica: &Probe, master: &DataReading) -> bool {
    let both = replica.lineage.as_ref().zip(master.lineage.as_ref());
    both.is_some_and(|(ours, theirs)| ours.keys < theirs.keys - theirs.keys / 20)
}

fn has_size_of(probe: &Probe, reading: &DataReading) -> bool {
    let is_near = |now: u64, then: u64| now.abs_diff(then) <= then / 100 * TOLERANCE_PERCENT;
    match probe.lineage.as_ref().zip(reading.lineage.as_ref()) {
        Some((now, then)) => {
            now.is_logged == then.is_logged
                && is_near(now.lasting_keys(), then.lasting_keys())
                && now.keys.min(then.keys) > 0
                && now.log_bytes.zip(then.log_bytes).is_none_or(|(now, then)| is_near(now, then))
        }
        None => probe.sequence.abs_diff(reading.sequence) <= OWN_ENTRIES,
    }
}
