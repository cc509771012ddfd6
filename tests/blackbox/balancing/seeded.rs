//! Seeded skewed clusters. `PORTOLAN_FAULTS_RUNS` is the number of seeds, and `PORTOLAN_FAULTS_SEED` is the first one. Four
//! consecutive seeds have every engine.

use std::collections::BTreeMap;

use portolan_tests::{Flavour, Rng, hash_slot};
use serde_json::{Value, json};

use super::servers::{FIRST_SHARD, can_count, even, figure, fullest, three_shards};
use super::traffic::{Command, Rates, Traffic};
use crate::scene::Scene;
use crate::stage::key_in;

const FLAVOURS: [Flavour; 4] =
    [Flavour::Redis7, Flavour::Redis8, Flavour::Valkey9, Flavour::Kvrocks];
/// How far a result may be from the best possible one, and from its promise.
const TOLERANCE: f64 = 0.1;

pub(super) fn number_in(variable: &str) -> Option<u64> {
    Some(std::env::var(variable).ok().filter(|it| !it.is_empty())?.parse().unwrap())
}

fn seeds() -> impl Iterator<Item = (u64, Flavour)> {
    let first = number_in("PORTOLAN_FAULTS_SEED").unwrap_or(1);
    let seeds = first..first + number_in("PORTOLAN_FAULTS_RUNS").unwrap_or(4);
    seeds.map(|seed| (seed, FLAVOURS[seed as usize % 4])).filter(|(_, it)| !it.is_missing())
}

/// A lower bound for the fullest of three shards: the best placement of the eight heaviest slots, and never less than a third.
fn best_possible(slots: impl Iterator<Item = f64>) -> f64 {
    let mut slots = Vec::from_iter(slots);
    slots.sort_by(|one, other| other.total_cmp(one));
    let placements = (0..3_usize.pow(8)).map(|mut choice| {
        let mut shards = [0.0; 3];
        for load in slots.iter().take(8) {
            (shards[choice % 3], choice) = (shards[choice % 3] + load, choice / 3);
        }
        fullest(&shards)
    });
    placements.fold(f64::MAX, f64::min).max(slots.iter().sum::<f64>() / 3.0)
}

/// Fails unless the fullest shard is near the best possible, and near what the plan has promised.
fn judge(what: &str, plan: &Value, [before, best, achieved]: [f64; 3], promised: impl Fn() -> f64) {
    let promised = (plan["state"] != "nothing-to-do").then(promised);
    let moves = plan["moves"].as_array().unwrap().len();
    eprintln!(
        "{what}: before {before:.3}, best {best:.3}, promised {promised:.3?}, achieved {achieved:.3}, {moves} moves"
    );
    assert!(
        achieved <= best * (1.0 + TOLERANCE),
        "{what}: {achieved} where {best} is possible\n{plan}"
    );
    if let Some(promised) = promised {
        assert!(
            (promised - achieved).abs() <= achieved * TOLERANCE,
            "{what}: {promised} were promised\n{plan}"
        );
    }
}

/// A slot that is mostly in the first shard.
fn skewed_slot(rng: &mut Rng) -> u16 {
    let end = if rng.below(4) == 0 { 16_384 } else { FIRST_SHARD.into() };
    rng.below(end) as u16
}

/// Small keys everywhere, more of them in the first shard, some hash tags with many keys, and some big keys.
fn dataset(rng: &mut Rng) -> Vec<(String, String)> {
    let plain = (0..3_000 + rng.below(9_000)).map(|n| format!("key:{n}"));
    let thinning = 1 + rng.below(5) as usize;
    let plain =
        plain.enumerate().filter(|(n, key)| hash_slot(key) <= FIRST_SHARD || n % thinning == 0);
    let mut pairs = Vec::from_iter(plain.map(|(n, key)| (key, "v".repeat(20 + n % 400))));
    for _ in 0..=rng.below(4) {
        let (tag, value) = (key_in(skewed_slot(rng)), "t".repeat(10 + rng.below(600) as usize));
        pairs
            .extend((0..500 + rng.below(4_000)).map(|n| (format!("{{{tag}}}:{n}"), value.clone())));
    }
    for _ in 0..rng.below(4) {
        pairs.push((key_in(skewed_slot(rng)), "b".repeat(200_000 + rng.below(3_000_000) as usize)));
    }
    pairs
}

