//! An entry of the timeline.

use std::fmt;

use portolan_types::messages::json::text_with_id;
use portolan_types::{Document, Message, TroubleKind};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// The longest text of an entry, or of a step of an incident. Bytes.
const MAX_TEXT: usize = 1_000;

/// What a timeline entry is about.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
#[schemars(rename = "TimelineKind")]
pub enum EntryKind {
    /// An incident has begun or ended.
    Incident,
    /// The timeline entry is about a change in the health or the addresses of a site, or of a service at a site.
    Site,
    /// A change of the sites that serve an ISP line in DNS.
    Line,
    /// The timeline entry is about the DNS records of a zone.
    Record,
    /// The timeline entry is about a Redis cluster, a replica set or a plugin-managed resource.
    Database,
    /// The timeline entry is about the Raft group or one of its members.
    Member,
    /// Evacuations and returns of sites, and the risks that forecasts find for sites.
    Plan,
    /// The timeline entry is about a plugin.
    Plugin,
    /// Webhooks.
    Webhook,
    /// A change that an operator has made, from the audit log.
    Change,
    /// A kind that only a later release knows.
    #[serde(untagged)]
    #[schemars(skip)]
    Later(portolan_types::LaterWord),
}

impl EntryKind {
    pub const ALL: [Self; 10] = [
        Self::Incident,
        Self::Site,
        Self::Line,
        Self::Record,
        Self::Database,
        Self::Member,
        Self::Plan,
        Self::Plugin,
        Self::Webhook,
        Self::Change,
    ];

    /// The kind of the timeline entries that report this kind of problem.
    pub(crate) fn of(trouble: TroubleKind) -> Self {
        use TroubleKind::*;
        match trouble {
            SiteDown | SiteUnknown | ServiceDown | AddressUnconfirmed => Self::Site,
            ServiceUnserved | PolicyFailed | LinesFile | LineData => Self::Line,
            ZoneAbandoned | DnssecBroken | CredentialsFile | ZoneFailing | RecordRefused
            | ChangeFailed | WrongAnswer | NotVerified => Self::Record,
            NodeDown | ReplicaBehind | NeedsResync | WritesLost | ShardUnwritable
            | FailoverBlocked | VersionConflict | MigrationStalled | MigrationFailed
            | ClusterCertificate | NodeDrained | SpreadNeeded | NoReplica | BalancingStopped
            | SiteUndefined | ResourceDown | ResourceDegraded => Self::Database,
            SiteAtRisk | SiteEvacuated | SiteMoving | SitePlanPaused | SitePlanFailed
            | SiteApproval | SiteWindowFailed | SiteHookFailed => Self::Plan,
            PluginFailed | PluginRetired | PluginsDiffer | PluginHeld => Self::Plugin,
            WebhookFailing => Self::Webhook,
            NoLeader | NoQuorum | Diverged | MemberSilent | MemberBehind | MemberNotReady
            | MemberRemoved | MemberMixUp | RaftProfile | MemberCertificate | ClockSkew | Disk
            | StoreNearlyFull | StoreFull | WorkerFailing | BackupFailed | Unknown | Later(_) => {
                Self::Member
            }
        }
    }
}

impl fmt::Display for EntryKind {
    /// Formats the kind as in JSON, such as `database`.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.serialize(f)
    }
}

/// An entry of the timeline.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "TimelineItem")]
pub struct Entry {
    /// The entry's sequence number. It grows by one with each entry, in the order of recording.
    pub number: u64,
    /// When the event happened, in milliseconds since 1970.
    pub at_ms: u64,
    /// The part of the system that the entry is about.
    pub kind: EntryKind,
    /// What has happened, in a word: the kind of an event or of a problem, or `resolved` for the end of a problem.
    pub event: String,
    /// What the entry is about, such as a zone, a cluster or a member. Empty if only the text names it.
    pub subject: String,
    /// What has happened, in a sentence.
    #[serde(flatten, with = "text_with_id")]
    #[schemars(with = "text_with_id::Fields")]
    pub text: Message,
    /// The number of the incident that the entry belongs to.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub incident: Option<u64>,
}

impl Document for Entry {}

impl Entry {
    /// The `event` of the entries that report records sent to a provider. Their subject is the zone.
    pub const RECORDS_SENT: &str = "records-sent";

    /// Creates an entry with the number 0. It gets its real number when it is added to the timeline.
    pub fn new(
        at_ms: u64,
        (kind, event): (EntryKind, impl ToString),
        subject: impl ToString,
        text: Message,
    ) -> Self {
        let (event, subject) = (event.to_string(), subject.to_string());
        Self { number: 0, at_ms, kind, event, subject, text: bounded(text), incident: None }
    }

    /// Whether the entry's subject or text contains `name` as a whole word, ignoring case: `sh` does not match `shop`.
    pub(crate) fn mentions(&self, name: &str) -> bool {
        let is_part = |it: char| it.is_ascii_alphanumeric() || matches!(it, '-' | '_');
        let name = name.to_ascii_lowercase();
        [&self.subject, self.text.as_str()].into_iter().any(|text| {
            let text = text.to_ascii_lowercase();
            text.match_indices(&name).any(|(at, _)| {
                !text[..at].ends_with(is_part) && !text[at + name.len()..].starts_with(is_part)
            })
        })
    }
}

/// Truncates a message to `MAX_TEXT` bytes. A truncated message loses its translation id.
pub(crate) fn bounded(text: Message) -> Message {
    match text.len() > MAX_TEXT {
        true => Message::verbatim(format!("{}…", &text[..text.floor_char_boundary(MAX_TEXT)])),
        false => text,
    }
}
