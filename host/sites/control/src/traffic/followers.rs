//! Some DNS services are set to run at the site of a cluster's masters. This module rates the sites for those services,
//! and stores at which sites the masters are.

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::sync::Arc;

use parking_lot::Mutex;
use portolan_consensus::Consistency::Stale;
use portolan_consensus::documents::{PutDocument as _, until_settled};
use portolan_consensus::{Space, Txn};
use portolan_lines::{
    Health, HealthView as _, Intent, MasterSites, Service, Site, in_order, service_lines,
};
use portolan_site_model::{ClusterName, DataSites, Followers};
use portolan_steering::{Steering, SteeringError, SteeringStore};
use portolan_steering_store::{SnapshotHealth, SteeringSnapshot, keys, revision_of};
use portolan_types::{Revision, now_ms};

/// The most clusters whose master sites are stored in one transaction.
const BATCH: usize = 500;

type AllFollowers = BTreeMap<ClusterName, Followers>;

/// Caches the best sites for each cluster's masters. Some DNS services must be at the same site as the masters, and
/// those services decide which sites are best. Recomputed only when the DNS steering state changes.
#[derive(Default)]
pub(crate) struct FollowerCache(Mutex<(Arc<SteeringSnapshot>, AllFollowers)>);

impl FollowerCache {
    pub(crate) async fn get(&self, store: &SteeringStore) -> Result<AllFollowers, SteeringError> {
        let mut snapshot = store.snapshot();
        // Load the DNS steering state now if that has not happened yet. With an empty state, no service would seem to
        // use any cluster. The stored preferred sites of each cluster's masters would then be deleted.
        if snapshot.revision == Revision::ZERO {
            snapshot = Arc::new(store.current_snapshot().await?);
        }
        let (known, followers) = &mut *self.0.lock();
        if !snapshot.has_same_decisions(known) {
            (*followers, *known) = (all(&snapshot), snapshot);
        }
        Ok(followers.clone())
    }
}

fn all(snapshot: &SteeringSnapshot) -> AllFollowers {
    let mut services: BTreeMap<ClusterName, Vec<&Service>> = BTreeMap::new();
    for service in snapshot.services.values().map(|it| &it.document) {
        if let Some(cluster) = service.followed() {
            services.entry(cluster).or_default().push(service);
        }
    }
    let addresses = snapshot.addresses();
    let health = SnapshotHealth::new(snapshot, &addresses, now_ms());
    let each =
        services.into_iter().map(|(cluster, services)| (cluster, of_cluster(&services, &health)));
    each.collect()
}

/// How well a site suits as the location of a database cluster's masters. Some DNS services send their clients to the
/// masters' site. This counts their ISP lines that the site serves or could serve. A greater value is better.
#[derive(Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
struct Suitability {
    serves: usize,
    could_serve: usize,
    /// The site's rank in each DNS line's order of preference, summed over the lines that it could serve. A lower sum
    /// makes the site more suitable.
    places: Reverse<usize>,
}

fn of_cluster(services: &[&Service], view: &SnapshotHealth<'_>) -> Followers {
    let mut suitable: BTreeMap<&str, Suitability> = BTreeMap::new();
    let mut is_down: BTreeMap<&str, bool> = BTreeMap::new();
    let own_sites = Vec::from_iter(services.iter().map(|it| view.sites_of(it)));
    for (service, sites) in services.iter().zip(&own_sites) {
        let mut alive = Vec::new();
        for site in sites.iter().filter(|it| service.is_regular(&it.code)) {
            let health = health_at(service, site, view);
            *is_down.entry(site.code.as_str()).or_insert(true) &= health == Health::Down;
            if health.is_alive() && !view.is_evacuated(&site.code) {
                alive.push(&site.code);
            }
        }
        let owners = view.snapshot.owners.get(service.name.as_str());
        for line in service_lines(service, sites) {
            let owners = owners.and_then(|it| it.document.lines.get(&line));
            let order = in_order(service, sites, &line, |it| alive.contains(&&it.code));
            for (place, site) in order.into_iter().enumerate() {
                let serves =
                    owners.is_some_and(|all| all.values().any(|it| it.sites.contains(&site.code)));
                let sum = suitable.entry(site.code.as_str()).or_default();
                sum.serves += usize::from(serves);
                sum.could_serve += 1;
                sum.places.0 += place;
            }
        }
    }
    let mut best = Vec::from_iter(suitable);
    best.sort_by_key(|(_, suitability)| Reverse(*suitability));
    is_down.retain(|_, is_down| *is_down);
    Followers {
        sites: best.into_iter().map(|(code, _)| code.to_owned()).collect(),
        down: is_down.into_keys().map(str::to_owned).collect(),
    }
}

/// The health of a service at a site, in the healthier of its address families.
fn health_at(service: &Service, site: &Site, view: &SnapshotHealth<'_>) -> Health {
    let families = service.types.iter().map(|it| it.family());
    let each = families.filter(|it| view.has_address(site, *it)).map(|family| match site.intent {
        Intent::ForcedUp => Health::Up,
        Intent::ForcedDown => Health::Down,
        Intent::Auto | Intent::Draining => view.health(service, site, family),
    });
    each.min().unwrap_or(Health::Unknown)
}

/// Stores the sites of each cluster's masters, and deletes the entries of all other clusters.
pub(crate) async fn store_masters(
    steering: &Steering,
    sites: &DataSites,
) -> Result<(), SteeringError> {
    let store = &steering.store;
    while let Some(revision) = until_settled(|| store_batch(store, sites)).await? {
        store.snapshots.at(revision).await;
        steering.health.decide_now();
    }
    Ok(())
}

/// Stores which sites host each cluster's masters. One call handles one batch of the clusters whose sites have changed.
/// Returns `None` if there was nothing to store.
async fn store_batch(
    store: &SteeringStore,
    sites: &DataSites,
) -> Result<Option<Revision>, SteeringError> {
    let (snapshot, mut txn, mut count) = (store.snapshot(), Txn::new(), 0);
    let gone = snapshot.masters.keys().filter(|it| !sites.contains_key(*it));
    for cluster in Vec::from_iter(sites.keys().chain(gone)) {
        let key = keys::masters(cluster);
        let stored = store.load_or_copy(&key, snapshot.masters.get(cluster), Stale).await?;
        let before = stored.as_ref().map(|it| &it.document);
        txn = match sites.get(cluster).map(|now| MasterSites::moved(before, now, now_ms())) {
            Some(Some(after)) => txn.put_if(Space::Steering, &key, revision_of(&stored), &after),
            None if before.is_some() => txn
                .guard(Space::Steering, key.as_str(), revision_of(&stored))
                .delete(Space::Steering, key),
            _ => continue,
        };
        count += 1;
        if count == BATCH {
            break;
        }
    }
    Ok(if count == 0 { None } else { Some(store.commit(txn).await?) })
}
