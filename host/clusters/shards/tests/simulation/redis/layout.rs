//! The shape of a cluster, and how its servers are set up.

use portolan_engine::ClusterMode;
use portolan_engine::simulated::{ConfigFile, Persistence, Release, Setup};
use rand::RngExt;
use rand::rngs::StdRng;
use rand::seq::IndexedRandom;

use super::Scenario;

#[derive(Debug)]
pub(super) struct Layout {
    pub(super) shards: usize,
    pub(super) per_shard: usize,
    /// Whether Portolan knows the nodes by their host names.
    pub(super) is_named: bool,
    /// How far a replica lags at most, in milliseconds.
    pub(super) most_lag_ms: u64,
    /// The server configuration that all nodes share.
    pub(super) setup: Setup,
}

pub(super) fn one_of<T: Copy>(random: &mut StdRng, choices: &[T]) -> T {
    *choices.choose(random).unwrap()
}

impl Layout {
    pub(super) fn choose(release: Release, scenario: Scenario, random: &mut StdRng) -> Self {
        use ConfigFile::{Absent, Generated, Rewritable};
        use Persistence::{AppendOnly, Nothing, Snapshots};
        let is_clustered =
            scenario == Scenario::OpenSlot || scenario != Scenario::Sentinels && random.random();
        // The scenario of short stalls needs the long `cluster-node-timeout`: with a shorter one, the nodes would
        // replace a stalled master by themselves.
        let node_timeouts: &[_] = match scenario {
            Scenario::Patience => &["15000"],
            _ => &["2000", "5000", "15000"],
        };
        let settings = [
            ("cluster-node-timeout", one_of(random, node_timeouts)),
            ("cluster-require-full-coverage", one_of(random, &["yes", "no"])),
            ("repl-diskless-sync-delay", one_of(random, &["0", "5"])),
            ("repl-backlog-size", one_of(random, &["1048576", "4096"])),
        ];
        let shards = if is_clustered { one_of(random, &[1, 2, 3, 3]) } else { 1 };
        Self {
            shards,
            per_shard: if shards < 3 { one_of(random, &[2, 3]) } else { 2 },
            is_named: scenario != Scenario::Sentinels && random.random(),
            most_lag_ms: one_of(random, &[0, 0, 300]),
            setup: Setup {
                is_clustered,
                persistence: one_of(random, &[AppendOnly, AppendOnly, Snapshots, Nothing]),
                file: one_of(random, &[Rewritable, Rewritable, Generated, Absent]),
                password: one_of(random, &["", "secret"]),
                settings: settings.map(|(name, value)| (name, value.to_owned())).into(),
                ..Setup::new(release)
            },
        }
    }

    pub(super) fn mode(&self) -> ClusterMode {
        if self.setup.is_clustered { ClusterMode::Sharded } else { ClusterMode::ReplicaSet }
    }
}
