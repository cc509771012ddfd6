//! `portolan group`.

mod mode;

use std::net::IpAddr;
use std::time::Duration;

use clap::{Args, Subcommand};
use ipnet::IpNet;
use portolan_api_types::group::{self, BackupSchedule, GroupSettings};
use portolan_backup::BackupOptions;
use portolan_types::mode::Mode;
use serde_json::json;

use crate::dns::joined;
use crate::{ClientError, Run, Session, resource};

/// The subcommands of `portolan group`.
#[derive(Debug, Subcommand)]
pub enum GroupCommand {
    /// Show the private networks that are allowed, and the schedule of backups
    Show,
    /// Allow private networks or schedule backups on all members, or set the mode of everything
    Set(Changes),
    /// Show what Portolan would change if it managed everything that it watches; changes nothing
    Preview,
}

/// The flags of `portolan group set`. Omitted settings stay the same.
#[derive(Debug, Args)]
#[group(required = true, multiple = true)]
pub struct Changes {
    /// Set whether Portolan manages or only watches all current clusters, zones, resources and hooks
    #[arg(long, value_name = "watch|manage", conflicts_with_all = ["allow_network", "disallow_network", "backup_every", "backup_keep", "no_backup"])]
    mode: Option<Mode>,
    /// Let health checks, webhooks and hooks reach this private network, such as 10.0.0.0/8
    #[arg(long, value_name = "CIDR", value_delimiter = ',', value_parser = network)]
    allow_network: Vec<IpNet>,
    /// Remove a network that was allowed with --allow-network
    #[arg(long, value_name = "CIDR", value_delimiter = ',', value_parser = network)]
    disallow_network: Vec<IpNet>,
    /// Have each member write a backup this often, to its backup.directory or else to `backups` in its data directory
    #[arg(long, value_name = "DURATION", value_parser = humantime::parse_duration)]
    backup_every: Option<Duration>,
    /// How many backups each member keeps [default: 7]
    #[arg(long, value_name = "N")]
    backup_keep: Option<usize>,
    /// Remove the group's backup schedule; each member then follows the schedule in its own configuration, if any
    #[arg(long, conflicts_with_all = ["backup_every", "backup_keep"])]
    no_backup: bool,
}

/// Parses a network in CIDR notation, or a single address.
fn network(text: &str) -> Result<IpNet, &'static str> {
    let parsed = text.parse::<IpNet>().or_else(|_| text.parse::<IpAddr>().map(IpNet::from));
    parsed.map(|it| it.trunc()).map_err(|_| "write a network such as 10.0.0.0/8, or an address")
}

impl Run for GroupCommand {
    async fn run(self, session: &Session) -> Result<(), ClientError> {
        let present = match session.api.call(group::settings()).await {
            // Replace the server's 403 message, which suggests granting the permission `access`. That is unsafe advice,
            // because a token with `access` can give itself any role.
            Err(error) if error.status() == Some(403) => {
                let reason = "only an administrator may see or change the settings of the group; use a token with the role admin";
                return Err(ClientError::refused(403, reason.to_owned()));
            }
            reply => reply?,
        };
        match self {
            Self::Preview => return mode::preview(session).await,
            Self::Set(Changes { mode: Some(mode), .. }) => return mode::set(session, mode).await,
            Self::Show | Self::Set(_) => {}
        }
        let Self::Set(changes) = self else {
            session.print(&present, |it| text(&it))?;
            present.read()?.warning().inspect(|it| session.note(it));
            return Ok(());
        };
        let changed = changes.apply(present.read()?)?;
        // Start from the raw JSON, so that the fields of a later release are written back unchanged.
        let mut fields = resource::fields(&present)?;
        fields.insert("private_networks".to_owned(), json!(changed.private_networks));
        fields.insert("backup".to_owned(), json!(changed.backup));
        let set = group::set_settings(&fields).only_if(resource::unchanged(&present));
        session.query(set, |it| text(&it)).await
    }
}

impl Changes {
    fn apply(self, mut settings: GroupSettings) -> Result<GroupSettings, ClientError> {
        for network in self.disallow_network {
            if !settings.private_networks.remove(&network) {
                let reason =
                    format!("{network} is not among the networks that `portolan group show` lists");
                return Err(ClientError::refused(404, reason));
            }
        }
        settings.private_networks.extend(self.allow_network);
        if self.no_backup {
            settings.backup = None;
        } else if self.backup_every.is_some() || self.backup_keep.is_some() {
            let BackupOptions { every_ms, keep, .. } = BackupOptions::default();
            let schedule = settings
                .backup
                .get_or_insert(BackupSchedule { every_ms: every_ms.get(), keep: keep.get() });
            let every_ms =
                self.backup_every.map(|it| u64::try_from(it.as_millis()).unwrap_or(u64::MAX));
            schedule.every_ms = every_ms.unwrap_or(schedule.every_ms);
            schedule.keep = self.backup_keep.unwrap_or(schedule.keep);
        }
        Ok(settings)
    }
}

fn text(settings: &GroupSettings) -> String {
    let networks = match settings.private_networks.is_empty() {
        true => "only those in each member's configuration".to_owned(),
        false => joined(&settings.private_networks),
    };
    let backups = match settings.backup {
        Some(BackupSchedule { every_ms, keep }) => {
            let every = humantime::format_duration(Duration::from_millis(every_ms));
            format!("every {every}, and each member keeps {keep}")
        }
        None => "only as each member's configuration says".to_owned(),
    };
    format!("Private networks: {networks}\nBackups: {backups}")
}
