//! The inputs and outputs of a [`Survivor`](crate::Survivor).

use std::collections::BTreeMap;
use std::fmt;
use std::sync::Arc;

use portolan_dns::{DomainName, Family};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::plan::{LineKey, SiteName};

/// Identifies a call, so that its answer can be matched. Never used twice while a machine runs.
pub type CallId = u64;

/// Whether the group has a quorum.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
pub enum Quorum {
    /// It has, and every voter takes part.
    Whole,
    /// It has, but a voter is missing. That voter may be alone and still reach the provider.
    Partial,
    /// It has none, as far as this member can tell.
    Lost,
}

impl fmt::Display for Quorum {
    /// As in JSON: `whole`.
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
    /// It serves.
    Up,
    /// It does not.
    Down,
    /// It was not checked, or could not be.
    #[default]
    Unknown,
}

/// [`OwnVerdict`] by site, service and family. Missing entries are unknown.
pub type Verdicts = BTreeMap<(SiteName, Arc<str>, Family), OwnVerdict>;

/// Where a line's record points.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum RecordOwner {
    /// Only to addresses of this site.
    Site(SiteName),
    /// There is no record, or it points to something else. Survivor mode does not touch it.
    Other,
}

/// A zone, as the provider returned it.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct ZoneReading {
    /// All TXT values under each site's name ([`ProtocolPlan::value_name`](crate::Plan::value_name)), as plain text
    /// without quotes. Sites that have none may be left out.
    pub values: BTreeMap<SiteName, Vec<String>>,
    /// Where each line's record points.
    pub owners: BTreeMap<LineKey, RecordOwner>,
    /// The provider's time, in seconds since 1970. It is only shown to people.
    pub provider_time: Option<u64>,
}

/// The result of a call that changes something.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum CallResult {
    /// The change was made, or was already in place.
    Done,
    /// The change was certainly not made and will not be: it was refused, stale, or never sent.
    NotDone,
    /// Unknown: there was no answer, or the answer does not say.
    Unknown,
}

/// An input of the state machine.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Input {
    /// Only time has passed.
    Tick,
    /// Whether the group has a quorum. Sent whenever that changes.
    Quorum(Quorum),
    /// All that this member's checks find. Sent whenever that changes.
    Verdicts(Verdicts),
    /// The answer to [`Order::Read`]. None if any part of the read failed.
    Read(CallId, Option<ZoneReading>),
    /// The answer to [`Order::Publish`], [`Order::Withdraw`] or [`Order::Point`].
    Answered(CallId, CallResult),
    /// The answer to [`Order::HandBack`]: these actions are in the group's history.
    Merged(Vec<SurvivorAction>),
}

/// What the caller has to do. The orders of one step are started in this order. None waits for the answer to
/// an earlier one, except that [`Order::Remember`] must be finished first.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Order {
    /// Store this durably, in place of the previous memory, *before* any later order starts.
    Remember(Memory),
    /// Read the values of all sites and the records of all lines, from the provider and never from a cache.
    /// Every part must be requested after the order was given.
    Read {
        /// Identifies the answer.
        id: CallId,
    },
    /// Make this the only TXT value under this name.
    Publish {
        /// Identifies the answer.
        id: CallId,
        /// The name. It is always that of this member's own site.
        name: DomainName,
        /// The value, without quotes.
        text: String,
        /// It must not be sent after this time.
        not_after_ms: u64,
    },
    /// Remove all TXT values under this name.
    Withdraw {
        /// Identifies the answer.
        id: CallId,
        /// The name. It is always that of this member's own site.
        name: DomainName,
        /// It must not be sent after this time.
        not_after_ms: u64,
    },
    /// Point the records of these lines to this member's own site, in place.
    ///
    /// Right before it sends, the caller checks that `not_after_ms` is not over, that there is still no
    /// quorum, and that each record still points to the given site. The last check uses the provider's own
    /// compare-and-set where it has one: that is what `Change::before` is for. A line that fails the check is
    /// left out. If no line is left, the answer is [`CallResult::NotDone`].
    Point {
        /// Identifies the answer.
        id: CallId,
        /// The lines, each with the site that its record points to now.
        lines: BTreeMap<LineKey, SiteName>,
        /// It must not be sent after this time: from then on another site may believe that it holds the
        /// lines.
        not_after_ms: u64,
    },
    /// There is a quorum again, and none of this member's writes is in flight: merge these actions into the
    /// group's history, then send [`Input::Merged`].
    HandBack(Vec<SurvivorAction>),
}

/// What a state machine needs after a restart. Any of it may be lost: then it is read from the zone.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Memory {
    /// The last sequence of this member's own values.
    pub seq: u64,
    /// The last sequence seen from each other site. A value that is not above it is a replay.
    pub seen: BTreeMap<SiteName, u64>,
    /// The actions that are not yet in the group's history.
    #[serde(rename = "deeds")]
    pub actions: Vec<SurvivorAction>,
}

/// Something that a member did, or noticed, while there was no quorum.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct SurvivorAction {
    /// The sequence of the member's value at that time. Sequences are Lamport clocks: if a site acts on what
    /// it has read from another, its action has the greater sequence. So the sorted actions of all sites form one
    /// history with causes before effects.
    pub seq: u64,
    /// The site that did it.
    pub site: SiteName,
    pub line: LineKey,
    /// What it did.
    pub what: SurvivorActionKind,
    /// The provider's time in its last reply, in seconds since 1970. It is only shown to people.
    pub at: Option<u64>,
}

impl SurvivorAction {
    /// Whether it changed a record.
    pub fn is_move(&self) -> bool {
        matches!(self.what, SurvivorActionKind::Pointed { .. })
    }
}

/// What a [`SurvivorAction`] is.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum SurvivorActionKind {
    /// It showed that it wants the line.
    Claimed,
    /// It withdrew its claim, because another's came first or the reason for it was gone.
    Withdrew,
    /// It read its claim back, and no other site claimed the line.
    Held,
    /// It pointed the record to itself.
    Pointed {
        /// The site that the record pointed to before.
        from: SiteName,
    },
    /// It released the line: to the home, to the group, or because its own service is down.
    Released,
    /// It could not renew its value in time and gave the line up.
    Lapsed,
}

/// Later actions are dropped, and are missing from the history.
pub(crate) const MAX_ACTIONS: usize = 500;
