//! The search across all domains.

use http::Method;
pub use portolan_troubles::search::{Hit, HitGroup, HitKind, SearchResults};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::Call;
use crate::resource::with_query;

/// The path of the search.
pub const PATH: &str = "/api/v1/search";
/// The maximum length of a search text in characters, which is that of the longest domain name.
pub const LONGEST_TEXT: usize = 253;
/// The maximum number of results that a search may return for each kind of object.
pub const MOST_HITS: usize = 100;

/// The query of a search.
#[derive(Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct SearchQuery {
    /// The text to find in names, addresses and record values, ignoring case.
    #[schemars(length(min = 1, max = LONGEST_TEXT))]
    pub find: String,
    /// The maximum number of hits of each kind; 10 by default.
    #[schemars(range(min = 1, max = MOST_HITS))]
    pub limit: Option<usize>,
}

/// Searches all that the client may read.
pub fn search(query: &SearchQuery) -> Call<SearchResults> {
    Call::new(Method::GET, with_query(PATH, query))
}
