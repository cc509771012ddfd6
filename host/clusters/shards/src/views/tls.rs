//! A cluster's TLS as the API shows it: without its key.

use portolan_engine::NodeTls;
use portolan_tls::CertificateInfo;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// How Portolan reaches the nodes of a cluster over TLS.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "ClusterTls")]
pub struct TlsView {
    /// The name in the certificates of all nodes; null for the host of each.
    pub server_name: Option<String>,
    /// Whether it has authorities of its own, and not those of the operating system.
    pub has_ca: bool,
    /// Whether Portolan has a client certificate.
    pub has_certificate: bool,
    /// These certificates, and those of the nodes if their state was requested.
    pub certificates: Vec<CertificateView>,
}

/// A certificate on which the connections to a cluster depend.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "ClusterCertificate")]
pub struct CertificateView {
    /// Whose it is.
    pub usage: CertificateUsage,
    /// Its subject, or the address of its node.
    pub name: String,
    /// The beginning of its validity, in seconds since 1970.
    pub not_before: u64,
    /// The end of its validity, in seconds since 1970.
    pub not_after: u64,
}

/// Whose a certificate is.
#[derive(
    Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, JsonSchema,
)]
#[serde(rename_all = "lowercase")]
pub enum CertificateUsage {
    /// An authority's that issues those of the nodes.
    Authority,
    /// Portolan's.
    Client,
    /// A node's.
    Node,
}

impl CertificateView {
    pub(crate) fn of(usage: CertificateUsage, info: &CertificateInfo) -> Self {
        Self {
            usage,
            name: info.common_name.as_ref().or(info.names.first()).cloned().unwrap_or_default(),
            not_before: info.begins_ms / 1_000,
            not_after: info.expires_ms / 1_000,
        }
    }
}

impl TlsView {
    pub(crate) fn of(tls: &NodeTls) -> Self {
        let authorities =
            tls.authorities().iter().map(|it| CertificateView::of(CertificateUsage::Authority, it));
        let chain = tls.chain().iter().map(|it| CertificateView::of(CertificateUsage::Client, it));
        Self {
            server_name: tls.server_name(),
            has_ca: !tls.authorities().is_empty(),
            has_certificate: !tls.chain().is_empty(),
            certificates: authorities.chain(chain).collect(),
        }
    }
}
