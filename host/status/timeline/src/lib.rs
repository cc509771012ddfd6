//! What has happened, to whom, and for how long: the timeline, incidents and availability.
//!
//! The leader reports failures and actions to a [`Ledger`], and stores the resulting writes. Any member reads them with
//! [`Timeline`].
//!
//! * `entry`, `incident`, `availability`: the three kinds of record. `case`: an incident with the leader's working
//!   state.
//! * `ledger`: which failures form one incident, when it is announced, and when it ends. No I/O.
//! * `keys`: the layout in the store. `reader`: pages and streams.

#![forbid(unsafe_code)]

mod availability;
mod case;
mod entry;
mod incident;
mod keys;
mod ledger;
mod reader;
#[cfg(test)]
mod tests;

pub use availability::{
    Availability, Condition, Outage, SHORT_GAP_MS, Shares, Subject, SubjectKind,
};
pub use case::{Case, Effect};
pub use entry::{Entry, EntryKind};
pub use incident::{Incident, IncidentStep, StepKind, span};
pub use keys::{HEAD, SPACE};
pub use ledger::{Fault, Ledger, LineMove, Notice, OpenTrouble};
pub use reader::{
    AvailabilityFilter, AvailabilityPage, EntryFilter, IncidentPage, Timeline, TimelinePage,
};

const DAY_MS: u64 = 86_400_000;
/// How many days the timeline, incidents and availability are kept.
const KEPT_DAYS: u64 = 90;
