//! Keeps a replaced master in cluster mode from taking writes.
//!
//! `CLIENT PAUSE` cannot fence a master in cluster mode: a master that hears of another owner of some of its slots
//! deletes their keys, and Redis 8 aborts if it is paused at that moment. Instead, `min-replicas-to-write` is set to
//! require all other nodes of the shard as replicas. The successor never follows the old master, so writes are refused.
//! If the node becomes the rightful master again, all nodes follow it, so the fence ends even without Portolan. The
//! operator's own values are saved in the low bits of `min-replicas-max-lag`.

use redis::Cmd;

use super::Redis;
use crate::link::{NodeConnections, command};
use crate::node::{NodeAccess, NodeError};
use crate::settings::{MAX_LAG, MIN_REPLICAS, OWN_NUMBERS, REPLICA_QUORUM};

/// The operator's own values of `min-replicas-to-write` and `min-replicas-max-lag`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct ReplicaQuorum {
    count: u8,
    max_lag_s: u16,
}

impl ReplicaQuorum {
    /// Reads `min-replicas-to-write` and `min-replicas-max-lag` as the operator configured them, even if Portolan has
    /// overwritten them to block the node's writes. `None` if the node does not show its settings.
    pub(crate) async fn read(
        links: &NodeConnections,
        node: &NodeAccess,
    ) -> Result<Option<Self>, NodeError> {
        let settings = links.settings(node, REPLICA_QUORUM).await?;
        let number = |name| settings.get(name)?.parse::<u64>().ok();
        Ok(number(MAX_LAG).zip(number(MIN_REPLICAS)).map(|(max_lag, count)| {
            Self::decode(max_lag).unwrap_or(Self {
                count: count.try_into().unwrap_or(u8::MAX),
                max_lag_s: max_lag.try_into().unwrap_or(u16::MAX),
            })
        }))
    }

    /// The commands that fence a master, that is, block its writes. `others` is the number of other nodes in its shard.
    pub(crate) fn fence(self, others: usize) -> [Cmd; 2] {
        [
            set_quorum(others.max(1), self.encode()),
            // Disconnect the replicas, so that `min-replicas-to-write` blocks writes at once. After a network
            // partition, the master would otherwise still count the promoted replica as connected.
            command(&["CLIENT", "KILL", "TYPE", "slave"]),
        ]
    }

    fn encode(self) -> u64 {
        OWN_NUMBERS | u64::from(self.count) << 16 | u64::from(self.max_lag_s)
    }

    fn decode(max_lag: u64) -> Option<Self> {
        let [.., count, high, low] = max_lag.checked_sub(OWN_NUMBERS)?.to_be_bytes();
        Some(Self { count, max_lag_s: u16::from_be_bytes([high, low]) })
    }
}

impl Redis {
    pub(super) async fn fence_master(&self, node: &NodeAccess) -> Result<(), NodeError> {
        let (own, view) =
            tokio::try_join!(ReplicaQuorum::read(&self.links, node), self.view(node))?;
        let replicas = view.entries.iter().filter(|it| it.master.as_ref() == Some(&view.me().id));
        match own.filter(|_| view.me().master.is_none()) {
            Some(own) => self.links.run(node, own.fence(replicas.count())).await,
            None => Ok(()),
        }
    }

    pub(crate) async fn lift_fence(&self, node: &NodeAccess) -> Result<(), NodeError> {
        let max_lag = self.links.setting(node, MAX_LAG).await?;
        match max_lag.and_then(|it| ReplicaQuorum::decode(it.parse().ok()?)) {
            Some(own) => {
                self.links.run(node, [set_quorum(own.count.into(), own.max_lag_s.into())]).await
            }
            None => Ok(()),
        }
    }
}

/// Sets `min-replicas-to-write` and `min-replicas-max-lag` in one atomic command. Portolan raises the first to block
/// writes. A special value in the second marks that as Portolan's change, not the operator's. So the two must change
/// together.
fn set_quorum(count: usize, max_lag: u64) -> Cmd {
    command(&["CONFIG", "SET", MIN_REPLICAS, &count.to_string(), MAX_LAG, &max_lag.to_string()])
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    proptest! {
        #[test]
        fn a_fence_keeps_the_settings_of_the_operator(count: u8, max_lag_s: u16) {
            let own = ReplicaQuorum { count, max_lag_s };
            prop_assert!(i32::try_from(own.encode()).is_ok());
            prop_assert_eq!(ReplicaQuorum::decode(own.encode()), Some(own));
            prop_assert_eq!(ReplicaQuorum::decode(max_lag_s.into()), None);
        }
    }
}
