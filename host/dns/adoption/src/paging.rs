//! Pagination and text search for lists.

use std::ops::Range;

use portolan_dns::TextFilter;
use portolan_steering_store::SteeringError;
use portolan_types::message;

const USUAL_LIMIT: usize = 100;
const MAX_LIMIT: usize = 1_000;
/// The most characters in a search text: the length of the longest domain name.
const MAX_SEARCH: usize = 253;

/// Validates `offset` and `limit`, and returns the range of item indexes on the page.
pub(crate) fn page(
    offset: Option<usize>,
    limit: Option<usize>,
) -> Result<Range<usize>, SteeringError> {
    let (offset, limit) = (offset.unwrap_or(0), limit.unwrap_or(USUAL_LIMIT));
    match limit {
        1..=MAX_LIMIT => Ok(offset..offset.saturating_add(limit)),
        _ => Err(SteeringError::invalid(
            "limit",
            message!("adopt-is-not-between-and", "{limit} is not between 1 and {MAX_LIMIT}"),
        )),
    }
}

/// Builds the filter for the parameter `find`. Without a text, the filter matches everything.
pub(crate) fn text_filter(text: Option<&str>) -> Result<TextFilter, SteeringError> {
    let text = text.unwrap_or_default();
    match text.chars().count() > MAX_SEARCH {
        true => Err(SteeringError::invalid(
            "find",
            message!("adopt-more-than-characters", "has more than {MAX_SEARCH} characters"),
        )),
        false => Ok(TextFilter::new(text)),
    }
}
