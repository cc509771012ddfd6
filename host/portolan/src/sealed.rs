//! All documents with secrets that the cluster key seals, whatever crate they belong to.

use portolan_keyring::SealedDocuments;

/// All kinds of document with sealed secrets. Every crate that seals secrets must be listed here, or a key rotation
/// makes its secrets unreadable.
pub(crate) fn sealed_documents() -> Vec<SealedDocuments> {
    let by_crate: [&[SealedDocuments]; 8] = [
        &portolan_keyring::SEALED,
        &portolan_shards::SEALED,
        &portolan_steering::SEALED,
        &portolan_troubles::SEALED,
        &portolan_steering::line_data::SEALED,
        &portolan_cocoa::SEALED,
        &portolan_dnssec::SEALED,
        &portolan_sites::SEALED,
    ];
    by_crate.concat()
}
