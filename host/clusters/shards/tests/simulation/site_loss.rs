//! Compares the forecast for the loss of a site with what the controller does when that site is killed.

use std::sync::atomic::Ordering;
use std::time::Duration;

use portolan_engine::{EngineKind, NodeAddr, Role};
use portolan_shards::{
    Cluster, ClusterSettings, DownVotes, MaxLag, Placement, ShardOutlook, SiteLoss,
};
use rand::rngs::StdRng;
use rand::seq::IndexedRandom;
use rand::{RngExt, SeedableRng};
use tokio::time::sleep;

use crate::driver::Coverage;
use crate::stage::{CLUSTER, NAMESPACE, Stage, master};
use crate::{seeds, simulate};

const SEEDS: u64 = 100;
/// The number of seeds at which the runs produce every failure reason in [`REASONS`]. The default number of seeds
/// misses the last one, safe mode.
const MANY_SEEDS: u64 = 1_000;
const LOST: &str = "east";
const SITES: [&str; 5] = ["east", "East", "west", "WEST", "north"];
const NEVER: Duration = Duration::from_secs(3_600);
/// Phrases that occur in Portolan's explanations of why it predicts that a shard would not recover from a site's loss.
const REASONS: [&str; 7] = [
    "all of its copies",
    "no quorum",
    "switched off",
    "failover_max_lag",
    "priority 0",
    "no replica of",
    "safe mode",
];

/// What has become of a shard: its master and the number of lost writes, or `None` if it accepts no writes.
type Fate = Option<(NodeAddr, u64)>;

#[test]
fn the_forecast_is_what_happens_when_the_site_is_killed() {
    let mut coverage = Coverage::new();
    for seed in seeds(SEEDS) {
        if let Err(difference) = simulate(run(seed, |_| {}, &mut coverage)) {
            panic!("PORTOLAN_SEED={seed}: {difference}");
        }
    }
    println!("{coverage:#?}");
    let count = seeds(SEEDS).count() as u64;
    if count >= SEEDS {
        let reasons = REASONS.into_iter().take(REASONS.len() - usize::from(count < MANY_SEEDS));
        for what in reasons.chain(["failovers", "lost writes"]) {
            assert!(coverage.get(what) > Some(&0), "no {what}");
        }
    }
}

#[test]
fn a_forecast_that_overlooks_a_setting_is_detected() {
    let defects: [fn(&mut Cluster); 2] =
        [|it| it.preferred_sites.clear(), |it| it.settings.failover_max_lag = None];
    for defect in defects {
        assert!((0..1_000).any(|seed| simulate(run(seed, defect, &mut Coverage::new())).is_err()));
    }
}

/// Simulates the loss of a site with one seed, and checks that Portolan predicted the outcome correctly. `defect`
/// falsifies the input of the prediction, to test that this check can fail.
async fn run(seed: u64, defect: fn(&mut Cluster), coverage: &mut Coverage) -> Result<(), String> {
    let (stage, random) = (&Stage::new(seed, ""), &mut StdRng::seed_from_u64(seed));
    configure(stage, random).await;
    let written = write_and_fall_behind(stage, random);
    let voters_left = pick(random, &[3, 3, 3, 2, 2, 2, 2, 1]);
    let loses_leader = voters_left == 2 && random.random();
    // If this run kills the Raft leader too, first give it time to store the masters' sequence numbers. The next leader
    // knows only the stored ones.
    sleep(Duration::from_secs(if loses_leader { 11 } else { 3 })).await;

    let before = stage.stored();
    let loss = SiteLoss {
        site: LOST,
        votes: DownVotes { down: voters_left, voters: 3 },
        election: Duration::from_secs(2 * u64::from(loses_leader)),
    };
    let mut shown = Cluster::clone(&before);
    defect(&mut shown);
    let forecast = stage.at_sites().forecast_loss(&shown, loss, false).await.unwrap();
    count(&forecast, coverage);

    kill(stage, loss, random.random());
    let times = forecast.iter().filter_map(|it| Some(it.successor.as_ref()?.detection_ms));
    sleep(Duration::from_millis(times.max().unwrap_or(12_000))).await;
    let in_time = stage.stored();
    sleep(Duration::from_secs(4)).await;

    let after = stage.stored();
    for (index, shard) in after.shards.iter().enumerate() {
        let expected: Fate = match forecast.iter().find(|it| it.index == index) {
            None => Some((master(&before, index).clone(), 0)),
            Some(ShardOutlook { successor: Some(it), obstacle: None, .. }) => {
                Some((it.node.addr.clone(), it.lag))
            }
            Some(_) => None,
        };
        let now = master(&after, index);
        let lost = written.iter().filter(|(key, by)| {
            by == master(&before, index) && stage.twin.value(now, key).is_none()
        });
        let takes_writes = stage.at_sites().test_write(&after, shard).await.is_ok();
        let actual: Fate = takes_writes.then(|| (now.clone(), lost.count() as u64));
        let is_late = master(&in_time, index) != now;
        if actual != expected || is_late {
            let trace = stage.trace.lines.lock().join("\n");
            return Err(format!(
                "shard {index} has {actual:?} (late: {is_late}), and the forecast was {expected:?}\n{forecast:?}\n{trace}"
            ));
        }
    }
    stage.trace.failure.lock().take().map_or(Ok(()), Err)
}

