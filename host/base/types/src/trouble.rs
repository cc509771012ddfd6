//! Troubles: problems that need an operator's attention. `GET /api/v1/status`, the command line, the metrics and the
//! webhooks share this definition.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::Message;
use crate::messages::json::message_with_id;

/// A problem that needs an operator's attention. A state that an operator asked for, such as a drained node, is
/// reported at most as a notice. Work in progress is not reported.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Trouble {
    /// The kind of the problem.
    pub kind: TroubleKind,
    /// What the problem is about: a member's id, a site's code, or `namespace/cluster` followed by the affected part.
    /// Kind and subject together identify a problem.
    pub subject: String,
    /// What is wrong, and what to do if that is not obvious.
    #[serde(flatten, with = "message_with_id")]
    #[schemars(with = "message_with_id::Fields")]
    pub message: Message,
    /// When the trouble began or was first noticed, in milliseconds since 1970. Releases up to 0.2.0 omit it for some
    /// kinds.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub since_ms: Option<u64>,
}

impl Trouble {
    /// Creates a trouble whose start time is unknown.
    pub fn new(kind: TroubleKind, subject: impl ToString, message: Message) -> Self {
        Self { kind, subject: subject.to_string(), message, since_ms: None }
    }

    /// Sets the time at which the trouble began.
    #[must_use]
    pub fn since(self, since_ms: u64) -> Self {
        let since_ms = Some(since_ms);
        Self { since_ms, ..self }
    }
}

