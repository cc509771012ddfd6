//! Compares a standby server's web pages and certificate with the active server's, as a visitor would get them. Does no
//! I/O.

use std::collections::BTreeSet;

use portolan_types::{Message, message};
use sha2::{Digest as _, Sha256};

use super::{Certificate, Page, Visit};

const DAY_S: i64 = 86_400;
/// A standby server's TLS certificate is reported when it expires within this many seconds.
const NOTICE_S: i64 = 14 * DAY_S;
/// Two pages count as different in size if one is larger by more than this factor, and by more than this many bytes.
const OTHER_SIZE: (usize, usize) = (4, 256);

/// One way in which a spare server differs from the active server.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Difference {
    /// The ID with which an operator accepts the difference, such as `title-3fa9c1`. It changes when the compared
    /// values change.
    pub id: String,
    /// The ID that release 0.4.0 has shown, if that is another. An operator may have accepted it.
    pub former_id: Option<String>,
    /// Describes how the standby web server differs from the active one, with both servers' values. The text has no
    /// subject, because the standby server's name is put in front of it.
    pub text: Message,
    /// Whether this difference would make clients fail after a failover to the standby server. An operator cannot
    /// dismiss such a difference as harmless.
    pub is_worse: bool,
}

impl Difference {
    fn other(kind: &str, mut values: [&str; 2], text: Message) -> Self {
        values.sort_unstable();
        Self {
            id: format!("{kind}-{}", hex::encode(&Sha256::digest(values.join("\n"))[..3])),
            former_id: None,
            text,
            is_worse: false,
        }
    }

    pub(super) fn worse(kind: &str, host: &str, text: Message) -> Self {
        Self { is_worse: true, ..Self::other(kind, [host, ""], text) }
    }
}

impl Visit {
    /// Lists the differences between two servers' responses for `host`. `self` is the response of a spare server, and
    /// `active` is that of the server in use. Page titles count as equal if they differ only in numbers or in the names
    /// of `sites`.
    pub fn differences_from(&self, active: &Self, host: &str, sites: &[String]) -> Vec<Difference> {
        let certificates = self.certificate.as_ref().zip(active.certificate.as_ref());
        let mut found = certificates
            .map(|(ours, theirs)| of_certificates(ours, theirs, host))
            .unwrap_or_default();
        match (&self.page, &active.page) {
            (Ok(ours), Ok(theirs)) if theirs.status < 500 => {
                found.extend(of_pages(ours, theirs, host, sites))
            }
            (Err(reason), theirs)
                if theirs.is_ok() || active.certificate.is_some() && certificates.is_none() =>
            {
                found.push(Difference::worse(
                    "answer",
                    host,
                    message!(
                        "visit-no-answer",
                        "gives no answer ({reason}), and the active server does"
                    ),
                ));
            }
            // The active server did not answer in time, so the standby server's page cannot be compared with the active
            // one. Still report the standby server if it returns a 5xx status or a placeholder page.
            (Ok(ours), Err(_)) if ours.status >= 500 || ours.is_placeholder => {
                let (status, title) = (ours.status, &ours.title);
                found.push(Difference::other("page", [host, title], message!("visit-without-reference", "answers with the status {status} and the title `{title}`, and the active server does not answer in time")));
            }
            _ => {}
        }
        found
    }
}

pub(super) fn of_certificates(
    ours: &Certificate,
    active: &Certificate,
    host: &str,
) -> Vec<Difference> {
    let (authority, theirs) = (&ours.authority, &active.authority);
    let (days, their_days) = (ours.left_s.abs() / DAY_S, active.left_s / DAY_S);
    let other_authority = message!(
        "visit-other-authority",
        "has a certificate from `{authority}`, and the active server one from `{theirs}`"
    );
    let flaws = [
        (
            ours.left_s < 0 && active.left_s >= 0,
            message!("visit-expired", "has a certificate that expired {days} days ago"),
        ),
        (
            ours.age_s < 0 && active.age_s >= 0,
            message!("visit-not-yet-valid", "has a certificate that is not valid yet"),
        ),
        (
            !ours.has_name && active.has_name,
            message!("visit-other-name", "has a certificate for another name"),
        ),
        (
            !ours.is_for_servers && active.is_for_servers,
            message!("visit-other-purpose", "has a certificate that is not for servers"),
        ),
        (
            !ours.is_trusted && active.is_trusted,
            message!(
                "visit-untrusted",
                "has a certificate from `{authority}` that is not trusted, or lacks a part of its chain"
            ),
        ),
        (
            !ours.is_trusted && ours.is_self_signed && !active.is_self_signed,
            other_authority.clone(),
        ),
    ];
    if let Some((_, text)) = flaws.into_iter().find(|it| it.0) {
        return vec![Difference::worse("certificate", host, text)];
    }
    let mut found = Vec::new();
    if !active.is_trusted && authority != theirs {
        found.push(Difference::other("authority", [authority, theirs], other_authority));
    } else if !ours.is_trusted && ours.intermediates < active.intermediates {
        let (count, their_count) = (ours.intermediates, active.intermediates);
        found.push(Difference::other(
            "chain",
            [authority, ""],
            message!(
                "visit-short-chain",
                "sends {count} valid intermediate certificates, and the active server {their_count}"
            ),
        ));
    }
    // Check whether the standby server's certificate is overdue for renewal. A close expiry is normal if the active
    // server's certificate is short-lived (valid for at most twice `NOTICE_S`). In that case the standby's certificate
    // is overdue only after three quarters of its lifetime.
    let is_late = active.age_s + active.left_s > 2 * NOTICE_S || ours.age_s > 3 * ours.left_s;
    if (0..NOTICE_S).contains(&ours.left_s) && ours.left_s + DAY_S / 24 < active.left_s && is_late {
        found.push(Difference::other("expiry", [host, ""], message!("visit-expires-soon", "has a certificate that expires in {days} days, and that of the active server in {their_days}")));
    }
    found
}

