//! The one place where a domain error becomes an HTTP answer.
//!
//! Every handler fails with an [`ApiError`]. By itself it answers in the form of the native API,
//! `{"error":{"code","message","at"?}}`; the KV contract's forms wrap it in [`crate::kv`] and
//! [`crate::cluster`].

use std::borrow::Cow;

use axum::response::{IntoResponse, Response};
use http::{HeaderValue, StatusCode, header};
use portolan_access::{AccessError, Impatient, LoginError, Refusal, TooMany};
use portolan_consensus::documents::DocumentError;
use portolan_consensus::{Error as StoreError, TrustError};
use portolan_dns::ProviderError;
use portolan_engine::NodeError;
use portolan_keyring::KeyringError;
use portolan_plugins::PluginsError;
use portolan_shards::ShardsError;
use portolan_steering::{ErrorKind, SteeringError};
use serde::Serialize;

use crate::answer::{answer, exact};
use crate::guard::ErrorCode;

/// A failed request: an HTTP status, a code for programs and a message for people.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct ApiError {
    /// The answer's status.
    #[serde(skip)]
    pub status: StatusCode,
    /// A stable word in snake case that a program can match on.
    pub code: &'static str,
    /// What was wrong, on what, and what to do.
    pub message: String,
    /// Where in the request it was wrong: `line 1 column 8`, a field's path, a record's key.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub at: Option<String>,
}

impl ApiError {
    /// An error that concerns the request as a whole.
    pub fn new(status: StatusCode, code: &'static str, message: impl Into<String>) -> Self {
        Self {
            status,
            code,
            message: message.into(),
            at: None,
        }
    }

    /// The same error, with the place in the request.
    #[must_use]
    pub fn at(mut self, place: impl Into<String>) -> Self {
        self.at = Some(place.into());
        self
    }

    /// Nothing has that name.
    pub fn not_found(message: impl Into<String>) -> Self {
        Self::new(StatusCode::NOT_FOUND, "not_found", message)
    }

    /// Well-formed, but not something that this route accepts.
    pub fn invalid(message: impl Into<String>) -> Self {
        Self::new(StatusCode::UNPROCESSABLE_ENTITY, "invalid", message)
    }

    /// Whether the same request may succeed in a moment.
    fn passes(&self) -> bool {
        matches!(
            self.status,
            StatusCode::SERVICE_UNAVAILABLE | StatusCode::TOO_MANY_REQUESTS
        )
    }

    /// The message with the place, if there is one, for forms that have no field for the place.
    pub fn sentence(&self) -> Cow<'_, str> {
        match &self.at {
            Some(at) => format!("{} (at {at})", self.message).into(),
            None => self.message.as_str().into(),
        }
    }

    /// An answer with this error's status and headers, and with `body` for its body.
    pub fn respond_with<T: Serialize + ?Sized>(&self, body: &T) -> Response {
        self.head(exact(self.status, body))
    }

    fn head(&self, mut response: Response) -> Response {
        response.extensions_mut().insert(ErrorCode(self.code));
        let headers = response.headers_mut();
        if self.passes() {
            headers.insert(header::RETRY_AFTER, HeaderValue::from_static("1"));
        }
        if self.status == StatusCode::UNAUTHORIZED {
            headers.insert(header::WWW_AUTHENTICATE, HeaderValue::from_static("Bearer"));
        }
        response
    }
}

#[derive(Serialize)]
struct Native<'a> {
    error: &'a ApiError,
}

impl IntoResponse for ApiError {
    fn into_response(self) -> Response {
        self.head(answer(self.status, &Native { error: &self }))
    }
}

