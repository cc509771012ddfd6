//! The signature SDK-HMAC-SHA256, as the vendor's guide to signing API requests describes it.

use crate::front::Call;
use crate::signature::{authorization, canonical, hmac, sha256, signed_headers};
use crate::text::{escape, pairs, unescape};

const SCHEME: &str = "SDK-HMAC-SHA256";

/// Is the request signed with this key? The error says what is wrong.
pub(super) fn check(
    call: &Call,
    authority: &str,
    access_key: &str,
    secret_key: &str,
) -> Result<(), String> {
    if call.header("host") != authority {
        return Err(format!("host {} is not served here", call.header("host")));
    }
    let date = call.header("x-sdk-date");
    let well_formed = date.len() == 16 && date.as_bytes()[8] == b'T' && date.ends_with('Z');
    if !well_formed {
        return Err("header X-Sdk-Date should be like 20060102T150405Z".to_owned());
    }
    let fields = authorization(call, SCHEME, ", ")
        .ok_or("Unauthorized: no SDK-HMAC-SHA256 authorization")?;
    let field = |name: &str| fields.get(name).copied().unwrap_or_default();
    if field("Access") != access_key {
        return Err(format!("ak {} not exist", field("Access")));
    }
    let signed = signed_headers(field("SignedHeaders"), &["host", "x-sdk-date"])
        .ok_or("not all headers that must be signed are, in order")?;

    let mut path: String =
        call.path.split('/').map(|part| escape(&unescape(part))).collect::<Vec<_>>().join("/");
    if !path.ends_with('/') {
        path.push('/');
    }
    let mut query: Vec<(String, String)> = pairs(&call.query)
        .into_iter()
        .map(|(name, value)| (escape(&name), escape(&value)))
        .collect();
    query.sort();
    let query: Vec<String> =
        query.into_iter().map(|(name, value)| format!("{name}={value}")).collect();
    let canonical = canonical(call, &path, &query.join("&"), &signed, str::to_owned);
    let to_sign = format!("{SCHEME}\n{date}\n{}", sha256(&canonical));
    if field("Signature") == hex::encode(hmac(secret_key.as_bytes(), &to_sign)) {
        Ok(())
    } else {
        let shown = canonical.replace('\n', "|");
        Err(format!("Verify authorization failed, canonicalRequest: {shown}"))
    }
}
