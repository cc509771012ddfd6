//! What an operator does through the API: prepares the shards, starts a move, and sees it through.

use std::collections::BTreeMap;

use portolan_tests::{RedisServer, Reply, eventually};
use serde_json::{Value, json};

use crate::oracle::Figures;
use crate::scenario::Operation;
use crate::slots::{Claims, Slots, range};
use crate::testbed::Testbed;

/// What [`Operation::Migrate`] moves to the second shard.
const MIGRATED: &str = "0-4999";
/// How often the operator resumes a move that has failed for a reason that passes.
const MOST_RESUMPTIONS: usize = 3;

/// Gives the policy a reason to move slots.
pub(crate) async fn prepare(testbed: &Testbed) {
    match testbed.scenario.operation {
        Operation::ScaleOut => {
            let nodes = Vec::from_iter(testbed.nodes_of(2).iter().map(RedisServer::addr));
            let shard = json!({"nodes": nodes});
            if testbed.scenario.reuses_servers {
                testbed.insist("POST", "/shards", &shard).await;
                testbed.cluster.all_up().await;
                testbed.insist("DELETE", "/shards/2", &Value::Null).await;
            }
            testbed.insist("POST", "/shards", &shard).await;
        }
        Operation::ScaleIn => {
            testbed.insist("PATCH", "/shards/0", &json!({"draining": true})).await;
        }
        Operation::Rebalance => {
            testbed.insist("PATCH", "/shards/0", &json!({"weight": 10})).await;
        }
        Operation::Migrate => {}
    }
}

/// Sends the first run of the slots that have `moved` back, so that a shard gives what it has just received.
pub(crate) async fn give_back(testbed: &Testbed, moved: &Slots, now: &Claims, before: &Claims) {
    let Some(&first) = moved.first() else { return };
    let ends = |slot| (now.owner(slot), before.owner(slot));
    let run = (first..).take_while(|slot| moved.contains(slot) && ends(*slot) == ends(first));
    let slots = format!("{first}-{}", run.take(1_000).last().unwrap());
    let request = json!({"target": before.owner(first), "slot": slots, "force": true});
    testbed.insist("POST", "/migrate", &request).await;
    all_migrations_end(testbed).await;
}

/// A plan with its migrations, or a single migration.
#[derive(Debug, Default)]
pub(crate) struct Move {
    plan: Option<u64>,
    migrations: Vec<u64>,
    /// The slots that each shard is to get, refused ones included.
    pub(crate) incoming: BTreeMap<usize, Slots>,
    /// The slots that Portolan has agreed to move.
    pub(crate) accepted: Slots,
    /// Their size, as Portolan gave it beforehand.
    pub(crate) announced: Option<Figures>,
    pub(crate) warnings: Vec<String>,
    /// Why Portolan has refused slots, or has given up on them.
    pub(crate) refusals: Vec<String>,
}

impl Move {
    /// Asks for a plan, if the operation has one. Nothing moves yet.
    pub(crate) async fn propose(testbed: &Testbed) -> Self {
        let request = match testbed.scenario.operation {
            Operation::ScaleOut => json!({"policy": "even-slots", "trigger": "scale-out"}),
            Operation::ScaleIn => json!({"policy": "drain", "trigger": "drain"}),
            Operation::Rebalance => json!({"policy": "even-slots"}),
            Operation::Migrate => {
                let incoming = BTreeMap::from([(1, range(MIGRATED))]);
                return Self { incoming, accepted: range(MIGRATED), ..Self::default() };
            }
        };
        let plan = testbed.insist("POST", "/rebalance", &request).await["plan"].take();
        let mut proposed = Self {
            plan: plan["id"].as_u64(),
            announced: Figures::read(&plan["size"]),
            warnings: texts(&plan["warnings"]),
            refusals: [texts(&plan["rejected"]), texts(&plan["nothing_to_do"])].concat(),
            ..Self::default()
        };
        for step in plan["moves"].as_array().unwrap() {
            let slots = range(step["slots"].as_str().unwrap());
            let target = step["to"].as_u64().unwrap() as usize;
            proposed.incoming.entry(target).or_default().extend(&slots);
            match step["refused"].as_str() {
                Some(reason) => proposed.refusals.push(reason.to_owned()),
                None => proposed.accepted.extend(slots),
            }
        }
        proposed
    }

    pub(crate) async fn start(&mut self, testbed: &Testbed) {
        if self.accepted.is_empty() {
            return;
        }
        let (path, mut body) = match self.plan {
            Some(plan) => (format!("/plans/{plan}/apply"), json!({})),
            None => ("/migrate".to_owned(), json!({"target": 1, "slot": MIGRATED})),
        };
        if let Some(rate) = testbed.scenario.max_bytes_per_s {
            body["max_bytes_per_s"] = json!(rate);
        }
        let reply = testbed.request("POST", &path, &body).await;
        if reply.status == 409 {
            return self.refusals.push(reply.complaint());
        }
        assert_eq!(reply.status, 200, "{}", reply.complaint());
        self.migrations = serde_json::from_value(reply.json()["migrations"].take()).unwrap();
        if self.plan.is_none() {
            self.warnings = texts(&reply.json()["warnings"]);
            self.announced = Figures::read(&self.jobs(testbed).await[0]["size"]);
        }
    }

    pub(crate) fn has_started(&self) -> bool {
        !self.migrations.is_empty()
    }

