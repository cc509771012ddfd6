//! Slot migrations in Kvrocks, as their source and target nodes report them.

use redis::{Pipeline, Value};

use super::topology::set_nodes_by_force;
use super::{Kvrocks, text};
use crate::clients::disconnect;
use crate::contents::Method;
use crate::engine::Engine as _;
use crate::keyslot::key_in;
use crate::link::command;
use crate::migration::{Arrival, Started, Transfer};
use crate::node::{NodeAccess, NodeError};
use crate::settings::{MIGRATE_TYPE, set};
use crate::slots::{SlotRange, SlotSet};

/// Part of the error of a source that is already running a migration.
const BUSY: &str = "already a migrating job";
/// Text that identifies the Kvrocks error for migrating a slot that the source node has already migrated to another
/// node.
const MIGRATED: &str = "which has been migrated";
/// Text that identifies the Kvrocks error for a write to a slot that the node has earlier migrated to another node.
const WRITE_FORBIDDEN: &str = "write forbidden phase";
/// The value of `migrate-type` with which Kvrocks sends its stored entries as they are.
const RAW: &str = "raw-key-value";
/// The command by which a target receives such entries. Without it, the source silently falls back to commands.
const RECEIVE_RAW: &str = "applybatch";

impl Kvrocks {
    /// Implements [`Engine::method`](crate::Engine::method).
    pub(super) async fn choose_method(&self, transfer: &Transfer) -> Result<Method, NodeError> {
        let known = command(&["COMMAND", "INFO", RECEIVE_RAW]);
        let (setting, known) = tokio::try_join!(
            self.links.setting(&transfer.source, MIGRATE_TYPE.0),
            self.links.ask::<Vec<Option<Value>>>(&transfer.target, &known),
        )?;
        Ok(match setting.as_deref().filter(|_| known.iter().any(Option::is_some)) {
            Some(RAW) => Method::Native,
            Some(_) => Method::NativeOnceSet,
            None => Method::Commands,
        })
    }

    /// Closes the connection on which the target receives the keys. Both ends then give the migration up.
    pub(super) async fn cut_import(&self, transfer: &Transfer) -> Result<(), NodeError> {
        let cut = disconnect(&self.links, &transfer.target, |it| {
            it.field("cmd").eq_ignore_ascii_case(RECEIVE_RAW)
        });
        cut.await.map(drop)
    }

    /// Implements [`EngineCommands::keep_sent_keys`](crate::EngineCommands::keep_sent_keys). A source deletes the keys
    /// that it has sent when its next topology names another owner, and any topology makes it forget that it has sent
    /// them. So it gets its present topology first. The transaction keeps clients from reading in between.
    pub(super) async fn disown_without_deleting(
        &self,
        transfer: &Transfer,
    ) -> Result<(), NodeError> {
        let Some(mut topology) = self.topology(&transfer.source).await? else {
            return Ok(());
        };
        let mut commands = Pipeline::new();
        commands.atomic().add_command(set_nodes_by_force(&topology));
        for member in &mut topology.members {
            match member.id == transfer.target_id {
                true => member.slots.insert(transfer.slots),
                false => member.slots.remove(transfer.slots),
            }
        }
        commands.add_command(set_nodes_by_force(&topology));
        self.links.ask_all::<Value>(&transfer.source, &commands).await.map(drop)
    }

    pub(super) async fn begin(&self, transfer: &Transfer) -> Result<Started, NodeError> {
        if self.choose_method(transfer).await? == Method::NativeOnceSet {
            self.links.run(&transfer.source, [set(MIGRATE_TYPE.0, RAW)]).await?;
        }
        let slots = transfer.slots.to_string();
        let to = transfer.target_id.as_str();
        let words = ["CLUSTERX", "MIGRATE", &slots, to, "async"];
        match self.text(&transfer.source, &words).await {
            Ok(_) => Ok(Started::Accepted),
            Err(NodeError::Refused(reason)) if reason.contains(BUSY) => Ok(Started::Busy),
            Err(NodeError::Refused(reason)) if reason.contains(MIGRATED) => {
                Ok(Started::AlreadyMigrated)
            }
            Err(error) => Err(error),
        }
    }

    /// Asks the migration's target node whether the slots have arrived. That node remembers its last import until it
    /// restarts. It serves the imported slots until it gets a cluster topology that names their owner.
    pub(super) async fn has_arrived(&self, transfer: &Transfer) -> Result<Arrival, NodeError> {
        let info = match self.text(&transfer.target, &["CLUSTER", "INFO"]).await {
            Err(NodeError::Refused(_)) => return Ok(Arrival::No),
            info => info?,
        };
        match text::parse_import(&info).filter(|(slots, _)| *slots == transfer.slots) {
            Some((_, "success")) => {}
            Some((_, "start")) => return Ok(Arrival::Open),
            _ => return Ok(Arrival::No),
        }
        let key = key_in(transfer.slots.first());
        let asked: Result<i64, NodeError> = self.number(&transfer.target, &["EXISTS", &key]).await;
        match asked {
            Ok(_) => Ok(Arrival::Served),
            Err(NodeError::Refused(_)) => Ok(Arrival::Remembered),
            Err(error) => Err(error),
        }
    }

    /// Finds the slots to which a node refuses writes. Only the range that the node migrated away last can be affected.
    /// The test deletes a key that does not exist, which changes nothing if writes are accepted.
    pub(super) async fn find_write_forbidden(
        &self,
        node: &NodeAccess,
        slots: &SlotSet,
    ) -> Result<Option<SlotRange>, NodeError> {
        let info = self.text(node, &["CLUSTER", "INFO"]).await?;
        let last = text::parse_migration(&info).map(|last| last.slots);
        let Some(back) = last.and_then(|last| slots.common(&last.into()).iter().next()) else {
            return Ok(None);
        };
        let key = key_in(back);
        match self.number(node, &["DEL", &key]).await {
            Err(NodeError::Refused(reason)) if reason.contains(WRITE_FORBIDDEN) => Ok(last),
            answer => answer.map(|_| None),
        }
    }

    async fn number(&self, node: &NodeAccess, words: &[&str]) -> Result<i64, NodeError> {
        self.links.ask(node, &command(words)).await
    }
}
