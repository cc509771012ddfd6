//! From the end of a silent partition until the master that was replaced in it takes no more writes.
//!
//! The members and the replica lose all packets from and to the master. Its client keeps its connection.

use std::sync::Arc;
use std::time::{Duration, Instant};

use futures_util::future::join_all;
use portolan_tests::{
    Flavour, ManagedCluster, Network, PATIENCE, RedisOptions, RedisServer, Resp, Setup,
};
use tokio::time::sleep;

use crate::verdict::{Verdict, at_most};
use crate::{SETTLE, any_moment, may_make_networks, progress};

/// After so long, TCP sends its next attempt about as long again later.
const CUT: Duration = Duration::from_secs(58);
const GOAL_MS: f64 = 3_000.0;
const MEMBERS: u8 = 3;

pub(super) async fn measure(setup: &Setup, is_quick: bool) -> Option<Verdict> {
    if !may_make_networks("the partition") {
        return None;
    }
    progress("cutting masters off, and healing that");
    let rounds = (0..if is_quick { 1 } else { 3 }).map(|_| fenced_after_ms(setup.clone()));
    let times = join_all(rounds).await;
    progress(&format!("{times:.0?} ms"));
    let slowest = crate::largest(times.iter());
    let what = format!("partition of {CUT:?} healed → last write at the replaced master, ms");
    Some(at_most(what, GOAL_MS, slowest).of_rounds(&times))
}

async fn fenced_after_ms(setup: Setup) -> f64 {
    let network = Arc::new(Network::new(MEMBERS + 2));
    let options = RedisOptions::standalone(Flavour::Redis7);
    let nodes = RedisServer::start_on(&network, MEMBERS..MEMBERS + 2, &options).await;
    let setup = Setup { network: Some(Arc::clone(&network)), ..setup };
    let portolan = ManagedCluster::create(setup, &nodes, 2).await;
    sleep(SETTLE).await;
    let mut client = nodes[0].client().await;
    let others = || (0..MEMBERS).chain([MEMBERS + 1]);
    others().for_each(|host| network.cut(host, MEMBERS));
    sleep(CUT).await;
    any_moment().await;
    assert_eq!(portolan.master(0).await, Ok(nodes[1].addr()));
    let healed = Instant::now();
    others().for_each(|host| network.mend(host, MEMBERS));
    while client.try_call(&["SET", "stray", "write"]).await.is_ok_and(|it| it == Resp::ok()) {
        assert!(healed.elapsed() < PATIENCE, "the old master still takes writes");
        sleep(Duration::from_millis(10)).await;
    }
    healed.elapsed().as_secs_f64() * 1e3
}
