//! The account's access keys, and the signatures of the three services, written from the signers in their SDKs and
//! without the plugins' code. The age of a signature is not checked.

use super::store::Refusal;
use crate::{
    front::Call,
    signature::{authorization, canonical, hmac, sha256, signed_headers},
    text::{escape, pairs},
};

/// An access key of the account.
#[derive(Clone, Copy, Debug)]
pub struct AccessKey {
    /// Its public half.
    pub id: &'static str,
    /// Its secret half.
    pub secret: &'static str,
    /// The session token, without which a temporary key is refused.
    pub token: Option<&'static str>,
}

impl AccessKey {
    /// The key of a user.
    pub const PERMANENT: Self =
        Self { id: "AKLTpermanent0001", secret: "c2VjcmV0+b2YvYS91c2Vy==", token: None };
    /// The key of a session. Its token has characters that signatures must encode.
    pub const TEMPORARY: Self = Self {
        id: "AKTPtemporary0002",
        secret: "dGVtcG9yYXJ5/c2VjcmV0",
        token: Some("STS2token+of/a~session=="),
    };

    /// The key that a request names, if the request has its token in the form that `encode` gives.
    fn of(id: &str, token: &str, encode: fn(&str) -> String) -> Option<Self> {
        let fits = |key: &Self| key.id == id && key.token.map(encode).unwrap_or_default() == token;
        [Self::PERMANENT, Self::TEMPORARY].into_iter().find(fits)
    }
}

/// A variant of AWS Signature Version 4.
pub(super) struct Version4 {
    pub(super) algorithm: &'static str,
    /// What precedes the secret.
    pub(super) prefix: &'static str,
    /// What follows the day in the scope.
    pub(super) scope: &'static str,
    pub(super) date_header: &'static str,
    pub(super) token_header: &'static str,
    pub(super) encode_token: fn(&str) -> String,
}

impl Version4 {
    pub(super) fn check(&self, call: &Call) -> Result<(), Refusal> {
        verdict(self.matches(call))
    }

    fn matches(&self, call: &Call) -> Option<bool> {
        let fields = authorization(call, self.algorithm, ", ")?;
        let (id, scope) = fields.get("Credential")?.split_once('/')?;
        let key = AccessKey::of(id, call.header(self.token_header), self.encode_token)?;
        let time = call.header(self.date_header);
        let is_in_scope = scope == format!("{}/{}", time.get(..8)?, self.scope);
        let signed = signed_headers(fields.get("SignedHeaders")?, &["host"])?;
        let request = canonical(call, &call.path, &query(call), &signed, str::to_owned);
        let to_sign = [self.algorithm, time, scope, &sha256(request)].join("\n");
        let first = format!("{}{}", self.prefix, key.secret).into_bytes();
        let derived = scope.split('/').fold(first, |key, step| hmac(&key, step));
        Some(is_in_scope && *fields.get("Signature")? == hex::encode(hmac(&derived, &to_sign)))
    }
}

/// Checks `bce-auth-v1/{id}/{time}/{validity}/{signed headers}/{signature}`.
pub(super) fn check_bce(call: &Call) -> Result<(), Refusal> {
    verdict(matches_bce(call))
}

fn matches_bce(call: &Call) -> Option<bool> {
    let fields: Vec<&str> = call.header("authorization").split('/').collect();
    let ["bce-auth-v1", id, _, _, listed, signature] = fields[..] else {
        return None;
    };
    let key = AccessKey::of(id, call.header("x-bce-security-token"), str::to_owned)?;
    let is_signed = |name: &&str| match listed {
        "" => {
            name.starts_with("x-bce-") || ["host", "content-length", "content-type"].contains(name)
        }
        listed => listed.split(';').any(|it| it == *name),
    };
    let names = call.headers.keys().map(|name| name.as_str());
    let header = |name| format!("{name}:{}", escape(call.header(name).trim()));
    let mut headers: Vec<String> = names.filter(is_signed).map(header).collect();
    headers.sort();
    let (method, headers) = (call.method.as_str(), headers.join("\n"));
    let request = [method, &call.path, &query(call), &headers].join("\n");
    let derived = hex::encode(hmac(key.secret.as_bytes(), &fields[..4].join("/")));
    Some(signature == hex::encode(hmac(derived.as_bytes(), &request)))
}

fn verdict(matches: Option<bool>) -> Result<(), Refusal> {
    match matches {
        Some(true) => Ok(()),
        _ => Err(Refusal::Signature),
    }
}

fn query(call: &Call) -> String {
    let mut pairs = pairs(&call.query);
    pairs.sort();
    let pair = |(name, value): &(String, String)| format!("{}={}", escape(name), escape(value));
    Vec::from_iter(pairs.iter().map(pair)).join("&")
}

/// Base64 with padding (RFC 4648, 4).
pub(super) fn base64(text: &str) -> String {
    const DIGITS: &[u8] = b"ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789+/";
    let mut encoded = String::new();
    for group in text.as_bytes().chunks(3) {
        let byte = |at: usize| usize::from(group.get(at).copied().unwrap_or(0));
        let bits = (byte(0) << 16) | (byte(1) << 8) | byte(2);
        encoded.extend((0..4).map(|at| match at <= group.len() {
            true => char::from(DIGITS[(bits >> (18 - 6 * at)) & 63]),
            false => '=',
        }));
    }
    encoded
}
