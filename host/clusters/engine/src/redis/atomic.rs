//! The servers' own atomic slot migration. Valkey 9 is told at the source (`CLUSTER MIGRATESLOTS`), and Redis 8.4 at the
//! target (`CLUSTER MIGRATION`).

use std::collections::HashMap;

use portolan_types::Message;
use redis::Value;

use super::Redis;
use crate::info::field;
use crate::migration::Transfer;
use crate::names::NodeId;
use crate::node::{NodeAccess, NodeError};
use crate::rehearsal::may_import;
use crate::release::Release;
use crate::slots::{SlotRange, SlotSet};

/// How often the server's own atomic slot migration may fail. After that, Portolan moves the slots key by key.
const OWN_ATTEMPTS: u32 = 3;
/// Parts of the errors, in lower case, of a server that lacks a command or does not let Portolan's user run it.
const UNAVAILABLE: [&str; 2] = ["unknown subcommand", "noperm"];

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Dialect {
    Valkey,
    Redis,
}

/// The atomic migrations that the controlling end of a transfer lists, newest first.
pub(super) struct AtomicMigrations {
    dialect: Dialect,
    all: Vec<AtomicMigration>,
    /// Whether the target may drop keys, so that the migration which is running must be cancelled.
    pub(super) is_unsafe: bool,
}

/// A row of `CLUSTER GETSLOTMIGRATIONS` or `CLUSTER MIGRATION STATUS`.
#[derive(Debug, Default, PartialEq, Eq)]
pub(super) struct AtomicMigration {
    id: String,
    is_export: bool,
    slots: SlotSet,
    target: Option<NodeId>,
    pub(super) state: String,
    pub(super) message: Message,
    pub(super) bytes_left: Option<u64>,
}

impl AtomicMigration {
    fn of(row: &HashMap<String, Value>) -> Self {
        // Each field has one name in Valkey and another in Redis.
        let text = |names: [&str; 2]| -> String {
            let value = names.iter().find_map(|name| row.get(*name));
            value.and_then(|it| redis::from_redis_value_ref(it).ok()).unwrap_or_default()
        };
        let ranges = text(["slot_ranges", "slots"]);
        let ranges = ranges.split(' ').filter_map(|range| range.parse().ok());
        Self {
            id: text(["name", "id"]),
            is_export: text(["operation"; 2]).eq_ignore_ascii_case("export"),
            slots: ranges.collect::<Vec<SlotRange>>().into(),
            target: text(["target_node", "dest"]).parse().ok(),
            state: text(["state"; 2]),
            message: Message::verbatim(text(["message", "last_error"])),
            bytes_left: text(["remaining_repl_size"; 2]).parse().ok(),
        }
    }

    pub(super) fn has_failed(&self) -> bool {
        matches!(self.state.as_str(), "failed" | "cancelled" | "canceled")
    }

    fn is_for(&self, transfer: &Transfer) -> bool {
        self.slots == SlotSet::from(transfer.slots)
            && self.target.as_ref() == Some(&transfer.target_id)
    }
}

impl AtomicMigrations {
    /// Reads a list of lists of names and values. Entries in another format are left out.
    fn of(dialect: Dialect, answer: &Value) -> Self {
        let rows = redis::from_redis_value_ref::<Vec<HashMap<String, Value>>>(answer);
        let all = rows.iter().flatten().map(AtomicMigration::of);
        let all = all.filter(|it| it.is_export || dialect == Dialect::Redis).collect();
        Self { dialect, all, is_unsafe: false }
    }

    /// The migrations that the server is working on. Redis tries a failed import again by itself, until it is
    /// cancelled.
    fn active(&self) -> impl Iterator<Item = &AtomicMigration> {
        self.all.iter().filter(|it| match it.state.as_str() {
            "success" | "completed" | "cancelled" | "canceled" => false,
            "failed" => self.dialect == Dialect::Redis,
            _ => true,
        })
    }

    pub(super) fn is_running(&self, transfer: &Transfer) -> bool {
        self.active().any(|it| it.is_for(transfer))
    }

    pub(super) fn is_busy(&self) -> bool {
        self.active().any(|it| !it.has_failed())
    }

    pub(super) fn newest(&self, transfer: &Transfer) -> Option<&AtomicMigration> {
        self.all.iter().find(|it| it.is_for(transfer))
    }
}

