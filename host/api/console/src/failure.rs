//! Why a page, a part of it or a form has failed.

use http::StatusCode;
use portolan_types::messages::json::message_with_id;
use portolan_types::{Message, ToMessage, message};
use serde_json::{Value, json};

use crate::visitor::Visitor;

/// An error that the API returned, or that the console met while it prepared the API request.
#[derive(Debug, thiserror::Error, ToMessage)]
pub(crate) enum Failure {
    #[error("{placed}", placed = with_place(.at.as_deref(), .message))]
    Refused {
        status: StatusCode,
        code: String,
        message: Message,
        /// The field that the error is about, or else the error's position in the request.
        at: Option<String>,
    },
    #[error("a form must come from a page of this console")]
    #[message("console-form-must-come-page")]
    Foreign,
    #[error("{field}: {reason}")]
    Field { field: String, reason: Message },
    #[error("the form is incomplete or larger than {0} bytes")]
    #[message("console-form-incomplete-larger-than-bytes", count)]
    TooLarge(usize),
    #[error("the form did not arrive within {0} s")]
    #[message("console-form-not-arrive-within", number)]
    SlowForm(u64),
    #[error("no answer within {0} s")]
    #[message("console-no-answer-within", number)]
    NoAnswer(u64),
    #[error("the answer cannot be read: {0}")]
    #[message("console-answer-cannot-read", error)]
    Unreadable(#[from] axum::Error),
    #[error("the console has no such page")]
    #[message("console-no-such-page")]
    NoPage,
    #[error("this sign-in is too old, or has begun in another browser; sign in again")]
    #[message("sign-in-no-attempt")]
    NoAttempt,
    #[error("{0}")]
    Denied(Message),
    #[error("this browser is signed out, but the session stays valid until it expires: {0}")]
    #[message("sign-in-not-revoked", reason)]
    NotRevoked(Message),
}

fn with_place(at: Option<&str>, message: &Message) -> Message {
    match at {
        Some(at) if !message.contains(at) => message!("{at}: {message}"),
        _ => message.clone(),
    }
}

impl Failure {
    /// Builds the failure from an error response of the API.
    pub(crate) fn refused(status: StatusCode, body: &Value) -> Self {
        let part = |name: &str| body["error"][name].as_str().map(str::to_owned);
        Self::Refused {
            status,
            code: part("code").unwrap_or_default(),
            message: message_with_id::deserialize(&body["error"])
                .unwrap_or_else(|_| Message::verbatim(status)),
            at: part("field").or_else(|| part("at")),
        }
    }

    pub(crate) fn field(field: &str, reason: impl ToMessage) -> Self {
        Self::Field { field: field.to_owned(), reason: reason.to_message() }
    }

    pub(crate) fn status(&self) -> StatusCode {
        match self {
            Self::Refused { status, .. } => *status,
            Self::NotRevoked(_) => StatusCode::SERVICE_UNAVAILABLE,
            Self::Foreign | Self::NoAttempt | Self::Denied(_) => StatusCode::FORBIDDEN,
            Self::Field { .. } => StatusCode::BAD_REQUEST,
            Self::TooLarge(_) => StatusCode::PAYLOAD_TOO_LARGE,
            Self::SlowForm(_) => StatusCode::REQUEST_TIMEOUT,
            Self::NoAnswer(_) => StatusCode::GATEWAY_TIMEOUT,
            Self::Unreadable(_) => StatusCode::BAD_GATEWAY,
            Self::NoPage => StatusCode::NOT_FOUND,
        }
    }

    /// The part of the request that is wrong, such as `lines[0].priority`.
    pub(crate) fn place(&self) -> Option<&str> {
        match self {
            Self::Refused { at, .. } => at.as_deref(),
            Self::Field { field, .. } => Some(field),
            _ => None,
        }
    }

    /// The error message without the name of the field that it is about.
    pub(crate) fn reason(&self) -> Message {
        match self {
            Self::Refused { message: reason, .. } | Self::Field { reason, .. } => reason.clone(),
            _ => self.to_message(),
        }
    }

    /// The failure as JSON for templates.
    pub(crate) fn view(&self, visitor: &Visitor) -> Value {
        visitor.heard.add([self.to_message(), self.reason()]);
        let code = match self {
            Self::Refused { code, .. } => Some(code),
            _ => None,
        };
        json!({
            "status": self.status().as_u16(),
            "code": code,
            "message": self.to_string(),
            "reason": self.reason(),
        })
    }
}
