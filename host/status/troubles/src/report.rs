//! The status report of each member, and the request with which members fetch each other's reports.

use std::collections::BTreeMap;
use std::time::Duration;

use futures_util::future::join_all;
use portolan_consensus::{GroupView, Member, Quota, WorkerView};
use portolan_types::{MemberId, Message, ToMessage as _, Trouble, message};
use serde::{Deserialize, Serialize};

use crate::conditions::Conditions;
use crate::domains::credential_files::CredentialFiles;
use crate::domains::plugins::PluginFact;
use crate::monitor::Domains;

/// The topic under which members ask one another for reports.
pub(crate) const TOPIC: &str = "status";
/// The time limit for another member's answer.
const MEMBER_WITHIN: Duration = Duration::from_secs(2);

/// A member's report on itself.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub struct Report {
    /// Why the member cannot serve. `None` if it is ready.
    pub(crate) not_ready: Option<Message>,
    /// Set if the group has removed this member; says where the group is.
    pub(crate) removed: Option<Message>,
    /// Set if the members' Raft logs have diverged. The message says which data directory to recover from.
    pub(crate) divergence: Option<Message>,
    pub(crate) group: GroupView,
    /// The daemon's version; empty if that version does not report it.
    #[serde(default)]
    pub(crate) version: String,
    pub(crate) commit: Option<String>,
    /// The feature level that the member supports.
    #[serde(default)]
    pub(crate) features: u32,
    /// The group's feature level, as far as this member knows.
    #[serde(default)]
    pub(crate) group_features: u32,
    /// When the member's certificate expires, in milliseconds since 1970. `None` if it has no certificate.
    pub(crate) certificate_until_ms: Option<u64>,
    /// The member's heartbeat interval and the bounds of its election timeout, in milliseconds.
    pub(crate) timing: Option<(u64, (u64, u64))>,
    /// The member's plugins.
    #[serde(default)]
    pub plugins: Vec<PluginFact>,
    /// The leader's workers that run on this member.
    #[serde(default)]
    pub(crate) workers: Vec<WorkerView>,
    /// The problems that the member has found on its own machine.
    #[serde(default)]
    pub(crate) troubles: Vec<Trouble>,
    /// Warnings about the member's settings that are in effect but may be unintended.
    #[serde(default)]
    pub(crate) warnings: Vec<Message>,
    /// When the member made its newest automatic backup, in milliseconds since 1970.
    pub(crate) backup_ms: Option<u64>,
    /// How full the member's store is.
    pub(crate) room: Option<Quota>,
}

/// The reports of all members, or why a report is missing.
pub type Reports = BTreeMap<MemberId, Result<Report, Message>>;

impl Report {
    /// This member's report.
    pub(crate) async fn own(domains: &Domains) -> Self {
        let (member, id) = (&domains.member, domains.member.id());
        let mut found = Conditions::default();
        let plugins = found.add(Conditions::of(&*domains.plugins, id).await);
        let not_ready = found.add(Conditions::of(member, id).await);
        let backup_ms = found.add(Conditions::of(&*domains.backups, id).await);
        found.add(Conditions::of(&domains.lines, id).await);
        found.add(Conditions::of(&domains.api_certificate, id).await);
        found.add(Conditions::of(&CredentialFiles(&domains.steering), id).await);
        Self {
            not_ready: not_ready.unwrap_or_else(|| {
                Some(message!("status-not-find-out-time-whether", "its readiness check timed out"))
            }),
            removed: member.lifecycle().removed().map(|it| it.to_message()),
            divergence: member.lifecycle().divergence(),
            group: member.view(),
            version: env!("CARGO_PKG_VERSION").to_owned(),
            commit: member.versions().commit.clone(),
            features: member.versions().features,
            group_features: member.feature_level().level,
            certificate_until_ms: member.certificates().presented().map(|it| it.expires_ms),
            timing: Some(member.timing()),
            troubles: found.troubles,
            warnings: found.warnings,
            backup_ms: backup_ms.flatten(),
            room: Some(member.quota()),
            plugins: plugins.unwrap_or_default(),
            workers: member.workers(),
        }
    }
}

/// The reports of all other members.
pub(crate) async fn ask_others(member: &Member) -> Reports {
    let ids = member.addresses().into_keys();
    let others = ids.filter(|id| *id != member.id());
    let asked = others.map(|id| async move {
        let answer = member.ask(id, TOPIC, Vec::new(), MEMBER_WITHIN).await;
        let report = answer.map_err(|error| error.reason).and_then(|answer| {
            let report: Option<Report> = serde_json::from_slice(&answer).unwrap_or_default();
            report.ok_or_else(|| {
                message!(
                    "status-stopping-runs-another-version",
                    "it is stopping, or runs another version"
                )
            })
        });
        (id, report)
    });
    join_all(asked).await.into_iter().collect()
}
