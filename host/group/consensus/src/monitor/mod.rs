//! What a member observes of Raft and of the other members, as metrics and views.

pub(crate) mod commit_times;
pub(crate) mod group_view;
pub(crate) mod metrics;
pub(crate) mod observe;
pub(crate) mod pauses;
pub(crate) mod round_trips;
pub(crate) mod telemetry;
