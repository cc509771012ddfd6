//! Where the signing of a zone stands.
//!
//! Resolvers cache the parent's DS, the zone's keys and its signatures apart, so each of them may be as old as its TTL
//! when it meets the others. No phase begins before every such mixture validates (RFC 7583 §3.3.1).
//!
//! | phase | CDS | it ends when |
//! |---|---|---|
//! | `signing` | none | unsigned answers have expired |
//! | `awaiting-ds` | the key | the parent has its DS |
//! | `secure` | the key | an operator says so |
//! | `introducing-key` | the old key, which still signs the data | sets of keys without the new one have expired |
//! | `awaiting-new-ds` | the new key, which now signs the data | the parent has its DS, and not the old one's |
//! | `retiring-key` | the new key | the old DS and the old signatures have expired |
//! | `awaiting-ds-removal` | "delete" (RFC 8078 §4) | the parent has no DS of any of the keys |
//! | `unsigning` | "delete" | the DS has expired |

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// Where the signing of a zone stands.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub enum SigningPhase {
    /// Answers are signed, and resolvers may still have unsigned ones.
    Signing,
    /// The parent can get the DS.
    AwaitingDs,
    /// The parent has the DS.
    Secure,
    /// A new key is published, and resolvers may not know it yet.
    IntroducingKey,
    /// The parent can get the new key's DS in place of the old one.
    AwaitingNewDs,
    /// The parent has it, and resolvers may still need the old key.
    RetiringKey,
    /// Signing is to end, and the parent has to remove the DS first.
    AwaitingDsRemoval,
    /// The parent has removed it, and resolvers may still have it.
    Unsigning,
}

impl SigningPhase {
    /// Whether it lasts until something has expired from the caches of resolvers.
    pub(crate) fn waits_for_caches(self) -> bool {
        matches!(self, Self::Signing | Self::IntroducingKey | Self::RetiringKey | Self::Unsigning)
    }

    /// Whether it can only end while the parent has the wanted DS.
    pub(crate) fn waits_for_parent(self) -> bool {
        !matches!(self, Self::Signing | Self::Secure | Self::IntroducingKey)
    }

    /// Whether signing is to end.
    pub(crate) fn is_ending(self) -> bool {
        matches!(self, Self::AwaitingDsRemoval | Self::Unsigning)
    }
}
