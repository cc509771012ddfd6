//! Certificates of a group, and the rustls configurations that use them.
//!
//! An [`Authority`] belongs to one group and issues an [`Identity`] to each member. [`MemberTls`] is mutual TLS between
//! members. The API has its own configuration ([`for_clients`]). For both, the operator's certificates ([`TlsFiles`])
//! can replace the group's; [`Credentials`] holds those in effect. A daemon or client outside the group trusts a single
//! certificate by its [`Fingerprint`] ([`pinned`]). Third-party servers are verified with the operating system's
//! authorities ([`public_verifier`]).
//!
//! The crate opens no sockets, and reads no files but the operator's and the system's certificates.

#![forbid(unsafe_code)]

mod authority;
mod certificate_info;
mod clients;
mod credentials;
mod error;
mod files;
mod fingerprint;
mod identity;
mod members;
mod names;
mod pem_text;
mod pinned;
mod public;
#[cfg(test)]
mod testing;
mod time;

use std::sync::Arc;

use rustls::crypto::{CryptoProvider, aws_lc_rs};

pub use authority::{Authority, MEMBER_LIFETIME};
pub use certificate_info::CertificateInfo;
pub use clients::for_clients;
pub use credentials::Credentials;
pub use error::TlsError;
pub use files::{CertificateSet, OperatorPem, PemSet, TlsFiles};
pub use fingerprint::Fingerprint;
pub use identity::{Identity, KeyFault, read_key};
pub use members::{MEMBER_ALPN, MemberTls};
pub use names::{ANY_MEMBER, MemberName, group_name, is_between_members};
pub use pem_text::{read_certificates, write_certificates};
pub use pinned::{pinned, pinned_at_any_time, pinned_with_name};
pub use public::{RootsError, public_https, public_verifier};
pub use time::{cheap_client_builder, client_builder, now};

/// The cryptography provider of all TLS configurations.
pub fn provider() -> Arc<CryptoProvider> {
    Arc::new(aws_lc_rs::default_provider())
}

/// Makes [`provider`] the default of the process, which HTTP clients need. Later calls do nothing.
pub fn install_provider() {
    let _ = Arc::unwrap_or_clone(provider()).install_default();
}
