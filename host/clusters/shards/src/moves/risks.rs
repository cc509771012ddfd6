//! The keys that a way of moving cannot carry without harm, and the harm that an operator can accept.

use std::collections::BTreeSet;
use std::time::Duration;

use portolan_engine::{Choice, Method, SlotContents};
use portolan_types::{Message, message};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::error::ShardsError;
use crate::group::Group;
use crate::model::Cluster;

/// The stall from which a plan names a slot, and a schedule leaves it out.
const NOTICEABLE: Duration = Duration::from_millis(200);
/// A real stall can be twice its estimate, because machines differ.
const MARGIN: u32 = 2;
/// The lowest rate limit, in bytes per second.
const SLOWEST: u64 = 1 << 10;

/// A harm that Portolan avoids unless an operator accepts it for a migration.
#[derive(
    Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, JsonSchema,
)]
#[serde(rename_all = "kebab-case")]
#[schemars(rename = "MigrationRisk")]
pub enum Risk {
    /// A big key stalls both masters for so long that the other nodes may declare them failed.
    Stall,
    /// A Kvrocks slot takes longer to move than the TTL of a key that a client extends, so the key may arrive empty.
    EmptiedKeys,
    /// The slots go from a shard with replicas to one without, so that their keys lose their second copy.
    SingleCopy,
}

/// The terms on which an operator lets slots move.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Terms {
    /// The risks that the operator accepts.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub accept: BTreeSet<Risk>,
    /// The average rate that pauses between the steps keep to, in bytes per second.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub max_bytes_per_s: Option<u64>,
}

impl Terms {
    pub(crate) fn check(&self) -> Result<(), ShardsError> {
        match self.max_bytes_per_s {
            Some(rate) if rate < SLOWEST => Err(ShardsError::invalid(
                "max_bytes_per_s",
                message!(
                    "cluster-rate-is-too-low",
                    "{rate} is below {least} bytes per second",
                    least = SLOWEST
                ),
            )),
            _ => Ok(()),
        }
    }

    /// Fails if a member could not read these terms.
    pub(crate) fn check_storable(&self, group: &dyn Group) -> Result<(), ShardsError> {
        match group.awaited_upgrade().filter(|_| self.accept.contains(&Risk::SingleCopy)) {
            Some(reason) => Err(ShardsError::Conflict(awaits_upgrade(&reason))),
            None => Ok(()),
        }
    }

    /// The milliseconds that this many bytes take at the rate limit, if there is one.
    pub(crate) fn least_ms(&self, bytes: u64) -> Option<u64> {
        self.max_bytes_per_s.map(|rate| bytes.saturating_mul(1_000) / rate.max(1))
    }

    /// Why no slots may move between the shards with these indexes; `None` if they may.
    pub(crate) fn loses_copy(
        &self,
        cluster: &Cluster,
        (from, to): (usize, usize),
    ) -> Option<Message> {
        let has_replicas = |index: usize| cluster.shards[index].nodes.len() > 1;
        (has_replicas(from) && !has_replicas(to) && !self.accept.contains(&Risk::SingleCopy)).then(|| {
            message!(
                "cluster-single-copy-needs-consent",
                "shard {to} has no replica, so the keys of shard {from} would lose their second copy: add a replica \
                 with `portolan node add`, or add `--accept single-copy`"
            )
        })
    }

    /// Why a slot may not move by the chosen method; `None` if it may.
    pub(crate) fn obstacle(
        &self,
        slot: &SlotContents,
        choice: &Choice,
        is_scheduled: bool,
    ) -> Option<Message> {
        if let Some(kind) = slot.unsendable.as_ref().filter(|_| choice.sends_commands) {
            return Some(message!(
                "cluster-type-would-be-lost",
                "slot {slot} has a key of the type {kind}, which these servers cannot send whole: upgrade both to a Kvrocks \
                 with `migrate-type raw-key-value`",
                slot = slot.slot
            ));
        }
        let stall = stall(slot, choice.method)?;
        if is_scheduled {
            return Some(message!(
                "cluster-schedule-leaves-slot-out",
                "{stall}, so a schedule does not move it"
            ));
        }
        let outlasted =
            choice.node_timeout.filter(|it| slot.stall.saturating_mul(MARGIN) >= *it)?;
        (!self.accept.contains(&Risk::Stall)).then(|| {
            message!(
                "cluster-stall-needs-consent",
                "{stall}, and may outlast their `cluster-node-timeout` of {ms} ms: split the key, raise the timeout, or add \
                 `--accept stall`",
                ms = outlasted.as_millis()
            )
        })
    }
}

pub(super) fn awaits_upgrade(reason: &Message) -> Message {
    message!("cluster-step-awaits-upgrade", "no slots move during an upgrade: {reason}")
}

/// A warning if moving a slot would stall its clients noticeably.
pub(crate) fn stall(slot: &SlotContents, method: Method) -> Option<Message> {
    (method == Method::KeyByKey && slot.stall >= NOTICEABLE).then(|| {
        message!(
            "cluster-big-key-stalls",
            "a big key in slot {slot} will stall both shards for about {seconds} s",
            slot = slot.slot,
            seconds = format!("{:.1}", slot.stall.as_secs_f64())
        )
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_consent_to_a_stall_lets_a_key_outlast_the_node_timeout() {
        let node_timeout = Some(Duration::from_secs(2));
        let by_key = &Choice { node_timeout, ..Choice::of(Method::KeyByKey) };
        let slot =
            |ms| SlotContents { stall: Duration::from_millis(ms), ..SlotContents::default() };
        let accepting = |risk| Terms { accept: [risk].into(), max_bytes_per_s: None };
        let plain = Terms::default();
        assert_eq!(plain.obstacle(&slot(999), by_key, false), None);
        assert!(plain.obstacle(&slot(1_000), by_key, false).is_some());
        assert!(accepting(Risk::EmptiedKeys).obstacle(&slot(1_000), by_key, false).is_some());
        assert_eq!(accepting(Risk::Stall).obstacle(&slot(9_000), by_key, false), None);
        assert_eq!(plain.obstacle(&slot(9_000), &Choice::of(Method::Atomic), true), None);
        assert!(plain.obstacle(&slot(200), by_key, true).is_some());
        assert_eq!(plain.obstacle(&slot(199), by_key, true), None);
    }

    #[test]
    fn no_consent_lets_a_type_be_lost() {
        let slot =
            SlotContents { unsendable: Some("hyperloglog".into()), ..SlotContents::default() };
        let all = Terms { accept: [Risk::Stall, Risk::EmptiedKeys].into(), max_bytes_per_s: None };
        let raw = Choice::of(Method::Kvrocks);
        assert!(
            all.obstacle(&slot, &Choice { sends_commands: true, ..raw.clone() }, false)
                .unwrap()
                .contains("hyperloglog")
        );
        assert_eq!(all.obstacle(&slot, &raw, false), None);
    }
}
