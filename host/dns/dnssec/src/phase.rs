//! The phases of signing a zone.
//!
//! Resolvers cache the parent's DS, the zone's keys and its signatures separately, so a resolver may combine versions
//! that are each up to one TTL old. A phase begins only when every such combination validates (RFC 7583 §3.3.1).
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

/// The DNSSEC phase of a zone.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub enum SigningPhase {
    /// Signing has begun, but resolvers may still have unsigned answers in their caches.
    Signing,
    /// The zone is ready, and waits for its DS record to be added to the parent zone.
    AwaitingDs,
    /// The parent zone has the DS record, so resolvers validate the zone.
    Secure,
    /// A new key is published, and resolvers may not know it yet.
    IntroducingKey,
    /// The zone waits for the parent zone to replace the old key's DS record with the new key's.
    AwaitingNewDs,
    /// The parent zone has the new key's DS record, and resolvers may still need the old key.
    RetiringKey,
    /// Signing is being disabled, and the parent zone has to remove the DS record first.
    AwaitingDsRemoval,
    /// The parent zone has removed the DS record, and resolvers may still have it cached.
    Unsigning,
}

impl SigningPhase {
    /// Whether the phase lasts until older records have expired from the caches of resolvers.
    pub(crate) fn waits_for_caches(self) -> bool {
        matches!(self, Self::Signing | Self::IntroducingKey | Self::RetiringKey | Self::Unsigning)
    }

    /// Whether this DNSSEC phase can end only when the parent zone has the expected DS records.
    pub(crate) fn waits_for_parent(self) -> bool {
        !matches!(self, Self::Signing | Self::Secure | Self::IntroducingKey)
    }

    /// Whether signing is being disabled.
    pub(crate) fn is_ending(self) -> bool {
        matches!(self, Self::AwaitingDsRemoval | Self::Unsigning)
    }
}
