//! Sites that are given by a host name: the leader resolves the name, and stores the addresses like detected addresses.

mod resolution;
mod writer;

use std::collections::BTreeMap;
use std::sync::Arc;

use futures_util::future::join_all;
use portolan_consensus::Space;
use portolan_dns::{DomainName, Family, SiteCode};
use portolan_lines::{CnameTarget, SiteHost};
use portolan_steering_store::{
    EventKind, SteeringError, SteeringSnapshot, keys, put_if, revision_of,
};
use portolan_types::{message, now_ms};
use tokio::time::sleep;
use tokio_util::task::AbortOnDropHandle;

use self::resolution::{Answers, RETRY, Resolution};
use self::writer::Writer;
use crate::verify::ZoneVerifier;

/// Runs one resolver task for each site with a host name, and starts and stops tasks as the sites change.
pub(crate) async fn resolve_hosts(verifier: &Arc<ZoneVerifier>) {
    let mut tasks: BTreeMap<String, (SiteHost, AbortOnDropHandle<()>)> = BTreeMap::new();
    let (writer, _writing) = Writer::start(verifier.store.clone());
    let mut snapshots = verifier.store.snapshots.subscribe();
    loop {
        let sites = snapshots.borrow_and_update().sites.clone();
        tasks.retain(|key, (host, _)| {
            let site = sites.get(key);
            site.is_some_and(|it| it.document.host.as_ref() == Some(host))
        });
        for (key, site) in &sites {
            if let Some(host) = &site.document.host
                && !tasks.contains_key(key)
            {
                let task =
                    keep_resolving(Arc::clone(verifier), writer.clone(), key.clone(), host.clone());
                let task = AbortOnDropHandle::new(tokio::spawn(task));
                tasks.insert(key.clone(), (host.clone(), task));
            }
        }
        if snapshots.wait_for(|it| !it.sites.ptr_eq(&sites)).await.is_err() {
            return;
        }
    }
}

/// Resolves a site's host name repeatedly and stores the addresses. `key` is the site's key in the snapshot.
async fn keep_resolving(verifier: Arc<ZoneVerifier>, writer: Writer, key: String, host: SiteHost) {
    let mut resolution = Resolution::new(host.name.clone());
    loop {
        let ask = async |family| {
            let resolver = &verifier.verifier;
            let answer = resolver.resolve(&host.name, family, host.allow_private);
            (family, answer.await)
        };
        let answers = join_all(Family::ALL.map(ask)).await.into_iter().collect();
        let pause = match record(&verifier, &writer, &key, &mut resolution, answers).await {
            Ok(()) => resolution.pause(),
            Err(error) => {
                tracing::debug!(site = key, %error, "resolved addresses not stored");
                RETRY
            }
        };
        sleep(pause).await;
    }
}

/// Updates the site's stored addresses from the resolver's answers, if they have changed.
async fn record(
    verifier: &ZoneVerifier,
    writer: &Writer,
    key: &str,
    resolution: &mut Resolution,
    mut answers: Answers,
) -> Result<(), SteeringError> {
    let snapshot = verifier.store.snapshot();
    let site = snapshot.sites.get(key);
    let Some(site) = site.filter(|it| it.document.host.is_some()) else {
        return Ok(());
    };
    let code = &site.document.code;
    refuse_loops(&mut answers, code, &snapshot);
    let stored = snapshot.detected.get(key).cloned();
    let before = stored.as_ref().map(|it| it.document.clone());
    let before = before.unwrap_or_default();
    let after = resolution.take_in(&before, answers, now_ms());
    if after.timeless() == before.timeless() {
        return Ok(());
    }
    // Create an event only if resolving the site's host name starts to fail or recovers, or if the host name is new. A
    // change of addresses creates none, because a CDN's addresses change too often.
    let event = match (before.failure(), after.failure()) {
        (None, Some(failure)) => {
            Some(message!("dns-site", "the site {code}: {message}", message = failure.message))
        }
        (was, None) if was.is_some() || before.host != after.host => Some(message!(
            "dns-site-resolves",
            "the site {code}: {host} resolves",
            host = resolution.host
        )),
        _ => None,
    };
    let event = event.map(|text| (EventKind::Address, text));
    let txn = put_if(keys::detected_addresses(code), revision_of(&stored), &after);
    let txn = txn.guard(Space::Steering, keys::site(code), site.modified);
    writer.commit(txn, event).await
}

/// Rejects a DNS answer for a site's host name if its CNAME chain passes through a service that runs at this site. That
/// would be circular: the service's records are built from the site's addresses.
fn refuse_loops(answers: &mut Answers, code: &SiteCode, snapshot: &SteeringSnapshot) {
    for answer in answers.values_mut() {
        let chain = answer.iter().flat_map(|it| &it.chain);
        let served = chain
            .filter_map(|it| DomainName::parse(it).ok())
            .find(|it| snapshot.is_served_at(it, code));
        if let Some(name) = served {
            *answer = Err(message!(
                "dns-leads-back-serve",
                "it leads back to {name}, which it is to serve"
            ));
        }
    }
}

/// The host name of each site that the records of services may point to with a CNAME. After a site's host name changes,
/// the old name is used until the new one has been resolved.
pub(crate) fn cname_targets(snapshot: &SteeringSnapshot) -> BTreeMap<SiteCode, CnameTarget> {
    let targets = snapshot.sites.iter().filter_map(|(key, site)| {
        site.document.host.as_ref().filter(|host| !host.flatten)?;
        let resolved = &snapshot.detected.get(key)?.document;
        let target =
            CnameTarget { name: resolved.host.clone()?, resolves: resolved.failure().is_none() };
        Some((site.document.code.clone(), target))
    });
    targets.collect()
}
