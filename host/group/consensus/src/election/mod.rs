//! Leader election: heartbeats, who may vote and campaign, early elections, and the transfer of leadership.

pub(crate) mod early;
pub(crate) mod eligibility;
pub(crate) mod heartbeats;
pub(crate) mod transfer;
