//! Troubles with the certificates that a member presents to other members and to clients.

use std::convert::Infallible;
use std::ops::Range;

use portolan_consensus::Member;
use portolan_tls::CertificateInfo;
use portolan_types::{MemberId, Message, Trouble, TroubleKind, message, now_ms};

use crate::conditions::{ConditionSource, Conditions};

const HOUR_S: u64 = 3_600;
const DAY_S: u64 = 24 * HOUR_S;
/// An expiring certificate is reported at most this many seconds before it expires, so that a ten-year CA certificate
/// is not reported for a whole year.
const EARLIEST_S: u64 = 30 * DAY_S;

/// A certificate is reported as expiring in the last `1 / LAST_OF` of its lifetime. Renewal tools act earlier, when a
/// third of the lifetime is left, whether that is hours or months.
const LAST_OF: u64 = 10;

/// The problem with this member's certificate, if there is one.
pub(crate) fn trouble(member: &Member) -> Option<Trouble> {
    let id = member.id();
    let text = match member.certificates().check() {
        Err(error) => {
            message!("status-member", "member {id}: {error}", error = Message::verbatim(error))
        }
        Ok(()) => {
            let facts = member.certificates().presented()?;
            let left_ms = facts.expires_ms.saturating_sub(now_ms());
            let lifetime_ms = facts.expires_ms.saturating_sub(facts.begins_ms);
            if left_ms > lifetime_ms / LAST_OF {
                return None;
            }
            let hours = left_ms.div_ceil(HOUR_S * 1_000);
            message!(
                "status-certificate-member-ends-within-h",
                "the certificate of member {id} ends within {hours} h; the others refuse it then"
            )
        }
    };
    Some(Trouble::new(TroubleKind::MemberCertificate, id, text))
}

/// A callback that returns the details of the TLS certificate that the API currently serves (`tls.certificate`), for
/// warnings about its expiry.
pub struct ApiCertificate(pub Box<dyn Fn() -> Option<CertificateInfo> + Send + Sync>);

impl ConditionSource for ApiCertificate {
    const SUBJECT: &'static str = "the certificate for clients";
    type View = ();
    type Error = Infallible;

    async fn conditions(&self, id: MemberId) -> Result<((), Conditions), Infallible> {
        let end = self.0()
            .and_then(|it| near_end(it.begins_ms / 1_000..it.expires_ms / 1_000, now_ms() / 1_000));
        let text = end.map(|end| {
            message!(
                "status-api-certificate-ends",
                "the certificate that member {id} shows to clients (tls.certificate) {end}"
            )
        });
        let trouble =
            text.map(|it| Trouble::new(TroubleKind::MemberCertificate, format!("{id} api"), it));
        Ok(((), trouble.into_iter().collect()))
    }
}

/// Describes when a certificate expires. Returns `None` if expiry is still far off relative to its lifetime.
pub(super) fn near_end(valid_s: Range<u64>, now_s: u64) -> Option<Message> {
    let lifetime_s = valid_s.end.saturating_sub(valid_s.start);
    match valid_s.end.saturating_sub(now_s) {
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
    fn expiry_warning_depends_on_the_certificate_lifetime() {
        let end = |days, now_s| near_end(0..days * DAY_S, now_s);
        assert_eq!(end(1, 21 * HOUR_S), None);
        assert_eq!(end(1, 22 * HOUR_S).unwrap(), "ends within 2 h: replace it");
        assert_eq!(end(1, 25 * HOUR_S).unwrap(), "has ended: replace it");
        assert_eq!(end(3_650, 3_619 * DAY_S), None);
        assert_eq!(end(3_650, 3_620 * DAY_S).unwrap(), "ends within 30 days: replace it");
    }
}
