//! Why a command failed, and the exit code that says so.

use std::io;

use portolan_api_types::client::{CallError, SetupError};
use serde_json::{Value, json};

/// The exit codes that scripts rely on. They are part of the `--help` of every command that asks a server.
pub const EXIT_CODES: &str = "\
Exit codes: 0 success; 1 failed, or the server refused the request; 2 the command line is wrong; 3 not \
found; 4 conflict with the current state; 5 the server cannot be reached.";

/// Why a command failed.
#[derive(Debug, thiserror::Error)]
pub enum ClientError {
    /// The command line is wrong, or a file or variable that it names cannot be used.
    #[error("{0}")]
    Usage(String),
    /// The server has refused a call, or has not answered.
    #[error(transparent)]
    Call(#[from] CallError),
    /// The request was accepted, but its work failed.
    #[error("{0}")]
    Failed(String),
    /// `portolan diff` found differences between the files and the group's state.
    #[error("{0}")]
    Drift(String),
    /// The command that ran under a lock has failed.
    #[error("the command has ended with status {0}")]
    Command(u8),
    /// The output cannot be written.
    #[error("cannot print: {0}")]
    Output(#[from] io::Error),
}

impl ClientError {
    /// The exit code for this error: one of [`EXIT_CODES`], or the status of a command that ran under a lock.
    pub fn exit_code(&self) -> u8 {
        match self {
            Self::Usage(_) => 2,
            Self::Drift(_) => 6,
            Self::Command(status) => *status,
            Self::Call(CallError::Refused { status: 404, .. }) => 3,
            Self::Call(CallError::Refused { status: 409 | 412, .. }) => 4,
            Self::Call(CallError::Unreachable { .. }) => 5,
            Self::Call(_) | Self::Failed(_) | Self::Output(_) => 1,
        }
    }

    /// An error that the command detected itself, but that is reported like a server's answer with this HTTP status.
    pub fn refused(status: u16, message: String) -> Self {
        let code = match status {
            404 => Some("not_found".to_owned()),
            409 | 412 => Some("conflict".to_owned()),
            _ => None,
        };
        CallError::Refused { status, code, message, original: None }.into()
    }

    /// The error for `--json`: in the format of the API's errors, with the exit code added.
    pub fn to_json(&self) -> Value {
        let code = match self {
            Self::Usage(_) => "usage",
            Self::Call(CallError::Refused { code, .. }) => code.as_deref().unwrap_or("refused"),
            Self::Call(CallError::Unreachable { .. }) => "unreachable",
            Self::Call(CallError::Unreadable(_)) => "unreadable",
            Self::Drift(_) => "drift",
            Self::Failed(_) | Self::Command(_) | Self::Output(_) => "failed",
        };
        let (message, exit_code) = (self.to_string(), self.exit_code());
        json!({"error": {"code": code, "message": message, "exit_code": exit_code}})
    }

    /// Whether the same request may succeed in a moment.
    pub fn is_transient(&self) -> bool {
        matches!(self, Self::Call(error) if error.is_transient())
    }
}

impl From<SetupError> for ClientError {
    fn from(error: SetupError) -> Self {
        match error {
            SetupError::Usage(reason) => Self::Usage(reason),
            SetupError::Failed(reason) => Self::Failed(reason),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_failure_has_its_code() {
        let refused = |status| ClientError::refused(status, "no".into());
        let codes = [400, 403, 404, 409, 412, 500, 503].map(|status| refused(status).exit_code());
        assert_eq!(codes, [1, 1, 3, 4, 4, 1, 1]);
        assert!(refused(503).is_transient() && !refused(500).is_transient());
        assert_eq!(ClientError::Usage(String::new()).exit_code(), 2);
    }
}
