//! What the recovery from a site's loss depends on, and the evidence for it.
//!
//! A prediction of a site's loss lists the preconditions for recovery. Each is a [`Need`], and has a test (a [`Trial`])
//! that would prove it. Members run the tests and report [`Finding`]s. A precondition with its findings is a
//! [`Dependency`]. If no member has tested it, it is unproven.

use std::collections::BTreeSet;

use portolan_types::{MemberId, Message, message};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::forecast::{Risk, RiskKind};
use crate::trial::{Finding, Trial};

/// A condition that the recovery from a site's loss, or a site's planned move, depends on.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "SiteDependency")]
pub struct Dependency {
    /// The kind of the dependency.
    pub kind: DependencyKind,
    /// The shard, site, provider, record or hook that the dependency is about.
    pub subject: Message,
    /// Whether this precondition for failover is met, is not met, or has not been verified.
    pub state: Proof,
    /// The kind of evidence behind `state`. Left out if there is no evidence.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub rests_on: Option<Grounds>,
    /// What the check of this precondition for failover has found, and what the operator should do about it.
    pub message: Message,
    /// The members that have checked this precondition for failover.
    pub checked_by: BTreeSet<MemberId>,
    /// When the oldest of the members' checks was made, in milliseconds since 1970.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub checked_ms: Option<u64>,
}

/// Whether a precondition for failover is known to hold, ordered from worst to best.
#[derive(
    Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, JsonSchema,
)]
#[serde(rename_all = "kebab-case")]
#[schemars(rename = "SiteDependencyState")]
pub enum Proof {
    /// This precondition for failover was checked, and does not hold.
    Failed,
    /// This precondition for failover has not been verified recently, so it may or may not hold.
    Unproven,
    /// This precondition for failover was checked recently, and is met.
    Proven,
}

/// The kind of evidence on which a precondition for failover was judged, from weakest to strongest.
#[derive(
    Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, JsonSchema,
)]
#[serde(rename_all = "kebab-case")]
#[schemars(rename = "SiteDependencyGrounds")]
pub enum Grounds {
    /// The operator has stated that this precondition for failover holds. Nothing has verified it.
    Stated,
    /// The precondition for failover was judged from a setting or a server's own report, without a test.
    Read,
    /// The precondition for failover was judged by a live test that a member ran.
    Tried,
}

/// The kind of a condition that a site's recovery or move depends on.
#[derive(
    Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, JsonSchema,
)]
#[serde(rename_all = "kebab-case")]
#[schemars(rename = "SiteDependencyKind")]
pub enum DependencyKind {
    /// A majority of the voters is left, and they reach one another.
    Quorum,
    /// A precondition for failover: everything configured to be at another site really is elsewhere, judging by its IP
    /// address.
    Placement,
    /// A precondition for failover: the health checks notice that the site is down.
    Detection,
    /// A precondition for failover: a standby site is able to serve the application.
    Spare,
    /// The surviving members can change the DNS records at the provider.
    Provider,
    /// A precondition for failover: a name server for the zone remains after the site is lost.
    NameServers,
    /// A precondition for failover: no static DNS record points to the site. Failover does not change static records.
    Records,
    /// The quotas of the store and the providers have room for the changes.
    Quota,
    /// A precondition for surviving a site's loss: a replica elsewhere can be promoted to master and accept writes.
    Failover,
    /// The replica that would take over has its master's data and a live link.
    Replication,
    /// The replica that would take over has the same settings, users, modules, release and capacity as its master.
    Equality,
    /// The surviving members can send the commands of a failover to the nodes.
    Commands,
    /// After the site is lost, clients can still find the master through a surviving member's Redis Sentinel port.
    Discovery,
    /// A hook can be called.
    Hook,
    /// The recovery stays within a service's limits on downtime and data loss.
    Objective,
    /// A precondition for predicting a failover: the leader can read the relevant data in Portolan's store.
    State,
    /// A precondition for failover: each plugin-managed resource, such as a database, has a working primary after the
    /// site's loss or move.
    Resource,
}

impl Dependency {
    /// Creates a precondition for failover whose result the leader already knows from its stored data, so no test is
    /// needed. `checked_by` and `checked_ms` are filled in later.
    pub fn new(
        kind: DependencyKind,
        subject: impl Into<Message>,
        state: Proof,
        message: impl Into<Message>,
    ) -> Self {
        Self {
            kind,
            subject: subject.into(),
            state,
            message: message.into(),
            rests_on: Some(Grounds::Read),
            checked_by: BTreeSet::new(),
            checked_ms: None,
        }
    }

    /// Sets how this precondition for failover was verified: stated by the operator, read from a setting, or tested.
    #[must_use]
    pub fn resting_on(self, grounds: Grounds) -> Self {
        Self { rests_on: Some(grounds), ..self }
    }

