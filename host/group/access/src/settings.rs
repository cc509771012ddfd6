//! Group-wide settings, which administrators set for all members at once. Each member's configuration decides whether
//! it applies them.

use std::collections::BTreeSet;
use std::ops::RangeInclusive;
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::join_all;
use ipnet::IpNet;
use portolan_consensus::documents::{Document, Documents, Stored, guarded_put, revision_of};
use portolan_consensus::{Consistency, FOUNDED, Feature, Member, MemberId, Revision, Space};
use portolan_outbound::is_of_the_machine;
use portolan_types::{Message, message};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::AccessError;

/// The key of the settings document in the store's `system` space.
const KEY: &str = "settings";
/// The topic of the request that asks a member whether it applies the group's settings.
const TOPIC: &str = "settings/followed";
const ANSWERS_WITHIN: Duration = Duration::from_secs(2);
const MAX_NETWORKS: usize = 100;
/// The allowed intervals between backups, in milliseconds: from a minute to a year.
const BACKUP_INTERVALS: RangeInclusive<u64> = 60_000..=366 * 86_400_000;
const KEPT_BACKUPS: RangeInclusive<usize> = 1..=1_000;

/// The group-wide settings, which administrators set for all members.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct GroupSettings {
    /// The private networks that checks, verification, webhooks, hooks and downloads may reach, such as `10.0.0.0/8`,
    /// in addition to those in a member's configuration. At most 100. Link-local addresses and cloud metadata services
    /// cannot be allowed here.
    #[schemars(with = "Vec<String>")]
    pub private_networks: BTreeSet<IpNet>,
    /// The backup schedule of each member, which replaces the one in its configuration. Backups go to the member's
    /// `backup.directory`, or else to `backups` in its data directory.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub backup: Option<BackupSchedule>,
    /// The members whose configuration makes them ignore these settings. Present only in responses.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub ignored_by: Vec<MemberId>,
}

impl Document for GroupSettings {}

/// The schedule of automatic backups.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct BackupSchedule {
    /// The time from one backup to the next: from a minute to a year, in milliseconds.
    pub every_ms: u64,
    /// How many backups each member keeps: 1 to 1000.
    pub keep: usize,
}

impl GroupSettings {
    /// The form in which the store keeps these settings.
    #[must_use]
    pub fn as_stored(&self) -> Self {
        let private_networks = self.private_networks.iter().map(IpNet::trunc).collect();
        Self { private_networks, backup: self.backup, ignored_by: Vec::new() }
    }

    fn check(&self) -> Result<(), AccessError> {
        let refuse = |at: &str, message: Message| Err(AccessError::invalid(at, message));
        if self.private_networks.len() > MAX_NETWORKS {
            return refuse(
                "private_networks",
                message!("settings-too-many-networks", "has more than {MAX_NETWORKS} networks"),
            );
        }
        let is_closed =
            |it: &&IpNet| [it.network(), it.broadcast()].into_iter().all(is_of_the_machine);
        if let Some(network) = self.private_networks.iter().find(is_closed).map(IpNet::to_string) {
            return refuse(
                "private_networks",
                message!(
                    "settings-network-of-the-machine",
                    "{network} is link-local, or a cloud's metadata service; only `private_networks` in a member's configuration can allow it"
                ),
            );
        }
        match self.backup {
            Some(it) if !BACKUP_INTERVALS.contains(&it.every_ms) => refuse(
                "backup.every_ms",
                message!("settings-backup-interval", "must be from one minute to one year"),
            ),
            Some(it) if !KEPT_BACKUPS.contains(&it.keep) => {
                refuse("backup.keep", message!("settings-backups-kept", "must be from 1 to 1000"))
            }
            _ => Ok(()),
        }
    }

    /// Whether these settings allow a private network, or set a backup schedule, that the `present` settings do not
    /// have.
    fn go_beyond(&self, present: &Self) -> bool {
        !self.private_networks.is_subset(&present.private_networks)
            || self.backup.is_some() && self.backup != present.backup
    }

    /// A warning, with a remedy, that names the members which ignore these settings. `None` if all apply them.
    pub fn warning(&self) -> Option<Message> {
        let members = Vec::from_iter(self.ignored_by.iter().map(MemberId::to_string)).join(", ");
        (!members.is_empty()).then(|| message!(
            "settings-ignored",
            "these members do not follow the settings of the group: {members}; set `group_settings = true` below `[access]` in \
             the configuration of each, and restart them one at a time"
        ))
    }
}

/// Reads, writes and applies the group-wide settings on this member.
#[derive(Clone)]
pub struct Settings {
    member: Member,
    /// The option `access.group_settings`: whether this member applies the group-wide settings. `None` if it is not
    /// set.
    is_permitted: Option<bool>,
}

impl Settings {
    /// Creates the handle. `is_permitted` is the option `access.group_settings`.
    pub fn new(member: Member, is_permitted: Option<bool>) -> Self {
        Self { member, is_permitted }
    }

