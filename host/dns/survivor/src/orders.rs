//! The inputs and outputs of a [`Survivor`](crate::Survivor).

use std::collections::BTreeMap;
use std::fmt;
use std::sync::Arc;

use portolan_dns::{DomainName, Family};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::plan::{LineKey, SiteName};

/// Identifies a call to the DNS provider, so that its answer can be matched. Never used twice while the state machine
/// runs.
pub type CallId = u64;

/// Whether the group has a quorum.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
pub enum Quorum {
    /// The group has a quorum, and every voter takes part.
    Whole,
    /// The group has a quorum, but a voter is missing. That voter may be cut off and still reach the DNS provider.
    Partial,
    /// The group has no quorum, as far as this member can tell.
    Lost,
}

impl fmt::Display for Quorum {
    /// Formats the state as in JSON, such as `whole`.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.serialize(f)
    }
}

impl Quorum {
    pub(crate) fn stands(self) -> bool {
        self != Self::Lost
    }
}

/// What this member's own checks find about a service at a site.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum OwnVerdict {
    /// The service is up at the site.
    Up,
    /// The service is down at the site.
    Down,
    /// The service was not checked at the site, or could not be.
    #[default]
    Unknown,
}

/// [`OwnVerdict`] by site, service and family. Missing entries are unknown.
pub type Verdicts = BTreeMap<(SiteName, Arc<str>, Family), OwnVerdict>;

/// Where a DNS line's address record points.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum RecordOwner {
    /// The record points only to addresses of this site.
    Site(SiteName),
    /// There is no record, or it points to no known site. Failover without a quorum leaves such a record alone.
    Other,
}

/// A zone, as the provider returned it.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct ZoneReading {
    /// The heartbeat TXT values found at each site's domain name
    /// ([`ProtocolPlan::value_name`](crate::ProtocolPlan::value_name)), as plain text without quotes. Sites that have
    /// none may be left out.
    pub values: BTreeMap<SiteName, Vec<String>>,
    /// The site that each DNS line's address record points to.
    pub owners: BTreeMap<LineKey, RecordOwner>,
    /// The provider's time, in seconds since 1970. It is only shown to people.
    pub provider_time: Option<u64>,
}

/// The result of a call that changes records at the DNS provider.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum CallResult {
    /// The change was made, or was already in place.
    Done,
    /// The change was certainly not made and will not be: it was refused, stale, or never sent.
    NotDone,
    /// It is unknown whether the change was made: there was no answer, or the answer does not say.
    Unknown,
}

/// An input of the state machine that fails DNS lines over while the group has no quorum.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Input {
    /// A timer tick: time has passed, and nothing else has happened.
    Tick,
    /// The state of the group's quorum. Sent whenever it changes.
    Quorum(Quorum),
    /// All results of this member's own health checks. Sent whenever they change.
    Verdicts(Verdicts),
    /// The answer to [`Order::Read`]. None if any part of the read failed.
    Read(CallId, Option<ZoneReading>),
    /// The answer to [`Order::Publish`], [`Order::Withdraw`] or [`Order::Point`].
    Answered(CallId, CallResult),
    /// Confirms that the Raft group has stored these actions. This member took them while there was no quorum, and
    /// later reported them with [`Order::HandBack`].
    Merged(Vec<SurvivorAction>),
}

