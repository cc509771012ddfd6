//! The events of a cluster, as a list or as a stream, and the history of its replication lag.

use axum::extract::State;
use http::HeaderMap;
use portolan_api_types::clusters::{ClusterEvents, Envelope};
use portolan_shards::{Event, LagHistory};

use super::envelope::{Shared, data};
use crate::ApiError;
use crate::json::Json;
use crate::params::{Names, Params};
use crate::sse::{self, Follow, Journal};

/// `GET /api/v1/namespaces/{namespace}/clusters/{cluster}/events`: lists a cluster's events. With `?watch=true`,
/// streams them as server-sent events, starting after `Last-Event-ID` or with the oldest event kept.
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

/// `GET /api/v1/namespaces/{namespace}/clusters/{cluster}/lag`: the history of a cluster's replication lag.
pub(crate) async fn lag(
    State(state): Shared,
    Names((namespace, cluster)): Names<(String, String)>,
) -> Result<Json<Envelope<LagHistory>>, ApiError> {
    state.shards.inventory.cluster(&namespace, &cluster, false).await?;
    Ok(data(state.monitor.lags(&format!("{namespace}/{cluster}")).await))
}
