//! The access tokens that a stand-in has handed out.

use std::sync::Mutex;

use crate::front::Call;
use crate::signature::sha256;
use crate::trouble::lock;

/// Tokens, each with whether it is still valid.
#[derive(Default)]
pub(crate) struct Tokens(Mutex<Vec<(String, bool)>>);

impl Tokens {
    /// A new token that begins with `prefix`.
    pub(crate) fn issue(&self, prefix: &str) -> String {
        let mut tokens = lock(&self.0);
        let token = format!("{prefix}{}", sha256(tokens.len().to_string()));
        tokens.push((token.clone(), true));
        token
    }

    /// Whether a request has a valid one (RFC 6750, 2.1).
    pub(crate) fn admit(&self, call: &Call) -> bool {
        let given = call.header("authorization").strip_prefix("Bearer ");
        given.is_some_and(|given| lock(&self.0).contains(&(given.to_owned(), true)))
    }

    /// Makes all tokens so far invalid.
    pub(crate) fn revoke(&self) {
        lock(&self.0).iter_mut().for_each(|token| token.1 = false);
    }
}
