//! The one place where domain errors are mapped to an HTTP status and an error code. Both follow from the error's kind,
//! except where a release has promised other values.

use http::StatusCode;
use portolan_access::{
    AccessError, ClearanceError, LoginError, LoginThrottled, Refusal, SignInError, TooManyRunning,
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
use portolan_steering::SteeringError;
use portolan_steering::line_data::LineDataError;
use portolan_troubles::WebhooksError;
use portolan_types::{ErrorKind, ToMessage};

use super::{ApiError, FullerError};

impl ApiError {
    fn of(kind: ErrorKind, error: &impl ToMessage) -> Self {
        let (status, code) = match kind {
            ErrorKind::Invalid => (StatusCode::UNPROCESSABLE_ENTITY, "invalid"),
            ErrorKind::NotFound => (StatusCode::NOT_FOUND, "not_found"),
            ErrorKind::Conflict => (StatusCode::CONFLICT, "conflict"),
            ErrorKind::Precondition => (StatusCode::PRECONDITION_FAILED, "changed_meanwhile"),
            ErrorKind::Unavailable => (StatusCode::SERVICE_UNAVAILABLE, "unavailable"),
            ErrorKind::Provider => (StatusCode::BAD_GATEWAY, "provider"),
            ErrorKind::Internal | ErrorKind::Store => {
                (StatusCode::INTERNAL_SERVER_ERROR, "internal")
            }
        };
        Self::new(status, code, error.to_message())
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
            StoreError::LinkTooSlow { .. } => (StatusCode::SERVICE_UNAVAILABLE, "link_too_slow"),
            StoreError::UpgradeUnfinished { .. } => {
                (StatusCode::SERVICE_UNAVAILABLE, "upgrade_unfinished")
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
            StoreError::StoreFull { .. } | StoreError::DiskFull { .. } => {
                (StatusCode::INSUFFICIENT_STORAGE, "store_full")
            }
            StoreError::EmptyKey => (StatusCode::UNPROCESSABLE_ENTITY, "empty_key"),
            StoreError::BadAddress { .. } => (StatusCode::UNPROCESSABLE_ENTITY, "bad_address"),
            StoreError::NotMembers { .. } => (StatusCode::UNPROCESSABLE_ENTITY, "not_members"),
            StoreError::EmptyMembership => (StatusCode::UNPROCESSABLE_ENTITY, "empty_membership"),
            // These errors occur between members. A client sees them only when members disagree about the group, or run
            // different releases.
            StoreError::WrongMember { .. }
            | StoreError::OtherGroup { .. }
            | StoreError::UnknownMessage { .. }
            | StoreError::UnknownTopic { .. }
            | StoreError::NoCommonProtocol { .. }
            | StoreError::CallerTooOld { .. }
            | StoreError::Newer { .. }
            | StoreError::BadSnapshot { .. } => (StatusCode::BAD_GATEWAY, "members_at_odds"),
            StoreError::Stopped { .. } => (StatusCode::INTERNAL_SERVER_ERROR, "stopped"),
            StoreError::Unreadable { .. } => (StatusCode::INTERNAL_SERVER_ERROR, "internal"),
        };
        Self::new(status, code, error.to_message())
    }
}

impl From<DocumentError> for ApiError {
    fn from(error: DocumentError) -> Self {
        match error {
            DocumentError::Store(store) => store.into(),
            other => Self::of(other.kind(), &other),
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
        Self::new(status, code, error.to_message())
    }
}

impl From<LoginError> for ApiError {
    fn from(error: LoginError) -> Self {
        let (status, code) = match &error {
            LoginError::NotReady => (StatusCode::SERVICE_UNAVAILABLE, "starting"),
            LoginError::Missing => (StatusCode::UNAUTHORIZED, "no_token"),
            LoginError::Expired { .. } | LoginError::SessionExpired => {
                (StatusCode::UNAUTHORIZED, "expired_token")
            }
            LoginError::Stranger { .. }
            | LoginError::Unknown
            | LoginError::NoRole { .. }
            | LoginError::Malformed => (StatusCode::UNAUTHORIZED, "bad_token"),
        };
        Self::new(status, code, error.to_message())
    }
}

impl From<SignInError> for ApiError {
    fn from(error: SignInError) -> Self {
        match error {
            SignInError::Refused(reason) => {
                Self::new(StatusCode::UNAUTHORIZED, "sign_in_refused", reason)
            }
            SignInError::Provider(reason) => {
                Self::new(StatusCode::BAD_GATEWAY, "identity_provider", reason)
            }
            SignInError::Access(error) => error.into(),
        }
    }
}

impl From<ClearanceError> for ApiError {
    fn from(error: ClearanceError) -> Self {
        let (status, code) = match error {
            ClearanceError::Login(error) => return error.into(),
            ClearanceError::Refused(refusal) => return refusal.into(),
            ClearanceError::Store(error) => return error.into(),
            ClearanceError::RoleChanged(_) => (StatusCode::SERVICE_UNAVAILABLE, "role_changed"),
            ClearanceError::NoLeader(_) => (StatusCode::SERVICE_UNAVAILABLE, "no_leader"),
        };
        Self::new(status, code, error.to_message())
    }
}

impl From<Refusal> for ApiError {
    fn from(refusal: Refusal) -> Self {
        Self::new(StatusCode::FORBIDDEN, "forbidden", refusal.to_message())
    }
}

impl From<TooManyRunning> for ApiError {
    fn from(error: TooManyRunning) -> Self {
        let status = StatusCode::TOO_MANY_REQUESTS;
        Self::new(status, "too_many_requests", error.to_message())
    }
}

impl From<LoginThrottled> for ApiError {
    fn from(error: LoginThrottled) -> Self {
        let status = StatusCode::TOO_MANY_REQUESTS;
        Self::new(status, "too_many_logins", error.to_message())
    }
}

impl From<AccessError> for ApiError {
    fn from(error: AccessError) -> Self {
        match error {
            AccessError::Invalid { at, message } => Self::invalid(message).at(at),
            AccessError::Document(error) => error.into(),
            other => Self::of(other.kind(), &other),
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
                return Self { fuller: Some(Box::new(fuller)), ..(**plain).clone().into() };
            }
            ShardsError::Invalid { at, message } => {
                return Self::new(StatusCode::BAD_REQUEST, "invalid", message).at(at);
            }
            ShardsError::Exists(_) => (StatusCode::CONFLICT, "exists"),
            ShardsError::NotEmpty(_) => (StatusCode::FORBIDDEN, "not_empty"),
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
            other => return Self::of(other.kind(), other),
        };
        Self::new(status, code, error.to_message())
    }
}

impl From<SteeringError> for ApiError {
    fn from(error: SteeringError) -> Self {
        match &error {
            SteeringError::Store(store) => store.clone().into(),
            SteeringError::Provider { error: ProviderError::Denied(_), .. } => {
                Self::new(StatusCode::BAD_GATEWAY, "grant_missing", error.message())
            }
            other => {
                let at = other.at().filter(|at| !at.is_empty()).map(str::to_owned);
                Self { at, ..Self::of(other.kind(), &other.message()) }
            }
        }
    }
}

impl From<SitesError> for ApiError {
    fn from(error: SitesError) -> Self {
        match error {
            SitesError::Store(error) => error.into(),
            SitesError::Invalid { at, message } => Self::invalid(message).at(at),
            other => Self::of(other.kind(), &other),
        }
    }
}

impl From<DnssecError> for ApiError {
    fn from(error: DnssecError) -> Self {
        match error {
            DnssecError::Document(error) => error.into(),
            DnssecError::Invalid { at, message } => Self::invalid(message).at(at),
            other => Self::of(other.kind(), &other),
        }
    }
}

impl From<LineDataError> for ApiError {
    fn from(error: LineDataError) -> Self {
        match error {
            LineDataError::Invalid { at, message } => SteeringError::invalid(at, message).into(),
            LineDataError::Document(error) => SteeringError::from(error).into(),
            other => Self::of(other.kind(), &other),
        }
    }
}

impl From<WebhooksError> for ApiError {
    fn from(error: WebhooksError) -> Self {
        match error {
            WebhooksError::Invalid(field) => SteeringError::invalid(field.at, field.message).into(),
            WebhooksError::Steering(error) => error.into(),
            WebhooksError::Document(error) => SteeringError::from(error).into(),
            other => Self::of(other.kind(), &other),
        }
    }
}

impl From<PluginsError> for ApiError {
    fn from(error: PluginsError) -> Self {
        let (status, code) = match &error {
            PluginsError::Document(DocumentError::Store(store)) => return store.clone().into(),
            PluginsError::Directory => (StatusCode::CONFLICT, "plugins_are_files"),
            PluginsError::InUse { .. } => (StatusCode::CONFLICT, "in_use"),
            PluginsError::Breaks { .. } => (StatusCode::CONFLICT, "breaks_users"),
            PluginsError::Disk { .. } => (StatusCode::INSUFFICIENT_STORAGE, "disk"),
            other => return Self::of(other.kind(), other),
        };
        Self::new(status, code, error.to_message())
    }
}

impl From<DesiredError> for ApiError {
    fn from(error: DesiredError) -> Self {
        let message = error.to_message();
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
            other => return Self::of(other.kind(), other),
        };
        Self::new(status, code, error.to_message())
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
            KvError::Document(_) => return Self::of(error.kind(), &error),
        };
        let oldest = match error {
            KvError::Compacted { oldest } => Some(oldest.0),
            _ => None,
        };
        Self { oldest, ..Self::new(status, code, error.to_message()) }
    }
}
