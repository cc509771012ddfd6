//! The schedule of a seed: which incidents follow one another.

use std::fmt;

use portolan_engine::ClusterMode;
use portolan_tests::{Flavour, Rng};

/// The shards of a sharded cluster.
pub(crate) const SHARDS: usize = 3;

/// What happens to a shard.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Fault {
    /// Its master is killed, and returns with its data after it was replaced.
    Kill,
    /// Its master is killed and started at once.
    Restart,
    /// The same, without any data.
    RestartEmpty,
    /// The same, with an old copy of its data.
    RestartFromSnapshot,
    /// The same, without the end of its WAL or append-only file.
    RestartWithCutLog,
    /// A replica is killed and started at once, with its data or without.
    RestartReplica,
    /// All its nodes are killed. The master returns with an old copy of its data, and the replicas with none.
    RestartShardWithLess,
    /// Its master is suspended.
    Hang,
    /// No member reaches its master. Clients and other nodes do.
    CutMembers,
    /// Its replicas do not reach its master, which is killed when they are far behind.
    CutReplicasAndKill,
    /// Neither members nor nodes reach its master.
    Isolate,
    /// An operator asks for a failover.
    Failover,
    /// An operator moves slots from it to another shard.
    Migrate,
    /// The same, and its master is killed and started meanwhile.
    MigrateAndRestart,
    /// Its master is killed while a slot with values of all types is half moved, and a client adds to them.
    MoveValuesAndKill,
    /// The same, and the master's machine goes silent with it.
    MoveValuesAndLoseMachine,
    /// A setting of one replica is changed so that it cannot take over, and its master is killed.
    BlockReplicaAndKill,
}

impl Fault {
    const ALL: [Self; 17] = [
        Self::Kill,
        Self::Restart,
        Self::RestartEmpty,
        Self::RestartFromSnapshot,
        Self::RestartWithCutLog,
        Self::RestartReplica,
        Self::RestartShardWithLess,
        Self::Hang,
        Self::CutMembers,
        Self::CutReplicasAndKill,
        Self::Isolate,
        Self::Failover,
        Self::Migrate,
        Self::MigrateAndRestart,
        Self::MoveValuesAndKill,
        Self::MoveValuesAndLoseMachine,
        Self::BlockReplicaAndKill,
    ];

    /// Those in which the leader may die. A master that returns with less is not among them: only a leader
    /// can keep its replicas from copying it.
    const WITH_LEADER: [Self; 3] = [Self::Kill, Self::Failover, Self::Migrate];

    /// Those of a short schedule. A replica set gets the ones that change roles, where it differs from a shard, and Redis
    /// those in which it differs from Valkey.
    pub(crate) fn of_short_schedule(flavour: Flavour, mode: ClusterMode) -> Vec<Self> {
        let faults: &[Self] = match (flavour, mode) {
            (Flavour::Redis7 | Flavour::Redis8, ClusterMode::Sharded) => &[
                Self::Kill,
                Self::CutReplicasAndKill,
                Self::Failover,
                Self::Migrate,
                Self::MoveValuesAndKill,
                Self::MoveValuesAndLoseMachine,
            ],
            (_, ClusterMode::Sharded) => &Self::ALL,
            (_, ClusterMode::ReplicaSet) => &[
                Self::Kill,
                Self::RestartFromSnapshot,
                Self::RestartWithCutLog,
                Self::RestartReplica,
                Self::CutReplicasAndKill,
                Self::Failover,
                Self::BlockReplicaAndKill,
            ],
        };
        Self::possible(faults, flavour, mode)
    }

    pub(crate) fn migrates(self) -> bool {
        self.moves_values() || matches!(self, Self::Migrate | Self::MigrateAndRestart)
    }

    fn moves_values(self) -> bool {
        matches!(self, Self::MoveValuesAndKill | Self::MoveValuesAndLoseMachine)
    }

