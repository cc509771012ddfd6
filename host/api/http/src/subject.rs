//! Finds the key or zone of a request that the guard refuses before a handler has read it, so that the refusal can
//! suggest the exact right. It affects only the wording, never the decision.

use axum::extract::Request;
use percent_encoding::percent_decode_str;
use portolan_access::{Identity, Refusal, Scope, Target, Verb};
use portolan_api_types::SUBJECT_HEADER;

use crate::audited::pairs;

/// The refusal worded for the key, prefix or zone in the request's URL or subject header, if it names one.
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
