//! The stored documents of those who may log in.

use portolan_consensus::documents::Document;
use portolan_types::message;
use serde::{Deserialize, Serialize};

use crate::error::AccessError;
use crate::token::{PREFIX, TokenHash};

/// The longest name of a token or a role. Bytes.
pub(crate) const MAX_NAME: usize = 63;

/// Names that the audit uses for clients without a document.
pub(crate) const RESERVED: [&str; 5] = ["anonymous", "contract", "file", "invitation", "nobody"];

/// Who holds a credential, and what its role is. The key in the store has the name.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Holder {
    pub(crate) credential: Credential,
    /// The name of its role.
    pub(crate) role: String,
    /// Milliseconds since 1970.
    pub(crate) created_ms: u64,
    /// Who created it.
    pub(crate) created_by: String,
    /// Milliseconds since 1970; none if it never expires.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) expires_ms: Option<u64>,
}

impl Document for Holder {}

/// What proves who a client is.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub(crate) enum Credential {
    /// The hash of its token.
    Token(TokenHash),
    /// The common name in its certificate.
    Certificate(String),
}

impl Holder {
    pub(crate) fn has_expired(&self, now_ms: u64) -> bool {
        self.expires_ms.is_some_and(|at| at <= now_ms)
    }
}

/// When a token was last used. It is a document of its own, because it is written without a decision.
#[derive(Debug, Clone, Copy, Serialize, Deserialize)]
pub(crate) struct LastUse {
    /// Milliseconds since 1970, to the hour.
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
    fn the_last_moment_is_over_when_it_comes() {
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
