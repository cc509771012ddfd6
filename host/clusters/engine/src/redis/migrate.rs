//! What both methods of Redis and Valkey need to know about the two ends of a transfer.

use std::time::Duration;

use portolan_types::{Message, message};
use redis::Value;

use super::view::GossipView;
use super::{Redis, databases};
use crate::migration::{Choice, Claim, Method, RedisEnds, Report, StepTerms, Transfer};
use crate::node::NodeError;
use crate::topology::Role;

/// The settings that decide how collections are encoded, such as `hash-max-listpack-entries`.
const ENCODINGS: [&str; 6] =
    ["hash-max-", "set-max-", "zset-max-", "list-", "stream-node-", "hll-"];

impl Redis {
    /// Implements [`Engine::choose`](crate::Engine::choose).
    pub(super) async fn choose_method(
        &self,
        transfer: &Transfer,
        terms: StepTerms,
    ) -> Result<Choice, NodeError> {
        let Transfer { source, source_id, target, target_id, .. } = transfer;
        let restore = async {
            match self.ask::<Vec<Option<Value>>>(target, &["COMMAND", "INFO", "restore"]).await {
                // A user who may not ask still has the watch on the commands that the target drops.
                Err(NodeError::Refused(_)) => Ok(true),
                known => Ok(known?.iter().any(Option::is_some)),
            }
        };
        let (ability, has_restore, info, ours, theirs, from, to) = tokio::try_join!(
            self.atomic_ability(transfer),
            restore,
            self.ask::<String>(target, &["INFO"]),
            self.links.settings(source, "*"),
            self.links.settings(target, "*"),
            self.view_of(source, source_id),
            self.view_of(target, target_id),
        )?;
        let ends = RedisEnds {
            has_commands: ability.is_some(),
            has_rights: ability == Some(true),
            has_restore,
            has_open_slots: !from.open().is_empty() || !to.open().is_empty(),
            info: &info,
        };
        let reason = ends.objection(terms);
        let method = if reason.is_some() { Method::KeyByKey } else { Method::Atomic };
        let mut encodings =
            ours.iter().filter(|(name, _)| ENCODINGS.iter().any(|it| name.starts_with(it)));
        let node_timeout = ours.get("cluster-node-timeout").and_then(|it| it.parse().ok());
        Ok(Choice {
            reason,
            node_timeout: node_timeout.map(Duration::from_millis),
            encodes_alike: !ours.is_empty()
                && encodings.all(|(name, it)| theirs.get(name) == Some(it)),
            replica_buffer: theirs
                .get("client-output-buffer-limit")
                .and_then(|it| replica_buffer(it)),
            ..Choice::of(method)
        })
    }

    /// Which slots of a transfer each end gives to the target, and which it has open.
    pub(super) async fn claims(&self, transfer: &Transfer) -> Report {
        let claim = |view| claim(&view, transfer);
        let (source, target) = tokio::join!(
            self.view_of(&transfer.source, &transfer.source_id),
            self.view_of(&transfer.target, &transfer.target_id)
        );
        Report { source: source.map(claim), target: target.map(claim), task: None, import: None }
    }

    /// Refuses a transfer if keys are in a database that the target does not have: they would be lost.
    pub(super) async fn check_databases(&self, transfer: &Transfer) -> Result<(), NodeError> {
        let info: String = self.ask(&transfer.source, &["INFO", "keyspace"]).await?;
        let words = ["CONFIG", "GET", "cluster-databases"];
        let setting: Vec<String> = match self.ask(&transfer.target, &words).await {
            // If `CONFIG` is forbidden, skip this check that the target has enough databases. The target reports a
            // missing database itself during the migration.
            Err(NodeError::Refused(_)) => return Ok(()),
            setting => setting?,
        };
        // A server without the setting `cluster-databases` has one database.
        let has = setting.get(1).and_then(|text| text.parse().ok());
        let has: u32 = has.unwrap_or(1);
        for database in databases(&info).into_iter().filter(|at| *at >= has) {
            let slots = transfer.slots.into();
            if self.keys_in(&transfer.source, database, &slots).await? > 0 {
                return Err(NodeError::Refused(message!(
                    "node-keys-these-slots-database-only",
                    "it has keys of these slots in database {database}, and {addr} has only {has}: start that \
                     server with `cluster-databases {other_database}` first",
                    addr = transfer.target.addr,
                    other_database = database + 1
                )));
            }
        }
        Ok(())
    }

    /// Reads `CLUSTER NODES` at a transfer's source and target. Fails unless both are masters and know each other. A
    /// replica that is about to take over lists no slots of its own, as if it had given them all away.
    pub(super) async fn both_views(
        &self,
        transfer: &Transfer,
    ) -> Result<(GossipView, GossipView), NodeError> {
        let source = self.view_of(&transfer.source, &transfer.source_id);
        let target = self.view_of(&transfer.target, &transfer.target_id);
        let (source, target) = tokio::try_join!(source, target)?;
        for (view, other, addr) in [
            (&source, &transfer.target_id, &transfer.source.addr),
            (&target, &transfer.source_id, &transfer.target.addr),
        ] {
            if view.me().role != Role::Master {
                return Err(NodeError::Refused(message!(
                    "node-not-master-yet",
                    "{addr} is not a master yet"
                )));
            }
            if view.get(other).is_none() {
                return Err(NodeError::Refused(message!(
                    "node-not-know-yet",
                    "{addr} does not know the node {other} yet"
                )));
            }
        }
        Ok((source, target))
    }
}

/// What a node's view says about the slots of a transfer.
pub(super) fn claim(view: &GossipView, transfer: &Transfer) -> Claim {
    let slots = transfer.slots.into();
    let moved = view.get(&transfer.target_id).map(|it| it.slots.common(&slots));
    Claim { moved: moved.unwrap_or_default(), open: view.open().common(&slots) }
}

/// The error for a slot that belongs to neither end of a transfer.
pub(super) fn foreign_slot(slot: u16, source: &GossipView) -> NodeError {
    NodeError::Refused(message!(
        "node-slot-belongs-source-sees",
        "slot {slot} belongs to {owner}, as the source sees it",
        owner = source.owner(slot).map_or(message!("access-nobody", "nobody"), Message::verbatim)
    ))
}

/// The lower of the hard and the soft limit for replicas in a value of `client-output-buffer-limit`.
fn replica_buffer(limits: &str) -> Option<u64> {
    let words = limits.split(' ').skip_while(|it| !["slave", "replica"].contains(it));
    words.skip(1).take(2).filter_map(|it| it.parse().ok()).filter(|it| *it > 0).min()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_replica_may_be_dropped_at_the_lower_of_its_limits() {
        for (limits, bytes) in [
            ("slave 900 300 60", Some(300)),
            ("replica 900 0 0", Some(900)),
            ("slave 0 0 60", None),
        ] {
            assert_eq!(replica_buffer(&format!("normal 5 5 0 {limits} pubsub 7 7 60")), bytes);
        }
    }
}
