//! Implements [`Engine`](crate::Engine) for the in-memory Kvrocks test double.

use std::time::Duration;

use async_trait::async_trait;
use portolan_types::Message;
use rand::RngExt;
use tokio::time::{Instant, sleep, timeout_at};

use super::Twin;
use super::client::check_writable;
use super::network::TwinNetwork;
use super::node::{Liveness, TwinNode};
use crate::clusterx::Clusterx;
use crate::commands::EngineCommands;
use crate::contents::{Contents, Depth, SlotContents};
use crate::engine::Engine;
use crate::forks::LogComparison;
use crate::migration::{Carried, Choice, Claim, Method, Mover, Report, Sent, StepTerms, Transfer};
use crate::names::{NodeAddr, NodeId};
use crate::node::{Inspection, NodeAccess, NodeError, Probe, Statistics};
use crate::permit::Permit;
use crate::slots::{SlotRange, SlotSet};
use crate::topology::{PushMode, Pushed, Topology};

/// The maximum latency of a request in a seeded network, in milliseconds.
const MOST_DELAY_MS: u64 = 4;

impl Twin {
    /// Simulates a request to a fake node: waits until the node is responsive, then calls `act` with that node's state.
    pub(super) async fn on<T>(
        &self,
        node: &NodeAccess,
        act: impl FnOnce(&mut TwinNode) -> T,
    ) -> Result<T, NodeError> {
        self.at(node, |network| network.nodes.get_mut(&node.addr).map(act).ok_or_else(gone)).await
    }

    /// Simulates a request to a fake node: waits until the node is responsive, then calls `act` with the state of the
    /// whole fake network.
    pub(super) async fn at<T>(
        &self,
        node: &NodeAccess,
        act: impl FnOnce(&mut TwinNetwork) -> Result<T, NodeError>,
    ) -> Result<T, NodeError> {
        if let Some(simulation) = &self.simulation {
            let ms = simulation.delays.lock().random_range(0..=MOST_DELAY_MS);
            sleep(Duration::from_millis(ms)).await;
        }
        let patience = self.patience.max(node.patience);
        let give_up = Instant::now() + patience;
        loop {
            // Subscribe before checking the node, so that no wake-up is missed.
            let released = self.released.notified();
            let busy_until = {
                let mut network = self.network.lock();
                let asked = network.current(&node.addr).ok_or_else(gone)?;
                if asked.answers(node)? {
                    return act(&mut network);
                }
                asked.busy_until()
            };
            if Instant::now() >= give_up {
                return Err(NodeError::timed_out(patience));
            }
            let _ = timeout_at(busy_until.map_or(give_up, |it| it.min(give_up)), released).await;
        }
    }
}

#[async_trait]
impl Engine for Twin {
    async fn inspect(&self, node: &NodeAccess) -> Result<Inspection, NodeError> {
        let digits = node.addr.host().replace('.', "a");
        let id = format!("{digits:0>40}").parse().ok();
        self.on(node, |node| Inspection {
            id: id.filter(|_| self.simulation.is_some()),
            in_cluster: node.membership.is_some(),
            is_empty: node.data.is_empty(),
        })
        .await
    }

    async fn probe(&self, node: &NodeAccess) -> Result<Probe, NodeError> {
        self.on(node, |node| node.probe()).await
    }

    async fn has_ended(&self, addr: &NodeAddr) -> bool {
        self.look(addr, |it| it.liveness == Liveness::Down && !it.is_cut_off) == Some(true)
    }

    async fn is_silent(&self, addr: &NodeAddr) -> bool {
        self.look(addr, |it| it.liveness == Liveness::Down || it.is_cut_off) != Some(false)
    }

    async fn answers_anew(&self, node: &NodeAccess) -> bool {
        !self.on(node, |_| ()).await.is_err_and(|error| error.is_absence())
    }

    async fn wait_for_close(&self, NodeAccess { addr, .. }: &NodeAccess) {
        let process = |node: &TwinNode| (node.liveness != Liveness::Down).then_some(node.starts);
        let Some(connected) = self.look(addr, process).flatten() else {
            return;
        };
        let has_hung_up = |node: &TwinNode| !node.is_cut_off && process(node) != Some(connected);
        loop {
            let released = self.released.notified();
            if self.look(addr, has_hung_up) == Some(true) {
                return;
            }
            released.await;
        }
    }

    async fn compare(
        &self,
        master: &NodeAccess,
        replica: &NodeAccess,
        from: u64,
    ) -> Result<Option<LogComparison>, NodeError> {
        let ours = self.on(replica, |node| node.data.clone()).await?;
        self.on(master, |node| ours.compare(&node.data, from)).await
    }

    async fn digest_at(
        &self,
        node: &NodeAccess,
        sequence: u64,
    ) -> Result<Option<String>, NodeError> {
        self.on(node, |node| node.data.digest_at(sequence)).await
    }

    async fn has_resynced(&self, replica: &NodeAccess, mark: u64) -> Result<bool, NodeError> {
        self.on(replica, |node| !node.data.is_padded_at(mark)).await
    }

    async fn persists_topology(&self, node: &NodeAccess) -> Result<bool, NodeError> {
        self.on(node, |node| !node.run.is_volatile && !node.settings.keeps_migrated_slots).await
    }

    async fn topology(&self, node: &NodeAccess) -> Result<Option<Topology>, NodeError> {
        self.on(node, |node| Some(Topology::clone(&node.membership.as_ref()?.topology))).await
    }

    async fn compares_histories(&self, node: &NodeAccess) -> Result<bool, NodeError> {
        self.on(node, |node| node.settings.compares_histories).await
    }

