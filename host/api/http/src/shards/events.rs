//! The events of a cluster, as a list or as a stream.

use axum::extract::State;
use http::HeaderMap;
use portolan_api_types::clusters::{ClusterEvents, Envelope};
use portolan_shards::Event;

use super::envelope::{Shared, data};
use crate::ApiError;
use crate::params::{Names, Params};
use crate::sse::{self, Follow, Journal};

/// `GET /api/v1/namespaces/{namespace}/clusters/{cluster}/events`; with `?watch=true` as server-sent events,
/// starting after the one that `Last-Event-ID` names, or with the oldest that is kept.
pub(crate) async fn events(
    State(state): Shared,
    Names((namespace, cluster)): Names<(String, String)>,
    Params(Follow { watch }): Params<Follow>,
    headers: HeaderMap,
) -> Result<Journal<Envelope<ClusterEvents>, Event>, ApiError> {
    let shards = &state.shards;
    if !watch {
        let events = shards.inventory.events(&namespace, &cluster).await?;
        return Ok(Journal::list(data(ClusterEvents { events }).0));
    }
    let after = sse::last_event(&headers);
    let events = shards.inventory.follow_events(&namespace, &cluster, after).await?;
    Ok(Journal::stream(events, sse::head))
}
