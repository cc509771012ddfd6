//! The format in which a route reports errors. The compatibility routes have their own formats, which also apply to
//! errors that occur before the handler runs.

use axum::response::{IntoResponse, Response};

use crate::ApiError;
use crate::cluster::ClusterError;
use crate::kv_contract::{ReadError, WriteError};

/// The format of a route's error responses.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Form {
    /// The native API's error format: `{"error":{"code","message","at"?}}`.
    Native,
    /// The error format of `/write`: the body `"Err"`, with the reason in a header.
    Write,
    /// The error format of `/read` and `/read-all`: `{"err":"<reason>"}`.
    Read,
    /// The error format of `/add-learner`, `/change-membership` and the Raft metrics routes:
    /// `{"Err":{"code","message","at"?}}`.
    Cluster,
    /// The error format of the CocoaSyncer-compatible `/v1` routes: HTTP 200, with a status code in the body.
    Nodes,
    /// The error format of the dyndns2 protocol: a keyword such as `badauth`.
    Dyndns,
}

impl Form {
    /// The error format of the route at `path`.
    pub(crate) fn of(path: &str) -> Self {
        match path {
            "/write" => Self::Write,
            "/read" | "/read-all" => Self::Read,
            "/add-learner" | "/change-membership" | "/metrics" | "/raft/metrics" => Self::Cluster,
            "/v1/getClusterInfo" | "/v1/updateClusterInfo" => Self::Nodes,
            "/nic/update" | "/v3/update" => Self::Dyndns,
            _ => Self::Native,
        }
    }

    /// The response that reports an error in this format.
    pub(crate) fn respond(self, error: ApiError) -> Response {
        match self {
            Self::Native => error.into_response(),
            Self::Write => WriteError::from(error).into_response(),
            Self::Read => ReadError::from(error).into_response(),
            Self::Cluster => ClusterError::from(error).into_response(),
            Self::Nodes => crate::v1::failed(error),
            Self::Dyndns => crate::dyndns::failed(&error),
        }
    }
}
