//! One simulation run: random operations, and the faults that happen meanwhile.

mod faults;
mod operations;
pub(crate) mod scripts;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use portolan_engine::twin::TwinSettings;
use portolan_engine::{EngineKind, NodeAddr};
use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};
use tokio::time::{Instant, sleep};

use self::faults::Fault;
pub(crate) use self::operations::fail_over;
use crate::end;
use crate::stage::Stage;
use crate::writer::write;

/// The number of random operations and faults in one simulation run.
const STEPS: usize = 50;

/// How often each kind of event or outcome has occurred, by name.
pub(crate) type Coverage = BTreeMap<String, u64>;

/// A deliberately planted defect that the simulation's checks must find.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Defect {
    /// No `writes-lost` event is stored.
    LossesAreNotReported,
    /// Migrations move only the ownership of slots.
    KeysStayBehind,
}

/// The result of a run.
pub(crate) struct Outcome {
    pub(crate) failure: Option<String>,
    /// The operations, faults and events.
    pub(crate) trace: Vec<String>,
    pub(crate) commits: Vec<String>,
    pub(crate) coverage: Coverage,
}

struct Driver {
    stage: Arc<Stage>,
    random: StdRng,
    defect: Option<Defect>,
    /// The kind of server that the simulated nodes pretend to be. They cannot run a Redis failover, so runs with Redis
    /// only disturb migrations and Portolan's Raft leader.
    kind: EngineKind,
    settings: TwinSettings,
    /// How far a replica lags at most, in milliseconds.
    most_lag_ms: u64,
    faults: Vec<(NodeAddr, Fault)>,
    /// The simulated nodes that will fail to receive a topology that is sent to them.
    unreliable: Vec<NodeAddr>,
    /// When a simulated fault or request last affected each shard, by shard id. The key `None` stands for the leader.
    disturbed: BTreeMap<Option<u64>, Instant>,
}

/// Runs the simulation with one random seed.
pub(crate) fn run(seed: u64, defect: Option<Defect>) -> Outcome {
    crate::simulate(async { Driver::new(seed, defect).run().await })
}

impl Driver {
    fn new(seed: u64, defect: Option<Defect>) -> Self {
        let mut random = StdRng::seed_from_u64(seed);
        let password = ["", "a password"][usize::from(random.random_ratio(1, 4))];
        let kind = [EngineKind::Kvrocks, EngineKind::Redis][usize::from(seed % 10 == 9)];
        Self {
            stage: Arc::new(Stage::new(random.random(), password)),
            defect,
            kind,
            settings: TwinSettings {
                can_pause: random.random_ratio(1, 3),
                compares_histories: random.random(),
                keeps_migrated_slots: kind == EngineKind::Redis,
            },
            most_lag_ms: [0, 10, 400][random.random_range(0..3)],
            faults: vec![],
            unreliable: vec![],
            disturbed: BTreeMap::new(),
            random,
        }
    }

    async fn run(mut self) -> Outcome {
        let (shards, per_shard) = (1 + self.below(4), [1, 2, 2, 2, 3, 3][self.below(6)]);
        self.lay_out(shards, per_shard).await;
        let steps = async |driver: &mut Self| {
            for _ in 0..STEPS {
                if !driver.stage.trace.has_failed() {
                    driver.step().await;
                }
            }
        };
        self.under_writes(steps).await
    }

    /// Does some work while a client writes. Then heals all faults, and checks the cluster.
    async fn under_writes(mut self, work: impl AsyncFnOnce(&mut Self)) -> Outcome {
        let stage = self.stage.clone();
        let writer = tokio::spawn(write(stage.clone(), self.random.random()));
        work(&mut self).await;
        self.heal();
        sleep(Duration::from_secs(2)).await;
        writer.abort();
        let mut coverage = end::check(&stage).await;
        for (kind, _) in stage.history.events.lock().iter() {
            *coverage.entry(kind.to_string()).or_default() += 1;
        }
        Outcome {
            failure: stage.trace.failure.lock().take(),
            trace: std::mem::take(&mut stage.trace.lines.lock()),
            commits: stage.history.commits(),
            coverage,
        }
    }

    async fn lay_out(&mut self, shards: usize, per_shard: usize) {
        let stage = self.stage.clone();
        let (kind, settings, lag) = (self.kind, self.settings, self.most_lag_ms);
        stage.trace.note(format!(
            "{kind}: {shards} shards of {per_shard} nodes, {settings:?}, lags up to {lag} ms"
        ));
        let hides = self.defect == Some(Defect::LossesAreNotReported);
        stage.history.hides_losses.store(hides, Ordering::Relaxed);
        stage.twin.pace_migrations([30, 300][self.below(2)]);
        let nodes = self.fresh(shards * per_shard);
        stage.create(kind, &nodes, per_shard).await;
        stage.elect(Duration::ZERO);
        self.disturbed.insert(None, Instant::now());
    }

    /// Starts new nodes.
    fn fresh(&mut self, count: usize) -> Vec<NodeAddr> {
        let stage = self.stage.clone();
        let start = |_| {
            let node = stage.twin.start_with(stage.password, self.settings).addr;
            stage.twin.set_lag(&node, self.up_to_ms(self.most_lag_ms));
            node
        };
        (0..count).map(start).collect()
    }

    fn below(&mut self, count: usize) -> usize {
        self.random.random_range(0..count)
    }

    fn up_to_ms(&mut self, most: u64) -> Duration {
        Duration::from_millis(self.random.random_range(0..=most))
    }

    /// Makes one random step: an operation, a fault, a repair or the leader's death. Operations run in the background,
    /// so a fault that follows quickly can interrupt one.
    async fn step(&mut self) {
        match self.below(20) {
            0..8 => self.operate(),
            8..13 => self.hurt().await,
            13..19 => self.mend(),
            _ => self.kill_leader(),
        }
        let most = [60, 60, 600, 2_000, 2_000, 6_000][self.below(6)];
        sleep(self.up_to_ms(most)).await;
    }
}
