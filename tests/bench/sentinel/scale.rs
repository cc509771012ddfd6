//! What many replica sets and subscribed clients cost three members with default options.
//!
//! Each set is a real master with a real replica. All clients are at the leader, which also sends the probes.

use std::time::{Duration, Instant};

use futures_util::{StreamExt as _, stream};
use portolan_tests::{
    Daemon, ManagedCluster, PATIENCE, RedisOptions, RedisServer, Resp, RespClient, Setup,
};
use tokio::time::{sleep, timeout};

use super::{all_are_well, create_replica_set};
use crate::report::MEBIBYTE;
use crate::verdict::{Verdict, at_most};
use crate::{SETTLE, progress};

const SUBSCRIBERS: usize = 10_000;
/// Longer than the intervals of the members' periodic work.
const MEASURED: Duration = Duration::from_secs(20);
/// How many sets are started at a time.
const AT_ONCE: usize = 8;

pub(super) async fn measure(setup: Setup, is_quick: bool) -> [Verdict; 2] {
    let sets = if is_quick { 100 } else { 1_000 };
    let case = format!("{sets} replica sets, {SUBSCRIBERS} subscribers");
    progress(&case);
    let portolan = ManagedCluster::empty(setup).await;
    let began = Instant::now();
    let mut sets = replica_sets(&portolan, sets).await;
    progress(&format!("creating them took {:.0?}", began.elapsed()));
    let members = &portolan.group.members;
    let leader = &members[portolan.group.leader().await];
    let mut subscribers = vec![];
    for _ in 0..SUBSCRIBERS {
        subscribers.push(subscriber(leader).await);
    }
    let took = all_are_well(&portolan, sets.len()).await;
    progress(&format!("the status of all sets took {took:.1?}"));
    sleep(SETTLE).await;

    let cpu_seconds = || -> f64 { members.iter().map(|it| it.running().cpu_seconds()).sum() };
    let (before, began) = (cpu_seconds(), Instant::now());
    sleep(MEASURED).await;
    let cores = (cpu_seconds() - before) / began.elapsed().as_secs_f64();

    let began = Instant::now();
    sets[0][0].kill();
    for subscriber in &mut subscribers {
        hears_of_switch(subscriber, "c0").await;
    }
    let mebibytes = |member: &Daemon| member.running().resident_bytes() as f64 / MEBIBYTE;
    let sizes: Vec<f64> = members.iter().map(mebibytes).collect();
    progress(&format!(
        "all subscribers heard of a new master {:.1?} after a kill; the members have {sizes:.0?} MiB",
        began.elapsed()
    ));
    // Before the servers, whose end would keep them busy.
    drop(portolan);
    let largest = crate::largest(sizes);
    [
        at_most(format!("{case}: cores, all three members"), 1.0, cores),
        at_most(format!("{case}: MiB, the largest member"), 200.0, largest),
    ]
}

async fn replica_sets(portolan: &ManagedCluster, count: usize) -> Vec<Vec<RedisServer>> {
    let options = RedisOptions::frugal();
    let start = async |number: usize| {
        let nodes = RedisServer::start_many(2, &options).await;
        create_replica_set(portolan, &format!("c{number}"), &nodes).await;
        nodes
    };
    stream::iter(0..count).map(start).buffered(AT_ONCE).collect().await
}

async fn subscriber(member: &Daemon) -> RespClient {
    let client = RespClient::connect(&member.sentinel_address()).await;
    let mut client = client.expect("a connection; is `ulimit -n` high enough?");
    let reply = client.call(&["SUBSCRIBE", "+switch-master"]).await;
    assert_eq!(reply.error(), None);
    client
}

async fn hears_of_switch(subscriber: &mut RespClient, name: &str) {
    let heard = timeout(PATIENCE, subscriber.receive()).await;
    let Ok(Ok(Resp::Array(message))) = heard else {
        panic!("a subscriber got {heard:?}");
    };
    let text = message[2].text();
    let switched = text.trim_start_matches("ns/").split(' ').next();
    assert_eq!(switched, Some(name), "a needless failover");
}
