//! The trait for types that the store keeps as versioned documents.

use serde::Serialize;
use serde::de::DeserializeOwned;

/// A type that the store keeps as a document, together with the version of its format. A format change takes the next
/// version, and `Deserialize` must still read all earlier ones. A new version may be written only once all members can
/// read it (`Member::has_feature`).
pub trait Document: Serialize + DeserializeOwned {
    /// The format's version.
    const VERSION: u32 = 1;
}
