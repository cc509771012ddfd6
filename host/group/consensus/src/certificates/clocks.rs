//! What to say when the clocks of two machines differ.
//!
//! A certificate begins a day before it is issued. With clocks that differ by more, members refuse one another.

use std::io;

use rustls::CertificateError;

/// How far clocks may differ, in milliseconds.
const TOLERANCE_MS: u64 = 86_400_000;

/// Why the certificate of another machine was refused, if its time is the reason.
pub(crate) fn explain(error: &io::Error) -> Option<String> {
    let rustls::Error::InvalidCertificate(reason) = error.get_ref()?.downcast_ref()? else {
        return None;
    };
    match reason {
        CertificateError::NotValidYetContext { time, not_before } => Some(format!(
            "its certificate is not valid yet: by this machine's clock, it begins in {}. The clocks of the two \
             machines differ: set them",
            span(not_before.as_secs().saturating_sub(time.as_secs()))
        )),
        CertificateError::ExpiredContext { time, not_after } => Some(format!(
            "its certificate has expired, {} ago by this machine's clock. If the clocks of the two machines \
             differ, set them; otherwise renew the certificate",
            span(time.as_secs().saturating_sub(not_after.as_secs()))
        )),
        _ => None,
    }
}

/// Compares the clock of a new member with that of its group, both in milliseconds since 1970.
pub(crate) fn compare(own_ms: u64, group_ms: u64) -> Result<(), String> {
    let apart_ms = own_ms.abs_diff(group_ms);
    if apart_ms <= TOLERANCE_MS {
        return Ok(());
    }
    let is_ahead = own_ms > group_ms;
    let side = if is_ahead { "ahead of" } else { "behind" };
    Err(format!(
        "the clock of the new member is {} {side} the clock of its group, so they would refuse each other's \
         certificates. Set the clocks, and try again",
        span(apart_ms / 1_000)
    ))
}

/// Seconds, rounded to a unit that a person would use.
pub(crate) fn span(seconds: u64) -> String {
    match seconds {
        0..60 => format!("{seconds} s"),
        60..7_200 => format!("{} min", seconds / 60),
        7_200..172_800 => format!("{} h", (seconds + 1_800) / 3_600),
        _ => format!("{} days", seconds.saturating_add(43_200) / 86_400),
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use rustls::pki_types::UnixTime;

    use super::*;

    #[test]
    fn a_certificate_of_another_time_names_the_clocks() {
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
