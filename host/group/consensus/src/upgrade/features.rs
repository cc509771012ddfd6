//! The group's feature level: what may be written, because every member can read it.
//!
//! Members of two releases work together while an operator upgrades one after the other. A release may bring
//! documents, commands or files that the one before cannot read. It then has a new level, and writes them only once
//! the group has that level, too. The leader raises the group's level when every member has the next one. Nobody
//! lowers it: from then on, an older daemon refuses to start, and the group does not take it in.

use std::path::Path;
use std::sync::atomic::{AtomicU32, Ordering};
use std::time::Duration;

use futures_util::future::join_all;
use portolan_store::{MemberId, Revision, Space, State};
use portolan_types::messages::json::without_ids;
use serde::{Deserialize, Serialize};

use crate::directory::Group;
use crate::documents::{Document, Stored, decode, guarded_put, stored};
use crate::error::{Error, StartError};
use crate::member::{Member, WeakMember};
use crate::upgrade::versions::{FEATURES, Versions};

/// The only document of this kind, in the space `system`. Without it, the group has the first level.
pub(crate) const KEY: &str = "features";

/// A feature level of a group.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct FeatureLevel {
    /// Its number, from 1 on.
    pub level: u32,
    /// The release that members need at least.
    pub release: String,
}

impl Document for FeatureLevel {}

impl FeatureLevel {
    /// A level, as a member with these versions describes it.
    pub(crate) fn new(level: u32, versions: &Versions) -> Self {
        let index = level.saturating_sub(1) as usize;
        let release = FEATURES.get(index).copied();
        Self { level, release: release.unwrap_or(&versions.release).to_owned() }
    }

    /// The level of the group that this state is of, if it was ever raised.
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

/// The feature level that the founder of a group had, in the space `system`. Groups that releases before 0.3.0 have
/// founded lack it.
pub const FOUNDED: &str = "founded";

/// What may be written only once every member can read it, with its feature level.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Feature {
    /// All that the first release writes.
    FirstRelease,
    /// What protects the data of sharded clusters: handovers, losses, the processes of masters, and their events.
    ClusterSafety,
    /// The goal of a change of the voters, and what a member had when it was removed.
    StoredVoterChange,
    /// The addresses that a line's record leaves out, a site's `min_healthy`, and a service's `update_only`.
    AddressHealth,
    /// A binding's `verify`, and the findings of verification.
    Verification,
    /// The setting `tsig` of the provider `local`.
    TransferKeys,
    /// Several bindings of one zone, and the binding in its history.
    Mirrors,
    /// The keys of signed zones.
    Dnssec,
    /// The verdicts of the observers of lines, and their history.
    LineHealth,
    /// Line sources and their networks.
    LineData,
    /// The history of what people changed in zones.
    ChangeHistory,
    /// That a trusted plugin replaces an included one, and reports that name included plugins.
    IncludedPlugins,
    /// Webhooks that name a plugin; trusted notifiers and steering policies, and the use `path` of credentials.
    Notifiers,
    /// Replica sets, TLS to nodes, and the placement, drains and outages of nodes.
    ReplicaSets,
    /// Evacuations of sites with their plans, hooks and windows, and services that follow the masters of a cluster.
    Evacuations,
    /// What a checkpoint notes so that watches resume after a restart.
    WatchHistory,
    /// The evidence of forecasts and plans, sites that are found by addresses, the names that belong to a site, recovery
    /// objectives, accepted differences between nodes, what a chosen master still lacks, and the answers that resolvers may still hold.
    Evidence,
    /// Names with any octets; at the provider `local`, DNAME records and a zone's own NS and DNSKEY records.
    ZoneContents,
    /// The ids and arguments of messages, in documents and in answers to other members.
    MessageIds,
    /// The timeline, incidents and availability; e-mail, heartbeats, and the language and time zone of a webhook.
    Timeline,
    /// Site resources, their plugins, their steps in plans and the services that follow them; hooks for losses and checks.
    SiteResources,
    /// The private networks and the backup schedule that administrators set for all members.
    GroupSettings,
    /// What shows that a server is a node of a cluster, the settings that Portolan has replaced at a node, and the
    /// Sentinels that decide for a replica set.
    NodeIdentity,
    /// The attributes of records, the plugins that have them, the TTL that clients get, the silence in a verdict,
    /// and the possible loss of a forced move.
    RecordAttributes,
    /// Clusters, zones, site resources and hooks that are only watched, and the marks of what comes from a backup.
    Watching,
    /// The headline, the severity and the services of an incident, the least severity of a webhook, and the end of a resource's move.
    Effects,
    /// The components of plugins in backups.
    Attachments,
}

impl Feature {
    /// Whether the group that this state is of has it.
    pub(crate) fn is_in(self, state: &State) -> bool {
        FeatureLevel::of(state).map_or(1, |it| it.level) >= self.level()
    }

