//! The certificates with which a cluster's nodes are reached.

use portolan_shards::{CertificateUsage, CertificateView, ClusterView};
use portolan_types::{Message, message};

use super::{is_out_of_service, nodes};
use crate::domains::certificate::LAST_OF;

const HOUR_S: u64 = 3_600;
const DAY_S: u64 = 24 * HOUR_S;
/// Without this limit, an authority of ten years would be in trouble for a whole year.
const EARLIEST_S: u64 = 30 * DAY_S;

/// The part of the cluster and the message, for each certificate that ends soon or has ended.
pub(super) fn ending(view: &ClusterView, now_s: u64) -> impl Iterator<Item = (Message, Message)> {
    let all = view.tls.iter().flat_map(|tls| &tls.certificates);
    all.filter_map(move |certificate| {
        let (name, end) = (&certificate.name, near_end(certificate, now_s)?);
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

/// When a certificate ends, in words; none if that is far away for its lifetime.
fn near_end(certificate: &CertificateView, now_s: u64) -> Option<Message> {
    let lifetime_s = certificate.not_after.saturating_sub(certificate.not_before);
    match certificate.not_after.saturating_sub(now_s) {
        0 => Some(message!("status-has-ended-replace-it", "has ended: replace it")),
        left_s if left_s > (lifetime_s / LAST_OF).min(EARLIEST_S) => None,
        left_s if left_s > 2 * DAY_S => Some(message!(
            "status-ends-within-days",
            "ends within {left_s} days: replace it",
            left_s = left_s.div_ceil(DAY_S)
        )),
        left_s => Some(message!(
            "status-ends-within-h-replace",
            "ends within {left_s} h: replace it",
            left_s = left_s.div_ceil(HOUR_S)
        )),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn soon_depends_on_the_lifetime() {
        let end = |days, now_s| {
            let certificate = CertificateView {
                usage: CertificateUsage::Client,
                name: "portolan".into(),
                not_before: 0,
                not_after: days * DAY_S,
            };
            near_end(&certificate, now_s)
        };
        assert_eq!(end(1, 21 * HOUR_S), None);
        assert_eq!(end(1, 22 * HOUR_S).unwrap(), "ends within 2 h: replace it");
        assert_eq!(end(1, 25 * HOUR_S).unwrap(), "has ended: replace it");
        assert_eq!(end(3_650, 3_619 * DAY_S), None);
        assert_eq!(end(3_650, 3_620 * DAY_S).unwrap(), "ends within 30 days: replace it");
    }
}
