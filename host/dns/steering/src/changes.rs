//! The history of operators' changes to a zone's desired state, and reverting them.
//!
//! * `delta`: one record set or service, before and after. `entry`: the stored documents.
//! * `transaction`: finds the deltas in a transaction (pure). `recorder`: adds them to that transaction.
//! * `log`: reads the history of a zone. `view`: its API requests and responses.
//! * `plan`: what a revert has to change (pure). `time`: parses times as people write them.
//! * `bounds`: which entries to remove (pure). `sweep`: the leader's task that removes them.
//!
//! Each history entry has its own key and no guards, so writers never conflict because of the history. An entry's
//! number is the store revision at which it was created.

mod bounds;
mod delta;
mod entry;
mod log;
mod plan;
mod recorder;
mod sweep;
mod time;
mod transaction;
mod view;

pub use delta::{ChangeAction, ChangeCounts, Delta, DeltaSet, DeltaState, DeltaSubject};
pub use entry::{ChangeKind, Via};
pub use log::ChangeLog;
pub use plan::{RevertPlan, RevertTarget};
pub use recorder::{Recorder, record};
pub use sweep::{begin_history, forget_history, sweep_histories};
pub use time::parse_time;
pub use view::{
    ChangeDiff, ChangeFilter, ChangeList, ChangeSummary, DeltaView, DiffWindow, RevertOutcome,
    RevertPreview, RevertQuery, RevertSpec,
};

#[cfg(test)]
mod tests;
