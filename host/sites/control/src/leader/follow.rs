//! Keeps each DNS service that is set to follow a database cluster at the same site as that cluster's masters.
//!
//! DNS steering and cluster control each store what they need to know of the other, and decide independently. So
//! neither waits for the other when a site dies: cluster control already knows which site will take over the DNS lines.

use std::collections::BTreeMap;
use std::time::Duration;

use futures_util::{StreamExt as _, stream};
use portolan_consensus::{Worker, next_beat};
use portolan_site_model::{ClusterName, Followers, SitesError};
use tokio::sync::watch;
use tokio::time::{sleep, sleep_until};

use crate::sites::Sites;

/// How often DNS steering and the cluster manager exchange the current sites of services and masters. Applies while
/// some DNS service is set to follow a cluster's masters. Otherwise `RARELY` applies.
const OFTEN: Duration = Duration::from_millis(200);
const RARELY: Duration = Duration::from_secs(2);
/// The pause after a failed handover. It may have stalled writes, so it is not retried at once.
const AFTER_FAILURE: Duration = Duration::from_secs(15);
const CLUSTERS_AT_ONCE: usize = 16;

type AllFollowers = BTreeMap<ClusterName, Followers>;

pub(super) async fn run(sites: &Sites, worker: Worker) {
    let (latest, mut known) = watch::channel(AllFollowers::new());
    let exchanges = async {
        loop {
            worker.report(&exchange(sites).await.map(|it| latest.send_replace(it)));
            let pause = if latest.borrow().is_empty() { RARELY } else { OFTEN };
            sleep_until(next_beat(pause)).await;
        }
    };
    let handovers = async {
        while known.changed().await.is_ok() {
            let mut stranded = known.borrow_and_update().clone();
            stranded.retain(|_, it| !it.down.is_empty());
            let joined =
                stream::iter(stranded).map(|(cluster, followers)| join(sites, cluster, followers));
            let stalled: Vec<bool> = joined.buffer_unordered(CLUSTERS_AT_ONCE).collect().await;
            sleep(if stalled.contains(&true) { AFTER_FAILURE } else { RARELY }).await;
        }
    };
    tokio::join!(exchanges, handovers);
}

/// Passes placement data between DNS steering and the database clusters. A DNS service can follow a cluster, that is,
/// point to the site of its masters. Each cluster learns which sites serve such services, and steering learns where the
/// masters are.
pub(super) async fn exchange(sites: &Sites) -> Result<AllFollowers, SitesError> {
    let (traffic, data) = (&sites.forecaster.traffic, &sites.forecaster.data);
    let followers = traffic.followers().await?;
    let mut masters = data.follow(&followers).await?;
    for name in followers.keys().filter(|it| !it.contains('/')) {
        let (_, state) = crate::resources::states::load(&sites.store.member, name).await?;
        masters.extend(
            state
                .last_active()
                .and_then(|it| it.site.clone())
                .map(|site| (name.clone(), [site].into())),
        );
    }
    traffic.follow(&masters).await?;
    Ok(followers)
}

/// Moves a cluster's masters to the site to which its associated DNS services have failed over. Returns true if a move
/// failed and client writes were paused.
async fn join(sites: &Sites, cluster: ClusterName, followers: Followers) -> bool {
    let handovers = sites.forecaster.data.join_followers(&cluster, &followers).await;
    for error in &handovers.errors {
        tracing::debug!(cluster, %error, "a master stays away from the services that follow it");
    }
    !handovers.errors.is_empty() && !handovers.stalls.is_empty()
}
