//! How much live data there is, and whose it is.

use crate::types::Space;

/// The key prefix of the users' leases in the space `system`.
const LEASES: &str = "leases/";

/// Whom a row belongs to.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Owner {
    /// The users' keys, leases and locks.
    Users,
    /// Everything else: sites, zones, clusters, tokens, the audit.
    Daemon,
}

/// The size of the live data by owner: keys, values and their overhead, in bytes.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct LiveBytes {
    /// The bytes of rows that belong to [`Owner::Users`].
    pub users: u64,
    /// The bytes of rows that belong to [`Owner::Daemon`].
    pub daemon: u64,
}

impl LiveBytes {
    /// The bytes of the users' and the daemon's rows together.
    pub fn total(self) -> u64 {
        self.users + self.daemon
    }

    /// The counter that a row belongs to.
    pub(crate) fn of(&mut self, space: Space, key: &str) -> &mut u64 {
        match space {
            Space::User => &mut self.users,
            Space::System if key.starts_with(LEASES) => &mut self.users,
            _ => &mut self.daemon,
        }
    }
}
