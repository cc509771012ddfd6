//! What the signatures ACS3, TC3 and SDK-HMAC-SHA256 have in common, written from the vendors'
//! documentation and without the plugins' code.

use std::collections::BTreeMap;

use hmac::{Hmac, KeyInit, Mac};
use sha2::{Digest, Sha256};

use crate::front::Call;

/// The fields of a request's `authorization: SCHEME name=value,name=value`; none where the scheme is
/// another.
pub(crate) fn authorization<'a>(
    call: &'a Call,
    scheme: &str,
    separator: &str,
) -> Option<BTreeMap<&'a str, &'a str>> {
    let fields = call.header("authorization").strip_prefix(scheme)?;
    let fields = fields.strip_prefix(' ')?.split(separator);
    Some(fields.filter_map(|field| field.split_once('=')).collect())
}

/// The names of the headers that are signed, if they are in order and these are among them.
pub(crate) fn signed_headers<'a>(list: &'a str, must: &[&str]) -> Option<Vec<&'a str>> {
    let names: Vec<&str> = list.split(';').collect();
    let complete = must.iter().all(|name| names.contains(name));
    (complete && names.is_sorted()).then_some(names)
}

/// The canonical form of a request, the hash of which is signed. `path`, `query` and what `value` makes of
/// a header's value are canonical already.
pub(crate) fn canonical(
    call: &Call,
    path: &str,
    query: &str,
    signed: &[&str],
    value: impl Fn(&str) -> String,
) -> String {
    let mut lines = vec![call.method.to_string(), path.to_owned(), query.to_owned()];
    let header = |name: &&str| format!("{name}:{}", value(call.header(name).trim()));
    lines.extend(signed.iter().map(header));
    lines.extend([String::new(), signed.join(";"), sha256(&call.body)]);
    lines.join("\n")
}

/// A hash in hexadecimal digits.
pub(crate) fn sha256(data: impl AsRef<[u8]>) -> String {
    hex::encode(Sha256::digest(data))
}

/// An HMAC-SHA256.
pub(crate) fn hmac(key: &[u8], message: &str) -> Vec<u8> {
    let mut mac = Hmac::<Sha256>::new_from_slice(key).expect("any key length");
    mac.update(message.as_bytes());
    mac.finalize().into_bytes().to_vec()
}
