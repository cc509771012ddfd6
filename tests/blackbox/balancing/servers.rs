//! Clusters to balance, and what their servers say about them.

use std::collections::BTreeMap;
use std::time::Duration;

use portolan_tests::{
    Flavour, RedisOptions, RedisServer, Setup, ahead_of_other_tests, built_plugins, hash_slot,
};
use serde_json::{Value, json};
use tokio::time::sleep;

use super::traffic::{Rates, pipeline};
use crate::scene::{Scene, brisk};
use crate::stage::{CLUSTER, key_in};

/// The last slot of the first of three shards, or nearly.
pub(super) const FIRST_SHARD: u16 = 5_400;

pub(super) fn with_policies() -> Setup {
    Setup { plugins: Some(built_plugins()), ..brisk() }
}

/// Three shards without replicas. With `counts`, the servers count for each slot if they can.
pub(super) async fn three_shards(flavour: Flavour, counts: bool) -> Scene {
    // All stories with traffic have the same priority, or one would keep the servers of another from answering.
    ahead_of_other_tests();
    let options = match counts && can_count(flavour) {
        true => RedisOptions::new(flavour).with("cluster-slot-stats-enabled", "yes"),
        false => RedisOptions::new(flavour),
    };
    Scene::of(with_policies(), RedisServer::start_many(3, &options).await, 1).await
}

pub(super) fn can_count(flavour: Flavour) -> bool {
    matches!(flavour, Flavour::Redis8 | Flavour::Valkey9)
}

/// So many commands per second, divided evenly among 150 keys in the slots up to `last`.
pub(super) fn even(commands: f64, last: u16) -> Rates {
    (0..150).map(|n| (key_in(last / 150 * n), commands / 150.0)).collect()
}

/// The plan's figure for a metric.
pub(super) fn figure<'a>(plan: &'a Value, metric: &str) -> &'a Value {
    let mut figures = plan["figures"].as_array().into_iter().flatten();
    figures
        .find(|it| it["metric"] == metric)
        .unwrap_or_else(|| panic!("no figure for {metric}: {plan}"))
}

pub(super) fn fullest(totals: &[f64]) -> f64 {
    totals.iter().copied().fold(0.0, f64::max)
}

impl Scene {
    /// Asks `hot-slots` for a plan without a budget, and applies it if it has moves. Returns the plan once it is measured.
    pub(super) async fn balance(&self, settings: Value) -> Value {
        let plan = self
            .rebalance(json!({"policy": "hot-slots", "settings": settings, "dry_run": false}))
            .await;
        self.is_measured(&plan["id"]).await
    }

    pub(super) async fn is_measured(&self, id: &Value) -> Value {
        let plan = self.until("the plan has ended and is measured", async || {
            let plan = self.plan(id).await?;
            let has_ended = plan["awaits_measurement"].is_null() || plan["state"] == "failed";
            if has_ended { Ok(plan) } else { Err(plan.to_string()) }
        });
        let plan = plan.await;
        assert_ne!(plan["state"], "failed", "{plan}");
        plan
    }

    pub(super) async fn all_plans(&self) -> Vec<Value> {
        let reply = self.client().get(&format!("{CLUSTER}/plans")).await;
        reply.json()["data"]["plans"].as_array().unwrap().clone()
    }

    pub(super) async fn applied_plans(&self) -> Vec<Value> {
        self.all_plans().await.into_iter().filter(|it| !it["applied_at_ms"].is_null()).collect()
    }

    /// For each server, the keys or their memory in each slot that it says it owns.
    pub(super) async fn held(&self, in_bytes: bool) -> Vec<BTreeMap<u16, f64>> {
        let mut all = vec![];
        for node in &self.nodes {
            let nodes = node.call(&["CLUSTER", "NODES"]).await.text();
            let own =
                nodes.lines().find(|it| it.contains("myself")).unwrap().split_whitespace().skip(8);
            let own = Vec::from_iter(own.map(|it| {
                let (first, last) = it.split_once('-').unwrap_or((it, it));
                first.parse::<u16>().unwrap()..=last.parse().unwrap()
            }));
            let mut keys = node.keys().await;
            keys.retain(|key| own.iter().any(|it| it.contains(&hash_slot(key))));
            let mut sizes = vec![1.0; keys.len()];
            if in_bytes && !keys.is_empty() {
                let commands = Vec::from_iter(
                    keys.iter().map(|key| vec!["MEMORY", "USAGE", key, "SAMPLES", "0"]),
                );
                let replies = pipeline(&mut node.client().await, &commands).await;
                sizes = replies.iter().map(|it| it.number() as f64).collect();
            }
            let mut slots = BTreeMap::new();
            keys.iter()
                .zip(sizes)
                .for_each(|(key, size)| *slots.entry(hash_slot(key)).or_default() += size);
            all.push(slots);
        }
        all
    }

    /// The part of all commands that each server gets during two seconds.
    pub(super) async fn shares_of_commands(&self) -> Vec<f64> {
        let read = async || {
            let mut counts = vec![];
            for node in &self.nodes {
                counts.push(
                    node.info("total_commands_processed").await.unwrap().parse::<f64>().unwrap(),
                );
            }
            counts
        };
        let before = read().await;
        sleep(Duration::from_secs(2)).await;
        let counts = Vec::from_iter(read().await.iter().zip(before).map(|(now, then)| now - then));
        counts.iter().map(|it| it / counts.iter().sum::<f64>()).collect()
    }
}