    /// Converts this failover precondition to a risk if it has failed or is unverified. `None` if it was verified to
    /// hold. Uses only the risk kinds that clients of release 0.2.0 know.
    pub fn risk(&self) -> Option<Risk> {
        use DependencyKind as Kind;
        let kind = match (self.state, self.kind) {
            (Proof::Proven, _) => return None,
            (Proof::Unproven, _) | (_, Kind::State) => RiskKind::Unknown,
            (_, Kind::Quorum) => RiskKind::Quorum,
            (_, Kind::Detection) => RiskKind::Undetected,
            (_, Kind::Spare | Kind::Records) => RiskKind::NoSpare,
            (_, Kind::Provider | Kind::NameServers) => RiskKind::Provider,
            (_, Kind::Quota) => RiskKind::Quota,
            (_, Kind::Replication) => RiskKind::NoCopy,
            (_, Kind::Failover | Kind::Commands | Kind::Resource) => RiskKind::NoFailover,
            (_, Kind::Discovery) => RiskKind::NoWrites,
            (_, Kind::Placement | Kind::Equality | Kind::Hook | Kind::Objective) => RiskKind::Unfit,
        };
        Some(Risk::new(kind, &self.subject, &self.message))
    }
}

impl From<&Risk> for Dependency {
    fn from(risk: &Risk) -> Self {
        let kind = match risk.kind {
            RiskKind::Quorum => DependencyKind::Quorum,
            RiskKind::NoSpare | RiskKind::AwayFromData | RiskKind::Unfit => DependencyKind::Spare,
            RiskKind::Undetected => DependencyKind::Detection,
            RiskKind::Provider => DependencyKind::Provider,
            RiskKind::Quota => DependencyKind::Quota,
            RiskKind::NoCopy | RiskKind::NoFailover | RiskKind::NoWrites => {
                DependencyKind::Failover
            }
            RiskKind::Unknown => DependencyKind::State,
        };
        Self::new(kind, &risk.subject, Proof::Failed, &risk.message)
    }
}

/// The failover preconditions that one subsystem reports, such as DNS steering or the cluster manager. They go into the
/// prediction of what a site's loss or move would cause.
#[derive(Debug, Clone, Default)]
pub struct Evidence {
    /// The preconditions for failover that the leader has evaluated from its stored data, without a test.
    pub decided: Vec<Dependency>,
    /// The preconditions for failover that members still have to verify with a live test.
    pub needs: Vec<Need>,
    /// The preconditions for a site's failover that Portolan has no way to check.
    pub unknowable: Vec<Message>,
}

/// A precondition for failover, such as a reachable replica, together with the live test that verifies it.
#[derive(Debug, Clone)]
pub struct Need {
    pub kind: DependencyKind,
    pub subject: Message,
    /// The precondition for failover that is proven if the test `trial` succeeds, as a sentence.
    pub claim: Message,
    pub trial: Trial,
}

impl Need {
    /// Combines the members' results of this test into one verdict, in which the worst result wins. If no member could
    /// run the test, returns the reason as the error.
    pub fn judge<'a>(
        self,
        findings: impl Iterator<Item = (MemberId, &'a Finding)> + Clone,
        now_ms: u64,
    ) -> Result<Dependency, Message> {
        if let Some((_, first)) =
            findings.clone().next().filter(|_| findings.clone().all(|it| it.1.abstains))
        {
            return Err(first.reason.clone());
        }
        let findings = findings.filter(|it| !it.1.abstains);
        let worst = findings.clone().min_by_key(|(_, it)| it.state);
        let is_disputed =
            findings.clone().any(|(_, it)| Some(it.state) != worst.map(|it| it.1.state));
        // Several members run the same test of what clients would see. If their results differ, report this
        // precondition for failover as unproven, not as failed. Clients may well reach a standby site that one member
        // cannot reach.
        let is_about_clients = matches!(
            self.trial,
            Trial::Check(_) | Trial::Unchecked { .. } | Trial::Visit(_) | Trial::Port { .. }
        );
        let (state, message) = match worst {
            None => (
                Proof::Unproven,
                message!("site-no-member-left-try", "no member is left to try it"),
            ),
            Some((_, Finding { state: Proof::Proven, reason, .. })) if reason.is_empty() => {
                (Proof::Proven, self.claim)
            }
            Some((id, Finding { state, reason, .. })) if is_disputed => (
                if is_about_clients { Proof::Unproven } else { *state },
                message!("site-tried-from-member", "{reason} (tried from member {id})"),
            ),
            Some((_, Finding { state, reason, .. })) => (*state, reason.clone()),
        };
        let usual = if matches!(self.trial, Trial::Equality { .. }) {
            Grounds::Read
        } else {
            Grounds::Tried
        };
        let rests_on = findings
            .clone()
            .filter_map(|(_, it)| it.age_ms.map(|_| it.rests_on.unwrap_or(usual)))
            .min();
        let ages = findings.filter_map(|(id, it)| Some((id, it.age_ms?)));
        Ok(Dependency {
            rests_on,
            checked_by: ages.clone().map(|(id, _)| id).collect(),
            checked_ms: ages.map(|(_, age_ms)| now_ms.saturating_sub(age_ms)).min(),
            ..Dependency::new(self.kind, self.subject, state, message)
        })
    }
}
