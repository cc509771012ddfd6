//! `GET /api/v1/search`: one search across all that the client may read.

use axum::extract::State;
use portolan_api_types::search::{LONGEST_TEXT, MOST_HITS, SearchQuery, SearchResults};
use portolan_troubles::search::Searcher;
use portolan_types::message;

use crate::identity::Client;
use crate::json::Json;
use crate::params::Params;
use crate::{ApiError, Shared};

const USUAL_HITS: usize = 10;

/// `GET /api/v1/search`
pub(crate) async fn run(
    State(state): Shared,
    client: Client,
    Params(query): Params<SearchQuery>,
) -> Result<Json<SearchResults>, ApiError> {
    let (text, limit) = (query.find.trim(), query.limit.unwrap_or(USUAL_HITS));
    let length = text.chars().count();
    if !(1..=LONGEST_TEXT).contains(&length) {
        let text = message!(
            "api-search-characters-not",
            "a search has from 1 to {LONGEST_TEXT} characters, not {length}"
        );
        return Err(ApiError::invalid(text).at("find"));
    }
    if !(1..=MOST_HITS).contains(&limit) {
        let text = message!(
            "api-search-shows-hits-kind-not",
            "a search shows from 1 to {MOST_HITS} hits of a kind, not {limit}"
        );
        return Err(ApiError::invalid(text).at("limit"));
    }
    let searcher = Searcher {
        member: &state.member,
        access: &state.access,
        steering: &state.steering,
        shards: &state.shards,
        plugins: &state.plugins,
        webhooks: &state.webhooks,
        identity: &client.identity,
        text,
        limit,
    };
    Ok(Json(searcher.run().await))
}
