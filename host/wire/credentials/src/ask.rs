//! The declaration of a credential in a plugin's manifest.

use std::collections::BTreeSet;
use std::fmt;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::token::TokenAsk;

/// A credential that a plugin uses by name.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct CredentialAsk {
    /// The credential's name: letters, digits, `-` and `_`.
    pub name: String,
    /// What the credential is and where the operator finds it.
    #[serde(default)]
    pub description: String,
    /// Whether the operator must supply the credential when configuring the plugin. Ignored for a token, which the
    /// remote service issues.
    #[serde(default = "yes")]
    pub required: bool,
    /// What the plugin may do with the credential. Defaults to `header` and `hmac`.
    #[serde(default = "usual", skip_serializing_if = "is_usual")]
    pub uses: BTreeSet<Use>,
    /// Set if the credential is a token that the remote service issues, and says where the service's response has it.
    /// Absent if the operator supplies the credential.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub token: Option<TokenAsk>,
}

/// Something that a plugin can have the host do with a credential.
#[derive(
    Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, JsonSchema,
)]
#[serde(rename_all = "lowercase")]
pub enum Use {
    /// Send the credential in a header.
    Header,
    /// Send the credential in the path of a URL.
    Path,
    /// Send the credential in the query of a URL.
    Query,
    /// Send the credential in a request body.
    Body,
    /// Compute an HMAC with the credential as the key. This includes TSIG.
    Hmac,
    /// Compute a plain hash of the credential.
    Digest,
    /// Sign with the credential as a private key.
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
    /// A required credential with the default uses, `header` and `hmac`.
    pub fn named(name: &str) -> Self {
        Self {
            name: name.to_owned(),
            description: String::new(),
            required: true,
            uses: usual(),
            token: None,
        }
    }

    /// Validates a plugin's declaration of a credential: its name, its uses and its token.
    ///
    /// # Errors
    /// If the declaration is invalid. The message is for the plugin's author.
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
    /// Writes the declaration as `secret (header, hmac)`, or `session (header; a token from the cookie "sid")`.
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
    /// Writes this permitted use of a credential in lower case, as in a plugin's manifest.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&format!("{self:?}").to_lowercase())
    }
}