/// Whether two answers redirect a visitor in the same way.
pub(super) fn leads_alike(ours: &Visit, active: &Visit) -> bool {
    matches!((&ours.page, &active.page), (Ok(ours), Ok(active))
        if ours.status == active.status && (300..400).contains(&ours.status) && has_same_location(ours, active))
}

fn has_same_location(ours: &Page, active: &Page) -> bool {
    let (value, theirs) = (ours.locations(), active.locations());
    match value.is_constant() && theirs.is_constant() {
        true => ours.location == active.location,
        false => value.unshared(&theirs, |it| [it.to_owned()].into()).is_empty(),
    }
}

fn of_pages(ours: &Page, active: &Page, host: &str, sites: &[String]) -> Vec<Difference> {
    let (status, theirs) = (ours.status, active.status);
    if status != theirs {
        let text = message!(
            "visit-other-status",
            "answers with the status {status}, and the active server with {theirs}"
        );
        let is_worse = status >= 500 || status >= 400 && theirs < 400;
        let values = [ours, active].map(|it| format!("{} {}", it.status, it.locations().text()));
        let mut found = vec![Difference {
            is_worse,
            ..Difference::other("status", [&values[0], &values[1]], text)
        }];
        found.extend(placeholder(ours, active, host));
        return found;
    }
    if let Some(difference) = placeholder(ours, active, host) {
        return vec![difference];
    }
    if let (Some(reason), None) = (&ours.break_off, &active.break_off) {
        let text =
            message!("visit-page-breaks-off", "does not send its page to the end ({reason})");
        return vec![Difference::worse("body", host, text)];
    }
    let mut found = Vec::new();
    if !has_same_location(ours, active) {
        let (value, theirs) = (&ours.locations().text(), &active.locations().text());
        found.push(Difference::other(
            "redirect",
            [value, theirs],
            message!(
                "visit-other-redirect",
                "redirects to `{value}`, and the active server to `{theirs}`"
            ),
        ));
    }
    // Do not compare the bodies of redirects, because clients do not show them.
    if (300..400).contains(&status) {
        return found;
    }
    let (value, theirs) = (&ours.media_type, &active.media_type);
    if value != theirs {
        found.push(Difference::other(
            "type",
            [value, theirs],
            message!("visit-other-type", "sends `{value}`, and the active server `{theirs}`"),
        ));
    }
    if !ours.titles().unshared(&active.titles(), words).is_subset(&words(&sites.join(" "))) {
        let (value, theirs) = (&ours.titles().text(), &active.titles().text());
        let text = message!(
            "visit-other-title",
            "has the title `{value}`, and the active server `{theirs}`"
        );
        let former_id = Some(Difference::other("title", [value, theirs], text.clone()).id);
        // A number in a title, such as a date, must not end the operator's consent.
        let [value, theirs] =
            [value, theirs].map(|it| it.replace(|it: char| it.is_ascii_digit(), ""));
        found.push(Difference { former_id, ..Difference::other("title", [&value, &theirs], text) });
    }
    let is_far = |one: usize, other: usize| {
        let (small, large) = (one.min(other), one.max(other));
        large > small * OTHER_SIZE.0 && (small == 0 || large - small > OTHER_SIZE.1)
    };
    if ours.all().all(|one| active.all().all(|other| is_far(one.bytes, other.bytes))) {
        let (value, theirs) = (ours.bytes, active.bytes);
        found.push(Difference::other(
            "size",
            [host, ""],
            message!("visit-other-size", "sends {value} bytes, and the active server {theirs}"),
        ));
    }
    found
}

fn placeholder(ours: &Page, active: &Page, host: &str) -> Option<Difference> {
    (ours.is_placeholder && !active.is_placeholder).then(|| {
        Difference::worse(
            "page",
            host,
            message!("visit-default-page", "shows the default page of its web server"),
        )
    })
}

fn words(text: &str) -> BTreeSet<String> {
    text.split(|it: char| !it.is_alphabetic())
        .filter(|it| !it.is_empty())
        .map(str::to_lowercase)
        .collect()
}
