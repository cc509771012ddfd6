//! A cluster's TLS settings as the API shows them, without the private key.

use portolan_engine::NodeTls;
use portolan_tls::CertificateInfo;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// How Portolan reaches the nodes of a cluster over TLS.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "ClusterTls")]
pub struct TlsView {
    /// The server name that is expected in the certificates of all nodes, or null to expect each node's host.
    pub server_name: Option<String>,
    /// Whether the cluster has its own certificate authorities instead of the operating system's.
    pub has_ca: bool,
    /// Whether Portolan has a client certificate.
    pub has_certificate: bool,
    /// The certificates of the authorities and of Portolan, and those of the nodes if their state was requested.
    pub certificates: Vec<CertificateView>,
}

/// A certificate on which the connections to a cluster depend.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "ClusterCertificate")]
pub struct CertificateView {
    /// Whom the certificate belongs to.
    pub usage: CertificateUsage,
    /// The certificate's subject, or the address of the node that presents it.
    pub name: String,
    /// The beginning of the certificate's validity, in seconds since 1970.
    pub not_before: u64,
    /// The end of the certificate's validity, in seconds since 1970.
    pub not_after: u64,
}

/// Whom a certificate belongs to.
#[derive(
    Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, JsonSchema,
)]
#[serde(rename_all = "lowercase")]
pub enum CertificateUsage {
    /// The certificate of an authority that issues the nodes' certificates.
    Authority,
    /// Portolan's client certificate.
    Client,
    /// A node's server certificate.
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
