//! The membership routes of the KV compatibility API: `/add-learner` and `/change-membership`.

use std::collections::BTreeSet;

use axum::extract::{Request, State};
use axum::response::{IntoResponse, Response};
use http::StatusCode;
use portolan_consensus::{MemberId, MembershipChange};
use portolan_types::ToMessage as _;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::identity::Client;
use crate::members::add_standby;
use crate::openapi::{Operation, Reply};
use crate::{ApiError, Shared, check_address, json};

/// The size limit of a request body. It fits any list of members.
const BODY_LIMIT: usize = 64 << 10;

/// A new Raft learner: its id, its address and, if it is reached over TLS, the pairing code that it shows while it
/// waits to be added.
#[derive(Deserialize, JsonSchema)]
#[schemars(extend("minItems" = 2))]
pub(crate) struct Learner(MemberId, String, #[serde(default)] Option<String>);

/// `POST /add-learner` with a body such as `[2, "127.0.0.1:21002"]`. Unless the address is loopback, a third item must
/// give the pairing code that the new member displays while it waits to be added.
pub(crate) async fn add_learner(
    State(state): Shared,
    client: Client,
    request: Request,
) -> Result<NewMembership, ClusterError> {
    let body = json::read(request, BODY_LIMIT).await?;
    let Learner(id, address, code) = json::parse(
        &body,
        r#"[<id>, "<host>:<port>"], and the standby's code as a third item beyond loopback"#,
    )?;
    check_address(&address).map_err(|error| ApiError::invalid(error.to_message()).at("[1]"))?;
    let change = add_standby(&state.member, &client, id, address, code, "[2]").await?;
    Ok(NewMembership { change })
}

/// `POST /change-membership` with the ids of the new voters, such as `[1, 2]`.
pub(crate) async fn change_membership(
    State(state): Shared,
    client: Client,
    request: Request,
) -> Result<NewMembership, ClusterError> {
    let body = json::read(request, BODY_LIMIT).await?;
    let ids: BTreeSet<MemberId> = json::parse(&body, "the voters' ids: [<id>, ...]")?;
    client.changed("voters", state.member.voters(), &ids);
    let change = state.member.membership().change_membership(ids).await?;
    Ok(NewMembership { change })
}

#[derive(Serialize, JsonSchema)]
#[schemars(rename = "ChangedMembership")]
pub(crate) struct NewMembership {
    #[serde(rename = "Ok")]
    change: MembershipChange,
}

impl IntoResponse for NewMembership {
    fn into_response(self) -> Response {
        json::exact(StatusCode::OK, &self)
    }
}

impl Reply for NewMembership {
    fn describe(operation: &mut Operation<'_>) {
        operation.answers::<Self>(200);
    }
}

/// A failed membership call: `{"Err":{"code","message","at"?}}`.
pub(crate) struct ClusterError(ApiError);

impl<E: Into<ApiError>> From<E> for ClusterError {
    fn from(error: E) -> Self {
        Self(error.into())
    }
}

impl IntoResponse for ClusterError {
    fn into_response(self) -> Response {
        #[derive(Serialize)]
        struct Answer<'a> {
            #[serde(rename = "Err")]
            err: &'a ApiError,
        }
        self.0.respond_with(&Answer { err: &self.0 })
    }
}
