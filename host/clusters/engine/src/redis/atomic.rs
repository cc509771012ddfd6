//! The servers' own atomic slot migration. Valkey 9 is told at the source (`CLUSTER MIGRATESLOTS`), and Redis 8.4 at the
//! target (`CLUSTER MIGRATION`).

use std::collections::HashMap;

use async_trait::async_trait;
use portolan_types::{Message, message};
use redis::Value;

use super::Redis;
use crate::migration::{Carried, Migration, MigrationState, Mover, Report, Sent, Transfer};
use crate::names::NodeId;
use crate::node::{NodeAccess, NodeError};
use crate::permit::Permit;
use crate::rehearsal::may_import;
use crate::slots::{SlotRange, SlotSet};

/// Parts of the errors, in lower case, with which Redis puts an import off: a module or an earlier migration is still
/// using the slots. Redis tries again by itself.
const DELAYS: [&str; 3] = ["trim", "notready", "not ready"];

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Dialect {
    Valkey,
    Redis,
}

impl Dialect {
    fn list(self) -> &'static [&'static str] {
        match self {
            Self::Valkey => &["CLUSTER", "GETSLOTMIGRATIONS"],
            Self::Redis => &["CLUSTER", "MIGRATION", "STATUS", "ALL"],
        }
    }
}

/// A server's answer to the request for its migrations.
enum Listing {
    /// The server lacks the command.
    Unknown,
    /// Portolan's user may not run the command.
    Denied,
    /// The migrations, newest first.
    Tasks(Vec<Task>),
}

/// A row of `CLUSTER GETSLOTMIGRATIONS` or `CLUSTER MIGRATION STATUS`.
struct Task {
    dialect: Dialect,
    id: String,
    slots: SlotSet,
    target: Option<NodeId>,
    state: MigrationState,
    reason: Option<Message>,
    bytes_left: Option<u64>,
}

impl Task {
    /// `None` for an import of Valkey, which its source lists too.
    fn of(dialect: Dialect, row: &HashMap<String, Value>) -> Option<Self> {
        // Each field has one name in Valkey and another in Redis.
        let text = |names: [&str; 2]| -> String {
            let value = names.iter().find_map(|name| row.get(*name));
            value.and_then(|it| redis::from_redis_value_ref(it).ok()).unwrap_or_default()
        };
        let ranges = text(["slot_ranges", "slots"]);
        let ranges = ranges.split(' ').filter_map(|range| range.parse().ok());
        let (word, error) = (text(["state"; 2]), text(["message", "last_error"]));
        let is_delayed = DELAYS.iter().any(|it| error.to_lowercase().contains(it));
        let state = match (word.as_str(), dialect) {
            ("success" | "completed", _) => MigrationState::Succeeded,
            ("cancelled" | "canceled", _) | ("failed", Dialect::Valkey) => MigrationState::Failed,
            ("failed", Dialect::Redis) if !is_delayed => MigrationState::Retrying,
            _ => MigrationState::Running,
        };
        let has_reason = !error.is_empty() || state != MigrationState::Running;
        let is_export = text(["operation"; 2]).eq_ignore_ascii_case("export");
        (is_export || dialect == Dialect::Redis).then(|| Self {
            dialect,
            id: text(["name", "id"]),
            slots: ranges.collect::<Vec<SlotRange>>().into(),
            target: text(["target_node", "dest"]).parse().ok(),
            state,
            reason: has_reason.then(|| {
                message!("{state}: {message}", state = word, message = Message::verbatim(&error))
            }),
            bytes_left: text(["remaining_repl_size"; 2]).parse().ok(),
        })
    }

    fn is_for(&self, transfer: &Transfer) -> bool {
        self.slots == SlotSet::from(transfer.slots)
            && self.target.as_ref() == Some(&transfer.target_id)
    }

    fn is_active(&self) -> bool {
        matches!(self.state, MigrationState::Running | MigrationState::Retrying)
    }
}

/// Moves slots atomically.
pub(super) struct Atomic<'a>(pub(super) &'a Redis);

impl Atomic<'_> {
    /// The migrations that the controlling end of a transfer lists, newest first. `None` if it does not list any.
    async fn tasks(&self, transfer: &Transfer) -> Result<Option<(Dialect, Vec<Task>)>, NodeError> {
        let listings = tokio::join!(
            self.0.listing(&transfer.source, Dialect::Valkey),
            self.0.listing(&transfer.target, Dialect::Redis)
        );
        match listings {
            (Ok(Listing::Tasks(tasks)), _) => Ok(Some((Dialect::Valkey, tasks))),
            (_, Ok(Listing::Tasks(tasks))) => Ok(Some((Dialect::Redis, tasks))),
            (source, target) => source.and(target).map(|_| None),
        }
    }
}

