//! Lists, across all crates, the kinds of stored object that hold secrets encrypted with the cluster key.

use portolan_keyring::SealedDocuments;

/// All kinds of stored object that hold secrets encrypted with the cluster key. Every crate that stores such secrets
/// must be listed here, or a key rotation makes its secrets unreadable.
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
