//! The state of a health check's target (up, down or unknown), as one member sees it.

use serde::{Deserialize, Serialize};

/// How one member sees a target.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum TargetState {
    /// The target passes its check.
    Up,
    /// The target fails its check.
    Down,
    /// This member has not probed the target often enough yet, or cannot probe it.
    Unknown,
}
