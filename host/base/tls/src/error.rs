//! What can go wrong with certificates.

use std::path::PathBuf;

/// Why a certificate or a TLS configuration cannot be made or used.
#[derive(Debug, Clone, thiserror::Error)]
pub enum TlsError {
    /// The certificate or the key is damaged.
    #[error("cannot read the {what}: {reason}")]
    Unreadable {
        /// What could not be read: `certificate` or `private key`.
        what: &'static str,
        reason: String,
    },
    /// A certificate could not be issued.
    #[error("cannot issue a certificate: {0}")]
    Issue(#[from] rcgen::Error),
    /// rustls refuses the configuration.
    #[error("cannot set up TLS: {0}")]
    Setup(String),
    /// The member certificate that the operator has configured would be refused by other members that trust the same
    /// authorities.
    #[error(
        "other members would refuse tls.member_certificate ({reason}). An authority in tls.member_ca must \
         issue it for servers and clients, with the DNS names {member} and {group}"
    )]
    Unfit {
        /// The member's DNS name, which the certificate must have.
        member: String,
        /// The group's DNS name, which the certificate must have.
        group: String,
        reason: String,
    },
    /// One of the operator's files cannot be used.
    #[error("{option} = \"{}\": {reason}", path.display())]
    File {
        /// The option that names the file.
        option: &'static str,
        /// The path of the file.
        path: PathBuf,
        reason: String,
    },
}

impl TlsError {
    pub(crate) fn certificate(reason: impl ToString) -> Self {
        Self::Unreadable { what: "certificate", reason: reason.to_string() }
    }

    pub(crate) fn setup(reason: impl ToString) -> Self {
        Self::Setup(reason.to_string())
    }
}
