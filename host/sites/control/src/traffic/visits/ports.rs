//! Compares how two servers answer for one host name, at the port of their health check and at the usual web ports.

use std::collections::BTreeSet;
use std::net::SocketAddr;
use std::time::Duration;

use futures_util::future::join_all;
use portolan_health::{Difference, Prober, Scheme};
use portolan_site_model::{Effort, ServerPair};
use portolan_types::message;
use tokio::time::Instant;

/// While two servers seem to differ, both are visited again: at most this often, and more than once only for this long
/// after the start.
const REPEATS: (usize, Duration) = (5, Duration::from_secs(4));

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
    /// The hosts outside the service to which the standby redirects.
    pub(super) leaves_for: Vec<String>,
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
        all.leaves_for.extend(found.leaves_for);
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
    let [active, spare] = pair.addresses.map(|it| SocketAddr::new(it, port));
    visitor.may_reach(spare.ip()).then_some(())?;
    let scheme = match scheme {
        Some(scheme) => scheme,
        None => visitor.explore(active, host).await?,
    };
    let began = Instant::now();
    let is_moved = |name: &str| pair.hosts.contains(name) || pair.aliases.contains(name);
    let browse = |server| visitor.browse(server, host, scheme, &is_moved);
    let mut theirs = browse(active).await;
    // A port without a health check may belong to another application, and an alias may have another purpose. Compare the
    // two servers then only if the active one serves this host name there. Its certificate or HTTP status must show that.
    let is_checked = pair.port == Some(port) && pair.hosts.contains(host);
    let is_served = match (&theirs.first.certificate, &theirs.first.page) {
        (Some(certificate), _) => certificate.has_name,
        (None, page) => page.as_ref().is_ok_and(|it| it.status < 400 || it.status == 401),
    };
    (is_checked || is_served).then_some(())?;
    let mut ours = browse(spare).await;
    let mut found = ours.differences_from(&theirs, host, &pair.sites);
    // What differs between two visits to one server is no difference between the servers.
    for round in 0..REPEATS.0 {
        let is_late = round > 0 && began.elapsed() > REPEATS.1;
        if found.is_empty() || found.iter().any(|it| it.is_worse) || is_late {
            break;
        }
        let again = tokio::join!(browse(spare), browse(active));
        if again.1.is_reference() && ours.differences_from(&again.1, host, &pair.sites).is_empty() {
            found.clear();
            break;
        }
        ours.repeat(again.0);
        theirs.repeat(again.1);
        found = ours.differences_from(&theirs, host, &pair.sites);
    }
    let is_web = pair.is_secure.is_some() || pair.port.is_none_or(|it| usual(it).is_some());
    let is_needed = is_checked || scheme == Scheme::Https && is_web;
    let differences = found.into_iter().map(|it| Difference {
        is_worse: it.is_worse && is_needed,
        text: message!("site-difference-for", "{text} (for {host}:{port})", text = it.text),
        ..it
    });
    Some(Comparison {
        scheme: (pair.port == Some(port)).then_some(scheme),
        is_foreign: false,
        differences: differences.collect(),
        leaves_for: Vec::from_iter(ours.leaves_for()),
        has_reference: theirs.is_reference(),
    })
}
