//! What the stories about resharding share: data in a few slots, and looks at migrations and plans.

use std::ops::RangeInclusive;

use portolan_tests::{Flavour, RedisOptions, RedisServer, Reply, Resp, Rng, Setup, built_plugins};
use serde_json::{Value, json};

use crate::scene::{Scene, brisk};
use crate::stage::{CLUSTER, config_set, key_in};

pub(super) const MIB: u64 = 1 << 20;

/// With its header, a value of this length takes 4 KiB in Redis. So a step of 1 MiB has about 256 keys.
pub(super) const VALUE_BYTES: usize = 4_000;

/// The slots that hold the first shard's data in [`with_data`].
pub(super) const SLOTS: &str = "0-63";

/// The number of keys in [`SLOTS`]. They take 8 MiB, which is about eight steps.
pub(super) const KEYS: usize = 64 * 32;

/// One [`brisk`] member with the policies.
pub(super) fn with_policies() -> Setup {
    Setup { plugins: Some(built_plugins()), ..brisk() }
}

/// Two empty shards of this many nodes each.
pub(super) async fn two_shards(options: &RedisOptions, per_shard: usize) -> Scene {
    let nodes = RedisServer::start_many(2 * per_shard, options).await;
    Scene::of(with_policies(), nodes, per_shard).await
}

/// Two shards, of which the first has [`KEYS`] in [`SLOTS`].
pub(super) async fn with_data(flavour: Flavour, per_shard: usize) -> Scene {
    let mut scene = two_shards(&RedisOptions::new(flavour), per_shard).await;
    scene.fill(0..=63, 32).await;
    scene
}

/// So many keys for each of these slots, with values that do not compress.
pub(super) fn ballast(slots: RangeInclusive<u16>, per_slot: usize) -> Vec<(String, String)> {
    let mut rng = Rng::new(1);
    let letter = |_| char::from(b'0' + u8::try_from(rng.below(75)).unwrap());
    let text = String::from_iter((0..VALUE_BYTES * 64).map(letter));
    let mut pairs = Vec::new();
    for tag in slots.map(key_in) {
        for n in 0..per_slot {
            let value = &text[pairs.len() % 64 * VALUE_BYTES..][..VALUE_BYTES];
            pairs.push((format!("{{{tag}}}ballast:{n}"), value.to_owned()));
        }
    }
    pairs
}

/// The moves of a plan that are refused, as their slots and the reason.
pub(super) fn refusals(plan: &Value) -> Vec<(&str, &str)> {
    let moves = plan["moves"].as_array().into_iter().flatten();
    moves.filter_map(|it| Some((it["slots"].as_str()?, it["refused"].as_str()?))).collect()
}

/// Whether a migration or a plan goes on only at an operator's request, or not at all.
fn has_ended(job_or_plan: &Value) -> bool {
    matches!(job_or_plan["state"].as_str(), Some("done" | "failed" | "cancelled"))
}

impl Scene {
    /// Writes [`ballast`].
    pub(super) async fn fill(&mut self, slots: RangeInclusive<u16>, per_slot: usize) {
        self.write_pairs(ballast(slots, per_slot)).await;
    }

    /// Waits until no node answers `CLUSTERDOWN`.
    pub(super) async fn serves(&self) {
        for node in &self.nodes {
            self.until("the node serves", async || {
                let info = node.call(&["CLUSTER", "INFO"]).await.text();
                info.contains("cluster_state:ok").then_some(()).ok_or(info)
            })
            .await;
        }
    }

    /// Requests a migration that may be refused.
    pub(super) async fn ask_to_migrate(&self, body: Value) -> Reply {
        self.client().post(&format!("{CLUSTER}/migrate"), &body).await
    }

    /// Requests a migration, which must succeed.
    pub(super) async fn moves(&self, body: Value) -> Value {
        let id = self.migrate(body).await[0];
        self.job_ends(id, "done").await
    }

    /// Migrates [`SLOTS`] to the second shard, and returns the migration's id while its first step is in transit.
    pub(super) async fn holds_first_step(&self) -> u64 {
        let source = &self.nodes[0];
        let forks = source.info("total_forks").await;
        match source.flavour() {
            Flavour::Redis7 => {
                assert_eq!(source.call(&["CLIENT", "PAUSE", "60000", "WRITE"]).await, Resp::ok());
            }
            Flavour::Kvrocks => config_set(source, "migrate-batch-rate-limit-mb", "1").await,
            _ => config_set(source, "rdb-key-save-delay", "10000").await,
        }
        let id = self.migrate(json!({"target": 1, "slot": SLOTS})).await[0];
        self.until("the first step has begun", async || {
            let has_begun = match source.flavour() {
                Flavour::Redis7 => source.call(&["CLUSTER", "NODES"]).await.text().contains("->-"),
                Flavour::Kvrocks => {
                    source.call(&["CLUSTER", "INFO"]).await.text().contains(": start")
                }
                _ => source.info("total_forks").await != forks,
            };
            has_begun.then_some(()).ok_or(String::new())
        })
        .await;
        id
    }

