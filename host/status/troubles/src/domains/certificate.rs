//! The certificate that a member presents to the others.

use portolan_consensus::Member;
use portolan_types::{Message, Trouble, TroubleKind, message, now_ms};

const HOUR_MS: u64 = 3_600_000;

/// A certificate is in trouble in the last part of its lifetime, one of this many. Tools renew theirs when a third
/// is left, whether that is hours or months.
pub(super) const LAST_OF: u64 = 10;

/// The trouble with this member's certificate, if there is one.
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
            let hours = left_ms.div_ceil(HOUR_MS);
            message!(
                "status-certificate-member-ends-within-h",
                "the certificate of member {id} ends within {hours} h; the others refuse it then"
            )
        }
    };
    Some(Trouble::new(TroubleKind::MemberCertificate, id, text))
}
