//! Compares how two servers answer for one host name, at the port of their health check and at the usual web ports.

use std::collections::BTreeSet;
use std::net::SocketAddr;
use std::time::Duration;

use futures_util::future::join_all;
use portolan_health::{Difference, Prober, Scheme};
use portolan_site_model::{Effort, ServerPair};
use portolan_types::message;
use tokio::time::Instant;

/// The maximum number of HTTP redirects to follow on one server, and the time limit for following them.
const REDIRECTS: (usize, Duration) = (3, Duration::from_secs(4));

/// How a standby web server differs from the active server for one name.
#[derive(Clone, Default)]
pub(super) struct Comparison {
    /// Whether the currently serving web server returns a working page, against which a standby server can be compared.
    pub(super) has_reference: bool,
    /// The protocol (HTTP or HTTPS) found on the health check port of the web server that serves clients now.
    pub(super) scheme: Option<Scheme>,
    /// Whether the health check port seems not to speak HTTP. Such a port is retested only rarely, to avoid sending it
    /// useless HTTP requests.
    is_foreign: bool,
    pub(super) differences: Vec<Difference>,
}

impl Comparison {
    /// How long this comparison is reused before it is repeated.
    pub(super) fn lifetime(&self, effort: Effort) -> Duration {
        Duration::from_secs(match effort {
            Effort::Full => 0,
            _ if self.is_foreign => 600,
            Effort::Afresh => 5,
            Effort::Routine if self.differences.iter().any(|it| it.is_worse) => 15,
            Effort::Routine => 60,
        })
    }
}

fn usual(port: u16) -> Option<Scheme> {
    [Scheme::Http, Scheme::Https].into_iter().find(|it| it.port() == port)
}

/// Requests `host` from a standby web server and from the active one, and returns the differences. `last` is the
/// protocol (HTTP or HTTPS) detected last time, used as a hint.
pub(super) async fn compare(
    visitor: &Prober,
    pair: &ServerPair,
    host: &str,
    last: Option<Scheme>,
) -> Comparison {
    let checked = pair
        .is_secure
        .map(|it| if it { Scheme::Https } else { Scheme::Http })
        .or(pair.port.and_then(usual))
        .or(last);
    let is_web = pair.is_secure.is_some() || pair.port.is_none_or(|it| it == Scheme::Https.port());
    let ports = [pair.port, Some(Scheme::Https.port()), is_web.then_some(Scheme::Http.port())];
    let each =
        Vec::from_iter(BTreeSet::from_iter(ports.into_iter().flatten()).into_iter().map(|it| {
            at_port(
                visitor,
                pair,
                host,
                it,
                if pair.port == Some(it) { checked } else { usual(it) },
            )
        }));
    let mut all = Comparison::default();
    for found in join_all(each).await.into_iter().flatten() {
        all.has_reference |= found.has_reference;
        all.scheme = all.scheme.or(found.scheme);
        all.differences.extend(found.differences);
    }
    all.is_foreign = pair.port.is_some() && checked.or(all.scheme).is_none();
    all
}

/// Compares the active web server and its standby at one port. `None` if the active server does not serve `host` at
/// this port.
async fn at_port(
    visitor: &Prober,
    pair: &ServerPair,
    host: &str,
    port: u16,
    scheme: Option<Scheme>,
) -> Option<Comparison> {
    let ([active, spare], is_checked) =
        (pair.addresses.map(|it| SocketAddr::new(it, port)), pair.port == Some(port));
    visitor.may_reach(spare.ip()).then_some(())?;
    let began = Instant::now();
    let (scheme, mut theirs) = match scheme {
        Some(scheme) => (scheme, visitor.visit(active, host, scheme).await),
        None => visitor.explore(active, host).await?,
    };
    // A port without a health check, such as 80 or 443, may belong to another application. Compare the active and
    // standby servers on it only if the active one serves this host name there. Its certificate or HTTP status must
    // show that.
    let is_served = match &theirs.certificate {
        Some(certificate) => is_checked || certificate.has_name,
        None => {
            is_checked || theirs.page.as_ref().is_ok_and(|it| it.status < 400 || it.status == 401)
        }
    };
    is_served.then_some(())?;
    let is_web = pair.is_secure.is_some() || pair.port.is_none_or(|it| usual(it).is_some());
    let is_needed = is_checked || scheme == Scheme::Https && is_web;
    let mut found =
        visitor.visit(spare, host, scheme).await.differences_from(&theirs, host, &pair.sites);
    let has_reference = theirs.page.as_ref().is_ok_and(|it| it.status < 500);
    // Follow redirects, because a proxy redirects by itself even if the application behind it is dead.
    let (origin, mut path) = (
        format!("{}://{host}:{port}", if scheme == Scheme::Https { "https" } else { "http" }),
        "/".to_owned(),
    );
    for _ in 0..REDIRECTS.0 {
        let next = theirs.page.ok().and_then(|it| it.next_path(&format!("{origin}{path}")));
        let Some(next) = next.filter(|_| began.elapsed() < REDIRECTS.1) else { break };
        let visits = tokio::join!(
            visitor.visit_path(spare, host, scheme, &next),
            visitor.visit_path(active, host, scheme, &next)
        );
        for difference in visits.0.differences_from(&visits.1, host, &pair.sites) {
            if found.iter().all(|it| it.id != difference.id) {
                found.push(difference);
            }
        }
        (theirs, path) = (visits.1, next);
    }
    let differences = found.into_iter().map(|Difference { id, text, is_worse }| Difference {
        id,
        is_worse: is_worse && is_needed,
        text: message!("site-difference-for", "{text} (for {host}:{port})"),
    });
    Some(Comparison {
        scheme: is_checked.then_some(scheme),
        is_foreign: false,
        differences: differences.collect(),
        has_reference,
    })
}
