//! What members tell one another about their versions.

use std::fmt;

use serde::{Deserialize, Serialize};

use super::FeatureLevel;

/// The first release of each feature level, starting with level 1. A release works beside its predecessor and
/// nothing older, so a new entry also raises the oldest level that this daemon writes.
pub const FEATURES: &[&str] = &["0.1.0", "0.2.0", "0.3.0", "0.4.0", "0.5.0", "0.6.0"];

/// The oldest and the newest version of the member-to-member protocol that this daemon speaks. Each release still
/// speaks the newest version of the release before it.
const PROTOCOLS: (u8, u8) = (2, 2);

/// What a member tells others about its version.
///
/// The versions are sent as JSON, so that a release can add fields. A new field needs a default, for members that do
/// not send it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Versions {
    /// The daemon's release, such as `0.1.0`.
    pub release: String,
    /// The Git commit that the daemon was built from. The binary fills this in, because this crate does not know it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub commit: Option<String>,
    /// The oldest and the newest version of the protocol between members that the daemon speaks.
    pub protocols: (u8, u8),
    /// The highest feature level that the daemon supports, see [`FEATURES`].
    pub features: u32,
}

impl Default for Versions {
    /// The versions of this daemon.
    fn default() -> Self {
        Self {
            release: env!("CARGO_PKG_VERSION").to_owned(),
            commit: None,
            protocols: PROTOCOLS,
            features: FEATURES.len() as u32,
        }
    }
}

impl Versions {
    /// The previous release's feature level. A daemon writes no older formats, and works with no older member.
    pub(crate) fn oldest_level(&self) -> u32 {
        self.features.saturating_sub(1)
    }

    /// The release that has the daemon's feature level. Some daemons report another version than that of their release.
    pub(crate) fn name(&self) -> String {
        FeatureLevel::new(self.features, self).release
    }

    pub(crate) fn speaks(&self, protocol: u8) -> bool {
        let (oldest, newest) = self.protocols;
        (oldest..=newest).contains(&protocol)
    }

    /// The newest protocol version that both members speak.
    pub(crate) fn common(&self, other: &Self) -> Option<u8> {
        let newest = self.protocols.1.min(other.protocols.1);
        (self.speaks(newest) && other.speaks(newest)).then_some(newest)
    }
}

impl fmt::Display for Versions {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (oldest, newest) = self.protocols;
        let release = &self.release;
        write!(f, "portolan {release} speaks the protocols {oldest} to {newest}")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn two_members_speak_the_newest_protocol_that_both_know() {
        let speaking =
            |oldest, newest| Versions { protocols: (oldest, newest), ..Versions::default() };
        let common = |one: (u8, u8), other: (u8, u8)| {
            let (one, other) = (speaking(one.0, one.1), speaking(other.0, other.1));
            assert_eq!(one.common(&other), other.common(&one));
            one.common(&other)
        };
        assert_eq!(common((1, 1), (1, 1)), Some(1));
        assert_eq!(common((1, 2), (2, 3)), Some(2));
        assert_eq!(common((1, 4), (2, 3)), Some(3));
        assert_eq!(common((1, 2), (3, 4)), None);
    }
}
