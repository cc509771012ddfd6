//! Sends the command of a decision to the servers.

use portolan_engine::{Choice, Contents, Depth, Method, NodeError, Role, Sent, Transfer};
use portolan_types::ToMessage as _;

use super::Mover;
use super::memory::Memory;
use super::observation::{Command, Reply, Route};
use super::ttls::Expiries;
use crate::error::ShardsError;
use crate::model::{Cluster, Node};
use crate::moves::Job;

impl Mover<'_> {
    pub(super) async fn act(
        &self,
        command: Command,
        job: &Job,
        cluster: &Cluster,
        transfer: Transfer,
        memory: &mut Memory,
    ) -> Reply {
        let transfer =
            &Transfer { slots: job.step().map_or(transfer.slots, |it| it.slots), ..transfer };
        let (door, carried) = (self.nodes.door(cluster), |it| Reply::Sent(Sent::Carried(it)));
        let route = || {
            Route::of(job, cluster)
                .and_then(|it| it.ok_or_else(portolan_types::Message::default))
                .map_err(NodeError::Unsupported)
        };
        let sent = async {
            match command {
                Command::Prepare { choice, depth } => {
                    self.prepare(job, cluster, (route()?, transfer), &choice, depth).await
                }
                Command::Begin(method) => self
                    .begin(job, cluster, (route()?, transfer), method, memory)
                    .await
                    .map(Reply::Sent),
                Command::Send(slots) => door
                    .send(Method::KeyByKey, &Transfer { slots, ..transfer.clone() })
                    .await
                    .map(Reply::Sent),
                Command::CallOff(method) => door.call_off(method, transfer).await.map(carried),
                Command::TakeBack(slots) => door.take_back(transfer, &slots).await.map(carried),
                Command::KeepSentKeys => Ok(Reply::Kept(door.keep_sent_keys(transfer).await)),
            }
        };
        sent.await.unwrap_or_else(Reply::Failed)
    }

    async fn prepare(
        &self,
        job: &Job,
        cluster: &Cluster,
        (route, transfer): (Route<'_>, &Transfer),
        choice: &Choice,
        depth: Depth,
    ) -> Result<Reply, NodeError> {
        let failed = |error: ShardsError| NodeError::Unsupported(error.to_message());
        let Route { source, target, .. } = route;
        // Redis marks a slot as importing if it finds old keys of that slot at startup. A topology clears such marks, so
        // that they are not mistaken for a half-moved slot.
        if job.started_at_ms.is_none()
            && cluster.uses_gossip()
            && self.nodes.open_slots(cluster, target).await.overlaps(job.slots)
        {
            let desired = self.nodes.desired(self.cluster_ref, cluster).await.map_err(failed)?;
            self.nodes.push(self.cluster_ref, &desired, target, false).await.map_err(failed)?;
        }
        if !job.has_turn
            && let Some(refusal) =
                self.nodes.prepare_target(cluster, source, target).await.map_err(failed)?.refusal
        {
            return Ok(Reply::Unsuitable(refusal));
        }
        if choice.changes_setting {
            self.nodes.record_migrate_type(self.cluster_ref, source).await.map_err(failed)?;
        }
        // A replica that hears nothing calls itself linked, and is level with an idle master. The keys of the last step
        // expose that. Without them, the master has to send something.
        let is_idle = !job.has_turn || job.terms.max_bytes_per_s.is_some();
        if is_idle && !job.force && cluster.shards[route.to].nodes.len() > 1 {
            // A user who may not prompt the replicas still gets the comparison of their positions.
            let _ =
                self.nodes.in_time(cluster, self.nodes.door(cluster).prompt_replicas(target)).await;
        }
        let contents = match self
            .nodes
            .engine(cluster)
            .contents(&transfer.source, transfer.slots, depth)
            .await
        {
            // Somebody has sent the slots away by hand. The source then says where they are.
            Err(NodeError::Refused(reason))
                if reason.starts_with("MOVED") && !cluster.uses_gossip() =>
            {
                Contents::default()
            }
            contents => contents?,
        };
        Ok(Reply::Measured {
            method: choice.method,
            is_exact: matches!(depth, Depth::Step { .. }),
            contents,
        })
    }

    async fn begin(
        &self,
        job: &Job,
        cluster: &Cluster,
        (route, transfer): (Route<'_>, &Transfer),
        method: Method,
        memory: &mut Memory,
    ) -> Result<Sent, NodeError> {
        let door = self.nodes.door(cluster);
        match method {
            Method::Atomic => {}
            Method::KeyByKey => {
                if !self
                    .nodes
                    .probe(cluster, route.source)
                    .await?
                    .release
                    .is_some_and(|it| it.replicates_open_slots())
                {
                    self.keep_replicas_from_elections(job, cluster, route.from).await;
                }
                return Ok(Sent::Begun);
            }
            Method::Kvrocks => {
                // Only the source's running process knows that the keys have left. Without its topology on disk, it serves
                // nothing after a restart, until the target has said whether the slots have arrived.
                if route.source.is_volatile {
                    door.persist_topology(route.source, false).await?;
                }
                if let Some(flight) = memory.flight.as_mut().filter(|it| it.expiries.is_none()) {
                    // If the TTLs cannot be read, all collections are inspected when they have arrived.
                    flight.expiries = Expiries::read(
                        self.nodes.engine(cluster),
                        &transfer.source,
                        &flight.filled,
                    )
                    .await
                    .ok();
                }
            }
        }
        door.send(method, transfer).await
    }

    /// An elected replica of the source would serve a half-moved slot as if it had all keys. When Portolan promotes a replica
    /// itself, it restores the slot's mark. The replicas take part again once they get a topology after the migration.
    async fn keep_replicas_from_elections(&self, job: &Job, cluster: &Cluster, index: usize) {
        let is_due = |it: &&Node| {
            it.role == Role::Slave
                && !it.is_down()
                && !(it.is_kept_from_elections && job.slots_done > 0)
        };
        for replica in Vec::from_iter(cluster.shards[index].nodes.iter().filter(is_due)) {
            // At worst the replica is promoted, and keys that then exist at both shards are reported as conflicts.
            let _ = self.nodes.keep_from_elections(self.cluster_ref, cluster, replica, true).await;
        }
    }
}
