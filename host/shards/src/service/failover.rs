//! Manual failover: the replica has all writes that its master acknowledged, or nothing changes.

use std::time::Duration;

use portolan_consensus::documents::{Stored, until_settled};
use portolan_engine::{NodeError, NodeId, Role};
use tokio::time::{Instant, sleep};

use super::Push;
use crate::control::{Refusal, Seen, given_up, is_following, most_advanced, note_versions};
use crate::error::ShardsError;
use crate::events::EventKind;
use crate::migration::Job;
use crate::model::{Cluster, Node};
use crate::names::Place;
use crate::shards::Shards;

/// How long the master's writes are paused at most during a manual failover.
const PAUSE: Duration = Duration::from_secs(5);
/// How long the replica may take to catch up while the master's writes are paused.
const CATCH_UP: Duration = Duration::from_secs(1);
const LOOK_AGAIN: Duration = Duration::from_millis(10);

impl Shards {
    /// Makes a replica the master. The old master's writes are paused until the replica has all of them.
    /// Returns the id of the new master.
    ///
    /// With `force`, a master that does not answer is replaced too, and the writes that the replica does not
    /// have are lost. If the master's release is too old to pause writes, those that it accepts during the
    /// change are lost too. So may be writes to slots that a migration is moving from or to the shard.
    ///
    /// # Errors
    /// [`ShardsError`]. The master has not changed then.
    pub async fn fail_over(
        &self,
        namespace: &str,
        name: &str,
        index: usize,
        preferred: Option<&str>,
        force: bool,
    ) -> Result<(NodeId, Push), ShardsError> {
        let (namespace, name, mut stored) = self.find(namespace, name).await?;
        let place = (namespace, name);
        let shard = stored.document.shard(index)?;
        let master = shard
            .master()
            .cloned()
            .ok_or_else(|| ShardsError::Conflict(format!("shard {index} has no master")))?;
        if !force {
            self.nothing_moves(&place, &stored.document, index).await?;
        }
        let probes = self.probe_all(&stored.document).await;
        note_versions(&mut stored.document, &probes);
        let replica = match preferred {
            Some(id) => self.preferred(&stored.document, index, id, &probes)?,
            None => chosen(&stored.document, index, &master, &probes)?,
        };
        let here = seen(&stored.document, &probes, &master.id);
        let master_answers = here.is_some_and(Result::is_ok);
        if let Some(Err(error)) = here {
            if !force {
                return Err(ShardsError::Conflict(format!(
                    "the master {} {error}, so it is unknown whether {} has all writes that it \
                     acknowledged: wait for the automatic failover, or set \"force\": true",
                    master.addr, replica.addr
                )));
            }
            let objection = self.objection(&stored.document, index, &master, &probes);
            if let Some(objection) = objection.await {
                return Err(ShardsError::Conflict(format!(
                    "the master {} {error}; but {objection}; nothing was changed: try again when the other \
                     nodes mark it as failed too",
                    master.addr
                )));
            }
        }
        let change = Change {
            place: &place,
            stored: &stored,
            index,
            master: &master,
            replica: &replica,
            force,
        };
        if !master_answers {
            let probe = seen(&stored.document, &probes, &replica.id);
            let Some(Ok(probe)) = probe.filter(|seen| {
                let probe = seen.as_ref();
                probe.is_ok_and(|probe| is_following(&stored.document, probe))
            }) else {
                return Err(not_following(&replica, &master));
            };
            let had = self.master_sequence(&place, &master.id).await;
            let given_up = given_up(stored.document.engine, had, probe.sequence);
            let after = self.switch_to(&change, probe.sequence, &given_up).await?;
            let pushed = self.push_to_all(&place, &after, false).await;
            self.has_taken_over(&change, &pushed).await?;
            return Ok((replica.id, pushed));
        }
        if stored.document.engine.hands_over() {
            let after = self.catch_up_and_switch(&change).await?;
            let pushed = self.push_to_all(&place, &after, false).await;
            self.has_taken_over(&change, &pushed).await?;
            return Ok((replica.id, pushed));
        }
        let pushed = self.hold_back_and_carry_out(&change).await?;
        Ok((replica.id, pushed))
    }

