//! The remedy that a trouble prints is run as it was printed, and the trouble ends.
//!
//! A story uses [`Remedy`] for that, and then checks that clients are served. Each kind of trouble has such a story, or a
//! reason here for having none.

mod clusters;
mod sites;

use std::fs;
use std::path::Path;

use portolan_tests::{Daemon, eventually};
use portolan_types::TroubleKind::{self, *};
use serde_json::Value;

use crate::access::ran;

/// The commands in a message, without `portolan`.
pub(crate) fn commands_in(message: &str) -> Vec<String> {
    let spans = message.split('`').skip(1).step_by(2);
    // A denial ends with its command.
    let grant = message.split_once("to grant it: ").map(|it| it.1);
    spans.chain(grant).filter_map(|it| Some(it.strip_prefix("portolan ")?.to_owned())).collect()
}

/// A command that a member's status has printed.
pub(crate) struct Remedy<'a> {
    member: &'a Daemon,
    kind: TroubleKind,
    subject: Value,
    command: String,
    pub(crate) message: String,
}

impl<'a> Remedy<'a> {
    /// Waits for a trouble of this kind, and takes its first command that has these words.
    pub(crate) async fn of(kind: TroubleKind, member: &'a Daemon, words: &str) -> Self {
        eventually(&format!("the trouble {} advises {words:?}", kind.name()), async || {
            let all = troubles(member).await;
            let found = all.iter().filter(|it| it["kind"] == kind.name()).find_map(|it| {
                let message = it["message"].as_str()?.to_owned();
                let command = commands_in(&message).into_iter().find(|it| it.contains(words))?;
                Some(Self { member, kind, subject: it["subject"].clone(), command, message })
            });
            found.ok_or_else(|| Value::from(all.clone()).to_string())
        })
        .await
    }

    /// Fills in what only the operator knows.
    pub(crate) fn with(mut self, placeholder: &str, value: &str) -> Self {
        assert!(self.command.contains(placeholder), "{}", self.command);
        self.command = self.command.replace(placeholder, value);
        self
    }

    /// Runs the command, and waits until the trouble has ended. Returns what the command printed.
    pub(crate) async fn works(self) -> String {
        let shell = [("PORTOLAN_SERVER".to_owned(), format!("http://{}", self.member.address()))];
        self.works_in(&shell).await
    }

    /// Like [`Self::works`], in a shell with these variables.
    pub(crate) async fn works_in(self, shell: &[(String, String)]) -> String {
        let shell = Vec::from_iter(shell.iter().map(|(name, value)| (&**name, &**value)));
        let ran = ran(&self.command, &shell).await;
        let printed = format!("{}{}", ran.stdout, ran.stderr);
        assert_eq!(ran.code, Some(0), "{}: {printed}", self.message);
        eventually(&format!("`{}` ends the trouble", self.command), async || {
            let is_it =
                |it: &Value| it["kind"] == self.kind.name() && it["subject"] == self.subject;
            troubles(self.member)
                .await
                .into_iter()
                .find(is_it)
                .map_or(Ok(()), |it| Err(it.to_string()))
        })
        .await;
        printed
    }
}

async fn troubles(member: &Daemon) -> Vec<Value> {
    let status = member.client().get("/api/v1/status").await.json();
    status["troubles"].as_array().unwrap_or_else(|| panic!("{status}")).clone()
}

const WITHOUT_A_STORY: &[(&str, &[TroubleKind])] = &[
    (
        "the cause is a machine, a network, a file or a provider, and no command of Portolan mends it",
        &[
            NoLeader,
            MemberSilent,
            MemberBehind,
            RaftProfile,
            MemberCertificate,
            ClockSkew,
            Disk,
            WorkerFailing,
            BackupFailed,
            ServiceDown,
            LinesFile,
            CredentialsFile,
            AddressUnconfirmed,
            ReplicaBehind,
            ShardUnwritable,
            ClusterCertificate,
            SiteHookFailed,
            SiteWindowFailed,
        ],
    ),
    ("it ends by itself", &[NeedsResync, SiteMoving]),
    (
        "what to delete, install or declare is the operator's choice, so there is no command to run as printed",
        &[
            StoreNearlyFull,
            StoreFull,
            PluginFailed,
            PluginRetired,
            PluginsDiffer,
            PolicyFailed,
            RecordRefused,
            SiteUndefined,
        ],
    ),
    (
        "its command only shows more, and changes nothing",
        &[SiteDown, ServiceUnserved, WrongAnswer, DnssecBroken, BalancingStopped, SiteAtRisk],
    ),
    (
        "the remedy runs on a stopped member's directory: `member_identity` and `lost_files::old_copies` do that",
        &[NoQuorum, Diverged, MemberRemoved],
    ),
    ("it stands for the kinds of later releases", &[Unknown]),
];

fn sources(directory: &Path) -> String {
    let paths = fs::read_dir(directory).unwrap().map(|it| it.unwrap().path());
    let read = |path: &Path| match path.is_dir() {
        true => sources(path),
        false => fs::read_to_string(path).unwrap_or_default(),
    };
    paths.map(|it| read(&it)).collect()
}

#[test]
fn each_kind_of_trouble_has_a_story_or_a_reason_for_having_none() {
    let mut stories = sources(&Path::new(env!("CARGO_MANIFEST_DIR")).join("blackbox"));
    stories.retain(|it| !it.is_whitespace());
    let is_wrong = |kind: &&TroubleKind| {
        let has_reason = WITHOUT_A_STORY.iter().any(|(_, kinds)| kinds.contains(kind));
        has_reason == stories.contains(&format!("Remedy::of({kind:?},"))
    };
    assert_eq!(
        Vec::from_iter(TroubleKind::ALL.iter().filter(is_wrong)),
        [&Unknown; 0],
        "these have both, or neither"
    );
}
