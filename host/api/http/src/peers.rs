//! `GET /raft/peer`: upgrades another member's connection from HTTP to the members' protocol.
//!
//! `/raft/peer` has no authentication, and the members' protocol gives full access to the store. So the route works
//! only on a member that requires no credentials, where every client is an administrator anyway. Otherwise, members
//! must present a TLS certificate before the protocol begins ([`crate::serve()`]).

use std::sync::Arc;

use axum::extract::{Request, State};
use axum::response::{IntoResponse, Response};
use futures_util::future::BoxFuture;
use http::{StatusCode, header};
use hyper::upgrade::Upgraded;
use hyper_util::rt::TokioIo;
use portolan_consensus::{Member, PEER_PROTOCOL, TLS_REQUIRED};
use portolan_listener::Slot;
use portolan_types::message;
use tokio::io::{AsyncBufReadExt as _, BufReader};

use crate::connection::Connection;
use crate::openapi::Operation;
use crate::{ApiError, Shared};

/// Answers 101 and hands the connection to the member, which serves it until either side ends it.
pub(crate) async fn upgrade(State(state): Shared, mut request: Request) -> Response {
    // An HTTP request over TLS comes from a client without a member's certificate, which must not reach the members'
    // protocol.
    let reached = request.extensions().get::<Connection>();
    if reached.is_some_and(|reached| reached.is_tls) {
        return ApiError::new(
            StatusCode::FORBIDDEN,
            "members_only",
            "over TLS, members present a certificate of the group instead of this request",
        )
        .into_response();
    }
    if !state.access.lets_all_in() {
        // This error makes a calling member retry over TLS, if it has a certificate.
        return ApiError::new(
            StatusCode::BAD_REQUEST,
            TLS_REQUIRED,
            "this member requires credentials, so others call it over TLS; a new member needs an invitation, \
             which `portolan member invite` prints",
        )
        .into_response();
    }
    let asked = request.headers().get(header::UPGRADE);
    if asked.is_none_or(|protocol| protocol.as_bytes() != PEER_PROTOCOL.as_bytes()) {
        let text = message!(
            "api-endpoint-only-members",
            "this endpoint is only for members: expected the header Upgrade: {PEER_PROTOCOL}"
        );
        let error = ApiError::new(StatusCode::UPGRADE_REQUIRED, "upgrade_required", text);
        return switching_to_peer(error);
    }
    let upgrade = hyper::upgrade::on(&mut request);
    let slot = request.extensions_mut().remove::<Arc<Slot>>();
    tokio::spawn(async move {
        match upgrade.await {
            Ok(connection) => serve(&state.member, connection, slot).await,
            Err(error) => tracing::debug!(%error, "a peer's connection ended before its upgrade"),
        }
    });
    switching_to_peer(StatusCode::SWITCHING_PROTOCOLS)
}

/// Serves a connection from another member after its HTTP upgrade. Until that member sends its first bytes, the
/// connection counts as idle and may be closed to make room.
fn serve(member: &Member, connection: Upgraded, slot: Option<Arc<Slot>>) -> BoxFuture<'_, ()> {
    // Boxing the future makes it compile in this crate, which is optimized for speed.
    Box::pin(async move {
        let Some(slot) = slot else { return };
        let mut connection = BufReader::new(TokioIo::new(connection));
        tokio::select! {
            _ = connection.fill_buf() => {}
            () = slot.evicted() => return,
        }
        if let Some(_busy) = slot.for_member() {
            member.serve_peer(connection).await;
        }
    })
}

fn switching_to_peer(response: impl IntoResponse) -> Response {
    let headers = [(header::CONNECTION, "upgrade"), (header::UPGRADE, PEER_PROTOCOL)];
    (headers, response).into_response()
}

pub(crate) fn describe(operation: &mut Operation<'_>) {
    operation.response(101);
    operation.fails(&[426]);
}