    /// Ends [`Scene::holds_first_step`].
    pub(super) async fn lets_step_go(&self) {
        let source = &self.nodes[0];
        match source.flavour() {
            Flavour::Redis7 => assert_eq!(source.call(&["CLIENT", "UNPAUSE"]).await, Resp::ok()),
            Flavour::Kvrocks => {}
            _ => config_set(source, "rdb-key-save-delay", "0").await,
        }
    }

    /// Waits until a migration has ended, which must be in this state.
    pub(super) async fn job_ends(&self, id: u64, state: &str) -> Value {
        let job = self.job_has("ended", id, has_ended).await;
        assert_eq!(job["state"], state, "{job}\n{}", self.story().await);
        job
    }

    /// Waits until a migration meets a condition.
    pub(super) async fn job_has(&self, what: &str, id: u64, is_met: fn(&Value) -> bool) -> Value {
        self.until(&format!("migration {id} has {what}"), async || {
            let job = self.job(id).await?;
            if is_met(&job) { Ok(job) } else { Err(job.to_string()) }
        })
        .await
    }

    /// Waits until a plan has ended, which must be in this state.
    pub(super) async fn plan_ends(&self, id: &Value, state: &str) -> Value {
        let has_ended = async || {
            let plan = self.plan(id).await?;
            if has_ended(&plan) { Ok(plan) } else { Err(plan.to_string()) }
        };
        let plan = self.until(&format!("plan {id} has ended"), has_ended).await;
        assert_eq!(plan["state"], state, "{plan}\n{}", self.story().await);
        plan
    }

    /// Applies, pauses, resumes or cancels a plan.
    pub(super) async fn act_on_plan(&self, id: &Value, action: &str, body: Value) -> Reply {
        self.answers(200, "POST", &format!("/plans/{id}/{action}"), body).await
    }

    /// Marks the first shard as draining, and returns the plan of the policy `drain`.
    pub(super) async fn plan_to_drain(&self, mut request: Value) -> Value {
        self.answers(200, "PATCH", "/shards/0", json!({"draining": true})).await;
        request["policy"] = json!("drain");
        request["trigger"] = json!("drain");
        self.probed().await;
        self.rebalance(request).await
    }

    /// Schedules `even-slots` with weights by which the first shard gives all it can, and returns the first plan.
    pub(super) async fn scheduled_plan(&self, mut schedule: Value) -> Value {
        self.answers(200, "PATCH", "/shards/0", json!({"weight": 1})).await;
        schedule["policy"] = json!("even-slots");
        schedule["settings"] = json!({"threshold_percent": 0});
        schedule["interval_s"] = json!(10);
        self.probed().await;
        self.answers(200, "PUT", "/automatic", schedule).await;
        self.until("the schedule has made a plan", async || {
            let reply = self.client().get(&format!("{CLUSTER}/plans")).await;
            let id = reply.json()["data"]["plans"][0]["id"].clone();
            if id.is_null() { Err(reply.body) } else { self.plan(&id).await }
        })
        .await
    }

    /// No master has a slot that is half moved.
    pub(super) async fn has_no_open_slot(&self) {
        assert_eq!(self.open_slot().await, None);
    }

    /// What a node says that has a half-moved slot.
    pub(super) async fn open_slot(&self) -> Option<String> {
        for node in &self.nodes {
            let (command, signs) = match node.flavour() {
                Flavour::Kvrocks => ("INFO", ["migrating_state: start", "import_state: start"]),
                _ => ("NODES", ["->-", "-<-"]),
            };
            let shown = node.call(&["CLUSTER", command]).await.text();
            if signs.iter().any(|it| shown.contains(it)) {
                return Some(format!("{}: {shown}", node.addr()));
            }
        }
        None
    }
}

/// How often a node has run a command, such as `migrate` or `memory|usage`.
pub(super) async fn calls(node: &RedisServer, command: &str) -> u64 {
    let all = node.call(&["INFO", "commandstats"]).await.text();
    let rest = all.split_once(&format!("cmdstat_{command}:calls="));
    rest.map_or(0, |(_, rest)| rest.split(',').next().unwrap().parse().unwrap())
}

/// A figure of a node's `INFO`.
pub(super) async fn figure(node: &RedisServer, name: &str) -> u64 {
    node.info(name).await.unwrap().parse().unwrap()
}