    /// Checks that a replica which takes over on its own has done so. If not, the old master stays the
    /// master.
    async fn has_taken_over(&self, change: &Change<'_>, pushed: &Push) -> Result<(), ShardsError> {
        let Change {
            place,
            stored,
            index,
            replica,
            ..
        } = *change;
        if !stored.document.engine.hands_over() {
            return Ok(());
        }
        let mut failed = pushed.failed.iter();
        let Some(failed) = failed.find(|failed| failed.addr == replica.addr) else {
            return Ok(());
        };
        let probe = self.probe(&stored.document, replica).await;
        if probe.is_ok_and(|probe| probe.role == Role::Master) {
            return Ok(());
        }
        let now = self.load(&place.0, &place.1).await?;
        let mut after = now.document.clone();
        let Some(master) = after.take_back(index, &replica.id) else {
            return Err(ShardsError::Conflict(format!(
                "{} has not taken over: {}; check which node is the master now",
                replica.addr, failed.reason
            )));
        };
        let text = format!(
            "{} has not taken over shard {index}, and {} is still its master: {}",
            replica.addr, master.addr, failed.reason
        );
        let event = (EventKind::FailoverRefused, text.clone());
        self.amend(place, &now, after, &[event]).await?;
        Err(ShardsError::Conflict(text))
    }

    /// An error if slots are moving to or from a shard.
    pub(crate) async fn nothing_moves(
        &self,
        place: &Place,
        cluster: &Cluster,
        index: usize,
    ) -> Result<(), ShardsError> {
        let (_, queue) = self.queue(&place.0, &place.1).await?;
        let mut jobs = queue.jobs.iter().filter(|job| job.state.is_under_way());
        let concerns = |job: &&Job| {
            let from = cluster.owner(job.slots);
            from == Some(index) || cluster.index_of(job.target) == Some(index)
        };
        match jobs.find(concerns) {
            Some(job) => Err(ShardsError::Conflict(format!(
                "migration {} from or to shard {index} is under way: wait for it; with \"force\": \
                 true, writes to the slots {} can be lost",
                job.id, job.slots
            ))),
            None => Ok(()),
        }
    }

    /// Pauses the master's writes until both the master and the replica know their new roles. The other nodes
    /// learn of the change afterwards, so they do not prolong the pause.
    async fn hold_back_and_carry_out(&self, change: &Change<'_>) -> Result<Push, ShardsError> {
        let Change {
            place,
            stored,
            master,
            replica,
            force,
            ..
        } = *change;
        let access = self.secrets.access(master)?;
        let engine = self.engines.of(stored.document.engine);
        let is_held = match engine.pause(&access, PAUSE).await {
            Ok(()) => true,
            Err(NodeError::TooOld(_)) if force => false,
            Err(NodeError::TooOld(reason)) => {
                return Err(ShardsError::Conflict(format!(
                    "{} {reason}; writes that it acknowledges while {} takes over could be lost: upgrade \
                     it, or set \"force\": true, which continues at a moment when the replica has \
                     everything",
                    master.addr, replica.addr
                )));
            }
            Err(error) => return Err(ShardsError::node(&master.addr)(error)),
        };
        let is_concerned = |node: &Node| node.id == master.id || node.id == replica.id;
        let switched = match self.catch_up_and_switch(change).await {
            Ok(after) => {
                let pushed = self.push_to(place, &after, false, is_concerned).await;
                Ok((after, pushed))
            }
            Err(error) => Err(error),
        };
        if is_held && let Err(error) = engine.resume(&access).await {
            tracing::warn!(addr = %master.addr, %error, "could not resume writes; they resume after {PAUSE:?}");
        }
        let (after, pushed) = switched?;
        let others = self.push_to(place, &after, false, |node| !is_concerned(node));
        Ok(pushed.and(others.await))
    }

    async fn catch_up_and_switch(&self, change: &Change<'_>) -> Result<Cluster, ShardsError> {
        let cluster = &change.stored.document;
        let sequence = self
            .caught_up(cluster, change.master, change.replica)
            .await?;
        self.switch_to(change, sequence, "").await
    }

    /// Commits that the replica, whose sequence number is `sequence`, is the master. No node knows of it yet.
    async fn switch_to(
        &self,
        change: &Change<'_>,
        sequence: u64,
        given_up: &str,
    ) -> Result<Cluster, ShardsError> {
        let Change {
            place,
            stored,
            index,
            master,
            replica,
            force,
        } = *change;
        let text = format!(
            "{} takes over shard {index} from {}, as requested{given_up}",
            replica.addr, master.addr
        );
        let text = &text;
        // The leader often updates what is known of the nodes. Such a change is no reason to abort.
        until_settled(|| async move {
            let mut now = self.load(&place.0, &place.1).await?;
            if now.document.version != stored.document.version {
                return Err(ShardsError::Conflict(format!(
                    "the cluster has changed meanwhile, and shard {index} was not failed over: try again"
                )));
            }
            if !force {
                // One may have started since the first look. A later start writes the cluster, and wins the race.
                self.nothing_moves(place, &now.document, index).await?;
            }
            for (_, node) in stored.document.nodes() {
                now.document
                    .change_node(&node.id, |now| now.version_ahead = node.version_ahead);
            }
            let (to, text) = (&replica.id, text.clone());
            let after = self.switch(place, &now, index, to, Some(sequence), text);
            Ok(after.await?.document)
        })
        .await
    }

