//! The section `[access]` of the configuration.

use std::path::PathBuf;

use portolan_types::ToMessage;
use portolan_types::text::SecretText;
use serde::{Deserialize, Serialize};

use crate::oidc::OidcOptions;
use crate::token::TokenHash;

/// The minimum length in bytes of the token in `admin_token_file`.
const SHORTEST: usize = 32;

/// The options of authentication, client limits and the audit.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct AccessOptions {
    /// Requires credentials even where they are not required by default: on loopback, or with `insecure`.
    pub required: bool,
    /// Lets clients without credentials read the status page, the badge, and the reason why the member is not ready.
    pub public_status: bool,
    /// A file with an administrator's token that is valid only at this member.
    pub admin_token_file: Option<PathBuf>,
    /// Whether this member applies the group-wide settings. By default it does, unless the group was founded by a
    /// release before 0.3.0.
    pub group_settings: Option<bool>,
    /// How many entries the audit keeps of each kind: changes, refused requests, downloads and exports.
    pub audit_keep: usize,
    /// The limits on each client's concurrent requests, streams and memory.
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
    /// The maximum number of concurrent requests.
    pub requests: usize,
    /// The maximum number of concurrent event streams.
    pub streams: usize,
    /// The maximum total size in bytes of a client's concurrent request bodies. A larger body is accepted if it is the
    /// only one.
    pub body_bytes: usize,
    /// The maximum number of unfinished TLS handshakes. They are counted only per address, because no token has been
    /// presented yet.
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
    /// `admin_token_file` cannot be read.
    #[error("cannot read access.admin_token_file {}: {source}", path.display())]
    Read {
        /// The path of the token file.
        path: PathBuf,
        source: std::io::Error,
    },
    /// The token in `admin_token_file` is too short, or contains white space.
    #[error(
        "the token in access.admin_token_file {} is shorter than {} characters, or has spaces in it: write \
         a new one, with `openssl rand -hex 32` for example",
        path.display(), SHORTEST
    )]
    Weak {
        /// The path of the token file.
        path: PathBuf,
    },
    /// A limit is 0, which would refuse every request.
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

    /// Reads `admin_token_file`, and returns the hash of its token without surrounding white space.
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
    fn the_admin_token_file_is_read_and_a_weak_token_is_refused() {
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