#[async_trait]
impl Mover for Atomic<'_> {
    async fn report(&self, transfer: &Transfer) -> Report {
        // The tasks are read first, so that the slots of one that has succeeded show at their new owner.
        let tasks = self.tasks(transfer).await;
        let report = self.0.claims(transfer).await;
        let tasks = match tasks {
            Ok(tasks) => tasks.into_iter().flat_map(|(_, tasks)| tasks),
            Err(error) if report.source.is_ok() => return Report { target: Err(error), ..report },
            Err(_) => return report,
        };
        let task = tasks.into_iter().find(|it| it.is_for(transfer)).map(|it| Migration {
            bytes_left: it.bytes_left,
            reason: it.reason,
            ..Migration::new(transfer.slots, transfer.target_id.clone(), it.state)
        });
        Report { task, ..report }
    }

    async fn send(&self, permit: &Permit<Transfer>) -> Result<Sent, NodeError> {
        let transfer = permit.transfer();
        let (tasks, ()) = tokio::try_join!(self.tasks(transfer), self.0.check_databases(transfer))?;
        let (dialect, tasks) = tasks.ok_or_else(NodeError::no_migrations)?;
        let running = Vec::from_iter(tasks.iter().filter(|it| it.state == MigrationState::Running));
        if !running.is_empty() {
            let is_ours = running.iter().any(|it| it.is_for(transfer));
            return Ok(if is_ours { Sent::Begun } else { Sent::Busy });
        }
        let (first, last) = (transfer.slots.first().to_string(), transfer.slots.last().to_string());
        match dialect {
            Dialect::Redis => {
                let words = ["CLUSTER", "MIGRATION", "IMPORT", &first, &last];
                self.0.execute(&transfer.target, &words).await?;
            }
            Dialect::Valkey => {
                // The source logs in to the target with its `masterauth`. While the source was a replica, Portolan may
                // have made that password invalid on purpose, to stop it from replicating.
                self.0.restore_password(&transfer.source).await?;
                let to = transfer.target_id.as_str();
                let words = ["CLUSTER", "MIGRATESLOTS", "SLOTSRANGE", &first, &last, "NODE", to];
                self.0.execute(&transfer.source, &words).await?;
            }
        }
        Ok(Sent::Begun)
    }

    async fn call_off(&self, permit: &Permit<Transfer>) -> Result<Carried, NodeError> {
        let transfer = permit.transfer();
        let mut tasks = self.tasks(transfer).await?.into_iter().flat_map(|(_, tasks)| tasks);
        match tasks.find(|it| it.is_for(transfer) && it.is_active()) {
            None => {}
            Some(Task { dialect: Dialect::Valkey, .. }) => {
                self.0.execute(&transfer.source, &["CLUSTER", "CANCELSLOTMIGRATIONS"]).await?;
            }
            Some(Task { id, .. }) => {
                // Redis is told at the target, which would otherwise begin again.
                let cancel = ["CLUSTER", "MIGRATION", "CANCEL", "ID", &id];
                if self.0.ask::<u64>(&transfer.target, &cancel).await? > 0 {
                    // The source keeps its failed half of the task, and refuses to move those slots key by key. A source
                    // that does not answer is no reason to fail the cancel.
                    let _ = self.0.execute(&transfer.source, &cancel).await;
                }
            }
        }
        Ok(Carried::default())
    }
}

impl Redis {
    /// Whether the users have the rights for an atomic migration between two masters. `None` if the servers do not have
    /// the same commands for it.
    pub(super) async fn atomic_ability(
        &self,
        transfer: &Transfer,
    ) -> Result<Option<bool>, NodeError> {
        let both = async |dialect| {
            let ends = [&transfer.source, &transfer.target].map(|end| self.listing(end, dialect));
            Ok::<_, NodeError>(match futures_util::future::try_join_all(ends).await?[..] {
                [Listing::Tasks(_), Listing::Tasks(_)] => Some(true),
                [Listing::Unknown, _] | [_, Listing::Unknown] => None,
                _ => Some(false),
            })
        };
        Ok(match tokio::try_join!(both(Dialect::Valkey), both(Dialect::Redis))? {
            (Some(true), _) => Some(may_import(&self.links, transfer).await?),
            (valkey, redis) => redis.or(valkey),
        })
    }

    async fn listing(&self, node: &NodeAccess, dialect: Dialect) -> Result<Listing, NodeError> {
        let says = |reason: &Message, part| reason.to_lowercase().contains(part);
        match self.ask::<Value>(node, dialect.list()).await {
            Err(NodeError::Refused(it)) if says(&it, "unknown subcommand") => Ok(Listing::Unknown),
            Err(NodeError::Refused(it)) if says(&it, "noperm") => Ok(Listing::Denied),
            answer => {
                // Entries in another format are left out.
                let rows = redis::from_redis_value::<Vec<HashMap<String, Value>>>(answer?);
                let tasks = rows.iter().flatten().filter_map(|row| Task::of(dialect, row));
                Ok(Listing::Tasks(tasks.collect()))
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_import_that_redis_puts_off_has_not_failed() {
        let state = |dialect, state: &str, error: &str| {
            let row = [("operation", "export"), ("state", state), ("last_error", error)];
            let row = row.map(|(name, it)| (name.to_owned(), Value::BulkString(it.into())));
            Task::of(dialect, &row.into()).unwrap().state
        };
        let delay = "Main channel - Error reply: -ERR Trim is disabled by module";
        assert_eq!(state(Dialect::Redis, "failed", delay), MigrationState::Running);
        assert_eq!(state(Dialect::Redis, "failed", "Connection closed"), MigrationState::Retrying);
        assert_eq!(state(Dialect::Redis, "canceled", delay), MigrationState::Failed);
        assert_eq!(state(Dialect::Valkey, "failed", ""), MigrationState::Failed);
    }
}
