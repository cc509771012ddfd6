//! Compares two servers for one name, at the port of their check and at the usual ports of the web.

use std::collections::BTreeSet;
use std::net::SocketAddr;
use std::time::Duration;

use futures_util::future::join_all;
use portolan_health::{Difference, Prober, Scheme};
use portolan_site_model::ServerPair;
use portolan_types::message;

/// How a spare differs from the active server for one name.
#[derive(Default)]
pub(super) struct Comparison {
    /// Whether the active server has a working page.
    pub(super) has_reference: bool,
    pub(super) differences: Vec<Difference>,
}

impl Comparison {
    /// How long the routine does not repeat it. A failure is repeated at once, so that a single one raises no alert.
    pub(super) fn lifetime(&self) -> Duration {
        Duration::from_secs(match self.has_reference {
            _ if self.differences.iter().any(|it| it.is_worse) => 4,
            true => 60,
            false => 600,
        })
    }
}

pub(super) async fn compare(visitor: &Prober, pair: &ServerPair, host: &str) -> Comparison {
    let is_web = pair.is_secure.is_some() || pair.port.is_none_or(|it| it == Scheme::Https.port());
    let ports = [pair.port, Some(Scheme::Https.port()), is_web.then_some(Scheme::Http.port())];
    let each = Vec::from_iter(
        BTreeSet::from_iter(ports.into_iter().flatten())
            .into_iter()
            .map(|it| at_port(visitor, pair, host, it)),
    );
    let mut all = Comparison::default();
    for found in join_all(each).await.into_iter().flatten() {
        all.has_reference |= found.has_reference;
        all.differences.extend(found.differences);
    }
    all
}

/// None if the active server does not serve the name at this port.
async fn at_port(visitor: &Prober, pair: &ServerPair, host: &str, port: u16) -> Option<Comparison> {
    let ([active, spare], is_checked) =
        (pair.addresses.map(|it| SocketAddr::new(it, port)), pair.port == Some(port));
    let usual = |port| [Scheme::Http, Scheme::Https].into_iter().find(|it| it.port() == port);
    let checked = pair
        .is_secure
        .filter(|_| is_checked)
        .map(|it| if it { Scheme::Https } else { Scheme::Http });
    visitor.may_reach(spare.ip()).then_some(())?;
    let (scheme, theirs) = match checked.or(usual(port)) {
        Some(scheme) => (scheme, visitor.visit(active, host, scheme).await),
        None => visitor.explore(active, host).await?,
    };
    // A port that nobody checks may belong to something else on the machine.
    let is_served = match &theirs.certificate {
        Some(certificate) => is_checked || certificate.has_name,
        None => {
            theirs.page.as_ref().is_ok_and(|it| is_checked || it.status < 400 || it.status == 401)
        }
    };
    is_served.then_some(())?;
    let is_web = pair.is_secure.is_some() || pair.port.is_none_or(|it| usual(it).is_some());
    let is_needed = is_checked || scheme == Scheme::Https && is_web;
    let found =
        visitor.visit(spare, host, scheme).await.differences_from(&theirs, host, &pair.sites);
    let differences = found.into_iter().map(|Difference { id, text, is_worse }| Difference {
        id,
        is_worse: is_worse && is_needed,
        text: message!("site-difference-for", "{text} (for {host}:{port})"),
    });
    Some(Comparison {
        differences: differences.collect(),
        has_reference: theirs.page.is_ok_and(|it| it.status < 500),
    })
}