impl From<StoreError> for ApiError {
    fn from(error: StoreError) -> Self {
        let (status, code) = match &error {
            StoreError::NotInitialised { .. } => {
                (StatusCode::SERVICE_UNAVAILABLE, "not_initialised")
            }
            StoreError::NoLeader { .. } | StoreError::NotLeader { .. } => {
                (StatusCode::SERVICE_UNAVAILABLE, "no_leader")
            }
            StoreError::ShuttingDown => (StatusCode::SERVICE_UNAVAILABLE, "shutting_down"),
            StoreError::UnknownOutcome { .. } | StoreError::Interrupted { .. } => {
                (StatusCode::GATEWAY_TIMEOUT, "unknown_outcome")
            }
            StoreError::Removed { .. } => (StatusCode::GONE, "removed"),
            StoreError::GuardFailed { .. } => (StatusCode::CONFLICT, "changed_meanwhile"),
            StoreError::AddressTaken { .. } => (StatusCode::CONFLICT, "address_taken"),
            StoreError::IdTaken { .. } | StoreError::IdUsed { .. } => {
                (StatusCode::CONFLICT, "id_taken")
            }
            StoreError::Replaced { .. } => (StatusCode::CONFLICT, "replaced"),
            StoreError::NotFit { .. } => (StatusCode::PRECONDITION_FAILED, "not_fit"),
            StoreError::Stalled { .. } => (StatusCode::GATEWAY_TIMEOUT, "stalled"),
            StoreError::ChangeInProgress => (StatusCode::CONFLICT, "change_in_progress"),
            StoreError::CannotAdd { .. } => (StatusCode::BAD_GATEWAY, "cannot_add"),
            StoreError::StillThere { .. } | StoreError::CannotMove { .. } => {
                (StatusCode::CONFLICT, "cannot_move")
            }
            StoreError::NotHandedOver { .. } => (StatusCode::CONFLICT, "not_handed_over"),
            StoreError::TooOld { .. } => (StatusCode::CONFLICT, "too_old"),
            StoreError::TooLarge { .. } => (StatusCode::PAYLOAD_TOO_LARGE, "too_large"),
            StoreError::StoreFull { .. } => (StatusCode::INSUFFICIENT_STORAGE, "store_full"),
            StoreError::EmptyKey => (StatusCode::UNPROCESSABLE_ENTITY, "empty_key"),
            StoreError::BadAddress { .. } => (StatusCode::UNPROCESSABLE_ENTITY, "bad_address"),
            StoreError::NotMembers { .. } => (StatusCode::UNPROCESSABLE_ENTITY, "not_members"),
            StoreError::EmptyMembership => (StatusCode::UNPROCESSABLE_ENTITY, "empty_membership"),
            // Errors between members. A client only sees them when members disagree about the group, or are of
            // different releases.
            StoreError::WrongMember { .. }
            | StoreError::OtherGroup { .. }
            | StoreError::UnknownMessage { .. }
            | StoreError::UnknownTopic { .. }
            | StoreError::NoCommonProtocol { .. }
            | StoreError::Newer { .. }
            | StoreError::BadSnapshot { .. } => (StatusCode::BAD_GATEWAY, "members_at_odds"),
            StoreError::Stopped { .. } => (StatusCode::INTERNAL_SERVER_ERROR, "stopped"),
            StoreError::Unreadable { .. } => (StatusCode::INTERNAL_SERVER_ERROR, "internal"),
        };
        Self::new(status, code, error.to_string())
    }
}

impl From<TrustError> for ApiError {
    fn from(error: TrustError) -> Self {
        let (status, code) = match &error {
            TrustError::Document(DocumentError::Store(store)) => return store.clone().into(),
            TrustError::NoAuthority => (StatusCode::SERVICE_UNAVAILABLE, "no_authority"),
            TrustError::Rotating { .. } => (StatusCode::CONFLICT, "rotating"),
            TrustError::NotInvited => (StatusCode::FORBIDDEN, "not_invited"),
            TrustError::Used { .. } => (StatusCode::CONFLICT, "invitation_used"),
            TrustError::NotStandingBy => (StatusCode::FORBIDDEN, "not_standing_by"),
            TrustError::Tls(_) | TrustError::Document(_) => {
                (StatusCode::INTERNAL_SERVER_ERROR, "internal")
            }
        };
        Self::new(status, code, error.to_string())
    }
}

impl From<LoginError> for ApiError {
    fn from(error: LoginError) -> Self {
        let (status, code) = match &error {
            LoginError::NotReady => (StatusCode::SERVICE_UNAVAILABLE, "starting"),
            LoginError::Missing => (StatusCode::UNAUTHORIZED, "no_token"),
            LoginError::Expired { .. } => (StatusCode::UNAUTHORIZED, "expired_token"),
            LoginError::Stranger { .. }
            | LoginError::Unknown
            | LoginError::NoRole { .. }
            | LoginError::Malformed => (StatusCode::UNAUTHORIZED, "bad_token"),
        };
        Self::new(status, code, error.to_string())
    }
}

impl From<Refusal> for ApiError {
    fn from(refusal: Refusal) -> Self {
        Self::new(StatusCode::FORBIDDEN, "forbidden", refusal.to_string())
    }
}

