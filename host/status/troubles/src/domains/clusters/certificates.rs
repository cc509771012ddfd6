//! Expiry of the TLS certificates used to connect to a cluster's nodes.

use portolan_shards::{CertificateUsage, ClusterView};
use portolan_types::{Message, message};

use super::{is_out_of_service, nodes};
use crate::domains::certificate::near_end;

/// Returns a subject (such as `node ADDRESS`) and a message for each certificate that expires soon or has expired.
pub(super) fn ending(view: &ClusterView, now_s: u64) -> impl Iterator<Item = (Message, Message)> {
    let all = view.tls.iter().flat_map(|tls| &tls.certificates);
    all.filter_map(move |certificate| {
        let (name, end) =
            (&certificate.name, near_end(certificate.not_before..certificate.not_after, now_s)?);
        let (part, text) = match certificate.usage {
            CertificateUsage::Authority => (
                "authority",
                message!(
                    "status-certificate-of-authority",
                    "the certificate of the authority `{name}` {end}"
                ),
            ),
            CertificateUsage::Client => (
                "client",
                message!("status-client-certificate", "the client certificate `{name}` {end}"),
            ),
            CertificateUsage::Node
                if nodes(view).any(|it| it.addr.as_str() == name && is_out_of_service(it)) =>
            {
                return None;
            }
            CertificateUsage::Node => (
                "node",
                message!("status-certificate-of-node", "the certificate of the node {name} {end}"),
            ),
        };
        Some((Message::verbatim(format!("{part} {name}")), text))
    })
}
