//! Chooses default HTTP and HTTPS checks for a server from its responses.

use std::net::IpAddr;

use futures_util::future::{join, join_all};
use portolan_dns::DomainName;
use portolan_health::{Check, CheckKind, Prober, Scheme, Visit};
use portolan_lines::host_for;
use portolan_types::{Message, message};
use serde_json::{Value, json};

/// The statuses by which a server says that it is busy. They must not count as healthy.
const BUSY: [u16; 2] = [408, 429];

/// The checks that suit a name's web servers.
pub(super) enum WebChecks {
    /// Those that the first working server passes, HTTPS before HTTP.
    Passed(Vec<Value>),
    /// The first working server has HTTPS, but is too busy to pass this check now.
    Busy(Value),
}

pub(super) async fn web_checks(
    visitor: Option<&Prober>,
    name: &DomainName,
    addresses: &[IpAddr],
) -> WebChecks {
    let host = &host_for(name);
    let visit = |address: IpAddr, scheme: Scheme| async move {
        let visit = visitor?.visit((address, scheme.port()).into(), host, scheme).await;
        let status = visit.page.as_ref().ok()?.status;
        Some((check_for(scheme, &visit, status)?, BUSY.contains(&status)))
    };
    let both = |it: &IpAddr| join(visit(*it, Scheme::Https), visit(*it, Scheme::Http));
    let each = join_all(Vec::from_iter(addresses.iter().map(both))).await;
    match each.iter().find(|(https, http)| https.is_some() || http.is_some()) {
        Some((Some((plain, true)), _)) => {
            let learnt = each.iter().filter_map(|it| it.0.as_ref()).find(|(_, is_busy)| !is_busy);
            WebChecks::Busy(learnt.map_or(plain, |it| &it.0).clone())
        }
        first => {
            let checks = first.into_iter().flat_map(|(https, http)| https.iter().chain(http));
            WebChecks::Passed(checks.map(|it| it.0.clone()).collect())
        }
    }
}

/// The check that counts `status` as healthy, unless it is one of `BUSY`. `None` if the server does not work.
fn check_for(scheme: Scheme, visit: &Visit, status: u16) -> Option<Value> {
    let mut check = json!({"type": scheme});
    match status {
        200..=299 => {}
        300..=399 => check["status"] = json!(["200-399"]),
        400..=499 if BUSY.contains(&status) => {}
        400..=499 => check["status"] = json!(["200-299", status]),
        _ => return None,
    }
    match &visit.certificate {
        // Choose no check for this port if its certificate is for another host name: the port belongs to another
        // website on the same machine.
        Some(it) if !it.has_name => return None,
        Some(it) if !it.is_trusted => {
            (check["danger_accept_any_certificate"], check["min_days"]) = (json!(true), json!(0))
        }
        _ => {}
    }
    Some(check)
}

/// Returns a warning if a front server, such as nginx, can pass the check while the application behind it is dead.
pub(super) fn shallowness(check: &Check, name: &DomainName) -> Option<Message> {
    let scheme = match &check.kind {
        CheckKind::Tcp { port: 80 } => "http",
        CheckKind::Tcp { port: 443 } => "https",
        CheckKind::Http(http) if http.path == "/" && http.accepts_any(300..500) => {
            if http.tls.is_some() { "https" } else { "http" }
        }
        _ => return None,
    };
    Some(message!(
        "adopt-check-proves-front-server",
        "a front server such as nginx may pass this check while the application behind it is dead; repeat this with a \
         path that the application answers, such as `--check-http {url}`",
        url = format!("{scheme}://{}/healthz", host_for(name))
    ))
}

/// Returns a warning if the automatically chosen check does not verify the certificate's issuer.
pub(super) fn weakness(check: &Check) -> Option<Message> {
    let CheckKind::Http(http) = &check.kind else { return None };
    http.tls.as_ref().filter(|it| it.min_days == Some(0))?.danger_accept_any_certificate.then(|| message!("adopt-private-certificate",
        "the check takes any certificate that has not expired; to verify a private one, set `checks.extra_ca_file` and repeat this with `--check-http`"))
}
