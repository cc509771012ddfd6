//! The section `[access]` of the configuration.

use std::path::PathBuf;

use portolan_types::ToMessage;
use portolan_types::text::SecretText;
use serde::{Deserialize, Serialize};

use crate::oidc::OidcOptions;
use crate::token::TokenHash;

/// The shortest token that a file may hold. Bytes.
const SHORTEST: usize = 32;

/// Who is let in, and how much is remembered of what they do.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct AccessOptions {
    /// Requires credentials even where anybody would be let in: on loopback, or with `insecure`.
    pub required: bool,
    /// Lets clients without credentials read the status page and the badge, and why the member is not ready.
    pub public_status: bool,
    /// A file with a token of an administrator, for this member alone.
    pub admin_token_file: Option<PathBuf>,
    /// Whether this member follows the settings that administrators make for the group. If left out, it does unless a
    /// release before 0.3.0 has founded the group.
    pub group_settings: Option<bool>,
    /// How many changes the audit keeps, and as many each of refused requests, downloads and exports.
    pub audit_keep: usize,
    /// What one client may have running.
    pub limits: LimitOptions,
    /// Who may sign in through OpenID Connect.
    pub oidc: OidcOptions,
}

impl Default for AccessOptions {
    fn default() -> Self {
        Self {
            required: false,
            public_status: false,
            admin_token_file: None,
            group_settings: None,
            audit_keep: 10_000,
            limits: LimitOptions::default(),
            oidc: OidcOptions::default(),
        }
    }
}

/// Limits for each token and for each address.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct LimitOptions {
    /// Requests at the same time.
    pub requests: usize,
    /// Streams of events at the same time.
    pub streams: usize,
    /// The bodies of its requests together, in bytes. A larger one is accepted alone.
    pub body_bytes: usize,
    /// Connections whose TLS handshake has not ended yet. Nobody has shown a token on them, so they only count for
    /// their address.
    pub handshakes: usize,
}

impl Default for LimitOptions {
    fn default() -> Self {
        Self { requests: 4_096, streams: 256, body_bytes: 32 << 20, handshakes: 256 }
    }
}

/// A wrong option of `[access]`.
#[derive(Debug, thiserror::Error, ToMessage)]
pub enum OptionError {
    /// The file cannot be read.
    #[error("cannot read access.admin_token_file {}: {source}", path.display())]
    Read {
        /// The file.
        path: PathBuf,
        source: std::io::Error,
    },
    /// What it holds can be guessed.
    #[error(
        "the token in access.admin_token_file {} is shorter than {} characters, or has spaces in it: write \
         a new one, with `openssl rand -hex 32` for example",
        path.display(), SHORTEST
    )]
    Weak {
        /// The file.
        path: PathBuf,
    },
    /// A limit that would let nobody in.
    #[error("access.limits.{option} is 0, so no request could be answered; it must be 1 or more")]
    Zero { option: &'static str },
    /// A wrong option of `[access.oidc]`.
    #[error("access.oidc.{option}: {reason}")]
    Oidc { option: &'static str, reason: String },
}

impl OptionError {
    pub(crate) fn oidc(option: &'static str, reason: impl ToString) -> Self {
        Self::Oidc { option, reason: reason.to_string() }
    }
}

impl AccessOptions {
    pub(crate) fn check(&self) -> Result<(), OptionError> {
        let limits = [
            ("requests", self.limits.requests),
            ("streams", self.limits.streams),
            ("body_bytes", self.limits.body_bytes),
            ("handshakes", self.limits.handshakes),
        ];
        match limits.into_iter().find(|(_, limit)| *limit == 0) {
            Some((option, _)) => Err(OptionError::Zero { option }),
            None => Ok(()),
        }
    }

    /// The hash of the token in the file. White space around it is not part of it.
    pub(crate) fn read_token(&self) -> Result<Option<TokenHash>, OptionError> {
        let Some(path) = &self.admin_token_file else {
            return Ok(None);
        };
        let text = SecretText::read(path)
            .map_err(|source| OptionError::Read { path: path.clone(), source })?;
        let token = text.expose().trim();
        if token.len() < SHORTEST || token.contains(char::is_whitespace) {
            return Err(OptionError::Weak { path: path.clone() });
        }
        Ok(Some(TokenHash::of(token)))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_token_comes_from_its_file_if_nobody_can_guess_it() {
        let home = tempfile::tempdir().unwrap();
        let path = home.path().join("token");
        let options =
            AccessOptions { admin_token_file: Some(path.clone()), ..AccessOptions::default() };
        let missing = options.read_token().unwrap_err().to_string();
        assert!(missing.contains("cannot read access.admin_token_file"), "{missing}");
        let secret = "0123456789abcdef0123456789abcdef";
        std::fs::write(&path, format!("{secret}\n")).unwrap();
        let read = options.read_token().unwrap();
        assert_eq!(read, Some(TokenHash::of(secret)));
        for weak in ["", "hunter2", "0123456789abcdef 0123456789abcdef"] {
            std::fs::write(&path, weak).unwrap();
            let error = options.read_token().unwrap_err().to_string();
            assert!(error.contains("openssl rand"), "{error}");
            assert!(weak.is_empty() || !error.contains(weak), "{error}");
        }
        assert_eq!(AccessOptions::default().read_token().unwrap(), None);
    }
}
