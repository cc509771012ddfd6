//! The body of an answer that refuses a request, as far as clients need it.

use serde::Deserialize;

/// The body of an error response: `{"error":{…}}`.
#[derive(Debug, Deserialize)]
pub struct ErrorReply {
    /// The details of the error.
    pub error: ErrorDetail,
}

/// The code, message and position of an API error.
#[derive(Debug, Deserialize)]
pub struct ErrorDetail {
    /// A stable, machine-readable error code.
    pub code: Option<String>,
    /// What was wrong, what it concerns, and what to do.
    pub message: String,
    /// The position of the error in the request.
    pub at: Option<String>,
    /// The stable id of the message. Servers before release 0.3.0 send none.
    pub message_id: Option<String>,
    /// The message's arguments, by name.
    #[serde(default)]
    pub message_args: serde_json::Map<String, serde_json::Value>,
}
