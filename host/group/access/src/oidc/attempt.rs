//! The client's side of the authorization code flow, shared by the console and the command line.

use std::collections::BTreeMap;

use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use portolan_types::{Message, message};
use serde::{Deserialize, Serialize};
use sha2::{Digest as _, Sha256};
use url::Url;

use super::{AuthorizationCode, SignIn};

/// The state that a client keeps while its user is at the identity provider. The `state`, the nonce and the PKCE
/// challenge all derive from one secret.
#[derive(Clone, Serialize, Deserialize)]
pub struct SignInAttempt {
    verifier: String,
    /// Where the identity provider sends the browser back to.
    pub redirect_uri: String,
}

/// The PKCE challenge for a verifier, by the method `S256` of RFC 7636.
pub(super) fn challenge(verifier: &str) -> String {
    URL_SAFE_NO_PAD.encode(Sha256::digest(verifier))
}

impl SignInAttempt {
    /// Starts a sign-in attempt with a new random secret.
    pub fn new(redirect_uri: String) -> Self {
        Self { verifier: URL_SAFE_NO_PAD.encode(rand::random::<[u8; 32]>()), redirect_uri }
    }

    /// Adds this attempt's redirect URI, challenge, state and nonce to the authorization URL that a member has
    /// returned.
    pub fn url(&self, mut authorization_url: Url) -> Url {
        let challenge = challenge(&self.verifier);
        authorization_url
            .query_pairs_mut()
            .append_pair("redirect_uri", &self.redirect_uri)
            .append_pair("code_challenge_method", "S256")
            .extend_pairs(["code_challenge", "state", "nonce"].map(|name| (name, &challenge)));
        authorization_url
    }

    /// Reads the query of the identity provider's redirect, and returns the authorization code for the sign-in or the
    /// provider's refusal. Returns `None` if the query belongs to another sign-in attempt.
    pub fn finish(&self, query: &BTreeMap<String, String>) -> Option<Result<SignIn, Message>> {
        query.get("state").filter(|it| **it == challenge(&self.verifier))?;
        let Some(code) = query.get("code").cloned() else {
            return Some(Err(refusal(query.get("error_description").or(query.get("error"))?)));
        };
        let Self { verifier: code_verifier, redirect_uri } = self.clone();
        Some(Ok(SignIn::AuthorizationCode(AuthorizationCode { code, code_verifier, redirect_uri })))
    }
}

pub(super) fn refusal(reason: &str) -> Message {
    message!(
        "sign-in-refused-by-provider",
        "the identity provider has refused the sign-in: {reason}",
        reason = Message::verbatim(reason)
    )
}
