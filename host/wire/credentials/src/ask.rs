//! What a manifest says about a credential.

use std::collections::BTreeSet;
use std::fmt;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::token::TokenAsk;

/// A credential that a plugin uses by name.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct CredentialAsk {
    /// Letters, digits, `-` and `_`.
    pub name: String,
    /// What the credential is and where the operator finds it.
    #[serde(default)]
    pub description: String,
    /// Whether a binding must have it. It means nothing for a token.
    #[serde(default = "yes")]
    pub required: bool,
    /// What the plugin may do with it; `header` and `hmac` unless the manifest names others.
    #[serde(default = "usual", skip_serializing_if = "is_usual")]
    pub uses: BTreeSet<Use>,
    /// Where the service hands it out; none if the operator gives it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub token: Option<TokenAsk>,
}

/// Something that a plugin can have the host do with a credential.
#[derive(
    Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, JsonSchema,
)]
#[serde(rename_all = "lowercase")]
pub enum Use {
    /// Send it in a header.
    Header,
    /// Send it in the path of a URL.
    Path,
    /// Send it in the query of a URL.
    Query,
    /// Send it in a body.
    Body,
    /// Compute an HMAC with it, which includes TSIG.
    Hmac,
    /// Compute a plain hash of it.
    Digest,
    /// Sign with it as a private key.
    Sign,
}

fn yes() -> bool {
    true
}

fn usual() -> BTreeSet<Use> {
    [Use::Header, Use::Hmac].into()
}

fn is_usual(uses: &BTreeSet<Use>) -> bool {
    *uses == usual()
}

impl CredentialAsk {
    /// A required credential with the usual uses.
    pub fn named(name: &str) -> Self {
        Self {
            name: name.to_owned(),
            description: String::new(),
            required: true,
            uses: usual(),
            token: None,
        }
    }

    /// Checks what its form does not.
    ///
    /// # Errors
    /// A sentence for the author.
    pub fn check(&self) -> Result<(), String> {
        let name = &self.name;
        let fits = |c: char| c.is_ascii_alphanumeric() || "-_".contains(c);
        if name.is_empty() || name.len() > 63 || !name.chars().all(fits) {
            return Err(format!(
                "credential name {name:?} is wrong; use letters, digits, `-` and `_`"
            ));
        }
        if self.uses.is_empty() {
            return Err(format!("credential `{name}` has no `uses`"));
        }
        let checked = self.token.as_ref().map_or(Ok(()), TokenAsk::check);
        checked.map_err(|reason| format!("token `{name}`: {reason}"))
    }
}

impl fmt::Display for CredentialAsk {
    /// `secret (header, hmac)`, or `session (header; a token from the cookie "sid")`.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let uses: Vec<String> = self.uses.iter().map(Use::to_string).collect();
        write!(f, "{} ({}", self.name, uses.join(", "))?;
        match &self.token {
            Some(token) => write!(f, "; a token from {})", token.from),
            None => write!(f, ")"),
        }
    }
}

impl fmt::Display for Use {
    /// As in a manifest.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&format!("{self:?}").to_lowercase())
    }
}