macro_rules! kinds {
    ($($(#[$comment:meta])* $kind:ident = $name:literal,)*) => {
        /// The kinds of trouble, as JSON and metrics name them.
        #[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, JsonSchema)]
        pub enum TroubleKind {
            $($(#[$comment])* #[serde(rename = $name)] $kind,)*
            /// A part of the system's status could not be read.
            #[serde(rename = "unknown")]
            Unknown,
            /// A kind of problem that only a later release knows.
            #[serde(untagged)]
            #[schemars(skip)]
            Later(crate::LaterWord),
        }

        impl TroubleKind {
            /// All kinds of trouble that this release knows.
            pub const ALL: &[Self] = &[$(Self::$kind,)* Self::Unknown];

            /// The names of all kinds of trouble that this release knows.
            pub const NAMES: &[&str] = &[$($name,)* "unknown"];

            /// The kind's name in JSON and in metrics.
            pub fn name(self) -> &'static str {
                match self {
                    $(Self::$kind => $name,)*
                    Self::Unknown => "unknown",
                    Self::Later(word) => word.as_str(),
                }
            }
        }
    };
}

kinds! {
    /// The group has no leader, so nothing can be changed.
    NoLeader = "no-leader",
    /// No majority of the voters answers the leader.
    NoQuorum = "no-quorum",
    /// Members have committed different entries, so the group has stopped serving.
    Diverged = "diverged",
    /// A member does not answer the leader.
    MemberSilent = "member-silent",
    /// A member answers the leader, and has lacked committed entries for 30 s or more.
    MemberBehind = "member-behind",
    /// A member cannot serve.
    MemberNotReady = "member-not-ready",
    /// The member that was asked is no longer in the group.
    MemberRemoved = "member-removed",
    /// Another process answers as a member, or another group treats a member as one of its own.
    MemberMixUp = "member-mix-up",
    /// The latency between members is too high for their Raft timing profile, or their profiles differ.
    RaftProfile = "raft-profile",
    /// The certificate that a member presents to the others expires soon, or they refuse it.
    MemberCertificate = "member-certificate",
    /// The clock of a member differs from the others, or has just been stepped.
    ClockSkew = "clock-skew",
    /// A member's data directory is gone, or cannot be written.
    Disk = "disk",
    /// The store has reached 80 % of its limit.
    StoreNearlyFull = "store-nearly-full",
    /// The store has reached its size limit, and refuses users' writes that need more space.
    StoreFull = "store-full",
    /// A background task on the leader has been failing for 30 s or more.
    WorkerFailing = "worker-failing",
    /// The automatic backups of a member fail.
    BackupFailed = "backup-failed",
    /// The last message to a webhook has failed, or the last periodic call to a heartbeat URL has.
    WebhookFailing = "webhook-failing",
    /// The current version of a plugin fails to load or run.
    PluginFailed = "plugin-failed",
    /// A plugin in use was built for an interface that this release no longer has, so it does not run.
    PluginRetired = "plugin-retired",
    /// Members do not have the same plugins.
    PluginsDiffer = "plugins-differ",
    /// A new version of a plugin waits for an operator to accept it. The previous version keeps running.
    PluginHeld = "plugin-held",
    /// A site cannot be reached by a majority of members, or by the members that check it from within one ISP line.
    SiteDown = "site-down",
    /// The state of a site is not known yet.
    SiteUnknown = "site-unknown",
    /// A service does not answer at a site.
    ServiceDown = "service-down",
    /// No site serves a DNS service, either at all or on some of its ISP lines.
    ServiceUnserved = "service-unserved",
    /// The DNS steering policy of a service fails, so the built-in rule decides which sites serve it.
    PolicyFailed = "policy-failed",
    /// A site's address cannot be confirmed.
    AddressUnconfirmed = "address-unconfirmed",
    /// The embedded DNS server still answers for a zone that is no longer assigned to any configured DNS provider.
    ZoneAbandoned = "zone-abandoned",
    /// A member's file that maps networks to ISP lines is missing, empty or invalid.
    LinesFile = "lines-file",
    /// A source of data that maps networks to ISP lines cannot be downloaded, or the downloaded data looks suspicious
    /// and waits for an operator's review.
    LineData = "line-data",
    /// Validating resolvers reject answers of a signed zone.
    DnssecBroken = "dnssec-broken",
    /// A member cannot use the file with the rotating credentials of a provider.
    CredentialsFile = "credentials-file",
    /// A zone cannot be read or changed.
    ZoneFailing = "zone-failing",
    /// A change to a record set is refused until an operator acts.
    RecordRefused = "record-refused",
    /// The provider rejects a change of a record set, or accepts the change but does not keep it.
    ChangeFailed = "change-failed",
    /// A name server does not answer with the desired addresses for a name, or no name server has the zone.
    WrongAnswer = "wrong-answer",
    /// The answers of a zone's name servers cannot be checked.
    NotVerified = "not-verified",
    /// A node of a cluster does not answer, or refuses to work.
    NodeDown = "node-down",
    /// A replica has lost its master, has not copied all data yet, or lags too far.
    ReplicaBehind = "replica-behind",
    /// A node may hold writes that its master does not have.
    NeedsResync = "needs-resync",
    /// A master has lost acknowledged writes, and no operator has accepted that.
    WritesLost = "writes-lost",
    /// A shard takes no writes although its master answers.
    ShardUnwritable = "shard-unwritable",
    /// Something about a node would keep a failover from working, if one were needed.
    FailoverBlocked = "failover-blocked",
    /// A node has a newer topology than the one that is stored.
    VersionConflict = "version-conflict",
    /// A migration is under way and does not advance.
    MigrationStalled = "migration-stalled",
    /// A migration has failed for good and waits for an operator.
    MigrationFailed = "migration-failed",
    /// A certificate of a cluster expires soon or has expired: that of an authority, the client or a node.
    ClusterCertificate = "cluster-certificate",
    /// A node is drained, and waits for an operator to resume it.
    NodeDrained = "node-drained",
    /// Masters share a host although they need not, or a shard lacks a replica that another can spare.
    SpreadNeeded = "spread-needed",
    /// A shard has no replica, so it cannot fail over.
    NoReplica = "no-replica",
    /// A cluster's schedule waits, because its last plan has brought no gain.
    BalancingStopped = "balancing-stopped",
    /// A cluster names a site that is not defined in DNS steering.
    SiteUndefined = "site-undefined",
    /// A DNS service, a cluster or a site resource (such as a database) would not recover if a site failed now.
    SiteAtRisk = "site-at-risk",
    /// A site is out of service, from the start of its evacuation to the end of its return.
    SiteEvacuated = "site-evacuated",
    /// A site's evacuation or its return to service has begun, and has not ended.
    SiteMoving = "site-moving",
    /// An operator has paused a site's evacuation or its return to service.
    SitePlanPaused = "site-plan-paused",
    /// A step of a site's evacuation or of its return to service has failed.
    SitePlanFailed = "site-plan-failed",
    /// A site's evacuation or its return to service waits for a person's approval.
    SiteApproval = "site-approval",
    /// The last run of a maintenance window was missed or refused, or has failed.
    SiteWindowFailed = "site-window-failed",
    /// A hook that runs after the loss of a site has failed.
    SiteHookFailed = "site-hook-failed",
    /// No instance of a site resource (a database or the like that moves between sites) is active.
    ResourceDown = "resource-down",
    /// A site resource (a database or the like that moves between sites) cannot be observed, has several active
    /// instances, or has one that is not healthy.
    ResourceDegraded = "resource-degraded",
}

impl TroubleKind {
    /// Whether this kind is only a notice: it asks for a decision, and nothing is down.
    pub fn is_notice(self) -> bool {
        matches!(
            self,
            Self::PluginHeld
                | Self::StoreNearlyFull
                | Self::NotVerified
                | Self::NodeDrained
                | Self::SpreadNeeded
                | Self::NoReplica
                | Self::BalancingStopped
                | Self::SiteUndefined
                | Self::SiteAtRisk
                | Self::SiteEvacuated
                | Self::SiteMoving
                | Self::SitePlanPaused
        )
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_kind_has_the_same_name_in_code_and_in_json() {
        for kind in TroubleKind::ALL {
            assert_eq!(serde_json::to_value(kind).unwrap(), kind.name());
            let read: TroubleKind = serde_json::from_value(kind.name().into()).unwrap();
            assert_eq!(read, *kind);
        }
        let newer: TroubleKind = serde_json::from_value("of-a-newer-version".into()).unwrap();
        assert_eq!(newer.name(), "of-a-newer-version");
        assert_eq!(serde_json::to_value(newer).unwrap(), newer.name());
    }
}
