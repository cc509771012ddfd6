//! Chooses default HTTP and HTTPS checks for a server from its responses.

use std::net::IpAddr;

use futures_util::future::join_all;
use portolan_dns::DomainName;
use portolan_health::{Check, CheckKind, Prober, Scheme, Visit};
use portolan_lines::host_for;
use portolan_types::{Message, message};
use serde_json::{Value, json};

/// Finds the first address with a healthy web server, and returns the checks that it passes, HTTPS before HTTP.
pub(super) async fn web_checks(
    visitor: Option<&Prober>,
    name: &DomainName,
    addresses: &[IpAddr],
) -> Vec<Value> {
    let host = &host_for(name);
    let suited = |address: IpAddr, scheme: Scheme| async move {
        check_for(scheme, &visitor?.visit((address, scheme.port()).into(), host, scheme).await)
    };
    let each = Vec::from_iter(
        addresses
            .iter()
            .map(|it| join_all([suited(*it, Scheme::Https), suited(*it, Scheme::Http)])),
    );
    let first = join_all(each).await.into_iter().find(|it| it.iter().any(Option::is_some));
    first.into_iter().flatten().flatten().collect()
}

fn check_for(scheme: Scheme, visit: &Visit) -> Option<Value> {
    let mut check = json!({"type": scheme});
    match visit.page.as_ref().ok()?.status {
        200..=299 => {}
        300..=399 => check["status"] = json!(["200-399"]),
        401 => check["status"] = json!(["200-299", "401"]),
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

/// Returns a warning if the automatically chosen check does not verify the certificate's issuer.
pub(super) fn weakness(check: &Check) -> Option<Message> {
    let CheckKind::Http(http) = &check.kind else { return None };
    http.tls.as_ref().filter(|it| it.min_days == Some(0))?.danger_accept_any_certificate.then(|| message!("adopt-private-certificate",
        "the check takes any certificate that has not expired; to verify a private one, set `checks.extra_ca_file` and repeat this with `--check-http`"))
}
