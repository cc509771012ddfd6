//! The one table that says by which method slots may move. Nothing here does I/O.

use std::time::Duration;

use portolan_types::{Message, message};

use super::Method;
use crate::capacity::{Capacity, Eviction};
use crate::info::field;

/// The first release of Valkey whose replicas get the evictions of an atomic import (valkey-io/valkey#4920).
const REPLICATES_EVICTIONS: [u32; 3] = [9, 1, 3];

/// What the choice of a method depends on, apart from the servers.
#[derive(Debug, Clone, Copy, Default)]
pub struct StepTerms {
    /// Whether atomic migration has failed too often at these slots.
    pub has_atomic_failed: bool,
    /// Whether the target has replicas, and may evict keys to make room.
    pub evicts_with_replicas: bool,
}

/// The quickest method that is safe between two masters, and what a step by that method must keep to.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Choice {
    pub method: Method,
    /// Why no quicker method is used.
    pub reason: Option<Message>,
    /// Key by key: after how long a stall the other nodes declare a master failed.
    pub node_timeout: Option<Duration>,
    /// Whether a collection takes as much memory at the target as at the source.
    pub encodes_alike: bool,
    /// How many bytes the target buffers for a replica before it may drop that replica.
    pub replica_buffer: Option<u64>,
    /// Kvrocks: whether the keys are replayed as commands, so that those of other types would be dropped.
    pub sends_commands: bool,
    /// Kvrocks: whether the source is first set to `migrate-type raw-key-value`.
    pub changes_setting: bool,
}

impl Choice {
    /// A method without conditions.
    pub fn of(method: Method) -> Self {
        Self {
            method,
            reason: None,
            node_timeout: None,
            encodes_alike: true,
            replica_buffer: None,
            sends_commands: false,
            changes_setting: false,
        }
    }
}

/// What two Redis or Valkey masters have said about themselves.
#[derive(Debug, Clone, Copy)]
pub(crate) struct RedisEnds<'a> {
    /// Whether both ends have the same commands for atomic migration.
    pub(crate) has_commands: bool,
    /// Whether Portolan's user may run them, and the source's user may write at the target.
    pub(crate) has_rights: bool,
    /// Whether the target knows `RESTORE` by that name.
    pub(crate) has_restore: bool,
    /// Whether either end marks any slot as migrating or importing.
    pub(crate) has_open_slots: bool,
    /// The target's `INFO`.
    pub(crate) info: &'a str,
}

impl RedisEnds<'_> {
    /// Why the keys have to move one by one; `None` if the slots may move atomically.
    pub(crate) fn objection(self, terms: StepTerms) -> Option<Message> {
        let target = Capacity::of_redis(self.info);
        let valkey = field(self.info, "valkey_version")
            .map(|it| Vec::from_iter(it.split('.').map_while(|number| number.parse::<u32>().ok())));
        let evicts = !target.limits.is_empty() && target.eviction != Eviction::Nothing;
        let table = [
            (
                !self.has_commands,
                message!(
                    "node-no-atomic-migration",
                    "atomic migration needs Valkey 9 or Redis 8.4 at both ends"
                ),
            ),
            (
                !self.has_rights,
                message!(
                    "node-no-right-to-migrate",
                    "Portolan's user or `masteruser` lacks a right that atomic migration needs"
                ),
            ),
            (
                self.has_open_slots,
                message!(
                    "node-open-slots-block-atomic",
                    "the servers refuse an atomic migration while a slot is half moved"
                ),
            ),
            (
                target.drops_refused_imports,
                message!(
                    "node-atomic-drops-refused-keys",
                    "the target has `min-replicas-to-write`, under which Redis before 8.12 can drop the keys of an atomic \
                     migration"
                ),
            ),
            (
                valkey.is_none() && !self.has_restore,
                message!(
                    "node-atomic-needs-restore",
                    "the target has no command `RESTORE`, and Redis would drop the keys of an atomic migration"
                ),
            ),
            (
                valkey.is_some_and(|it| it[..] < REPLICATES_EVICTIONS[..])
                    && evicts
                    && terms.evicts_with_replicas,
                message!(
                    "node-atomic-hides-evictions",
                    "the target may evict keys, and before Valkey 9.1.3 its replicas would keep those and outgrow `maxmemory`"
                ),
            ),
            (
                terms.has_atomic_failed,
                message!("node-atomic-has-failed", "atomic migration of these slots has failed"),
            ),
        ];
        table.into_iter().find_map(|(applies, reason)| applies.then_some(reason))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const ABLE: RedisEnds<'_> = RedisEnds {
        has_commands: true,
        has_rights: true,
        has_restore: true,
        has_open_slots: false,
        info: "redis_version:8.8.0",
    };

    #[test]
    fn each_row_of_the_table_rules_out_atomic_migration_and_says_why() {
        let plain = StepTerms::default();
        let cache = StepTerms { evicts_with_replicas: true, ..plain };
        let with = |info| RedisEnds { info, ..ABLE };
        let full = |release| {
            format!("valkey_version:{release}\nmaxmemory:9\nmaxmemory_policy:allkeys-lru")
        };
        let (faulty, mended) = (full("9.1.2"), full("9.1.3"));
        for (ends, terms, reason) in [
            (ABLE, cache, None),
            (RedisEnds { has_commands: false, ..ABLE }, plain, Some("Valkey 9 or Redis 8.4")),
            (RedisEnds { has_rights: false, ..ABLE }, plain, Some("lacks a right")),
            (RedisEnds { has_open_slots: true, ..ABLE }, plain, Some("half moved")),
            (RedisEnds { has_restore: false, ..ABLE }, plain, Some("`RESTORE`")),
            (with("redis_version:8.10.3\nmin_slaves_good_slaves:2"), plain, Some("before 8.12")),
            (with("redis_version:8.12.0\nmin_slaves_good_slaves:0"), plain, None),
            (with("valkey_version:9.1.0\nmin_slaves_good_slaves:0"), cache, None),
            (with(&faulty), cache, Some("9.1.3")),
            (with(&faulty), plain, None),
            (with(&mended), cache, None),
            (ABLE, StepTerms { has_atomic_failed: true, ..plain }, Some("has failed")),
        ] {
            let found = ends.objection(terms);
            assert_eq!(found.is_some(), reason.is_some(), "{ends:?}: {found:?}");
            assert!(found.zip(reason).is_none_or(|(found, it)| found.contains(it)), "{ends:?}");
        }
    }
}