    fn level(self) -> u32 {
        match self {
            Self::FirstRelease => 1,
            Self::ClusterSafety
            | Self::StoredVoterChange
            | Self::AddressHealth
            | Self::IncludedPlugins
            | Self::LineData
            | Self::ChangeHistory
            | Self::TransferKeys
            | Self::Mirrors
            | Self::LineHealth
            | Self::Dnssec
            | Self::Notifiers
            | Self::ReplicaSets
            | Self::Evacuations
            | Self::WatchHistory
            | Self::Verification => 2,
            Self::Evidence
            | Self::ZoneContents
            | Self::MessageIds
            | Self::Timeline
            | Self::SiteResources
            | Self::GroupSettings => 3,
            Self::NodeIdentity
            | Self::RecordAttributes
            | Self::Watching
            | Self::Effects
            | Self::Attachments => 4,
        }
    }
}

/// How often a member with a higher level than the group's tries to raise it, and how often other members look.
const INTERVAL: Duration = Duration::from_secs(1);
const RARELY: Duration = Duration::from_secs(60);
/// How long another member may take to tell its level.
const ANSWERS_WITHIN: Duration = Duration::from_secs(2);

/// A level that the group has reached. It saves decoding the document for each write and each answer to a member.
#[derive(Default)]
pub(crate) struct KnownLevel(AtomicU32);

impl Member {
    /// Whether every member has a feature, now and for ever. Ask before you write what older members cannot read.
    pub fn has_feature(&self, feature: Feature) -> bool {
        let (KnownLevel(known), needed) = (&self.0.known_level, feature.level());
        if known.load(Ordering::Acquire) < needed {
            known.fetch_max(self.feature_level().level, Ordering::AcqRel);
        }
        known.load(Ordering::Acquire) >= needed
    }

    /// JSON as each member can read it. None if it is that already.
    pub(crate) fn for_all_members(&self, json: &[u8]) -> Option<Vec<u8>> {
        (!self.has_feature(Feature::MessageIds)).then(|| without_ids(json))?
    }

    /// The group's feature level.
    pub fn feature_level(&self) -> FeatureLevel {
        match self.raised_level() {
            Some(raised) => raised.document,
            None => FeatureLevel::new(1, self.versions()),
        }
    }

    /// Whether the release that has founded the group had a feature.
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

    fn raised_level(&self) -> Option<Stored<FeatureLevel>> {
        let record = self.core().store.get(Space::System, KEY)?;
        stored(KEY, &record).ok()
    }
}

/// Checks that a new member could read what the group writes.
pub(crate) fn check_level(member: &Member, id: MemberId, versions: &Versions) -> Result<(), Error> {
    let group = member.feature_level();
    if group.level <= versions.features {
        return Ok(());
    }
    Err(Error::TooOld { id, release: versions.release.clone(), needed: group.release })
}

/// Raises the group's level to the highest one that every member has. An older member that is added at the same
/// moment stops when it learns of this.
async fn raise_level(member: &Member) -> Result<(), Error> {
    let links = member.core().links();
    let asked = links.iter().map(|(_, link)| link.hello(ANSWERS_WITHIN));
    let mut level = member.versions().features;
    for reply in join_all(asked).await {
        // A member that is down may come back as it was.
        let Ok(reply) = reply else { return Ok(()) };
        level = level.min(reply.versions.features);
    }
    if level <= member.feature_level().level {
        return Ok(());
    }
    let stored = member.raised_level();
    let expected = stored.map_or(Revision::ZERO, |it| it.modified);
    let raised = FeatureLevel::new(level, member.versions());
    let txn = guarded_put(KEY, expected, &raised);
    member.commit_own(txn).await?;
    tracing::info!(
        level,
        release = raised.release,
        "every member has this feature level now; older releases cannot join any more"
    );
    Ok(())
}

/// Follows the group's level, and raises it while this member leads.
pub(crate) async fn follow(member: WeakMember) {
    while let Some(member) = member.running() {
        let mut level = member.watch(Space::System, KEY, Revision::LATEST);
        let group = &member.core().group;
        if let Some(raised) = member.raised_level() {
            if let Err(error) = raised.document.check(&group.versions, group.dir.path()) {
                member.lifecycle().fail(error.to_string());
                return;
            }
            if let Err(error) = remember(group, raised.document) {
                tracing::warn!(%error, "cannot record the group's feature level");
            }
        }
        let is_ahead = member.versions().features > member.feature_level().level;
        let mut leadership = member.leadership();
        let leads = leadership.borrow_and_update().is_self;
        if is_ahead && leads {
            let raised = tokio::select! {
                raised = raise_level(&member) => raised,
                () = member.core().stop.cancelled() => return,
            };
            if let Err(error) = raised {
                tracing::debug!(%error, "cannot raise the feature level yet");
            }
        }
        drop(member);
        let pause = if is_ahead { INTERVAL } else { RARELY };
        tokio::select! {
            _ = tokio::time::timeout(pause, level.changed()) => {}
            // A new group gets its level as soon as it has a leader.
            Ok(()) = leadership.changed(), if is_ahead => {}
        }
    }
}

/// Writes the level into the data directory, where an older daemon finds it before anything that it cannot read.
fn remember(group: &Group, level: FeatureLevel) -> Result<(), StartError> {
    let known = group.file().features.map_or(1, |known| known.level);
    match level.level > known {
        true => group.update(|file| file.features = Some(level)),
        false => Ok(()),
    }
}
