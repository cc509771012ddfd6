//! Why a credential was not used.

use crate::ask::Use;
use crate::token::Place;

/// Why a credential was not used. No message contains a credential's value. All messages but that of [`Self::Invalid`]
/// are worded to follow the plugin's name.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum CredentialError {
    /// The manifest does not declare the credential.
    #[error("asked for the credential `{0}`, which its manifest does not declare")]
    Undeclared(String),
    /// The plugin asked to use a credential in a way that its manifest does not declare.
    #[error(
        "asked for the credential `{0}` with the use `{1}`, which is not among its `uses` in the manifest"
    )]
    OtherUse(String, Use),
    /// The operator has not given the credential.
    #[error("asked for the credential `{0}`, which the binding does not hold")]
    NotHeld(String),
    /// No response has contained the token yet.
    #[error("asked for the token `{0}`, but no response has had {1} so far")]
    NoToken(String, Place),
    /// The input is malformed.
    #[error("{0}")]
    Invalid(String),
}
