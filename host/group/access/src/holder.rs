//! The stored documents of the tokens and certificates that may log in.

use portolan_consensus::documents::Document;
use portolan_types::message;
use serde::{Deserialize, Serialize};

use crate::error::AccessError;
use crate::token::{PREFIX, TokenHash};

/// The maximum length of the name of a token or a role, in bytes.
pub(crate) const MAX_NAME: usize = 63;

/// Names that no token may have, because the audit uses them for clients without a stored token.
pub(crate) const RESERVED: [&str; 5] = ["anonymous", "contract", "file", "invitation", "nobody"];

/// The stored document of a token or a certificate, with its role. Its name is part of the key in the store.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Holder {
    pub(crate) credential: Credential,
    /// The name of the credential's role.
    pub(crate) role: String,
    /// When the credential was created, in milliseconds since 1970.
    pub(crate) created_ms: u64,
    /// The name of the client that created the credential.
    pub(crate) created_by: String,
    /// When the credential expires, in milliseconds since 1970. `None` if it never expires.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) expires_ms: Option<u64>,
}

impl Document for Holder {}

/// What a client presents to prove its identity: a token or a certificate.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub(crate) enum Credential {
    /// The hash of the client's token.
    Token(TokenHash),
    /// The common name in the client's certificate.
    Certificate(String),
}

impl Holder {
    pub(crate) fn has_expired(&self, now_ms: u64) -> bool {
        self.expires_ms.is_some_and(|at| at <= now_ms)
    }
}

/// When a token was last used. It is separate from the token's document, because it is written unconditionally in the
/// background.
#[derive(Debug, Clone, Copy, Serialize, Deserialize)]
pub(crate) struct LastUse {
    /// The time of the last use, in milliseconds since 1970 and accurate to the hour.
    pub(crate) at_ms: u64,
}

impl Document for LastUse {}

/// Checks the name of a new token or role. The error never quotes what looks like a secret.
pub(crate) fn check_name(name: &str) -> Result<(), AccessError> {
    if name.starts_with(PREFIX) {
        return Err(AccessError::invalid(
            "name",
            "looks like a token itself; give the name of one",
        ));
    }
    let letters =
        |letter: char| letter.is_ascii_alphanumeric() || matches!(letter, '-' | '_' | '.');
    if !(1..=MAX_NAME).contains(&name.len()) || !name.chars().all(letters) {
        return Err(AccessError::invalid(
            "name",
            message!(
                "access-not-name",
                "{name:?} is not a name: 1 to {MAX_NAME} letters, digits, hyphens, dots and underscores"
            ),
        ));
    }
    if RESERVED.contains(&name) {
        let message = message!(
            "access-meaning-own-audit",
            "{name} has a meaning of its own in the audit; take another name"
        );
        return Err(AccessError::invalid("name", message));
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::token::Token;

    #[test]
    fn a_token_given_as_a_name_is_not_repeated() {
        let token = Token::random();
        let error = check_name(token.expose()).unwrap_err().to_string();
        assert!(!error.contains(&token.expose()[8..]), "{error}");
        for wrong in ["", "a b", "é", "file", "anonymous", &"a".repeat(64)] {
            assert!(check_name(wrong).is_err(), "{wrong}");
        }
        check_name("ci-deploy_2.prod").unwrap();
    }

    #[test]
    fn a_token_has_expired_at_exactly_its_expiry_time() {
        let mut holder = Holder {
            credential: Credential::Certificate("ops".into()),
            role: "reader".into(),
            created_ms: 0,
            created_by: "admin".into(),
            expires_ms: Some(10),
        };
        assert!(!holder.has_expired(9) && holder.has_expired(10));
        holder.expires_ms = None;
        assert!(!holder.has_expired(u64::MAX));
    }
}
