//! The releases of Redis and Valkey, and which of them can load each other's data.

use std::fmt;

use crate::info::field;

/// The newest format of snapshots that both Redis and Valkey write.
const LAST_COMMON_FORMAT: u32 = 11;

/// A release of Redis or Valkey, without its patch level.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Release {
    is_valkey: bool,
    major: u16,
    minor: u16,
}

impl Release {
    /// The first major release of Valkey that tells its replicas which slots are half moved.
    pub(crate) const REPLICATES_OPEN_SLOTS: u16 = 8;

    /// Reads the release from `INFO`. `valkey_version` takes precedence, because Valkey also reports the Redis release
    /// that it is compatible with.
    pub fn of(info: &str) -> Option<Self> {
        let valkey = field(info, "valkey_version");
        let mut numbers = valkey.or_else(|| field(info, "redis_version"))?.split('.');
        let mut next = || numbers.next()?.parse().ok();
        Some(Self { is_valkey: valkey.is_some(), major: next()?, minor: next()? })
    }

    /// A number that orders releases by their format for snapshots and `DUMP`: higher is newer. Values up to 12 equal
    /// the server's `RDB_VERSION`. Beyond that, every minor release is assumed to bring a new format, except Valkey 9.1.
    pub fn format(self) -> u32 {
        match (self.is_valkey, self.major, self.minor) {
            (false, ..=6, _) => 9,
            (false, 7, 0) => 10,
            (false, 7, ..=2) | (true, ..=8, _) => LAST_COMMON_FORMAT,
            (false, 7, _) | (false, 8, ..=2) => 12,
            (true, 9, ..=1) => 900,
            (_, major, minor) => u32::from(major) * 100 + u32::from(minor),
        }
    }

    /// Whether the release is older than Redis 7.0, which brought functions and several commands for clusters.
    pub fn is_before_7(self) -> bool {
        self.major < 7
    }

    /// Whether the server's I/O threads run independently of its main thread, as they do from Redis 8 and Valkey 8.
    pub(crate) fn has_independent_threads(self) -> bool {
        self.major >= 8
    }

    /// Whether `min-replicas-to-write` applies to the keys of an atomic migration. The server then drops the keys that it
    /// refuses, and completes the migration (redis/redis#16176).
    pub(crate) fn drops_refused_imports(self) -> bool {
        !self.is_valkey && (self.major, self.minor) < (8, 12)
    }

    /// Whether a master tells its replicas which slots are half moved. It then waits for them at each `CLUSTER SETSLOT`.
    pub fn replicates_open_slots(self) -> bool {
        self.is_valkey && self.major >= Self::REPLICATES_OPEN_SLOTS
    }

    /// Whether this release can load a full copy from `sender`, or keys that `sender` migrates.
    pub fn can_load(self, sender: Self) -> bool {
        let is_akin = self.is_valkey == sender.is_valkey || sender.format() <= LAST_COMMON_FORMAT;
        is_akin && self.format() >= sender.format()
    }
}

impl fmt::Display for Release {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let name = if self.is_valkey { "Valkey" } else { "Redis" };
        write!(f, "{name} {}.{}", self.major, self.minor)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_release_loads_the_formats_of_its_ancestors() {
        let release = |text: &str| Release::of(&text.replace(' ', "_version:")).unwrap();
        for (receiver, sender, can_load) in [
            ("redis 8.8.0", "redis 7.0.15", true),
            ("redis 7.0.15", "redis 8.8.0", false),
            ("redis 7.0.1", "redis 7.0.15", true),
            ("redis 7.4.0", "redis 8.2.1", true),
            ("redis 7.2.4", "valkey 8.1.0", true),
            ("valkey 9.1.0", "redis 7.2.4", true),
            ("valkey 9.1.0", "redis 7.4.0", false),
            ("valkey 9.0.3", "valkey 9.1.0", true),
            ("valkey 9.1.0", "valkey 9.2.0", false),
            ("valkey 9.2.0", "valkey 9.1.0", true),
            ("redis 10.0.0", "valkey 9.0.0", false),
        ] {
            assert_eq!(
                release(receiver).can_load(release(sender)),
                can_load,
                "{receiver} {sender}"
            );
        }
    }
}
