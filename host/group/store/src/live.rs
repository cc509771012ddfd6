//! Counts the bytes of the rows that are currently in the store (live data), by the owner of the rows.

use crate::types::Space;

/// The key prefix of the users' leases in the space `system`.
const LEASES: &str = "leases/";

/// Whether a row of the store holds users' data or the daemon's own.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Owner {
    /// The users' keys, leases and locks.
    Users,
    /// All data that is not the users' own: sites, zones, clusters, tokens and the audit log.
    Daemon,
}

/// The size of the store's live data in bytes (keys, values and their overhead), split into the users' data and the
/// daemon's own.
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

    /// The byte counter that a row counts towards: the users' for their keys and leases, and the daemon's for
    /// everything else.
    pub(crate) fn of(&mut self, space: Space, key: &str) -> &mut u64 {
        match space {
            Space::User => &mut self.users,
            Space::System if key.starts_with(LEASES) => &mut self.users,
            _ => &mut self.daemon,
        }
    }
}