    fn possible(faults: &[Self], flavour: Flavour, mode: ClusterMode) -> Vec<Self> {
        let is_possible = |fault: &Self| match fault {
            Self::BlockReplicaAndKill => !mode.is_sharded() && flavour != Flavour::Kvrocks,
            // The others move a slot as a whole.
            fault if fault.moves_values() => {
                mode.is_sharded() && matches!(flavour, Flavour::Redis7 | Flavour::Redis8)
            }
            fault => mode.is_sharded() || !fault.migrates(),
        };
        faults.iter().copied().filter(is_possible).collect()
    }
}

/// One fault, from its beginning until it is taken back.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Incident {
    pub(crate) fault: Fault,
    pub(crate) shard: usize,
    /// Whether a hang or an isolation lasts until the master is replaced.
    pub(crate) is_long: bool,
    /// Whether the leader is killed in the middle of it.
    pub(crate) kills_leader: bool,
    /// The seed of its details: which replica, which slots, how many bytes, at what moment.
    pub(crate) details: u64,
}

/// The incidents of a seed.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Schedule {
    pub(crate) seed: u64,
    pub(crate) mode: ClusterMode,
    is_long: bool,
    pub(crate) incidents: Vec<Incident>,
}

impl Schedule {
    /// Each fault once, none of them long. The leader dies in one.
    pub(crate) fn short(seed: u64, flavour: Flavour, mode: ClusterMode) -> Self {
        let mut rng = Rng::new(seed);
        let fatal = pick(&mut rng, &Fault::possible(&Fault::WITH_LEADER, flavour, mode));
        let faults = Fault::of_short_schedule(flavour, mode).into_iter();
        let faults = faults.map(|fault| (fault, fault == fatal));
        Self::shuffled(seed, mode, false, faults.collect(), rng)
    }

    /// Each fault twice, and once more with the leader's death where that is possible.
    pub(crate) fn long(seed: u64, flavour: Flavour, mode: ClusterMode) -> Self {
        let plain = Fault::possible(&Fault::ALL, flavour, mode).repeat(2);
        let plain = plain.into_iter().map(|fault| (fault, false));
        let fatal = Fault::possible(&Fault::WITH_LEADER, flavour, mode);
        let fatal = fatal.into_iter().map(|fault| (fault, true));
        Self::shuffled(seed, mode, true, plain.chain(fatal).collect(), Rng::new(seed))
    }

    fn shuffled(
        seed: u64,
        mode: ClusterMode,
        is_long: bool,
        mut faults: Vec<(Fault, bool)>,
        mut rng: Rng,
    ) -> Self {
        let shards = if mode.is_sharded() { SHARDS } else { 1 };
        let mut incidents = vec![];
        while !faults.is_empty() {
            let (fault, kills_leader) = faults.swap_remove(index(&mut rng, faults.len()));
            let may_last = is_long && matches!(fault, Fault::Hang | Fault::Isolate);
            incidents.push(Incident {
                fault,
                shard: index(&mut rng, shards),
                is_long: may_last && rng.below(2) == 0,
                kills_leader,
                details: rng.below(u64::MAX),
            });
        }
        Self { seed, mode, is_long, incidents }
    }

    pub(crate) fn how_to_replay(&self) -> String {
        let seed = self.seed;
        let command = match self.is_long {
            true => format!("make faults PART=clusters SEED={seed}"),
            false => {
                format!("PORTOLAN_FAULTS_SEED={seed} cargo test --workspace --test cluster_faults")
            }
        };
        format!("seed {seed}: `{command}` replays its schedule")
    }
}

impl fmt::Display for Incident {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:?} in shard {}", self.fault, self.shard)?;
        if self.is_long {
            f.write_str(", until its master is replaced")?;
        }
        if self.kills_leader {
            f.write_str(", and the leader dies")?;
        }
        Ok(())
    }
}

/// One of `choices`.
pub(crate) fn pick<T: Copy>(rng: &mut Rng, choices: &[T]) -> T {
    choices[index(rng, choices.len())]
}

/// An index into a list of this length.
pub(crate) fn index(rng: &mut Rng, length: usize) -> usize {
    rng.below(length as u64) as usize
}