impl Redis {
    /// The atomic migrations that the servers list. `None` if atomic migration is not possible or not safe between
    /// the two masters, or has failed too often.
    pub(super) async fn atomic_migrations(
        &self,
        transfer: &Transfer,
    ) -> Result<Option<AtomicMigrations>, NodeError> {
        let Transfer { source, target, attempts, .. } = transfer;
        if *attempts >= OWN_ATTEMPTS {
            return Ok(None);
        }
        let status = ["CLUSTER", "MIGRATION", "STATUS", "ALL"];
        let (of_valkey, of_redis) = tokio::join!(
            self.if_available(source, &["CLUSTER", "GETSLOTMIGRATIONS"]),
            self.if_available(source, &status)
        );
        if let Some(answer) = of_valkey? {
            let own = AtomicMigrations::of(Dialect::Valkey, &answer);
            let is_usable = own.is_running(transfer) || may_import(&self.links, transfer).await?;
            return Ok(is_usable.then_some(own));
        }
        if of_redis?.is_none() {
            return Ok(None);
        }
        let (answer, info) = tokio::try_join!(
            self.if_available(target, &status),
            self.ask::<String>(target, &["INFO"])
        )?;
        let own = answer.map(|it| AtomicMigrations {
            is_unsafe: may_drop_imports(&info),
            ..AtomicMigrations::of(Dialect::Redis, &it)
        });
        Ok(own.filter(|it| !it.is_unsafe || it.is_running(transfer)))
    }

    async fn if_available(
        &self,
        node: &NodeAccess,
        words: &[&str],
    ) -> Result<Option<Value>, NodeError> {
        match self.ask(node, words).await {
            Err(NodeError::Refused(reason))
                if UNAVAILABLE.iter().any(|it| reason.to_lowercase().contains(it)) =>
            {
                Ok(None)
            }
            answer => answer.map(Some),
        }
    }

    pub(super) async fn start_atomic(
        &self,
        transfer: &Transfer,
        own: &AtomicMigrations,
    ) -> Result<(), NodeError> {
        let (first, last) = (transfer.slots.first().to_string(), transfer.slots.last().to_string());
        if own.dialect == Dialect::Redis {
            return self
                .execute(&transfer.target, &["CLUSTER", "MIGRATION", "IMPORT", &first, &last])
                .await;
        }
        // Restore the source's `masterauth`, with which it logs in to the target. While the source was a replica,
        // Portolan may have made that password invalid on purpose, to stop it from replicating.
        self.restore_password(&transfer.source).await?;
        let words = [
            "CLUSTER",
            "MIGRATESLOTS",
            "SLOTSRANGE",
            &first,
            &last,
            "NODE",
            transfer.target_id.as_str(),
        ];
        self.execute(&transfer.source, &words).await
    }

    /// Cancels the transfer's atomic migration, and returns whether there was one.
    pub(super) async fn cancel_atomic(
        &self,
        transfer: &Transfer,
        own: &AtomicMigrations,
    ) -> Result<bool, NodeError> {
        let Some(running) = own.active().find(|it| it.is_for(transfer)) else {
            return Ok(false);
        };
        if own.dialect == Dialect::Valkey {
            return self
                .execute(&transfer.source, &["CLUSTER", "CANCELSLOTMIGRATIONS"])
                .await
                .map(|()| true);
        }
        // Redis is told at the target, which would otherwise begin again.
        let cancel = ["CLUSTER", "MIGRATION", "CANCEL", "ID", &running.id];
        let is_cancelled = self.ask::<u64>(&transfer.target, &cancel).await? > 0;
        if is_cancelled {
            // The source keeps its failed half of the task, and refuses to move those slots key by key. A source that
            // does not answer is no reason to fail the cancel.
            let _ = self.execute(&transfer.source, &cancel).await;
        }
        Ok(is_cancelled)
    }
}

/// Whether the master with this `INFO` would drop the keys of an atomic migration while it lacks replicas. `INFO` counts
/// the good replicas exactly if `min-replicas-to-write` is in force, and shows that even where `CONFIG` is forbidden.
fn may_drop_imports(info: &str) -> bool {
    field(info, "min_slaves_good_slaves").is_some()
        && Release::of(info).is_none_or(Release::drops_refused_imports)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn redis_before_8_12_may_drop_imports_whenever_it_needs_replicas() {
        for (info, may_drop) in [
            ("redis_version:8.8.0", false),
            ("redis_version:8.8.0\r\nmin_slaves_good_slaves:0", true),
            ("redis_version:8.10.3\r\nmin_slaves_good_slaves:2", true),
            ("redis_version:8.12.0\r\nmin_slaves_good_slaves:0", false),
            ("redis_version:9.0.0\r\nmin_slaves_good_slaves:0", false),
        ] {
            assert_eq!(may_drop_imports(info), may_drop, "{info}");
        }
    }
}
