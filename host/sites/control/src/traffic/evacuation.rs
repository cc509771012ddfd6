//! Takes a site out of DNS service, and puts it back.

use std::time::Duration;

use portolan_consensus::Space;
use portolan_consensus::documents::until_settled;
use portolan_lines::{EvacuatedSite, Owner, Service, moves};
use portolan_site_model::{Scenario, SiteChange, is_same_site};
use portolan_steering::{EventKind, Steering, SteeringError, SteeringStore};
use portolan_steering_store::{SnapshotHealth, SteeringSnapshot, keys, put_if};
use portolan_types::{Revision, message, now_ms};
use tokio::time::{Instant, timeout_at};

/// How long one call waits for DNS steering to move the DNS lines. The caller retries after that.
pub(crate) const PATIENCE: Duration = Duration::from_secs(3);

/// Builds the stored document that tells DNS steering that a site is evacuated or back in service. `None` if the store
/// already says so, or the site is unknown.
pub(crate) fn document(snapshot: &SteeringSnapshot, scenario: &Scenario) -> Option<EvacuatedSite> {
    let code = |name: &str| snapshot.site(name).map(|it| it.code.clone());
    let current = snapshot.evacuated();
    match scenario.change {
        SiteChange::Loss => None,
        SiteChange::Return => {
            let own = current.filter(|it| is_same_site(it.site.as_str(), &scenario.site))?;
            Some(EvacuatedSite { has_returned: true, ..own.clone() })
        }
        SiteChange::Evacuation | SiteChange::Drain => {
            let after = EvacuatedSite {
                site: code(&scenario.site)?,
                to: scenario.to.as_deref().and_then(code),
                has_returned: false,
            };
            (current != Some(&after)).then_some(after)
        }
    }
}

pub(crate) async fn move_lines(
    steering: &Steering,
    scenario: &Scenario,
) -> Result<(), SteeringError> {
    if let Some(revision) = until_settled(|| store_document(&steering.store, scenario)).await? {
        steering.store.snapshots.at(revision).await;
    }
    settled(steering, &scenario.site, Instant::now() + PATIENCE).await.map(drop)
}

async fn store_document(
    store: &SteeringStore,
    scenario: &Scenario,
) -> Result<Option<Revision>, SteeringError> {
    let snapshot = readable(store).await?;
    let Some(after) = document(&snapshot, scenario) else {
        return Ok(None);
    };
    if let Some(EvacuatedSite { site, .. }) =
        snapshot.evacuated().filter(|it| it.site != after.site)
    {
        return Err(SteeringError::Conflict(message!(
            "site-evacuated-end",
            "the site {site} is evacuated; end that first, with `portolan site return`"
        )));
    }
    let site = &after.site;
    let text = match (after.has_returned, &after.to) {
        (true, _) => message!("site-returns-from", "the site {site} returns from its evacuation"),
        (false, Some(to)) => {
            message!("site-is-evacuated-to", "the site {site} is evacuated to {to}")
        }
        (false, None) => message!("site-is-evacuated", "the site {site} is evacuated"),
    };
    let read = snapshot.evacuation.get("").map_or(Revision::ZERO, |it| it.modified);
    let mut txn = put_if(keys::EVACUATION.to_owned(), read, &after);
    if let Some(stored) = snapshot.sites.get(&scenario.site.to_ascii_lowercase()) {
        txn = txn.guard(Space::Steering, keys::site(site), stored.modified);
    }
    Ok(Some(store.events().commit(txn, &[(EventKind::Site, text)]).await?))
}

async fn readable(store: &SteeringStore) -> Result<SteeringSnapshot, SteeringError> {
    let snapshot = store.current_snapshot().await?;
    snapshot.check_readable()?;
    Ok(snapshot)
}

/// Whether a site is among the sites that serve a DNS line.
pub(crate) fn is_at(owner: &Owner, site: &str) -> bool {
    owner.sites.iter().any(|it| is_same_site(it.as_str(), site))
}

/// Waits for a snapshot in which DNS steering has no more ISP lines to move from a site, or to it.
pub(crate) async fn settled(
    steering: &Steering,
    site: &str,
    deadline: Instant,
) -> Result<SteeringSnapshot, SteeringError> {
    let mut snapshots = steering.store.snapshots.subscribe();
    loop {
        let seen = snapshots.borrow_and_update().clone();
        let snapshot = readable(&steering.store).await?;
        let Some(Service { name, .. }) = first_unsettled(steering, &snapshot, site) else {
            return Ok(snapshot);
        };
        steering.health.decide_now();
        let decided = snapshots.wait_for(|it| !it.has_same_decisions(&seen));
        if timeout_at(deadline, decided).await.is_err() || Instant::now() > deadline {
            return Err(SteeringError::Unavailable(message!(
                "site-lines-service-not-moved-yet",
                "the lines of the service {name} have not moved yet"
            )));
        }
    }
}

fn first_unsettled<'a>(
    steering: &Steering,
    snapshot: &'a SteeringSnapshot,
    site: &str,
) -> Option<&'a Service> {
    let addresses = snapshot.addresses();
    let (health, advices) =
        (SnapshotHealth::new(snapshot, &addresses, now_ms()), steering.policies.advices());
    // Search the services in reverse order. DNS steering stores each service's new sites one service after another, so
    // the last services finish moving last.
    snapshot.owners.iter().rev().find_map(|(name, before)| {
        let service = &snapshot.services.get(name)?.document;
        let after = health.assign(service, &before.document, advices.of(name));
        let moved = moves(&before.document, &after);
        let mut codes = moved.iter().flat_map(|it| it.from.iter().chain(&it.to));
        codes
            .any(|it| service.followed().is_some() || is_same_site(it.as_str(), site))
            .then_some(service)
    })
}
