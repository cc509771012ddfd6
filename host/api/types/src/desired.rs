//! The whole desired state as one document.

mod wire;

use http::Method;

pub use self::wire::{
    StateChange, StateDiff, StateExport, StateProblem, StateRequest, UnlistedEntries,
};
use crate::Call;

/// The base path of the desired-state routes.
pub const PATH: &str = "/api/v1/desired-state";

/// Exports the part of the desired state that the client may read.
pub fn export() -> Call<StateExport> {
    Call::new(Method::GET, PATH)
}

/// Validates a desired state and compares it with the group's. Changes nothing.
pub fn diff(request: &StateRequest) -> Call<StateDiff> {
    Call::new(Method::POST, format!("{PATH}/diff")).with(request)
}

/// Applies a desired state, and returns the diff that was applied.
pub fn apply(request: &StateRequest) -> Call<StateDiff> {
    Call::new(Method::POST, format!("{PATH}/apply")).with(request)
}