    /// The migrations, in the order in which they run.
    pub(crate) async fn jobs(&self, testbed: &Testbed) -> Vec<Value> {
        let all = testbed.get("/migrations").await["migrations"].take();
        let job = |id: &u64| all.as_array().unwrap().iter().find(|job| job["id"] == *id).cloned();
        self.migrations.iter().filter_map(job).collect()
    }

    /// Whether nothing more happens without the operator.
    pub(crate) async fn is_at_rest(&self, testbed: &Testbed) -> bool {
        is_at_rest(&self.jobs(testbed).await)
    }

    /// Waits until nothing more happens without the operator, for as long as slots go on to move. Returns the migrations.
    pub(crate) async fn come_to_rest(&self, testbed: &Testbed) -> Vec<Value> {
        let progress = |jobs: &[Value]| -> u64 {
            jobs.iter().filter_map(|it| it["slots_done"].as_u64()).sum()
        };
        let mut slots_done = 0;
        loop {
            let jobs = eventually("the move is at rest or gets on", async || {
                let jobs = self.jobs(testbed).await;
                let has_changed = is_at_rest(&jobs) || progress(&jobs) > slots_done;
                if has_changed { Ok(jobs) } else { Err(json!(jobs)) }
            })
            .await;
            if is_at_rest(&jobs) {
                return jobs;
            }
            slots_done = progress(&jobs);
        }
    }

    /// Pauses, resumes or cancels the move.
    pub(crate) async fn order(&self, testbed: &Testbed, action: &str) -> Reply {
        let path = match self.plan.filter(|_| !testbed.scenario.stops_migration) {
            Some(plan) => format!("/plans/{plan}/{action}"),
            None => {
                let jobs = self.jobs(testbed).await;
                let current = jobs.iter().find(|job| !has_ended(job)).unwrap_or(&jobs[0]);
                format!("/migrations/{}/{action}", current["id"])
            }
        };
        testbed.request("POST", &path, &json!({})).await
    }

    /// Waits for the end of the move. Resumes it after a fault or a reported loss, and cancels it after any other failure.
    pub(crate) async fn see_through(&mut self, testbed: &Testbed) {
        for resumptions in 0.. {
            let jobs = self.come_to_rest(testbed).await;
            let Some(stuck) = jobs.iter().find(|job| !has_ended(job)) else {
                return all_migrations_end(testbed).await;
            };
            testbed.note(format!("the move rests at {stuck}"));
            assert!(resumptions <= MOST_RESUMPTIONS + jobs.len(), "the move does not end");
            let reason = stuck["reason"].as_str().unwrap_or("no reason").to_owned();
            let has_lost = accept_losses(testbed).await;
            // On a busy machine, a single slot can outlast the TTL of its sessions.
            let may_pass =
                has_lost || testbed.scenario.disturbance.kills() || reason.contains("emptied-keys");
            if may_pass && !reason.contains("max_fill_percent") && resumptions < MOST_RESUMPTIONS {
                self.order(testbed, "resume").await;
            } else {
                self.refusals.push(reason);
                self.order(testbed, "cancel").await;
            }
        }
    }

    /// The state of the move, and what Portolan says that it has moved.
    pub(crate) async fn account(&self, testbed: &Testbed) -> (String, Option<Figures>) {
        let (view, moved) = match self.plan {
            Some(plan) => {
                let plan = testbed.get(&format!("/plans/{plan}")).await["plan"].take();
                let moved = plan["moved"].clone();
                (plan, moved)
            }
            None => {
                let job = self.jobs(testbed).await.remove(0);
                // A migration has no such figures before its first step.
                let [slots, keys, bytes] = ["slots_done", "keys_moved", "bytes_moved"]
                    .map(|it| job[it].as_u64().unwrap_or(0));
                let moved = json!({"slots": slots, "keys": keys, "bytes": bytes});
                (job, moved)
            }
        };
        testbed.note(format!("the move has ended as {:.1500}", view.to_string()));
        (view["state"].as_str().unwrap().to_owned(), Figures::read(&moved))
    }
}

/// Before Kvrocks sends a step again, Portolan moves another slot away and back, with migrations of its own.
async fn all_migrations_end(testbed: &Testbed) {
    eventually("all migrations have ended", async || {
        let all = testbed.get("/migrations").await["migrations"].take();
        all.as_array().unwrap().iter().all(has_ended).then_some(()).ok_or(all)
    })
    .await;
}

/// Accepts the losses that shards show, and returns whether there was one.
async fn accept_losses(testbed: &Testbed) -> bool {
    let mut has_lost = false;
    for (index, shard) in testbed.cluster.shards().await.iter().enumerate() {
        if !shard["loss"].is_null() || !shard["stray_loss"].is_null() {
            has_lost |= !shard["loss"].is_null();
            let path = format!("/shards/{index}");
            testbed.request("PATCH", &path, &json!({"accept_loss": true})).await;
        }
    }
    has_lost
}

fn has_ended(job: &Value) -> bool {
    job["state"] == "done" || job["state"] == "cancelled"
}

/// Migrations that are queued behind a paused or failed one wait for it.
fn is_at_rest(jobs: &[Value]) -> bool {
    let is_held = |job: &Value| job["state"] == "paused" || job["state"] == "failed";
    let mut open = jobs.iter().filter(|job| !has_ended(job));
    open.next().is_none_or(is_held) && open.all(|job| is_held(job) || job["state"] == "queued")
}

fn texts(list: &Value) -> Vec<String> {
    list.as_array().into_iter().flatten().map(Value::to_string).collect()
}
