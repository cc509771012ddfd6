//! The body of an answer that refuses a request, as far as clients need it.

use portolan_types::Message;
use portolan_types::messages::json::message_with_id;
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
    #[serde(flatten, with = "message_with_id")]
    pub message: Message,
    /// The position of the error in the request.
    pub at: Option<String>,
}