    /// The node with the requested id, if it can become the master.
    fn preferred(
        &self,
        cluster: &Cluster,
        index: usize,
        id: &str,
        probes: &[Seen],
    ) -> Result<Node, ShardsError> {
        let at = "preferred_node_id";
        let id: NodeId = id.parse().map_err(ShardsError::bad_name(at))?;
        let node = cluster
            .shard(index)?
            .nodes
            .iter()
            .find(|node| node.id == id)
            .ok_or_else(|| {
                ShardsError::invalid(at, format!("no node of shard {index} has the id {id}"))
            })?;
        if node.role == Role::Master {
            let text = format!("{} is the master already", node.addr);
            return Err(ShardsError::invalid(at, text));
        }
        if node.needs_resync {
            let text = format!(
                "{} keeps writes that its master does not have: it has to be resynchronised first",
                node.addr
            );
            return Err(ShardsError::invalid(at, text));
        }
        if let Some(Err(error)) = seen(cluster, probes, &node.id) {
            return Err(ShardsError::node(&node.addr)(error.clone()));
        }
        Ok(node.clone())
    }

    /// Waits until a replica has all data of its master, and returns the sequence number.
    async fn caught_up(
        &self,
        cluster: &Cluster,
        master: &Node,
        replica: &Node,
    ) -> Result<u64, ShardsError> {
        let deadline = Instant::now() + CATCH_UP;
        let ask = async |node: &Node| {
            let seen = self.probe(cluster, node).await;
            seen.map_err(ShardsError::node(&node.addr))
        };
        loop {
            let goal = ask(master).await?.sequence;
            let probe = ask(replica).await?;
            if !is_following(cluster, &probe) {
                return Err(not_following(replica, master));
            }
            let has = probe.sequence;
            if has >= goal {
                return Ok(has);
            }
            if Instant::now() > deadline {
                return Err(ShardsError::Conflict(format!(
                    "{} is {} writes behind {} and did not catch up within {} ms; nothing was changed",
                    replica.addr,
                    goal - has,
                    master.addr,
                    CATCH_UP.as_millis()
                )));
            }
            sleep(LOOK_AGAIN).await;
        }
    }
}

fn not_following(replica: &Node, master: &Node) -> ShardsError {
    ShardsError::Conflict(format!(
        "{} does not know yet that it is a replica of {}, so their data cannot be compared; nothing was \
         changed",
        replica.addr, master.addr
    ))
}

/// A decided failover, with the stored cluster that it is based on.
struct Change<'a> {
    place: &'a Place,
    stored: &'a Stored<Cluster>,
    index: usize,
    master: &'a Node,
    replica: &'a Node,
    force: bool,
}

/// The probe of a node; `probes` are in the order of [`Cluster::nodes`].
fn seen<'a>(cluster: &Cluster, probes: &'a [Seen], id: &NodeId) -> Option<&'a Seen> {
    let at = cluster.nodes().position(|(_, node)| node.id == *id)?;
    probes.get(at)
}

/// The replica that takes over if none is preferred. While the master answers, it may be one that was never
/// seen with all data: it has to catch up anyway.
fn chosen(
    cluster: &Cluster,
    index: usize,
    master: &Node,
    probes: &[Seen],
) -> Result<Node, ShardsError> {
    let answers = |node: &Node| seen(cluster, probes, &node.id).is_some_and(Result::is_ok);
    match most_advanced(cluster, index, probes, Some(0)) {
        Ok((node, _)) => Ok(node.clone()),
        Err(Refusal(reason)) => {
            let mut nodes = cluster.shards[index].nodes.iter();
            nodes
                .find(|node| node.role == Role::Slave && !node.needs_resync && answers(node))
                .filter(|_| answers(master))
                .cloned()
                .ok_or(ShardsError::Conflict(reason))
        }
    }
}
