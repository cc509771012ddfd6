//! The one place where a domain error gets its HTTP status and its code.

use http::StatusCode;
use portolan_access::{
    AccessError, ClearanceError, LoginError, LoginThrottled, Refusal, TooManyRunning,
};
use portolan_consensus::documents::DocumentError;
use portolan_consensus::{Error as StoreError, TrustError};
use portolan_desired::DesiredError;
use portolan_dns::ProviderError;
use portolan_dnssec::DnssecError;
use portolan_engine::NodeError;
use portolan_keyring::KeyringError;
use portolan_kv::KvError;
use portolan_plugins::PluginsError;
use portolan_shards::ShardsError;
use portolan_site_model::SitesError;
use portolan_steering::line_data::LineDataError;
use portolan_steering::{ErrorKind, SteeringError};
use portolan_troubles::WebhooksError;

use super::{ApiError, FullerError};

impl From<StoreError> for ApiError {
    fn from(error: StoreError) -> Self {
        let (status, code) = match &error {
            StoreError::NotInitialised { .. } => {
                (StatusCode::SERVICE_UNAVAILABLE, "not_initialised")
            }
            StoreError::NoLeader { .. } | StoreError::NotLeader { .. } => {
                (StatusCode::SERVICE_UNAVAILABLE, "no_leader")
            }
            StoreError::LinkTooSlow { .. } => (StatusCode::SERVICE_UNAVAILABLE, "link_too_slow"),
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
            StoreError::StoreFull { .. } | StoreError::DiskFull { .. } => {
                (StatusCode::INSUFFICIENT_STORAGE, "store_full")
            }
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

impl From<DocumentError> for ApiError {
    fn from(error: DocumentError) -> Self {
        match error {
            DocumentError::Store(store) => store.into(),
            DocumentError::Changed(text) => {
                Self::new(StatusCode::PRECONDITION_FAILED, "changed_meanwhile", text)
            }
            DocumentError::Unreadable { .. } => Self::internal(error.to_string()),
        }
    }
}

impl From<TrustError> for ApiError {
    fn from(error: TrustError) -> Self {
        let (status, code) = match &error {
            TrustError::Document(DocumentError::Store(store)) => return store.clone().into(),
            TrustError::NoAuthority => (StatusCode::SERVICE_UNAVAILABLE, "no_authority"),
            TrustError::Rotating { .. } => (StatusCode::CONFLICT, "rotating"),
            TrustError::NotInvited | TrustError::Expired { .. } | TrustError::Clocks(_) => {
                (StatusCode::FORBIDDEN, "not_invited")
            }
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

impl From<ClearanceError> for ApiError {
    fn from(error: ClearanceError) -> Self {
        let (status, code) = match error {
            ClearanceError::Login(error) => return error.into(),
            ClearanceError::Refused(refusal) => return refusal.into(),
            ClearanceError::RoleChanged(_) => (StatusCode::SERVICE_UNAVAILABLE, "role_changed"),
            ClearanceError::NoLeader(_) => (StatusCode::SERVICE_UNAVAILABLE, "no_leader"),
        };
        Self::new(status, code, error.to_string())
    }
}

impl From<Refusal> for ApiError {
    fn from(refusal: Refusal) -> Self {
        Self::new(StatusCode::FORBIDDEN, "forbidden", refusal.to_string())
    }
}

impl From<TooManyRunning> for ApiError {
    fn from(error: TooManyRunning) -> Self {
        let status = StatusCode::TOO_MANY_REQUESTS;
        Self::new(status, "too_many_requests", error.to_string())
    }
}

impl From<LoginThrottled> for ApiError {
    fn from(error: LoginThrottled) -> Self {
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
            AccessError::Upgrading => {
                Self::new(StatusCode::SERVICE_UNAVAILABLE, "unavailable", error.to_string())
            }
            AccessError::Document(error) => error.into(),
        }
    }
}

impl From<ShardsError> for ApiError {
    fn from(error: ShardsError) -> Self {
        let (status, code) = match &error {
            ShardsError::Document(DocumentError::Store(store)) => return store.clone().into(),
            ShardsError::OtherCluster { other, plain, named } => {
                let fuller =
                    FullerError { cluster: other.to_string(), error: (**named).clone().into() };
                let fuller = Some(Box::new(fuller));
                return Self { fuller, ..(**plain).clone().into() };
            }
            ShardsError::Invalid { .. } => (StatusCode::BAD_REQUEST, "invalid"),
            ShardsError::NotFound(_) => (StatusCode::NOT_FOUND, "not_found"),
            ShardsError::Exists(_) => (StatusCode::CONFLICT, "exists"),
            ShardsError::Conflict(_) => (StatusCode::CONFLICT, "conflict"),
            ShardsError::NotEmpty(_) => (StatusCode::FORBIDDEN, "not_empty"),
            ShardsError::Unavailable(_) => (StatusCode::SERVICE_UNAVAILABLE, "unavailable"),
            ShardsError::Policy(_) => (StatusCode::BAD_GATEWAY, "policy_failed"),
            ShardsError::Node { error, .. } => match error {
                NodeError::Password(_) => (StatusCode::BAD_REQUEST, "node_password"),
                NodeError::Tls(_) => (StatusCode::BAD_REQUEST, "node_tls"),
                NodeError::WrongServer(_) => (StatusCode::BAD_REQUEST, "wrong_server"),
                NodeError::Unreachable(_) => (StatusCode::BAD_GATEWAY, "node_unreachable"),
                NodeError::Unsupported(_) => (StatusCode::CONFLICT, "node_too_old"),
                NodeError::Stranger(_) => (StatusCode::BAD_GATEWAY, "node_replaced"),
                NodeError::Loading | NodeError::Refused(_) | NodeError::InvalidReply(_) => {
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
            (_, SteeringError::Provider { error: ProviderError::Denied(_), .. }) => {
                (StatusCode::BAD_GATEWAY, "grant_missing")
            }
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
        Self { at, ..Self::new(status, code, error.message()) }
    }
}

impl From<SitesError> for ApiError {
    fn from(error: SitesError) -> Self {
        let (status, code) = match error {
            SitesError::Store(error) => return error.into(),
            SitesError::Invalid { at, message } => return Self::invalid(message).at(at),
            SitesError::NotFound(_) => (StatusCode::NOT_FOUND, "not_found"),
            SitesError::Conflict(_) => (StatusCode::CONFLICT, "conflict"),
            SitesError::Unavailable(_) => (StatusCode::SERVICE_UNAVAILABLE, "unavailable"),
        };
        Self::new(status, code, error.to_string())
    }
}

impl From<DnssecError> for ApiError {
    fn from(error: DnssecError) -> Self {
        let (status, code) = match error {
            DnssecError::Document(error) => return error.into(),
            DnssecError::Invalid { at, message } => return Self::invalid(message).at(at),
            DnssecError::NotServed(_) | DnssecError::NotSigned(_) => {
                (StatusCode::NOT_FOUND, "not_found")
            }
            DnssecError::Conflict(_) => (StatusCode::CONFLICT, "conflict"),
            DnssecError::Unavailable(_) => (StatusCode::SERVICE_UNAVAILABLE, "unavailable"),
        };
        Self::new(status, code, error.to_string())
    }
}

impl From<LineDataError> for ApiError {
    fn from(error: LineDataError) -> Self {
        let (status, code) = match error {
            LineDataError::Invalid { at, message } => {
                return SteeringError::invalid(at, message).into();
            }
            LineDataError::Document(error) => return SteeringError::from(error).into(),
            LineDataError::NotFound(_) => (StatusCode::NOT_FOUND, "not_found"),
            LineDataError::Conflict(_) => (StatusCode::CONFLICT, "conflict"),
            LineDataError::Unavailable(_) => (StatusCode::SERVICE_UNAVAILABLE, "unavailable"),
        };
        Self::new(status, code, error.to_string())
    }
}

impl From<WebhooksError> for ApiError {
    fn from(error: WebhooksError) -> Self {
        let (status, code) = match error {
            WebhooksError::Invalid(field) => {
                return SteeringError::invalid(field.at, field.message).into();
            }
            WebhooksError::Steering(error) => return error.into(),
            WebhooksError::Document(error) => return SteeringError::from(error).into(),
            WebhooksError::NotFound(_) => (StatusCode::NOT_FOUND, "not_found"),
            WebhooksError::OtherKey(_) => (StatusCode::CONFLICT, "conflict"),
            WebhooksError::NoKey => (StatusCode::SERVICE_UNAVAILABLE, "unavailable"),
            WebhooksError::Send(_) => (StatusCode::BAD_GATEWAY, "provider"),
        };
        Self::new(status, code, error.to_string())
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
            PluginsError::Minority(_) | PluginsError::Lost(_) | PluginsError::Upgrading => {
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

impl From<DesiredError> for ApiError {
    fn from(error: DesiredError) -> Self {
        let message = error.to_string();
        match error {
            DesiredError::Invalid(field) => SteeringError::from(field).into(),
            DesiredError::Denied(field) => {
                Self::new(StatusCode::FORBIDDEN, "forbidden", field.message).at(field.at)
            }
            DesiredError::Outdated => {
                Self::new(StatusCode::PRECONDITION_FAILED, "changed_meanwhile", message)
            }
            DesiredError::Interrupted { cause, .. } => {
                Self { message, at: None, ..Self::from(*cause) }
            }
            DesiredError::Access(error) => error.into(),
            DesiredError::Dnssec(error) => error.into(),
            DesiredError::LineData(error) => error.into(),
            DesiredError::Plugins(error) => error.into(),
            DesiredError::Shards(error) => error.into(),
            DesiredError::Sites(error) => error.into(),
            DesiredError::Steering(error) => error.into(),
            DesiredError::Webhooks(error) => error.into(),
        }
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

impl From<KvError> for ApiError {
    fn from(error: KvError) -> Self {
        let (status, code) = match &error {
            KvError::Document(DocumentError::Store(store)) => return store.clone().into(),
            KvError::Invalid { at, message } => return Self::invalid(message).at(*at),
            KvError::NoLease(_) => (StatusCode::NOT_FOUND, "no_lease"),
            KvError::Contended(_) => (StatusCode::CONFLICT, "changed_meanwhile"),
            KvError::Future { .. } => (StatusCode::CONFLICT, "future_revision"),
            KvError::Compacted { .. } | KvError::PageGone(_) => (StatusCode::GONE, "compacted"),
            KvError::TooSlow => (StatusCode::GONE, "too_slow"),
            KvError::Document(_) => (StatusCode::INTERNAL_SERVER_ERROR, "internal"),
        };
        let oldest = match error {
            KvError::Compacted { oldest } => Some(oldest.0),
            _ => None,
        };
        Self { oldest, ..Self::new(status, code, error.to_string()) }
    }
}