    /// A copy that reads and writes the store through `member`.
    #[must_use]
    pub fn through(&self, member: &Member) -> Self {
        Self::new(member.clone(), self.is_permitted)
    }

    /// Whether this member applies the settings that are stored for the whole group. It defaults to false if an older
    /// release created the group. A stored setting can let clients reach private networks. Operators of such a group
    /// expect only the configuration files to decide that.
    fn follows(&self) -> bool {
        self.is_permitted.unwrap_or_else(|| self.member.was_founded_with(Feature::GroupSettings))
    }

    fn documents(&self) -> Documents {
        Documents::new(self.member.clone(), Space::System)
    }

    /// Returns the group's stored settings, including the list of members that do not apply them, and the settings'
    /// revision.
    pub async fn get(&self) -> Result<(GroupSettings, Revision), AccessError> {
        let ((settings, revision), (_, ignored_by)) =
            (self.stored().await?, self.ask_members().await);
        Ok((GroupSettings { ignored_by, ..settings }, revision))
    }

    /// The settings as the store has them, and their revision.
    pub async fn stored(&self) -> Result<(GroupSettings, Revision), AccessError> {
        let stored = self.documents().load(KEY, Consistency::Linearizable).await?;
        let revision = revision_of(&stored);
        Ok((stored.map(|it| it.document).unwrap_or_default(), revision))
    }

    /// Replaces the group's settings. Refuses to add a network or a schedule if no member would apply it.
    pub async fn set(
        &self,
        wanted: &GroupSettings,
        expected: Option<Revision>,
    ) -> Result<(GroupSettings, Revision), AccessError> {
        wanted.check()?;
        let stored = &wanted.as_stored();
        let (followers, ignored_by) = self.ask_members().await;
        let shown = GroupSettings { ignored_by, ..stored.clone() };
        let refusal = &shown.warning().filter(|_| followers == 0);
        let store = |present: Option<Stored<GroupSettings>>| async move {
            let read = revision_of(&present);
            match refusal {
                Some(refusal)
                    if stored.go_beyond(&present.map(|it| it.document).unwrap_or_default()) =>
                {
                    Err(AccessError::Conflict(refusal.clone()))
                }
                _ => Ok(self.documents().commit(guarded_put(KEY, read, stored)).await?),
            }
        };
        let what = message!("settings-of-the-group", "the settings of the group");
        Ok((shown, self.documents().change(KEY, &what, expected, store).await?))
    }

    /// Asks all members whether they apply the group's settings. Returns the number that do, and the ids of those that
    /// do not.
    async fn ask_members(&self) -> (usize, Vec<MemberId>) {
        let asked = self.member.addresses().into_keys().map(|id| async move {
            if id == self.member.id() {
                return Some((id, self.follows()));
            }
            let answer = self.member.ask(id, TOPIC, Vec::new(), ANSWERS_WITHIN).await.ok()?;
            Some((id, serde_json::from_slice(&answer).ok()?))
        });
        let (following, ignoring): (Vec<_>, Vec<_>) =
            join_all(asked).await.into_iter().flatten().partition(|it| it.1);
        (following.len(), ignoring.into_iter().map(|it| it.0).collect())
    }

    /// Calls `apply` with the settings in effect on this member whenever they may have changed, and tells other members
    /// whether this one applies them. Never returns.
    pub async fn follow(&self, apply: impl Fn(GroupSettings)) {
        let answering = Arc::new(self.clone());
        let settings = Arc::downgrade(&answering);
        self.member.on_ask(TOPIC, move |_| {
            let follows = settings.upgrade().map(|it| it.follows());
            std::future::ready(serde_json::to_vec(&follows).unwrap_or_default())
        });
        let [mut settings, mut founding] =
            [KEY, FOUNDED].map(|key| self.member.watch(Space::System, key, Revision::LATEST));
        loop {
            let stored = self.documents().load(KEY, Consistency::Stale).await.unwrap_or_default();
            apply(stored.filter(|_| self.follows()).map(|it| it.document).unwrap_or_default());
            tokio::select! {
                () = settings.changed() => {}
                () = founding.changed() => {}
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use portolan_consensus::documents::{decode, encode};
    use serde_json::{Value, json};

    use super::*;

    /// The test's JSON is the settings document as release 0.3.0 (feature level 3) stores it. Every later release must
    /// read it without losing a field.
    #[test]
    fn every_field_of_level_3_is_read_and_written_again() {
        let document =
            json!({"private_networks": ["10.0.0.0/8"], "backup": {"every_ms": 60_000, "keep": 2}});
        let stored = json!({"version": 1, "written_by": "0.3.0", "document": document});
        let settings: GroupSettings = decode(KEY, stored.to_string().as_bytes()).unwrap();
        assert_eq!(
            serde_json::from_slice::<Value>(&encode(&settings)).unwrap()["document"],
            document
        );
    }
}
