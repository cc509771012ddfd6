//! The group's feature level: a number that says which data formats may be written, because every member can read them.
//!
//! Members of two releases work together during a rolling upgrade. A release may add documents, commands or files that
//! its predecessor cannot read. It then has a new feature level, and writes them only once the group has that level
//! too. The leader raises the group's level when every member supports the next one. The level is never lowered. After
//! a raise, an older daemon refuses to start, and the group does not admit it.

use std::path::Path;
use std::sync::atomic::{AtomicU32, Ordering};

use portolan_store::{MemberId, Space, State};
use portolan_types::{Message, message};
use serde::{Deserialize, Serialize};

use crate::documents::{Document, Stored, decode, stored};
use crate::error::{Error, StartError};
use crate::member::Member;
use crate::upgrade::versions::{FEATURES, Versions};

/// The key of the group's feature level in the space `system`. Without this document, the group has level 1.
pub(crate) const KEY: &str = "features";

/// A Raft group's feature level: a number that determines which data formats its members may write.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct FeatureLevel {
    /// The number of the level, starting at 1.
    pub level: u32,
    /// The oldest release that supports this level.
    pub release: String,
}

impl Document for FeatureLevel {}

impl FeatureLevel {
    /// Describes the feature level `level`, with the oldest release that supports it. If this release does not know the
    /// level, the release in `versions` is named.
    pub(crate) fn new(level: u32, versions: &Versions) -> Self {
        let index = level.saturating_sub(1) as usize;
        let release = FEATURES.get(index).copied();
        Self { level, release: release.unwrap_or(&versions.release).to_owned() }
    }

    /// The feature level stored in this state, if the group's level was ever raised.
    pub(crate) fn of(state: &State) -> Option<Self> {
        let record = state.get(Space::System, KEY)?;
        decode(KEY, &record.value).ok()
    }

    /// Checks that a member with these versions can read what its group has written in this data directory.
    pub(crate) fn check(&self, versions: &Versions, data: &Path) -> Result<(), StartError> {
        if self.level <= versions.features {
            return Ok(());
        }
        Err(StartError::TooOld {
            path: data.to_path_buf(),
            release: versions.release.clone(),
            needed: self.release.clone(),
        })
    }
}

/// The store key, in the space `system`, for the feature level of the member that created the group. Groups created by
/// releases before 0.3.0 do not have this key.
pub const FOUNDED: &str = "founded";

/// A kind of data that not every release can read. Each belongs to a feature level.
///
/// To introduce a format, add a variant with this release's level, and ask [`Member::has_feature`] before each write.
/// Formats of the previous release need no such check, because no member writes below its level.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Feature {
    /// The private networks and the backup schedule that administrators set for all members. A group that was
    /// [founded](Member::was_founded_with) without them ignores them by default.
    GroupSettings,
    /// Steps of slot migrations that name their method and can be undone, and the consent to a single copy.
    UndoableSteps,
}

impl Feature {
    fn level(self) -> u32 {
        match self {
            Self::GroupSettings => 3,
            Self::UndoableSteps => 6,
        }
    }
}

/// What is known about the group's feature level without a look at the store.
pub(super) struct KnownLevel {
    /// The level in `member.json` at this member's start. The store lacks it while the member replays its log, and
    /// until the founder of a group has written it.
    at_start: Option<FeatureLevel>,
    /// A level that the group has reached. It saves decoding the document for each request.
    reached: AtomicU32,
}

impl KnownLevel {
    pub(super) fn new(at_start: Option<FeatureLevel>) -> Self {
        Self { at_start, reached: AtomicU32::default() }
    }
}

impl Member {
    /// Whether every member supports a feature. Once true, this stays true. Check it before writing data that the
    /// previous release cannot read.
    pub fn has_feature(&self, feature: Feature) -> bool {
        self.has_level(feature.level())
    }

    /// Why the group lacks a feature; `None` if it has it. Only the leader knows which members it waits for.
    pub fn why_without(&self, feature: Feature) -> Option<Message> {
        (!self.has_feature(feature)).then(|| {
            self.0.upgrade.check.objection().unwrap_or_else(|| {
                message!(
                    "group-upgrade-is-not-complete",
                    "the upgrade of the members is not complete"
                )
            })
        })
    }

    pub(super) fn has_level(&self, level: u32) -> bool {
        let reached = &self.0.upgrade.known.reached;
        if reached.load(Ordering::Acquire) < level {
            reached.fetch_max(self.feature_level().level, Ordering::AcqRel);
        }
        reached.load(Ordering::Acquire) >= level
    }

    /// The group's feature level.
    pub fn feature_level(&self) -> FeatureLevel {
        let stored = self.raised_level().map(|it| it.document);
        let known = stored.into_iter().chain(self.0.upgrade.known.at_start.clone());
        known.max_by_key(|it| it.level).unwrap_or_else(|| FeatureLevel::new(1, self.versions()))
    }

    /// Whether the Portolan release with which the group was created already had this feature.
    pub fn was_founded_with(&self, feature: Feature) -> bool {
        let founder = self
            .peek(Space::System, FOUNDED)
            .and_then(|it| decode::<FeatureLevel>(FOUNDED, &it.value).ok());
        founder.is_some_and(|it| it.level >= feature.level())
    }

    /// What this member tells others about its version.
    pub fn versions(&self) -> &Versions {
        &self.core().group.versions
    }

    pub(super) fn raised_level(&self) -> Option<Stored<FeatureLevel>> {
        let record = self.core().store.get(Space::System, KEY)?;
        stored(KEY, &record).ok()
    }
}

/// Checks that a new member's release can read the data formats that the group writes.
pub(crate) fn check_level(member: &Member, id: MemberId, versions: &Versions) -> Result<(), Error> {
    let group = member.feature_level();
    if group.level <= versions.features {
        return Ok(());
    }
    Err(Error::TooOld { id, release: versions.name(), needed: group.release })
}
