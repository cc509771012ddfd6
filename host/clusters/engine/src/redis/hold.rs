//! Holds a Redis replica: keeps it from connecting to its master.
//!
//! A replica in cluster mode cannot be detached without losing its data. So Portolan adds a prefix to the replica's
//! `masterauth` password, and the master refuses its next connection. The prefix shows any later Raft leader that the
//! replica is blocked. Removing it restores the password.

use portolan_types::message;
use zeroize::Zeroizing;

use super::Redis;
use crate::node::{NodeAccess, NodeError};

const PREFIX: &str = "held-by-portolan:";
const SETTING: &str = "masterauth";

/// The operator's own password in a `masterauth` value, without the prefix that Portolan adds to keep a replica from
/// its master.
pub(crate) fn own_password(password: &str) -> &str {
    password.strip_prefix(PREFIX).unwrap_or(password)
}

impl Redis {
    pub(super) async fn is_held(&self, node: &NodeAccess) -> Result<bool, NodeError> {
        let password = self.master_password(node).await?;
        Ok(password.is_some_and(|password| password.starts_with(PREFIX)))
    }

    pub(super) async fn invalidate_password(&self, node: &NodeAccess) -> Result<(), NodeError> {
        let password = self.master_password(node).await?;
        let password = password.ok_or_else(|| {
            NodeError::Refused(message!(
                "node-not-allow-config-get",
                "it does not allow CONFIG GET"
            ))
        })?;
        if password.starts_with(PREFIX) {
            return Ok(());
        }
        let spoilt = Zeroizing::new([PREFIX, &password].concat());
        self.execute(node, &["CONFIG", "SET", SETTING, &spoilt]).await
    }

    pub(crate) async fn restore_password(&self, node: &NodeAccess) -> Result<(), NodeError> {
        let password = self.master_password(node).await?;
        match password.as_ref().and_then(|it| it.strip_prefix(PREFIX)) {
            Some(own) => self.execute(node, &["CONFIG", "SET", SETTING, own]).await,
            None => Ok(()),
        }
    }

    async fn master_password(
        &self,
        node: &NodeAccess,
    ) -> Result<Option<Zeroizing<String>>, NodeError> {
        Ok(self.links.setting(node, SETTING).await?.map(Zeroizing::new))
    }
}
