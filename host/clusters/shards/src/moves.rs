//! Moves slots between shards. A *plan* is a list of moves that a policy has proposed. Each move becomes a *migration*,
//! which moves its slots in *steps*.
//!
//! * `job`, `step`, `queue`: a migration, the phase of its step, and a cluster's migrations. `stored` has their format,
//!   `view` what users see of them, and `actions` what an operator can do to them.
//! * `fit`, `risks`: whether keys fit at a shard, and what moving them may harm.
//! * `measuring`, `suitability`, `half_moved`: what the servers say about a move before it is accepted.
//! * `requests` queues migrations. `balancer` asks policies for `plans`, and applies them.
//! * `mover` carries migrations out, on the leader.
//! * `transfers` keeps failovers and topologies from disturbing a step, and `stranded` frees the clients that a step
//!   leaves without an answer.

mod actions;
pub(crate) mod balancer;
mod fit;
mod half_moved;
mod job;
mod measuring;
mod mover;
pub(crate) mod plans;
mod queue;
mod requests;
mod risks;
mod step;
mod stored;
mod stranded;
mod suitability;
mod transfers;
mod view;

pub(crate) use self::actions::Circumstances;
pub use self::actions::JobAction;
pub(crate) use self::fit::{FillRule, Incoming, ShardFill};
pub(crate) use self::half_moved::HalfMoved;
pub use self::job::{Job, JobState};
pub(crate) use self::job::{Outcome, Scheduled, Wish};
pub(crate) use self::measuring::{Bookings, Measurement};
pub(crate) use self::mover::Mover;
pub(crate) use self::queue::{Migrations, parts};
pub use self::requests::{MigrationRequest, Migrator, QueuedMigrations};
pub(crate) use self::risks::stall;
pub use self::risks::{Risk, Terms};
pub use self::step::Amount;
pub(crate) use self::step::{ImportProcess, Phase, Step, Unconfirmed};
pub(crate) use self::stranded::DueChecks;
pub(crate) use self::transfers::UnsettledSlots;
pub use self::view::JobView;
pub(crate) use self::view::time_left;