impl From<TooMany> for ApiError {
    fn from(error: TooMany) -> Self {
        let status = StatusCode::TOO_MANY_REQUESTS;
        Self::new(status, "too_many_requests", error.to_string())
    }
}

impl From<Impatient> for ApiError {
    fn from(error: Impatient) -> Self {
        let status = StatusCode::TOO_MANY_REQUESTS;
        Self::new(status, "too_many_logins", error.to_string())
    }
}

impl From<AccessError> for ApiError {
    fn from(error: AccessError) -> Self {
        match error {
            AccessError::Invalid { at, message } => Self::invalid(message).at(at),
            AccessError::NotFound(message) => Self::not_found(message),
            AccessError::Conflict(message) => Self::new(StatusCode::CONFLICT, "conflict", message),
            AccessError::Document(DocumentError::Store(store)) => store.into(),
            AccessError::Document(error) => {
                let status = StatusCode::INTERNAL_SERVER_ERROR;
                Self::new(status, "internal", error.to_string())
            }
        }
    }
}

impl From<ShardsError> for ApiError {
    fn from(error: ShardsError) -> Self {
        let (status, code) = match &error {
            ShardsError::Document(DocumentError::Store(store)) => return store.clone().into(),
            ShardsError::Invalid { .. } => (StatusCode::BAD_REQUEST, "invalid"),
            ShardsError::NotFound(_) => (StatusCode::NOT_FOUND, "not_found"),
            ShardsError::Exists(_) => (StatusCode::CONFLICT, "exists"),
            ShardsError::Conflict(_) => (StatusCode::CONFLICT, "conflict"),
            ShardsError::NotEmpty(_) => (StatusCode::FORBIDDEN, "not_empty"),
            ShardsError::Unavailable(_) => (StatusCode::SERVICE_UNAVAILABLE, "unavailable"),
            ShardsError::Policy(_) => (StatusCode::BAD_GATEWAY, "policy_failed"),
            ShardsError::Node { error, .. } => match error {
                NodeError::Password(_) => (StatusCode::BAD_REQUEST, "node_password"),
                NodeError::WrongServer(_) => (StatusCode::BAD_REQUEST, "wrong_server"),
                NodeError::Unreachable(_) => (StatusCode::BAD_GATEWAY, "node_unreachable"),
                NodeError::TooOld(_) => (StatusCode::CONFLICT, "node_too_old"),
                NodeError::Stranger(_) => (StatusCode::BAD_GATEWAY, "node_replaced"),
                NodeError::Loading | NodeError::Refused(_) | NodeError::Nonsense(_) => {
                    (StatusCode::BAD_GATEWAY, "node_error")
                }
            },
            ShardsError::Secret(_) | ShardsError::Document(_) => {
                (StatusCode::INTERNAL_SERVER_ERROR, "internal")
            }
        };
        match error {
            ShardsError::Invalid { at, message } => Self::new(status, code, message).at(at),
            other => Self::new(status, code, other.to_string()),
        }
    }
}

impl From<SteeringError> for ApiError {
    fn from(error: SteeringError) -> Self {
        let (status, code) = match (error.kind(), &error) {
            (_, SteeringError::Store(store)) => return store.clone().into(),
            (
                _,
                SteeringError::Provider {
                    error: ProviderError::Denied(_),
                    ..
                },
            ) => (StatusCode::BAD_GATEWAY, "grant_missing"),
            (ErrorKind::Invalid, _) => (StatusCode::UNPROCESSABLE_ENTITY, "invalid"),
            (ErrorKind::NotFound, _) => (StatusCode::NOT_FOUND, "not_found"),
            (ErrorKind::Conflict, _) => (StatusCode::CONFLICT, "conflict"),
            (ErrorKind::Precondition, _) => (StatusCode::PRECONDITION_FAILED, "changed_meanwhile"),
            (ErrorKind::Unavailable, _) => (StatusCode::SERVICE_UNAVAILABLE, "unavailable"),
            (ErrorKind::Provider, _) => (StatusCode::BAD_GATEWAY, "provider"),
            (ErrorKind::Internal | ErrorKind::Store, _) => {
                (StatusCode::INTERNAL_SERVER_ERROR, "internal")
            }
        };
        let at = error.at().filter(|at| !at.is_empty()).map(str::to_owned);
        Self {
            status,
            code,
            message: error.message(),
            at,
        }
    }
}