#[tokio::test]
async fn one_plan_evens_out_keys_or_memory_as_promised() {
    for (seed, flavour) in seeds() {
        let rng = &mut Rng::new(seed);
        let mut scene = three_shards(flavour, rng.below(2) == 0).await;
        scene.write_pairs(dataset(rng)).await;
        for metric in
            ["keys", "bytes"].into_iter().filter(|it| *it == "keys" || flavour != Flavour::Kvrocks)
        {
            let totals = |held: &[BTreeMap<u16, f64>]| {
                Vec::from_iter(held.iter().map(|it| it.values().sum::<f64>()))
            };
            let before = scene.held(metric == "bytes").await;
            let plan = scene.balance(json!({"metric": metric})).await;
            let achieved = fullest(&totals(&scene.held(metric == "bytes").await));
            let best = best_possible(before.iter().flat_map(|it| it.values().copied()));
            let promised = || {
                let figure = figure(&plan, metric);
                assert_eq!(
                    (&figure["source"], &plan["has_gained"]),
                    (&json!("measured"), &json!(true)),
                    "{plan}"
                );
                assert!(
                    (figure["achieved"].as_f64().unwrap() / achieved - 1.0).abs() < TOLERANCE,
                    "{plan}"
                );
                figure["promised"].as_f64().unwrap()
            };
            judge(
                &format!("seed {seed}, {flavour:?}, {metric}"),
                &plan,
                [fullest(&totals(&before)), best, achieved],
                promised,
            );
        }
        scene.has_lost_nothing().await;
    }
}

/// Some hot keys over an even load, which together make about 4,000 commands a second.
fn skewed_load(rng: &mut Rng) -> Rates {
    let last = if rng.below(2) == 0 { FIRST_SHARD } else { 16_383 };
    let mut rates = even(1.0 + rng.below(4) as f64, last);
    rates.extend(
        (0..=rng.below(5)).map(|_| (key_in(skewed_slot(rng)), 0.5 + rng.below(20) as f64 / 10.0)),
    );
    let all: f64 = rates.iter().map(|(_, rate)| rate).sum();
    rates.into_iter().map(|(key, rate)| (key, rate * 4_000.0 / all)).collect()
}

// Every command of a run costs the same, so the servers' counts of commands judge the processor time without its noise.
#[tokio::test]
async fn a_shifting_load_is_evened_out_as_promised_or_nothing_is_promised() {
    for (seed, flavour) in seeds() {
        let (rng, scene) = (&mut Rng::new(seed), three_shards(flavour, true).await);
        let command = if can_count(flavour) { Command::Costly } else { Command::Get };
        let traffic = Traffic::start(scene.nodes[0].addr(), command, vec![]);
        for round in 0..if can_count(flavour) { 2 } else { 1 } {
            let (rates, what) =
                (skewed_load(rng), format!("seed {seed}, {flavour:?}, load {round}"));
            traffic.change(rates.clone());
            match can_count(flavour) {
                true => with_figures(&scene, &rates, &what).await,
                false => with_averages(&scene, &what).await,
            }
        }
    }
}

async fn with_figures(scene: &Scene, rates: &Rates, what: &str) {
    let before = fullest(&scene.shares_of_commands().await);
    let plan = scene.balance(json!({})).await;
    let achieved = fullest(&scene.shares_of_commands().await);
    let mut slots: BTreeMap<u16, f64> = BTreeMap::new();
    rates
        .iter()
        .for_each(|(key, rate)| *slots.entry(hash_slot(key)).or_default() += rate / 4_000.0);
    let saved = scene
        .answers(200, "GET", &format!("/plans/{}/snapshot", plan["id"]), json!(null))
        .await
        .json();
    let figures = saved["data"]["snapshot"]["shards"]
        .as_array()
        .unwrap()
        .iter()
        .flat_map(|it| it["figures"].as_array().unwrap());
    let all: f64 =
        figures.filter(|it| it["metric"] == "Cpu").map(|it| it["total"].as_f64().unwrap()).sum();
    judge(what, &plan, [before, best_possible(slots.into_values()), achieved], || {
        assert_eq!(plan["evens_out"], "cpu");
        eprintln!("{what}: {}", plan["verdict"]);
        figure(&plan, "cpu")["promised"].as_f64().unwrap() / all
    });
}

/// Asks for plans until there is none. Each has one move and no promise, and only the last may be useless.
async fn with_averages(scene: &Scene, what: &str) {
    let mut shares = vec![fullest(&scene.shares_of_commands().await)];
    let mut has_gained = true;
    loop {
        let plan = scene.balance(json!({})).await;
        if plan["state"] == "nothing-to-do" {
            return eprintln!("{what}: the fullest shard had {shares:.2?}");
        }
        assert!(has_gained && shares.len() < 10, "{what}: {shares:?}\n{plan}");
        assert_eq!(plan["moves"].as_array().unwrap().len(), 1, "{plan}");
        assert_eq!(
            (&figure(&plan, "ops")["promised"], &plan["score_after"]),
            (&Value::Null, &plan["score_before"])
        );
        let (before, now) = (shares[shares.len() - 1], fullest(&scene.shares_of_commands().await));
        has_gained = plan["has_gained"] == true;
        assert!(!has_gained || now < before * 1.02, "{what}: {shares:?}, then {now}\n{plan}");
        shares.push(now);
    }
}
