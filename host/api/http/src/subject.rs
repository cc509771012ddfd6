//! Finds the key or zone that a refused request wanted to access, when the refusal comes before the handler runs. The
//! error can then name exactly the right that the client lacks. This affects only the error's wording, never the access
//! decision.

use axum::extract::Request;
use percent_encoding::percent_decode_str;
use portolan_access::{Identity, Refusal, Scope, Target, Verb};
use portolan_api_types::SUBJECT_HEADER;

use crate::audited::pairs;

/// The access error worded for the specific key, prefix or zone that the request names in its URL or in
/// `SUBJECT_HEADER`. `None` if it names none.
pub(crate) fn refusal(
    identity: &Identity,
    scope: Scope,
    verb: Verb,
    request: &Request,
) -> Option<Refusal> {
    let name = match request.uri().path().strip_prefix("/api/v1/kv") {
        Some("" | "/watch") => {
            let mut query = pairs(request.uri()).into_iter();
            let (_, prefix) = query.find(|(name, _)| name == "prefix")?;
            return identity.may(scope, verb, Target::Prefix(&prefix)).err();
        }
        Some("/txn") | None => request.headers().get(SUBJECT_HEADER)?.to_str().ok()?,
        Some(key) => key.strip_prefix('/')?,
    };
    let name = percent_decode_str(name).decode_utf8().ok()?;
    identity.may(scope, verb, Target::One(&name)).err()
}
