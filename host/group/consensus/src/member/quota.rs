//! The store's quota: the limit for users, and the reserve above it.
//!
//! A failover is written to the store before it happens, and so is the audit log. So users' keys, leases and locks are
//! refused at `limits.max_live_bytes`, while the daemon's own documents may use a reserve above that limit.

use portolan_store::{LiveBytes, Owner, Txn};
use serde::{Deserialize, Serialize};

use crate::error::Error;
use crate::member::Member;

/// The daemon's internal data gets extra space on top of the store's size limit. The extra space is the limit divided
/// by this number.
const RESERVE_PART: u64 = 8;
/// The daemon's internal data may exceed the store's size limit by at least this many bytes. Any client can fill the
/// audit log, which is internal data. So this reserve is larger than the audit log's default size.
const MIN_RESERVE: u64 = 256 << 20;
/// The store counts as nearly full once it has used this percentage of its size limit.
const NEARLY_FULL_PERCENT: u128 = 80;

/// How full the store is.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Quota {
    /// The live data of the users' keys, leases and locks, in bytes.
    pub users: u64,
    /// The size in bytes of the daemon's internal keys and values in the store.
    pub daemon: u64,
    /// The store's size limit in bytes, as configured in `limits.max_live_bytes`.
    pub limit: u64,
}

impl Quota {
    /// All live data, in bytes.
    pub fn used(self) -> u64 {
        self.users + self.daemon
    }

    /// The extra bytes that the daemon's internal data may use on top of the store's size limit,
    /// `limits.max_live_bytes`.
    pub fn reserve(self) -> u64 {
        MIN_RESERVE.max(self.limit / RESERVE_PART)
    }

    /// Whether 80 % of the limit are used, or more.
    pub fn is_nearly_full(self) -> bool {
        u128::from(self.used()) * 100 >= u128::from(self.limit) * NEARLY_FULL_PERCENT
    }

    /// Whether the store has reached its size limit, so that the users' data must not grow any further.
    pub fn is_full(self) -> bool {
        self.used() >= self.limit
    }

    /// Whether the store is so full that even the daemon's internal data must stop growing. That happens at the size
    /// limit plus the reserve for internal data. Users' data counts only up to the limit, although concurrent writes or
    /// a lowered limit can leave it larger.
    pub fn is_reserve_spent(self) -> bool {
        self.users.min(self.limit) + self.daemon >= self.limit.saturating_add(self.reserve())
    }
}

impl Member {
    /// How full the store is.
    pub fn quota(&self) -> Quota {
        let LiveBytes { users, daemon } = self.core().store.live();
        Quota { users, daemon, limit: self.0.limits.max_live_bytes }
    }

    /// Refuses a transaction that would grow the store beyond its quota. Deletes and renewals of leases always pass.
    pub(crate) fn check_quota(&self, txn: &Txn) -> Result<(), Error> {
        let quota = self.quota();
        if !quota.is_full() {
            return Ok(());
        }
        let limit = match self.core().store.grown_by(txn) {
            Some(Owner::Users) => quota.limit,
            Some(Owner::Daemon) if quota.is_reserve_spent() => quota.limit + quota.reserve(),
            _ => return Ok(()),
        };
        Err(Error::StoreFull { live_bytes: quota.used(), limit })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_daemon_spends_the_reserve() {
        const LIMIT: u64 = 8_000 << 20;
        let state = |users, daemon| {
            let limit = LIMIT;
            let quota = Quota { users, daemon, limit };
            [quota.is_nearly_full(), quota.is_full(), quota.is_reserve_spent()]
        };
        assert_eq!(state(LIMIT / 10 * 8 - 2, 1), [false, false, false]);
        assert_eq!(state(LIMIT / 10 * 8 - 1, 1), [true, false, false]);
        assert_eq!(state(LIMIT - 1, 1), [true, true, false]);
        assert_eq!(state(LIMIT * 5, LIMIT / 8 - 1), [true, true, false]);
        assert_eq!(state(LIMIT / 2, LIMIT / 2), [true, true, false]);
        assert_eq!(state(LIMIT, LIMIT / 8), [true, true, true]);
        assert_eq!(state(0, LIMIT + LIMIT / 8), [true, true, true]);
    }
}
