//! A site drops all packets: first with nothing but a line, then also with the leader and 20 masters.

use std::sync::Arc;
use std::time::Instant;

use futures_util::future::{join, join_all};
use portolan_tests::Site::{East, West};
use portolan_tests::{ClusterClient, Database, Network, Setup, TwoSites, eventually, resolve};
use serde_json::json;
use tokio::time::sleep;

use super::{Writer, judged, outage_ms};
use crate::verdict::{Verdict, figure};
use crate::{SETTLE, any_moment, largest, median};

pub(super) const NAME: &str = "www.shop.test";
const WITH_EVERYTHING_MS: f64 = 6_000.0;
/// Of Valkey and of Kvrocks in cluster mode. A replica set of each makes 20 masters.
const SHARDS: usize = 9;

pub(super) async fn measure(setup: &Setup, is_quick: bool) -> Vec<Verdict> {
    let (sites, network) = start(setup).await;
    let mut alone = vec![];
    for _ in 0..if is_quick { 3 } else { 9 } {
        sites.lead_from(West).await;
        sleep(SETTLE).await;
        any_moment().await;
        network.unplug(East as u8);
        alone.push(name_moves_ms(&sites, Instant::now()).await);
        network.plug_in(East as u8);
        is_served_by_the_east(&sites).await;
    }
    drop(sites);
    // The patience with a silent site grows with the TTL, so this time has no goal.
    let what = "site silent → `local` answers with the spare, TTL of 5 s, ms".to_owned();
    let alone = figure(what, median(alone.clone())).of_rounds(&alone);
    let (mut names, mut writes) = (vec![], vec![]);
    for _ in 0..if is_quick { 1 } else { 5 } {
        let (name_ms, write_ms) = with_everything(setup).await;
        names.push(name_ms);
        writes.push(write_ms);
    }
    let case = "site with the leader and 20 masters silent →";
    vec![
        alone,
        judged(format!("{case} the name, ms"), WITH_EVERYTHING_MS, &names),
        judged(format!("{case} a write at the last shard, ms"), WITH_EVERYTHING_MS, &writes),
    ]
}

/// Two sites with the default check and a witness, each on a host of its own. The east serves [`NAME`].
pub(super) async fn start(setup: &Setup) -> (TwoSites, Arc<Network>) {
    let network = Arc::new(Network::new(3));
    let setup = Setup { network: Some(Arc::clone(&network)), ..setup.clone() };
    let sites = TwoSites::checked(setup, json!({})).await;
    sites.bind_local("shop.test").await;
    sites.steer(NAME, 5, None).await;
    is_served_by_the_east(&sites).await;
    (sites, network)
}

async fn is_served_by_the_east(sites: &TwoSites) {
    for member in &sites.portolan.group.members {
        sites.resolves_to(member.dns_address(), NAME, East).await;
    }
}

/// Until both members that survive answer with the west.
async fn name_moves_ms(sites: &TwoSites, fault: Instant) -> f64 {
    let asked = sites.portolan.group.members[1..].iter().map(|member| {
        outage_ms(fault, async || {
            resolve(member.dns_address(), NAME).await == Ok(sites.address(West))
        })
    });
    largest(join_all(asked).await)
}

/// The outage of the name, and the longest one of a shard.
async fn with_everything(setup: &Setup) -> (f64, f64) {
    let (sites, network) = start(setup).await;
    let databases = sites.databases_of_each_kind(&[East; SHARDS]).await;
    let writers = join_all(databases.iter().map(|it| writers_of(&sites, it))).await;
    sites.lead_from(East).await;
    sleep(2 * SETTLE).await;
    any_moment().await;
    let written = join_all(writers.iter().flatten().map(Writer::writes)).await;
    assert_eq!(written, [true; 2 * SHARDS + 2]);
    network.unplug(East as u8);
    let fault = Instant::now();
    let shards = writers.iter().map(|writers| {
        join_all(writers.iter().map(move |it| outage_ms(fault, async || it.writes().await)))
    });
    let (name_ms, shards_ms) = join(name_moves_ms(&sites, fault), join_all(shards)).await;
    for (database, times) in databases.iter().zip(&shards_ms) {
        crate::progress(&format!("{}: {times:.0?} ms", database.name));
    }
    (name_ms, largest(shards_ms.concat()))
}

/// One for each shard. They ask the servers in the west, and the witness.
async fn writers_of(sites: &TwoSites, database: &Database) -> Vec<Writer> {
    let mut client = ClusterClient::new(&[database.nodes[1].addr()], None);
    if !database.nodes[0].options().cluster {
        client = client.through(&sites.portolan.group.sentinel_addresses()[1..], &database.name);
    }
    let ranges = eventually("the west knows all shards", async || {
        let ranges = client.slots().await;
        (ranges.len() == database.nodes.len() / 2).then_some(ranges).ok_or("not yet")
    })
    .await;
    ranges.iter().map(|slots| Writer::to(slots, client.another())).collect()
}