    async fn choose(&self, transfer: &Transfer, _: StepTerms) -> Result<Choice, NodeError> {
        let is_redis = self.on(&transfer.source, |node| node.settings.keeps_migrated_slots).await?;
        Ok(Choice::of(if is_redis { Method::Atomic } else { Method::Kvrocks }))
    }

    async fn write_forbidden_slots(
        &self,
        node: &NodeAccess,
        slots: &SlotSet,
    ) -> Result<Option<SlotRange>, NodeError> {
        self.on(node, |node| node.run.closed.filter(|it| slots.overlaps(*it))).await
    }

    /// Each key counts as 32 KiB, so that a hundred keys take several steps.
    async fn contents(
        &self,
        node: &NodeAccess,
        slots: SlotRange,
        depth: Depth,
    ) -> Result<Contents, NodeError> {
        let counts = self.on(node, |node| node.data.count_by_slot(slots)).await?;
        let (mut contents, mut sum) = (Contents::default(), 0);
        for (slot, keys) in counts {
            if depth.is_reached_by(sum, sum << 15) {
                return Ok(Contents { left_from: Some(slot), ..contents });
            }
            sum += keys;
            contents.filled.push(SlotContents {
                slot,
                keys,
                bytes: keys << 15,
                ..SlotContents::default()
            });
        }
        Ok(contents)
    }

    async fn statistics(&self, node: &NodeAccess) -> Result<Statistics, NodeError> {
        self.on(node, |node| Statistics {
            keys: Some(node.data.count(&SlotSet::all()) as u64),
            ..Statistics::default()
        })
        .await
    }
}

#[async_trait]
impl EngineCommands for Twin {
    async fn test_write(&self, node: &NodeAccess, slots: SlotRange) -> Result<(), NodeError> {
        let taken = self.on(node, |node| check_writable(node, slots.first())).await?;
        taken.map_err(|error| NodeError::Refused(Message::verbatim(error)))
    }

    async fn hold(&self, node: &NodeAccess) -> Result<(), NodeError> {
        self.hold_replica(node).await
    }

    async fn fence(&self, node: &NodeAccess) -> Result<(), NodeError> {
        self.fence_master(node).await
    }

    async fn release(&self, permit: &Permit, topology: &Topology) -> Result<(), NodeError> {
        self.release_replica(permit, topology).await
    }

    async fn resync(
        &self,
        permit: &Permit,
        master: &NodeAccess,
        topology: &Topology,
    ) -> Result<u64, NodeError> {
        self.force_full_sync(permit, master, topology).await
    }

    async fn persist_topology(&self, node: &NodeAccess, persist: bool) -> Result<(), NodeError> {
        self.on(node, |node| node.persist(persist)).await
    }

    async fn push(
        &self,
        node: &NodeAccess,
        id: &NodeId,
        topology: &Topology,
        mode: PushMode<'_>,
    ) -> Result<Pushed, NodeError> {
        self.push_topology(node, id, topology, mode).await
    }

    fn mover(&self, method: Method) -> Result<Box<dyn Mover + '_>, NodeError> {
        match method {
            Method::Atomic | Method::Kvrocks => Ok(Box::new(TwinMover(self, method))),
            Method::KeyByKey => Err(NodeError::no_migrations()),
        }
    }

    async fn abort_import(&self, transfer: &Transfer) -> Result<(), NodeError> {
        self.on(&transfer.target, TwinNode::abort_import).await
    }

    async fn pause(&self, node: &NodeAccess, time: Duration) -> Result<(), NodeError> {
        self.on(node, |node| {
            if !node.settings.can_pause {
                let reason = "cannot pause its writes: that needs Kvrocks 2.16 or later";
                return Err(NodeError::Unsupported(reason.into()));
            }
            node.run.paused_until = Some(Instant::now() + time);
            Ok(())
        })
        .await?
    }

    async fn resume(&self, node: &NodeAccess) -> Result<(), NodeError> {
        self.on(node, |node| node.run.paused_until = None).await
    }

    async fn reset(&self, permit: &Permit) -> Result<(), NodeError> {
        let node = permit.server();
        self.at(node, |network| network.change(&node.addr, TwinNode::reset).ok_or_else(gone)).await
    }
}

/// Moves slots between the nodes of a twin.
struct TwinMover<'a>(&'a Twin, Method);

#[async_trait]
impl Mover for TwinMover<'_> {
    async fn report(&self, transfer: &Transfer) -> Report {
        let source = self.0.on(&transfer.source, |node| (node.migration(), node.serves())).await;
        let target = self.0.on(&transfer.target, |node| (node.last_import(), node.serves())).await;
        if self.1 == Method::Kvrocks {
            return Report::of_kvrocks(source.map(|it| it.0), target.map(|it| it.0));
        }
        let slots = SlotSet::from(transfer.slots);
        let claim = |moved| Claim { moved, open: SlotSet::default() };
        let task = source.as_ref().ok().and_then(|(task, _)| task.clone());
        Report {
            task: task.filter(|it| it.slots == transfer.slots),
            source: source.map(|(_, served)| claim(slots.without(&served))),
            target: target.map(|(_, served)| claim(slots.common(&served))),
            import: None,
        }
    }

    async fn send(&self, permit: &Permit<Transfer>) -> Result<Sent, NodeError> {
        let transfer = permit.transfer();
        self.0.at(&transfer.source, |network| network.migrate(transfer)).await
    }

    async fn call_off(&self, permit: &Permit<Transfer>) -> Result<Carried, NodeError> {
        let transfer = permit.transfer();
        self.0.abort_import(transfer).await.map(|()| Carried::default())
    }
}

/// The error for an address that never had a node. Nodes are never removed from the network.
pub(super) fn gone() -> NodeError {
    NodeError::unreachable("no route to host".into())
}