fn pick<T: Copy>(random: &mut StdRng, among: &[T]) -> T {
    *among.choose(random).unwrap()
}

/// Creates a simulated cluster, and lets the Raft leader see that every replica has its master's data.
async fn configure(stage: &Stage, random: &mut StdRng) {
    let (shards, per_shard) = (pick(random, &[1, 1, 2, 2, 4]), pick(random, &[1, 2, 3, 3, 3, 4]));
    let addrs: Vec<_> = (0..shards * per_shard).map(|_| stage.twin.start("").addr).collect();
    let site = |random: &mut StdRng, share| {
        random.random_bool(share).then(|| pick(random, &SITES).to_owned())
    };
    let mut nodes = stage.new_nodes(&addrs);
    for (at, addr) in addrs.iter().enumerate() {
        let placement = Placement {
            site: if at == 0 { Some(LOST.into()) } else { site(random, 0.9) },
            priority: pick(random, &[None, None, None, None, Some(0), Some(10), Some(200)])
                .filter(|_| at % per_shard > 0),
        };
        nodes.placement.insert(addr.to_string(), placement);
    }
    stage.create_placed(EngineKind::Kvrocks, nodes, per_shard).await;
    let settings = ClusterSettings {
        home_site: site(random, 0.5),
        automatic_failover: Some(random.random_bool(0.92)),
        failover_after: Some(random.random_range(1..=5)),
        failover_max_lag: Some(pick(
            random,
            &[MaxLag::Auto, MaxLag::Off, MaxLag::Most(0), MaxLag::Most(4)],
        )),
        safe_mode_percent: Some(pick(random, &[0, 20, 60])),
        ..ClusterSettings::default()
    };
    stage.shards.configurator.set_settings(NAMESPACE, CLUSTER, settings).await.unwrap();
    let followers: Vec<_> = (0..2).filter_map(|_| site(random, 0.4)).collect();
    stage.at_sites().prefer(&followers).await.unwrap();
    for replica in replicas(stage).iter().filter(|_| random.random_bool(0.1)) {
        stage
            .shards
            .failovers
            .drain_node(NAMESPACE, CLUSTER, replica.as_str(), false)
            .await
            .unwrap();
    }
    stage.elect(Duration::ZERO);
    sleep(Duration::from_millis(1_500)).await;
}

fn replicas(stage: &Stage) -> Vec<NodeAddr> {
    let cluster = stage.stored();
    cluster
        .nodes()
        .filter(|(_, it)| it.role == Role::Slave)
        .map(|(_, it)| it.addr.clone())
        .collect()
}

/// Writes keys, while some replicas stop receiving them and others die. Returns each key with the master that accepted
/// it.
fn write_and_fall_behind(stage: &Stage, random: &mut StdRng) -> Vec<(String, NodeAddr)> {
    let (twin, cluster, replicas, mut written) =
        (&stage.twin, stage.stored(), replicas(stage), vec![]);
    for _ in 0..4 {
        for replica in &replicas {
            match random.random_range(0..32) {
                0 => twin.kill(replica),
                1..5 => twin.set_lag(replica, NEVER),
                _ => {}
            }
        }
        for _ in 0..random.random_range(0..=4 * cluster.shards.len()) {
            let key = format!("key-{}", written.len());
            let by = twin.set(master(&cluster, 0), &key, "").unwrap();
            written.push((key, by));
        }
    }
    written
}

/// Kills the nodes of the lost site. A site that dies `silently` closes no connections.
fn kill(stage: &Stage, loss: SiteLoss<'_>, silently: bool) {
    stage.trace.note(format!("{loss:?}, silently: {silently}"));
    for (_, node) in stage.stored().nodes() {
        if matches!(node.placement.site.as_deref(), Some("east" | "East")) {
            stage.history.reasons.lock().fault_begins(&node.addr);
            match silently {
                true => stage.twin.set_hung(&node.addr, true),
                false => stage.twin.kill(&node.addr),
            }
        }
    }
    stage.history.lacks_voter.store(loss.votes.down < 3, Ordering::Relaxed);
    if loss.votes.down == 1 {
        stage.elect(NEVER);
    } else if !loss.election.is_zero() {
        stage.elect(loss.election);
    }
}

fn count(forecast: &[ShardOutlook], coverage: &mut Coverage) {
    let mut add = |what: &str, count| *coverage.entry(what.into()).or_default() += count;
    for outlook in forecast {
        if let Some(successor) = &outlook.successor {
            add("failovers", 1);
            add("lost writes", successor.lag);
        }
        if let Some(obstacle) = &outlook.obstacle {
            let known = REASONS.into_iter().find(|it| obstacle.reason.contains(it));
            add(known.unwrap_or(&obstacle.reason), 1);
        }
    }
}