/// An action that the caller of the state machine must carry out. The orders of one step are started in sequence. None
/// waits for the answer to an earlier one, except that [`Order::Remember`] must be finished first.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Order {
    /// Store this state durably, replacing the state stored earlier, *before* any later action starts.
    Remember(Memory),
    /// Read all sites' heartbeat TXT records and all lines' address records from the DNS provider. Send new requests:
    /// do not use a cache or a request that is already under way.
    Read {
        /// The id to pass back with the result of the read.
        id: CallId,
    },
    /// Publish this site's heartbeat: make `text` the only TXT value at the DNS name `name`.
    Publish {
        /// The id to pass back with the result of the call.
        id: CallId,
        /// The name of the TXT record. It is always that of this member's own site.
        name: DomainName,
        /// The text of the site's heartbeat, without quotes.
        text: String,
        /// The call to the DNS provider must not be sent after this time.
        not_after_ms: u64,
    },
    /// Remove all TXT values under this name.
    Withdraw {
        /// The id to pass back with the result of the call.
        id: CallId,
        /// The name of the TXT record. It is always that of this member's own site.
        name: DomainName,
        /// The call to the DNS provider must not be sent after this time.
        not_after_ms: u64,
    },
    /// Update the existing records of these DNS lines so that they point to this member's site.
    ///
    /// Just before sending the change, the caller checks three things: `not_after_ms` has not passed, there is still no
    /// quorum, and each record still points to the previous site named in `lines`. The last check uses the provider's
    /// compare-and-set (`Change::before`) if it has one. A line that fails it is skipped. If all are skipped, the
    /// answer is [`CallResult::NotDone`].
    Point {
        /// The id to pass back with the result of the call.
        id: CallId,
        /// The DNS lines to point to this member's site, each with the site that its record points to now.
        lines: BTreeMap<LineKey, SiteName>,
        /// The call to the DNS provider must not be sent after this time, because another site may then have taken the
        /// DNS lines over.
        not_after_ms: u64,
    },
    /// Hands over the DNS failover actions that this member took without a quorum. The caller must merge them into the
    /// group's history, and then send [`Input::Merged`]. Issued once the quorum is back and none of this member's
    /// writes is in flight.
    HandBack(Vec<SurvivorAction>),
}

/// The state that failover without a quorum keeps across a restart. If any of it is lost, it is recovered from the
/// zone.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Memory {
    /// The last sequence number of this member's own heartbeat TXT records.
    pub seq: u64,
    /// The highest heartbeat sequence number seen from each other site. A heartbeat with the same or a lower number is
    /// a replay.
    pub seen: BTreeMap<SiteName, u64>,
    /// The actions that this member took without a quorum, and that the group has not stored in its history yet.
    #[serde(rename = "deeds")]
    pub actions: Vec<SurvivorAction>,
}

/// Something that a member did, or noticed, while there was no quorum.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct SurvivorAction {
    /// The sequence number of the member's heartbeat TXT record at that time. Sequences are Lamport clocks: if a site
    /// acts on what it has read from another, its action has the greater sequence. So the sorted actions of all sites
    /// form one history with causes before effects.
    pub seq: u64,
    /// The site that took the action.
    pub site: SiteName,
    pub line: LineKey,
    /// The kind of action.
    pub what: SurvivorActionKind,
    /// The provider's time in its last reply, in seconds since 1970. It is only shown to people.
    pub at: Option<u64>,
}

impl SurvivorAction {
    /// Whether the action changed a DNS record.
    pub fn is_move(&self) -> bool {
        matches!(self.what, SurvivorActionKind::Pointed { .. })
    }
}

/// The kind of a [`SurvivorAction`]: what a member did to a DNS line while there was no quorum.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum SurvivorActionKind {
    /// The site announced in the zone that it wants to serve the DNS line.
    Claimed,
    /// The site withdrew its request to serve the DNS line. Either a higher-ranked site also asked for the line, or the
    /// takeover was no longer needed.
    Withdrew,
    /// The site won the exclusive right to serve the ISP line. It asked for the line in its heartbeat TXT record, and
    /// read that record back from the DNS zone. No other site had asked for the line.
    Held,
    /// The site pointed the DNS line's record to itself.
    Pointed {
        /// The site that the record pointed to before.
        from: SiteName,
    },
    /// The site stopped serving the DNS line voluntarily, because the line's regular site is back, the quorum is back,
    /// or the service is down at this site too.
    Released,
    /// The site could not renew its heartbeat TXT record in time, and gave up serving the DNS line.
    Lapsed,
}

/// The most failover actions that a member remembers from a loss of quorum, to report them to the group afterwards.
/// Further actions are dropped, and are missing from the history.
pub(crate) const MAX_ACTIONS: usize = 500;
