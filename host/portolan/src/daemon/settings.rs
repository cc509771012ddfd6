//! Applies the group-wide settings (allowed private networks and the backup schedule) to this member whenever they
//! change.

use std::num::{NonZeroU64, NonZeroUsize};
use std::path::PathBuf;
use std::sync::Arc;

use portolan_access::{BackupSchedule, GroupSettings, Settings};
use portolan_backup::{BackupOptions, Backups};
use portolan_outbound::GroupNetworks;
use tokio_util::sync::CancellationToken;

use crate::config::Config;

/// Applies two group-wide settings on top of this member's own configuration: the allowed private networks and the
/// backup schedule.
pub(super) struct SettingsFollower {
    networks: GroupNetworks,
    backup: BackupOptions,
    /// The directory for backups if the configuration names none.
    directory: PathBuf,
}

impl SettingsFollower {
    /// Creates a `SettingsFollower`. Outbound requests may then reach the private networks listed in the group's
    /// settings, as well as those in `config`. If clients must authenticate, all other private networks are blocked.
    /// Such clients are not necessarily administrators of this machine.
    pub(super) fn new(config: &mut Config) -> Self {
        let (group, is_closed) = (GroupNetworks::default(), !config.lets_all_in());
        for networks in [
            &mut config.checks.private_networks,
            &mut config.addresses.private_networks,
            &mut config.notify.private_networks,
            &mut config.downloads.private_networks,
        ] {
            networks.add(&group);
            if is_closed {
                networks.close();
            }
        }
        Self {
            networks: group,
            backup: config.backup.clone(),
            directory: config.data.join("backups"),
        }
    }

    pub(super) async fn run(
        self,
        settings: Settings,
        backups: Arc<Backups>,
        stop: CancellationToken,
    ) {
        let apply = |settings: GroupSettings| {
            self.networks.set(Vec::from_iter(settings.private_networks));
            let scheduled = settings.backup.and_then(|it| self.scheduled(it));
            backups.reconfigure(scheduled.unwrap_or_else(|| self.backup.clone()));
        };
        stop.run_until_cancelled(settings.follow(apply)).await;
    }

    fn scheduled(&self, schedule: BackupSchedule) -> Option<BackupOptions> {
        Some(BackupOptions {
            directory: Some(self.backup.directory.as_ref().unwrap_or(&self.directory).clone()),
            every_ms: NonZeroU64::new(schedule.every_ms)?,
            keep: NonZeroUsize::new(schedule.keep)?,
        })
    }
}
