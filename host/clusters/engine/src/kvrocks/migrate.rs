//! Slot migrations in Kvrocks, as their source and target nodes report them.

use async_trait::async_trait;
use portolan_types::message;
use redis::{Pipeline, Value};

use super::topology::set_nodes_by_force;
use super::{Kvrocks, text};
use crate::clients::disconnect;
use crate::commands::EngineCommands as _;
use crate::engine::Engine as _;
use crate::keyslot::key_in;
use crate::link::command;
use crate::migration::{
    Arrival, Carried, Choice, Method, MigrationState, Mover, Report, Sent, Transfer,
};
use crate::node::{NodeAccess, NodeError};
use crate::permit::Permit;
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

#[async_trait]
impl Mover for Kvrocks {
    async fn report(&self, transfer: &Transfer) -> Report {
        // The source is asked first, so that the target has the slots of a migration that has succeeded.
        let export = self.cluster_info(&transfer.source).await.map(|it| text::parse_migration(&it));
        let import = self.last_import(&transfer.target).await;
        Report::of_kvrocks(export, import)
    }

    async fn send(&self, permit: &Permit<Transfer>) -> Result<Sent, NodeError> {
        let transfer = permit.transfer();
        if self.choose_method(transfer).await?.changes_setting {
            self.links.run(&transfer.source, [set(MIGRATE_TYPE.0, RAW)]).await?;
        }
        let slots = transfer.slots.to_string();
        let words = ["CLUSTERX", "MIGRATE", &slots, transfer.target_id.as_str(), "async"];
        match self.text(&transfer.source, &words).await {
            Ok(_) => Ok(Sent::Begun),
            Err(NodeError::Refused(reason)) if reason.contains(BUSY) => Ok(Sent::Busy),
            Err(NodeError::Refused(reason)) if reason.contains(MIGRATED) => Ok(Sent::Forbidden),
            Err(error) => Err(error),
        }
    }

    /// Kvrocks has no command for this, but both ends give a migration up when its connection closes.
    async fn call_off(&self, permit: &Permit<Transfer>) -> Result<Carried, NodeError> {
        let transfer = permit.transfer();
        let is_sending =
            |it: &Report| it.task.as_ref().is_some_and(|it| it.state == MigrationState::Running);
        let report = self.report(transfer).await;
        if is_sending(&report) {
            // A migration by commands cannot be told from a client, so it runs to its end.
            let target = &transfer.target;
            disconnect(&self.links, target, |it| it.field("cmd").eq_ignore_ascii_case(RECEIVE_RAW))
                .await?;
        } else if report.arrival(transfer.slots) == Arrival::Open {
            // A master that was replaced is still sending.
            self.abort_import(transfer).await?;
        }
        Ok(Carried::default())
    }
}

impl Kvrocks {
    /// Implements [`Engine::choose`](crate::Engine::choose).
    pub(super) async fn choose_method(&self, transfer: &Transfer) -> Result<Choice, NodeError> {
        let known = command(&["COMMAND", "INFO", RECEIVE_RAW]);
        let (setting, batch_size, known) = tokio::try_join!(
            self.links.setting(&transfer.source, MIGRATE_TYPE.0),
            self.links.setting(&transfer.source, "migrate-batch-size-kb"),
            self.links.ask::<Vec<Option<Value>>>(&transfer.target, &known),
        )?;
        // Kvrocks 2.17 has no `migrate-type`, and always sends batches of raw entries.
        let setting = setting.or(batch_size.map(|_| RAW.to_owned()));
        let setting = setting.filter(|_| known.iter().any(Option::is_some));
        Ok(Choice {
            reason: setting.is_none().then(|| {
                message!(
                    "node-kvrocks-sends-commands",
                    "the keys are sent as commands, because one end lacks `migrate-type raw-key-value`"
                )
            }),
            sends_commands: setting.is_none(),
            changes_setting: setting.is_some_and(|it| it != RAW),
            ..Choice::of(Method::Kvrocks)
        })
    }

    /// Empty for a node that has restarted without its topology, and so knows of no migration.
    async fn cluster_info(&self, node: &NodeAccess) -> Result<String, NodeError> {
        match self.text(node, &["CLUSTER", "INFO"]).await {
            Err(NodeError::Refused(_)) => Ok(String::new()),
            info => info,
        }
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

    /// A node remembers its last import until it restarts. It serves the imported slots until it gets a topology.
    async fn last_import(
        &self,
        node: &NodeAccess,
    ) -> Result<Option<(SlotRange, Arrival)>, NodeError> {
        let info = self.cluster_info(node).await?;
        let Some((slots, state)) = text::parse_import(&info) else { return Ok(None) };
        let arrival = match state {
            "start" => Arrival::Open,
            "success" => match self.number(node, &["EXISTS", &key_in(slots.first())]).await {
                Err(NodeError::Refused(_)) => Arrival::Remembered,
                served => served.map(|_| Arrival::Served)?,
            },
            _ => Arrival::No,
        };
        Ok(Some((slots, arrival)))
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
