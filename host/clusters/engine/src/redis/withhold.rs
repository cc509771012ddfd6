//! Keeps a master from sending a copy of its data, while it goes on serving its clients.
//!
//! A replica keeps its own data until a full copy begins to arrive. A master waits `repl-diskless-sync-delay` before it
//! sends one, so Portolan sets that delay to decades. The low bits of the delay encode the operator's original
//! settings, so that any Raft leader can restore them.

use super::Redis;
use crate::link::command;
use crate::node::{NodeAccess, NodeError};

const DELAY: &str = "repl-diskless-sync-delay";
/// `repl-diskless-sync-delay` applies only if this setting is on.
const DISKLESS: &str = "repl-diskless-sync";
/// The setting for how many waiting replicas end `repl-diskless-sync-delay` early. Redis 6 does not have it.
const MAX_REPLICAS: &str = "repl-diskless-sync-max-replicas";
const WITHHELD: u32 = 1 << 30;

/// The operator's own values of the `repl-diskless-sync*` settings.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
struct SyncSettings {
    delay_s: u16,
    max_replicas: u8,
    is_diskless: bool,
}

impl SyncSettings {
    fn encode(self) -> u32 {
        let [high, low] = self.delay_s.to_be_bytes();
        WITHHELD | u32::from_be_bytes([self.is_diskless.into(), self.max_replicas, high, low])
    }

    fn decode(delay: u32) -> Option<Self> {
        let [flags, max_replicas, high, low] = delay.checked_sub(WITHHELD)?.to_be_bytes();
        Some(Self {
            delay_s: u16::from_be_bytes([high, low]),
            max_replicas,
            is_diskless: flags == 1,
        })
    }
}

impl Redis {
    pub(super) async fn is_withholding(&self, node: &NodeAccess) -> Result<bool, NodeError> {
        Ok(self.number(node, DELAY).await? >= WITHHELD)
    }

    pub(super) async fn set_withholding(
        &self,
        node: &NodeAccess,
        withholds: bool,
    ) -> Result<(), NodeError> {
        let delay = self.number(node, DELAY).await?;
        let (mut changes, max_replicas) = match (SyncSettings::decode(delay), withholds) {
            (None, true) => {
                let max_replicas = self.number(node, MAX_REPLICAS).await?;
                let own = SyncSettings {
                    delay_s: delay.try_into().unwrap_or(u16::MAX),
                    max_replicas: max_replicas.try_into().unwrap_or(u8::MAX),
                    is_diskless: self.links.setting(node, DISKLESS).await?.as_deref()
                        == Some("yes"),
                };
                let changes = vec![(DELAY, own.encode().to_string()), (DISKLESS, "yes".to_owned())];
                (changes, (max_replicas > 0).then_some(0))
            }
            (Some(own), false) => {
                let diskless = if own.is_diskless { "yes" } else { "no" };
                let changes =
                    vec![(DELAY, own.delay_s.to_string()), (DISKLESS, diskless.to_owned())];
                (changes, Some(own.max_replicas).filter(|it| *it > 0))
            }
            _ => return Ok(()),
        };
        changes.extend(max_replicas.map(|it| (MAX_REPLICAS, it.to_string())));
        let set = |(name, value): (&str, String)| command(&["CONFIG", "SET", name, &value]);
        let commands: Vec<_> = changes.into_iter().map(set).collect();
        self.links.run(node, commands).await
    }

    /// Reads a numeric setting; 0 if the node does not show it.
    async fn number(&self, node: &NodeAccess, name: &str) -> Result<u32, NodeError> {
        let value = self.links.setting(node, name).await?;
        Ok(value.and_then(|it| it.parse().ok()).unwrap_or(0))
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    proptest! {
        #[test]
        fn the_delay_fits_an_int_and_keeps_the_operators_settings(delay_s: u16, max_replicas: u8, is_diskless: bool) {
            let own = SyncSettings { delay_s, max_replicas, is_diskless };
            prop_assert!(i32::try_from(own.encode()).is_ok());
            prop_assert_eq!(SyncSettings::decode(own.encode()), Some(own));
            prop_assert_eq!(SyncSettings::decode(delay_s.into()), None);
        }
    }
}
