//! The scan of all slots and the policies' plans in a cluster of many real shards, at two sizes.

use std::time::{Duration, Instant};

use portolan_tests::{CLUSTER, Flavour, ManagedCluster, RedisOptions, RedisServer, Setup};

use super::{fill, propose};
use crate::progress;
use crate::verdict::{Verdict, figure};

const KEYS_PER_SHARD: usize = 2_500;

pub(super) async fn measure(is_quick: bool) -> Vec<Verdict> {
    let mut verdicts = Vec::new();
    if Flavour::Kvrocks.is_missing() {
        return verdicts;
    }
    for shards in if is_quick { [2, 20] } else { [20, 200] } {
        progress(&format!("scanning {shards} shards"));
        // The gossip of so many Redis servers would leave no processor time to anything else.
        let servers = RedisServer::start_many(shards, &RedisOptions::new(Flavour::Kvrocks)).await;
        let cluster =
            ManagedCluster::create(Setup { members: Some(1), ..Setup::default() }, &servers, 1)
                .await;
        cluster.all_up().await;
        let keys = shards * KEYS_PER_SHARD;
        fill(&servers, keys).await;
        let (began, client) = (Instant::now(), cluster.client().waiting(Duration::from_secs(60)));
        let reply = client.get(&format!("{CLUSTER}/load?measure=now")).await;
        assert_eq!(reply.status, 200, "{}", reply.body);
        verdicts.push(figure(
            format!("the load of {shards} shards with {keys} keys, s"),
            began.elapsed().as_secs_f64(),
        ));
        for policy in ["even-slots", "hot-slots"] {
            propose(&cluster, policy).await;
            let began = Instant::now();
            propose(&cluster, policy).await;
            verdicts.push(figure(
                format!("a plan of `{policy}` for {shards} shards, s"),
                began.elapsed().as_secs_f64(),
            ));
        }
    }
    verdicts
}
