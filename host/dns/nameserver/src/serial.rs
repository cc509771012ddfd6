//! Zone serials and their arithmetic.

use std::net::IpAddr;

use hickory_proto::rr::LowerName;
use serde::{Deserialize, Serialize};

/// A zone's serial number. It increases with every change and wraps around (RFC 1982).
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(transparent)]
pub(crate) struct Serial(pub(crate) u32);

impl Serial {
    /// The first serial of a zone that is created at `seconds` since 1970. If a zone is deleted and
    /// created again, the clock gives it a later serial than secondaries remember.
    pub(crate) fn starting_at(seconds: u64) -> Self {
        // Keep the low 32 bits: SOA serials wrap around, and the seconds since 1970 overflow 32 bits in 2106.
        Self((seconds & u64::from(u32::MAX)) as u32)
    }

    /// The first serial of a zone that is created now.
    pub(crate) fn starting_now() -> Self {
        Self::starting_at(portolan_types::now_ms() / 1_000)
    }

    /// The serial after one more change.
    pub(crate) fn next(self) -> Self {
        Self(self.0.wrapping_add(1))
    }

    /// Whether this serial is later than `other`: ahead by less than half of the number range (RFC
    /// 1982 §3.2).
    pub(crate) fn is_after(self, other: Self) -> bool {
        let ahead = self.0.wrapping_sub(other.0);
        ahead != 0 && ahead < 1 << 31
    }

    /// Logs a warning if a secondary has a later serial than this one: it then ignores changes.
    pub(crate) fn warn_if_behind(self, theirs: Self, zone: &LowerName, secondary: IpAddr) {
        if theirs.is_after(self) {
            tracing::warn!(
                %secondary, %zone, serial = self.0, theirs = theirs.0,
                "a secondary has a later serial of a zone and ignores its changes: set \
                 `settings.serial` of the zone's provider to a later one"
            );
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn serials_move_forward_across_the_wrap() {
        for serial in [0, 1, 0x7fff_ffff, 0x8000_0000, u32::MAX] {
            let (before, after) = (Serial(serial), Serial(serial).next());
            assert!(after.is_after(before), "{serial}");
            assert!(!before.is_after(after) && !before.is_after(before));
        }
        assert_eq!(Serial(u32::MAX).next(), Serial(0));
        assert!(!Serial(0x8000_0000).is_after(Serial(0)), "half is neither");
        assert_eq!(Serial::starting_at(1_700_000_000), Serial(1_700_000_000));
    }
}
