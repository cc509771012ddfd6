//! Error messages for machines whose clocks differ.
//!
//! A certificate is valid from a day before it is issued. Members whose clocks differ by more refuse one another's
//! certificates.

use std::io;

use portolan_types::{Message, message};
use rustls::CertificateError;

/// How far a new member's clock may differ from its group's clock, in milliseconds.
const TOLERANCE_MS: u64 = 86_400_000;

/// Explains why another machine's certificate was refused, if the reason is that it has expired or is not valid yet.
pub(crate) fn explain(error: &io::Error) -> Option<Message> {
    let rustls::Error::InvalidCertificate(reason) = error.get_ref()?.downcast_ref()? else {
        return None;
    };
    match reason {
        CertificateError::NotValidYetContext { time, not_before } => Some(message!(
            "group-certificate-not-valid-yet",
            "its certificate is not valid yet: by this machine's clock, it begins in {seconds}. The clocks of the two \
             machines differ: set them",
            seconds = span(not_before.as_secs().saturating_sub(time.as_secs()))
        )),
        CertificateError::ExpiredContext { time, not_after } => Some(message!(
            "group-certificate-expired-ago-machine-clock",
            "its certificate has expired, {seconds} ago by this machine's clock. If the clocks of the two machines \
             differ, set them; otherwise renew the certificate",
            seconds = span(time.as_secs().saturating_sub(not_after.as_secs()))
        )),
        _ => None,
    }
}

/// Compares the clock of a new member with that of its group, both in milliseconds since 1970.
pub(crate) fn compare(own_ms: u64, group_ms: u64) -> Result<(), Message> {
    let apart_ms = own_ms.abs_diff(group_ms);
    if apart_ms <= TOLERANCE_MS {
        return Ok(());
    }
    let is_ahead = own_ms > group_ms;
    let side = if is_ahead {
        message!("group-ahead-of", "ahead of")
    } else {
        message!("group-behind", "behind")
    };
    Err(message!(
        "group-clock-new-member-clock-refuse",
        "the clock of the new member is {span} {side} the clock of its group, so they would refuse each other's \
         certificates. Set the clocks, and try again",
        span = span(apart_ms / 1_000)
    ))
}

/// Formats a number of seconds for people, rounded to a suitable unit.
pub(crate) fn span(seconds: u64) -> Message {
    match seconds {
        0..60 => message!("group-s", "{seconds} s"),
        60..7_200 => message!("group-min", "{seconds} min", seconds = seconds / 60),
        7_200..172_800 => message!("group-h", "{seconds} h", seconds = (seconds + 1_800) / 3_600),
        _ => message!(
            "group-days",
            "{seconds} days",
            seconds = seconds.saturating_add(43_200) / 86_400
        ),
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use rustls::pki_types::UnixTime;

    use super::*;

    #[test]
    fn an_expired_or_premature_certificate_hints_at_the_clocks() {
        let day = |day: u64| UnixTime::since_unix_epoch(Duration::from_secs(day * 86_400));
        let said = |reason| explain(&io::Error::other(rustls::Error::InvalidCertificate(reason)));
        let (time, not_before, not_after) = (day(100), day(169), day(90));
        let early = said(CertificateError::NotValidYetContext { time, not_before }).unwrap();
        assert!(early.contains("in 69 days") && early.contains("clocks"), "{early}");
        let late = said(CertificateError::ExpiredContext { time, not_after }).unwrap();
        assert!(late.contains("10 days ago") && late.contains("clocks"), "{late}");
        assert_eq!(said(CertificateError::UnknownIssuer), None);
    }

    #[test]
    fn a_new_member_may_be_a_day_off() {
        let day = |day: u64| day * TOLERANCE_MS;
        assert_eq!(compare(day(101), day(100)), Ok(()));
        assert!(compare(day(170), day(100)).unwrap_err().contains("70 days ahead"));
        assert!(compare(day(97), day(100)).unwrap_err().contains("3 days behind"));
    }
}
