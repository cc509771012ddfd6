//! The whole desired state as one document.

mod wire;

use http::Method;

pub use self::wire::{
    StateChange, StateDiff, StateExport, StateProblem, StateRequest, UnlistedEntries,
};
use crate::Call;

/// Where its paths begin.
pub const PATH: &str = "/api/v1/desired-state";

/// Reads all of it that the client may read.
pub fn export() -> Call<StateExport> {
    Call::new(Method::GET, PATH)
}

/// Compares a state with the group's, and checks it. Changes nothing.
pub fn diff(request: &StateRequest) -> Call<StateDiff> {
    Call::new(Method::POST, format!("{PATH}/diff")).with(request)
}

/// Makes the changes of the diff.
pub fn apply(request: &StateRequest) -> Call<StateDiff> {
    Call::new(Method::POST, format!("{PATH}/apply")).with(request)
}
