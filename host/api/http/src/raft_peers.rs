//! `/api/v1/raft/peers`: the members of the group, in the form that kvrocks-controller uses.

use std::collections::BTreeMap;

use axum::extract::State;
use portolan_consensus::{Error as StoreError, MemberId};
use portolan_types::ToMessage as _;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::identity::Client;
use crate::json::Json;
use crate::members::{audit_address, no_such_member};
use crate::shards::{Data, data};
use crate::{ApiError, Shared, check_address};

#[derive(Serialize, JsonSchema)]
pub(crate) struct Peers {
    /// The leader's id, or null while no leader is known.
    leader: Option<MemberId>,
    /// Each member's address.
    peers: BTreeMap<MemberId, String>,
}

#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct PeerChange {
    id: MemberId,
    operation: Operation,
    /// The member's address; only for `add`.
    #[serde(default)]
    peer: String,
}

#[derive(Clone, Copy, Deserialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
enum Operation {
    Add,
    Remove,
}

/// `GET /api/v1/raft/peers`
pub(crate) async fn list(State(state): Shared) -> Data<Peers> {
    data(Peers {
        leader: state.member.leadership().borrow().leader,
        peers: state.member.addresses(),
    })
}

/// `POST /api/v1/raft/peers`: adds a daemon that waits in standby mode to the group, or removes a member.
pub(crate) async fn change(
    State(state): Shared,
    client: Client,
    Json(change): Json<PeerChange>,
) -> Result<Data, ApiError> {
    let member = &state.member;
    let address = matches!(change.operation, Operation::Add).then_some(change.peer.as_str());
    audit_address(member, &client, change.id, address);
    match change.operation {
        Operation::Add => {
            check_address(&change.peer)
                .map_err(|error| ApiError::invalid(error.to_message()).at("peer"))?;
            member.membership().add_learner(change.id, change.peer).await?;
            member.membership().promote(change.id).await?;
        }
        Operation::Remove => match member.membership().remove_member(change.id).await {
            Err(StoreError::NotMembers { .. }) => return Err(no_such_member(member, change.id)),
            removed => drop(removed?),
        },
    }
    Ok(data("ok"))
}
