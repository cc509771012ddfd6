//! The types of the policy interface, and helpers for making plans.
//!
//! A policy makes a plan in three steps. A [`SlotMap`] shows which shard owns each slot and what may
//! move. The policy decides. A [`Draft`] collects the moves and keeps them within the budget. Policies
//! that aim at numbers of slots find the rest here, too: [`apportion`] computes how many slots each
//! shard should have, and [`spread`] finds the moves that get there.

mod draft;
mod range;
mod shares;
mod slot_map;
mod spread;

pub use crate::bindings::policy::exports::portolan::migration::policy::{
    ActiveMove, Budget, Description, Error, Figure, Limits, Metric, Move, MoveOutcome, Node,
    NodeChange, PastPlan, Plan, PlanOutcome, RecentMove, Rejected, Role, Shard, SlotRange,
    SlotStatistics, Snapshot, Source, Trigger,
};
pub use draft::{Draft, Why};
pub use range::{SLOTS, runs};
pub use shares::{Share, apportion};
pub use slot_map::{Hold, Obstacle, SlotMap, per_slot};
pub use spread::spread;
