//! Makes a rotation of the cluster key re-encrypt the private keys of the group's certificate authorities. The `Sealed`
//! implementation is here because the crate that defines them cannot depend on this one.

use portolan_consensus::{Authorities, Space};
use portolan_types::message;

use crate::sealed::{Sealed, SealedDocuments, Secrets};

/// The kinds of documents in `portolan-consensus` that contain sealed secrets.
pub const SEALED: [SealedDocuments; 1] = [SealedDocuments::of::<Authorities>()];

impl Sealed for Authorities {
    const SPACE: Space = Space::System;
    const PREFIX: &'static str = Authorities::KEY;

    fn visit(&mut self, _: &str, secrets: &mut Secrets<'_>) {
        for (context, sealed) in self.sealed_keys() {
            let name = || {
                message!(
                    "key-certificate-authority-portolan-tls-rotate",
                    "the key of the certificate authority, which `portolan tls rotate` replaces"
                )
            };
            secrets.visit(name, &context, sealed);
        }
    }
}