impl From<PluginsError> for ApiError {
    fn from(error: PluginsError) -> Self {
        let (status, code) = match &error {
            PluginsError::Document(DocumentError::Store(store)) => return store.clone().into(),
            PluginsError::Directory => (StatusCode::CONFLICT, "plugins_are_files"),
            PluginsError::Component(_) | PluginsError::OtherName { .. } => {
                (StatusCode::UNPROCESSABLE_ENTITY, "invalid")
            }
            PluginsError::NotFound(_) => (StatusCode::NOT_FOUND, "not_found"),
            PluginsError::InUse { .. } => (StatusCode::CONFLICT, "in_use"),
            PluginsError::Breaks { .. } => (StatusCode::CONFLICT, "breaks_users"),
            PluginsError::Minority(_) | PluginsError::Lost(_) => {
                (StatusCode::SERVICE_UNAVAILABLE, "unavailable")
            }
            PluginsError::Disk { .. } => (StatusCode::INSUFFICIENT_STORAGE, "disk"),
            PluginsError::Failed(_) | PluginsError::Document(_) => {
                (StatusCode::INTERNAL_SERVER_ERROR, "internal")
            }
        };
        Self::new(status, code, error.to_string())
    }
}

impl From<KeyringError> for ApiError {
    fn from(error: KeyringError) -> Self {
        let (status, code) = match &error {
            KeyringError::Document(DocumentError::Store(store)) => return store.clone().into(),
            KeyringError::NoKey => (StatusCode::SERVICE_UNAVAILABLE, "not_initialised"),
            KeyringError::InProgress => (StatusCode::CONFLICT, "in_progress"),
            KeyringError::NotAMember(_) => (StatusCode::UNPROCESSABLE_ENTITY, "not_members"),
            KeyringError::Document(_) | KeyringError::File(_) => {
                (StatusCode::INTERNAL_SERVER_ERROR, "internal")
            }
        };
        Self::new(status, code, error.to_string())
    }
}

/// `reason` as a header value: what is not printable ASCII is escaped, and the end of a very long
/// one is cut off.
pub(crate) fn header_safe(reason: &str) -> HeaderValue {
    const LONGEST: usize = 1024;
    let mut safe = String::with_capacity(reason.len().min(LONGEST));
    for c in reason.chars() {
        if safe.len() >= LONGEST {
            safe.push_str("...");
            break;
        }
        match c {
            ' '..='~' => safe.push(c),
            c => safe.extend(c.escape_default()),
        }
    }
    HeaderValue::from_str(&safe)
        .unwrap_or_else(|_| HeaderValue::from_static("the reason cannot be sent in a header"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn reasons_survive_as_header_values() {
        assert_eq!(header_safe("no leader, try again"), "no leader, try again");
        assert_eq!(
            header_safe("key \"é\"\r\nset-cookie: a"),
            "key \"\\u{e9}\"\\r\\nset-cookie: a"
        );
        let long = header_safe(&"x".repeat(5000));
        assert_eq!(long.len(), 1024 + 3);
    }

    #[test]
    fn what_may_have_happened_is_never_told_as_if_it_had_not() {
        let what = || "the write".to_owned();
        for error in [
            StoreError::Interrupted {
                what: what(),
                reason: "this member is shutting down".into(),
            },
            StoreError::UnknownOutcome {
                what: what(),
                waited_ms: 9,
            },
        ] {
            let told = ApiError::from(error);
            assert_eq!((told.status.as_u16(), told.code), (504, "unknown_outcome"));
            assert!(told.message.contains("may or may not have happened"));
        }
    }

    #[test]
    fn a_passing_error_says_when_to_come_back() {
        let busy = ApiError::new(StatusCode::SERVICE_UNAVAILABLE, "no_leader", "no leader");
        assert_eq!(busy.into_response().headers()[header::RETRY_AFTER], "1");
        let gone = ApiError::not_found("no provider named x").into_response();
        assert!(!gone.headers().contains_key(header::RETRY_AFTER));
    }

    #[test]
    fn who_is_not_let_in_is_told_how() {
        let stranger = ApiError::from(LoginError::Missing).into_response();
        assert_eq!(stranger.status(), StatusCode::UNAUTHORIZED);
        assert_eq!(stranger.headers()[header::WWW_AUTHENTICATE], "Bearer");
        let starting = ApiError::from(LoginError::NotReady).into_response();
        assert_eq!(starting.headers()[header::RETRY_AFTER], "1");
    }
}
