//! Tries to fool the forecast.
//!
//! A seed chooses a [`world`] of real servers in namespaces, up to two acts of [`sabotage`], and the fate of the east. A run
//! fails if the east is called safe and its [`clients`] then find otherwise, or if it is not called safe without sabotage.
//! The gate has a few runs, and `make faults PART=sites` has 200. [`web_sites`] does the same for web servers
//! and name servers alone.

mod clients;
mod sabotage;
mod sabotage_of_postgres;
mod web_sites;
mod world;

use std::collections::BTreeMap;
use std::ops::Range;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;
use std::{env, thread};

use portolan_tests::{CLUSTERS, Flavour, PATIENCE, Rng, needs_kvrocks};
use serde_json::json;
use tokio::time::sleep;

use self::clients::Clients;
use self::world::{Fate, Shape, World};
use super::items;

const SHORT_RUNS: u64 = 6;
const AT_ONCE: usize = 3;
/// A link that drops its packets shows only when an acknowledgement or a ping is overdue.
const SETTLE: Duration = Duration::from_secs(7);

/// How a run has ended.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum End {
    /// The east was called safe without sabotage, and was.
    SafeUntouched,
    /// The same in spite of sabotage.
    SafeInSpiteOfIt,
    /// It was not called safe, or its evacuation was refused.
    Warned,
    /// The sabotage has broken the clients while the east was still there, which no forecast is about.
    BrokenBefore,
}

/// The seeds that the environment asks for, or else the first `count`.
fn seeds(count: u64) -> Range<u64> {
    let number =
        |name| env::var(name).ok().filter(|it| !it.is_empty()).map(|it| it.parse::<u64>().unwrap());
    let first = number("PORTOLAN_FAULTS_SEED").unwrap_or(1);
    first..first + number("PORTOLAN_FAULTS_RUNS").unwrap_or(count)
}

#[test]
fn a_site_that_is_called_safe_can_be_lost() {
    needs_kvrocks!();
    let Range { start, end } = seeds(SHORT_RUNS);
    let next = AtomicU64::new(start);
    let work = || {
        let seeds = std::iter::repeat_with(|| next.fetch_add(1, Ordering::Relaxed))
            .take_while(|it| *it < end);
        Vec::from_iter(seeds.map(|seed| (seed, run_alone(seed))))
    };
    let runs = thread::scope(|scope| {
        [(); AT_ONCE].map(|()| scope.spawn(work)).map(|it| it.join().unwrap()).concat()
    });
    let (mut tally, mut failures) = (BTreeMap::<End, u64>::new(), vec![]);
    for (seed, outcome) in runs {
        match outcome {
            Ok(end) => *tally.entry(end).or_default() += 1,
            Err(reason) => {
                failures.push(format!("`make faults PART=sites SEED={seed} RUNS=1`: {reason}"))
            }
        }
    }
    eprintln!("{tally:?}");
    assert!(failures.is_empty(), "{}", failures.join("\n"));
}

/// On a thread of its own, so that a panic ends one run.
fn run_alone(seed: u64) -> Result<End, String> {
    let run = thread::spawn(move || {
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
        runtime.unwrap().block_on(Box::pin(run(seed)))
    });
    run.join().unwrap_or_else(|_| Err("it has panicked".to_owned()))
}

async fn run(seed: u64) -> Result<End, String> {
    let mut rng = Rng::new(seed);
    let shape = Shape::drawn(&mut rng, seed.is_multiple_of(3));
    let mut world = World::start(shape).await;
    let mut clients = Clients::of(&world, PATIENCE).await;
    let mut acts = vec![];
    for _ in 0..*pick(&mut rng, &[0, 1, 1, 1, 1, 2, 2]) {
        acts.push(match shape.has_postgres && rng.below(4) > 0 {
            true => sabotage_of_postgres::commit(&mut world, &mut rng).await,
            false => sabotage::commit(&mut world, &mut rng).await,
        });
    }
    let story = format!("seed {seed}: {shape:?} after {acts:?}");
    let outcome = judge(&mut world, &mut clients, !acts.is_empty()).await;
    eprintln!("{story}: {outcome:?}");
    outcome.map(|it| it.0).map_err(|reason| format!("{story}: {reason}"))
}

/// Returns the end of the run, and the warning if there was one.
async fn judge(
    world: &mut World,
    clients: &mut Clients,
    is_sabotaged: bool,
) -> Result<(End, String), String> {
    sleep(SETTLE).await;
    let before = clients.are_served_now(world).await;
    let warned = |warning: String| match is_sabotaged {
        true => Ok((End::Warned, warning)),
        false => Err(format!("a false warning: {warning}")),
    };
    let forecast = match world.forecast().await {
        Ok(forecast) => forecast,
        Err(reason) => return warned(reason),
    };
    if let Some(risk) = items(&forecast["risks"]).next() {
        return warned(risk["message"].to_string());
    }
    match before {
        Err(reason) if is_sabotaged => return Ok((End::BrokenBefore, reason)),
        served => served?,
    }
    // What is acknowledged during a loss may be lost with it.
    let load = match world.shape.fate {
        Fate::Evacuated => Some(clients.keep_writing(world).await),
        _ => None,
    };
    if let Some(refusal) = world.lose_the_east().await? {
        return warned(refusal);
    }
    clients.are_served_by_the_west(world, load).await?;
    Ok((if is_sabotaged { End::SafeInSpiteOfIt } else { End::SafeUntouched }, String::new()))
}

fn pick<'a, T>(rng: &mut Rng, all: &'a [T]) -> &'a T {
    &all[rng.below(all.len() as u64) as usize]
}

/// The planted defect: the comparison of the nodes is blind to their users.
#[tokio::test]
async fn a_forecast_that_overlooks_a_difference_fails_the_run() {
    let shape = Shape {
        flavour: Flavour::Redis7,
        is_sharded: false,
        has_vendor: false,
        is_led_from_the_east: true,
        fate: Fate::Killed,
        has_postgres: false,
    };
    let mut world = World::start(shape).await;
    let mut clients = Clients::of(&world, Duration::from_secs(20)).await;
    let (path, blind) =
        (format!("{CLUSTERS}/db/settings"), json!({"accepted_differences": ["users"]}));
    assert_eq!(world.sites.portolan.client().put(&path, &blind).await.status, 200);
    world.database.nodes[1].call(&["ACL", "SETUSER", "default", "-set"]).await;
    let failure = judge(&mut world, &mut clients, true).await.unwrap_err();
    assert!(failure.contains("takes no write"), "{failure}");
}
