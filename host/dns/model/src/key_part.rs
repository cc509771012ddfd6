//! Escapes names for use as segments of the store's keys.

use std::borrow::Cow;

/// Escapes a name for use between the slashes of a store key. Names of classless reverse zones (RFC 2317) and line
/// codes may contain a slash.
pub fn to_key_part(part: &str) -> Cow<'_, str> {
    match part.contains(['%', '/']) {
        true => part.replace('%', "%25").replace('/', "%2F").into(),
        false => part.into(),
    }
}

/// Decodes what [`to_key_part`] has encoded.
pub fn from_key_part(part: &str) -> Cow<'_, str> {
    match part.contains('%') {
        true => part.replace("%2F", "/").replace("%25", "%").into(),
        false => part.into(),
    }
}
