//! Moves slots with their keys from one node to another: a snapshot at the start, and the later writes at the end.

use std::time::Duration;

use portolan_types::Message;
use tokio::time::Instant;

use super::export::{Export, SlotImport};
use super::network::TwinNetwork;
use super::node::{Liveness, TwinNode};
use crate::migration::{Arrival, Migration, MigrationState, Sent, Transfer};
use crate::names::NodeAddr;
use crate::node::NodeError;
use crate::slots::SlotRange;
use crate::topology::Role;

/// How long the source node of a simulated slot migration waits for an answer from the target node.
const PATIENCE: Duration = Duration::from_secs(1);
/// The time that a simulated slot migration still takes after its last key has moved, or in total if it has no keys.
/// The value is a guess, not measured on Kvrocks.
const LEAST: Duration = Duration::from_millis(20);

impl TwinNetwork {
    pub(super) fn migrate(&mut self, transfer: &Transfer) -> Result<Sent, NodeError> {
        let refused = |reason: &Message| Err(NodeError::Refused(reason.into()));
        let (slots, id) = (transfer.slots, &transfer.target_id);
        let Some(source) = self.nodes.get_mut(&transfer.source.addr) else {
            return refused(&"ERR no such node".into());
        };
        let Some(target) = source.membership.as_ref().and_then(|now| now.get(id)) else {
            return refused(&"ERR Can't find the destination node id".into());
        };
        if !source.is_master_of(slots) {
            return refused(&"ERR Can't migrate slot which doesn't belong to me".into());
        }
        if target.role == Role::Slave {
            return refused(&"ERR Can't migrate slot to a slave".into());
        }
        if *id == transfer.source_id {
            return refused(&"ERR Can't migrate slot to myself".into());
        }
        let to = target.addr.clone();
        let last = source.run.export.as_ref();
        if last.is_some_and(|export| export.state == MigrationState::Running) {
            return Ok(Sent::Busy);
        }
        if source.run.closed.is_some_and(|closed| closed.overlaps(slots)) {
            return Ok(Sent::Forbidden);
        }
        let keys = u32::try_from(source.data.count(&slots.into())).unwrap_or(u32::MAX);
        source.run.export = Some(Export {
            slots,
            destination: id.clone(),
            to,
            state: MigrationState::Running,
            ends_at: Instant::now() + LEAST + Duration::from_secs(1) * keys / self.pace,
            is_connected: false,
            reason: None,
        });
        self.sending.push(transfer.source.addr.clone());
        self.advance_migrations();
        Ok(Sent::Begun)
    }

    /// Advances all running migrations to the current time.
    pub(super) fn advance_migrations(&mut self) {
        if !self.sending.is_empty() {
            let mut sending = std::mem::take(&mut self.sending);
            sending.retain(|source| self.advance(source) == Some(MigrationState::Running));
            self.sending = sending;
        }
    }

    fn advance(&mut self, from: &NodeAddr) -> Option<MigrationState> {
        let to = self.nodes.get(from)?.run.export.as_ref()?.to.clone();
        let [source, target] = self.nodes.get_disjoint_mut([from, &to]);
        let (source, target) = (source?, target?);
        let mut export = source.run.export.take()?;
        if let Err(reason) = send(&mut export, from, source, target) {
            (export.state, export.reason) = (MigrationState::Failed, Some(reason.into()));
            if target.imports_from(from) {
                target.abort_import();
            }
        }
        Some(source.run.export.insert(export).state)
    }
}

/// Advances one migration from its source to its target. The error is the reason why the migration fails.
fn send(
    export: &mut Export,
    from: &NodeAddr,
    source: &mut TwinNode,
    target: &mut TwinNode,
) -> Result<(), &'static str> {
    match (source.liveness, target.liveness) {
        (Liveness::Down, _) => return Err("the source has ended"),
        (Liveness::Hung | Liveness::Loading, _) => return Ok(()),
        (_, Liveness::Hung) if target.since.elapsed() < PATIENCE => return Ok(()),
        (_, Liveness::Up) if !target.is_full => {}
        _ => return Err("the target takes nothing"),
    }
    // A slot migration fails if its source node becomes a replica, unless the source has already sent its last key.
    let has_sent_all = export.is_connected && Instant::now() + LEAST >= export.ends_at;
    let is_stopped = source.role() == Role::Slave && !has_sent_all;
    if is_stopped || target.role() == Role::Slave || target.membership.is_none() {
        return Err("one of both is not a master");
    }
    if !export.is_connected {
        target.begin_import(export.slots, from)?;
        target.data.import(&source.data, export.slots);
        export.is_connected = true;
    }
    if !target.imports_from(from) {
        return Err("the target has closed the connection");
    }
    if Instant::now() < export.ends_at {
        return Ok(());
    }
    if source.failures > 0 {
        source.failures -= 1;
        return Err("it was told to fail");
    }
    export.state = MigrationState::Succeeded;
    target.data.import(&source.data, export.slots);
    target.run.received.insert(export.slots);
    target.run.sent.retain(|(sent, _)| !sent.overlaps(export.slots));
    if let Some(import) = &mut target.run.import {
        import.state = MigrationState::Succeeded;
    }
    source.run.sent.push((export.slots, export.to.clone()));
    source.run.closed = Some(export.slots);
    Ok(())
}

impl TwinNode {
    /// The node's last outgoing migration. Only a master with a topology reports one.
    pub(super) fn migration(&self) -> Option<Migration> {
        let export = self.run.export.as_ref().filter(|_| self.membership.is_some());
        export.filter(|_| self.role() == Role::Master).map(Export::report)
    }

    /// The slots of the node's last import, and how far that has come. Only a master reports one.
    pub(super) fn last_import(&self) -> Option<(SlotRange, Arrival)> {
        let import = self.run.import.as_ref().filter(|_| self.role() == Role::Master)?;
        let arrival = match import.state {
            MigrationState::Running => Arrival::Open,
            MigrationState::Succeeded if self.serves().contains(import.slots) => Arrival::Served,
            MigrationState::Succeeded => Arrival::Remembered,
            MigrationState::Retrying | MigrationState::Failed => Arrival::No,
        };
        Some((import.slots, arrival))
    }

    /// Aborts a running import of slots. If the node is a running master, it deletes the keys that have arrived. That
    /// deletion is a guess at Kvrocks's behaviour, not recorded from a real server.
    pub(super) fn abort_import(&mut self) {
        let deletes = self.role() == Role::Master && self.liveness != Liveness::Down;
        let import = self.run.import.as_mut();
        if let Some(import) = import.filter(|it| it.state == MigrationState::Running) {
            import.state = MigrationState::Failed;
            if deletes {
                self.data.clear(import.slots.into());
            }
        }
    }

    /// Begins an import, which deletes the keys that the node already has in these slots.
    fn begin_import(&mut self, slots: SlotRange, from: &NodeAddr) -> Result<(), &'static str> {
        let last = self.run.import.as_ref();
        if self.is_master_of(slots) || last.is_some_and(|it| it.state == MigrationState::Running) {
            return Err("the target refuses the import");
        }
        self.data.clear(slots.into());
        self.run.closed.take_if(|closed| closed.overlaps(slots));
        self.run.import =
            Some(SlotImport { slots, from: from.clone(), state: MigrationState::Running });
        Ok(())
    }

    fn imports_from(&self, source: &NodeAddr) -> bool {
        let import = self.run.import.as_ref();
        import.is_some_and(|it| it.from == *source && it.state == MigrationState::Running)
    }
}
