//! The group's feature level: a number that says which data formats may be written, because every member can read them.
//!
//! Members of two releases work together during a rolling upgrade. A release may add documents, commands or files that
//! its predecessor cannot read. It then has a new feature level, and writes them only once the group has that level
//! too. The leader raises the group's level when every member supports the next one. The level is never lowered. After
//! a raise, an older daemon refuses to start, and the group does not admit it.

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

/// A kind of data that may be written only once every member can read it. Each belongs to a feature level.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Feature {
    /// Allows all data that the first release writes.
    FirstRelease,
    /// Allows the records that protect the data of sharded clusters: handovers in progress, data losses, the process
    /// ids of masters, and the related events.
    ClusterSafety,
    /// Allows two things to be stored. One is the wanted set of voters during a membership change. The other is a
    /// removed member's address and progress at the time of its removal.
    StoredVoterChange,
    /// Allows storing which addresses are left out of the DNS record for an ISP line, a site's `min_healthy`, and a
    /// service's `update_only`.
    AddressHealth,
    /// Allows the `verify` setting of a zone's binding to a provider, and storing the findings of that verification.
    Verification,
    /// Allows the setting `tsig` of the provider `local`.
    TransferKeys,
    /// Allows binding one zone to several providers, and naming the binding in each entry of the zone's history.
    Mirrors,
    /// Allows storing the keys of signed zones.
    Dnssec,
    /// Allows storing the health of sites as observed from ISP lines, and its history.
    LineHealth,
    /// Allows storing the sources of ISP line data, and the networks that they list.
    LineData,
    /// Allows storing the history of what people changed in zones.
    ChangeHistory,
    /// Allows installing a trusted plugin in place of a plugin that ships inside the daemon. Also allows members to
    /// name those built-in plugins in their reports.
    IncludedPlugins,
    /// Allows webhooks that name a plugin, trusted notifier and steering policy plugins, and credentials with the use
    /// `path`.
    Notifiers,
    /// Allows managing replica sets and connecting to database nodes over TLS. Also allows storing each node's
    /// location, and whether it is drained or down.
    ReplicaSets,
    /// Allows evacuations of sites with their move plans, hooks and maintenance windows, and DNS services that follow
    /// the masters of a cluster.
    Evacuations,
    /// Allows a checkpoint to list the writes that changed nothing, such as failed transactions. After a restart, the
    /// history for watches is rebuilt from the Raft log, and must skip those writes.
    WatchHistory,
    /// Allows storing the data for predicting what happens when a site fails:
    /// - the facts on which a prediction or an evacuation plan depends;
    /// - sites that are found by their addresses, and the DNS names that belong to a site;
    /// - limits on recovery time and data loss;
    /// - configuration differences between nodes that an operator has accepted;
    /// - the data that a chosen master still lacks;
    /// - former DNS answers that resolvers may still cache.
    Evidence,
    /// Allows DNS names with arbitrary octets. In zones that Portolan stores itself (the provider `local`), also allows
    /// DNAME records, and NS and DNSKEY records at the apex.
    ZoneContents,
    /// Allows messages to carry their translation ids and arguments, in stored documents and in answers to other
    /// members.
    MessageIds,
    /// Allows storing the timeline of events, incidents and availability figures. Also allows webhooks with the format
    /// `email` or `heartbeat`, and a webhook's language and time zone.
    Timeline,
    /// Allows site resources (external systems that a plugin moves between sites), their steps in evacuation plans, and
    /// services that follow them. Also allows hooks with `--on loss` or `--on check`.
    SiteResources,
    /// Allows storing the private networks and the backup schedule that administrators set for all members.
    GroupSettings,
    /// Allows storing three kinds of data: facts that identify a database server as a cluster's node, node settings
    /// that Portolan has overwritten, and the Sentinels that control a replica set.
    NodeIdentity,
    /// Allows attributes on DNS records, and the plugins that support them. It also allows storing three unrelated
    /// fields. One is the TTL that DNS clients receive. Another is how long a health check target has not answered. The
    /// third is the data that a forced move of a site resource may lose.
    RecordAttributes,
    /// Allows watch-only mode, in which Portolan observes a cluster, zone, site resource or hook without acting on it.
    /// Also allows marking data as restored from a backup.
    Watching,
    /// Allows storing an incident's headline, severity and affected services, a webhook's minimum severity, and the
    /// time at which a site resource finished moving.
    Effects,
    /// Allows attaching the WebAssembly components of plugins to backups.
    Attachments,
    /// Allows storing the steps of a slot migration, its measured size, its rate limit and its plan. Also allows the
    /// risks of a migration that an operator has accepted.
    MigrationSteps,
    /// Allows storing a replica set's tag, what the files of database nodes hold, and that a master was restored. Also
    /// allows marking a replica set's data, and the quarantine of a server.
    DataProof,
    /// Allows storing when a wait of DNSSEC began.
    WaitStart,
    /// Allows storing which standbys of a site resource are furthest ahead.
    FurthestStandby,
}

impl Feature {
    /// Whether the group's feature level in this state includes the feature.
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
            Self::MigrationSteps | Self::DataProof | Self::WaitStart | Self::FurthestStandby => 5,
        }
    }
}

/// How often a member checks whether the group's feature level can be raised. `INTERVAL` applies while this member
/// supports a higher level than the group uses, and `RARELY` otherwise.
const INTERVAL: Duration = Duration::from_secs(1);
const RARELY: Duration = Duration::from_secs(60);
/// How long another member may take to report its feature level.
const ANSWERS_WITHIN: Duration = Duration::from_secs(2);

/// A cache of a feature level that the group has reached. It saves decoding the document for each write and each answer
/// to a member.
#[derive(Default)]
pub(crate) struct KnownLevel(AtomicU32);

impl Member {
    /// Whether every member supports a feature. Once true, this stays true. Check it before writing data that older
    /// members cannot read.
    pub fn has_feature(&self, feature: Feature) -> bool {
        let (KnownLevel(known), needed) = (&self.0.known_level, feature.level());
        if known.load(Ordering::Acquire) < needed {
            known.fetch_max(self.feature_level().level, Ordering::AcqRel);
        }
        known.load(Ordering::Acquire) >= needed
    }

    /// Strips the translation ids of messages from JSON while some member's release cannot read them. `None` if the
    /// JSON needs no change.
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

    fn raised_level(&self) -> Option<Stored<FeatureLevel>> {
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
    Err(Error::TooOld { id, release: versions.release.clone(), needed: group.release })
}

/// Raises the group's feature level to the highest one that every member supports. An older member that is added at the
/// same moment stops when it learns of the new level.
async fn raise_level(member: &Member) -> Result<(), Error> {
    let links = member.core().links();
    let asked = links.iter().map(|(_, link)| link.hello(ANSWERS_WITHIN));
    let mut level = member.versions().features;
    for reply in join_all(asked).await {
        // Do not raise the group's feature level while a member is down. That member may come back with its old
        // release.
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

/// Keeps track of the group's feature level (which data formats it may write), and raises it while this member leads.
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
            // Also wake up when the leader changes, so that a new group gets its feature level as soon as it has a
            // leader.
            Ok(()) = leadership.changed(), if is_ahead => {}
        }
    }
}

/// Writes the group's feature level into `member.json`, where an older daemon finds it before any data that it cannot
/// read.
fn remember(group: &Group, level: FeatureLevel) -> Result<(), StartError> {
    let known = group.file().features.map_or(1, |known| known.level);
    match level.level > known {
        true => group.update(|file| file.features = Some(level)),
        false => Ok(()),
    }
}
