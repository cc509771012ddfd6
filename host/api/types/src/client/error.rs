//! Why a client cannot be made, or a call fails.

use portolan_types::Message;
use reqwest::StatusCode;

use crate::ErrorReply;

/// The ids of the messages which say that a member is still preparing something, such as compiling a plugin. These
/// errors have no code of their own.
const PREPARING: [&str; 5] = [
    "dns-member-getting-plugin-others",
    "dns-plugin-being-compiled-far-try",
    "dns-records-being-converted-older-format",
    "plugin-policy-awaited",
    "plugin-policy-compiling",
];
/// The ending of the messages in `PREPARING`. It is left out while the client waits by itself.
const TRY_AGAIN: &str = "; try again soon";

/// Why a client cannot be made.
#[derive(Debug, thiserror::Error)]
pub enum SetupError {
    /// An address, a token or an authority that the user has given cannot be used.
    #[error("{0}")]
    Usage(String),
    /// TLS or the HTTP client cannot be set up on this machine.
    #[error("{0}")]
    Failed(String),
}

/// Why a call failed. Its texts come from the server, so they must be escaped for a terminal.
#[derive(Debug, thiserror::Error)]
pub enum CallError {
    /// The server answered with an error.
    #[error("{message}")]
    Refused {
        /// The HTTP status.
        status: u16,
        /// The machine-readable error code, if the response came from the API.
        code: Option<String>,
        /// The server's message, on one line.
        message: String,
        /// The server's message with its id and its arguments, which stay the same when the wording changes.
        original: Option<Message>,
    },
    /// No response arrived. The request may still have taken effect.
    #[error("cannot reach {server}: {reason}")]
    Unreachable {
        /// The server's address, as the user gave it.
        server: String,
        /// Why no answer came.
        reason: String,
        /// Whether the connection was refused, which means that nothing listens at the address.
        is_port_closed: bool,
    },
    /// The answer is not what the call expects.
    #[error("cannot read the server's answer ({0}): is the server a Portolan of this version?")]
    Unreadable(#[from] serde_json::Error),
}

impl CallError {
    /// The HTTP status, if the server has refused the call.
    pub fn status(&self) -> Option<u16> {
        match self {
            Self::Refused { status, .. } => Some(*status),
            Self::Unreachable { .. } | Self::Unreadable(_) => None,
        }
    }

    /// The server's error code, such as `not_found`.
    pub fn code(&self) -> Option<&str> {
        match self {
            Self::Refused { code, .. } => code.as_deref(),
            Self::Unreachable { .. } | Self::Unreadable(_) => None,
        }
    }

    /// Whether the same request may succeed shortly, as after an election or a member's restart.
    pub fn is_transient(&self) -> bool {
        matches!(self, Self::Unreachable { .. }) || matches!(self.status(), Some(503 | 504))
    }

    /// Whether the response failed to parse because of an enum value that only a later release knows.
    pub fn is_of_later_release(&self) -> bool {
        matches!(self, Self::Unreadable(error) if error.to_string().contains("unknown variant `"))
    }

    /// What the member is still preparing, if that is why it has refused the call.
    pub(crate) fn preparation(&self) -> Option<&str> {
        let Self::Refused { status: 503, message, original, .. } = self else { return None };
        let has_id = |id: &&str| original.as_ref().is_some_and(|it| it.find(id).is_some());
        let reason = message.split_once(TRY_AGAIN).map_or(&**message, |(reason, _)| reason);
        PREPARING.iter().any(has_id).then_some(reason)
    }

    pub(crate) fn refused(status: StatusCode, body: &str) -> Self {
        let (code, message, original) = match serde_json::from_str(body) {
            Ok(ErrorReply { error }) => {
                let message = sentence(&error.message, error.at.as_deref());
                (error.code, message, Some(error.message))
            }
            Err(_) if matches!(status.as_u16(), 404 | 405 | 501) => (
                None,
                format!(
                    "the server answered {status}, and not as Portolan does; check the address"
                ),
                None,
            ),
            Err(_) => (None, format!("the server answered {status}"), None),
        };
        Self::Refused {
            status: status.as_u16(),
            code,
            original,
            // Escape line breaks and tabs as JSON does, so that a server's message cannot pass for further lines of the
            // client's output.
            message: message.replace('\n', "\\n").replace('\t', "\\t"),
        }
    }
}

/// An error's message with the field that it is about, as the command line shows them.
fn sentence(message: &Message, at: Option<&str>) -> String {
    let Some(at) = at else {
        return message.to_string();
    };
    let id = message.id().unwrap_or_default();
    let lacks_credential = id.starts_with("dns-is-missing") || id == "plugin-credential-is-missing";
    let lacks_subject = ["is ", "has ", "must ", "does "].iter().any(|it| message.starts_with(it));
    match (at.strip_prefix("credentials."), message.datum("name")) {
        (Some(name), _) if lacks_credential => {
            format!("{message}. Add --credential-file {name}=FILE.")
        }
        (_, Some(name)) if id == "plugin-setting-needed" && at == "settings" => {
            format!("{message}. Add --setting {name}=VALUE.")
        }
        _ if id.starts_with("plugin-setting-") => message.to_string(),
        _ if lacks_subject => format!("`{at}` {message}"),
        _ => format!("{message} (at {at})"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_error_keeps_the_id_and_the_arguments_of_its_message() {
        let meaning = |body| match CallError::refused(StatusCode::CONFLICT, body) {
            CallError::Refused { original, .. } => original?.meaning().cloned(),
            other => panic!("{other}"),
        };
        let body = r#"{"error":{"message":"no","message_id":"a","message_args":{"line":"CT"}}}"#;
        let found = meaning(body).unwrap();
        assert_eq!((&*found.id, found.datum("line")), ("a", Some("CT")));
        assert_eq!(meaning(r#"{"error":{"message":"no"}}"#), None);
    }

    #[test]
    fn a_member_that_still_prepares_is_recognised_by_the_id() {
        let reason = |error| {
            let body = serde_json::json!({ "error": error }).to_string();
            let error = CallError::refused(StatusCode::SERVICE_UNAVAILABLE, &body);
            error.preparation().map(str::to_owned)
        };
        let with_id = |id: &str| serde_json::json!({"message": "busy; try again soon", "message_id": id, "message_args": {}});
        assert_eq!(reason(with_id("plugin-policy-compiling")).as_deref(), Some("busy"));
        assert_eq!(reason(with_id("group-no-leader")), None);
    }

    #[test]
    fn an_error_shows_its_message_and_position() {
        let message = |body| CallError::refused(StatusCode::CONFLICT, body).to_string();
        let body = r#"{"error":{"code":"invalid","message":"no","at":"nodes[0]"}}"#;
        assert_eq!(message(body), "no (at nodes[0])");
        assert_eq!(message(r#"{"error":{"message":"no\nyes"}}"#), r"no\nyes");
        for other in ["<html>", "{}"] {
            assert_eq!(message(other), "the server answered 409 Conflict");
        }
    }
}
