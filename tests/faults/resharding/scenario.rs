//! What a seed stands for.

use std::fmt;

use portolan_tests::{Flavour, Rng};

const FLAVOURS: [Flavour; 4] =
    [Flavour::Redis7, Flavour::Redis8, Flavour::Valkey9, Flavour::Kvrocks];
const OPERATIONS: [Operation; 4] =
    [Operation::ScaleOut, Operation::ScaleIn, Operation::Rebalance, Operation::Migrate];
const DISTURBANCES: [Disturbance; 9] = [
    Disturbance::None,
    Disturbance::Pause,
    Disturbance::Cancel,
    Disturbance::CutLink,
    Disturbance::KillTarget,
    Disturbance::CutLinkAndKillTarget,
    Disturbance::KillSource,
    Disturbance::FreezeReplicas,
    Disturbance::RefuseWrites,
];

/// The types of `values.lua` that all servers have, besides strings.
const COLLECTIONS: [&str; 5] = ["hash", "list", "set", "zset", "stream"];
const KVROCKS_TYPES: [&str; 3] = ["hyperloglog", "bloom", "json"];

/// How slots come to move. The first shard is always a source.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Operation {
    /// A third shard is added, and gets its share.
    ScaleOut,
    /// The first of three shards is drained and deleted.
    ScaleIn,
    /// The first of three shards gets a lower weight.
    Rebalance,
    /// A range moves from the first shard to the second, without a plan.
    Migrate,
}

/// What happens while keys move.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Disturbance {
    None,
    /// The operator pauses the move, and resumes it later.
    Pause,
    Cancel,
    /// The target's replication link drops all packets for a while.
    CutLink,
    KillTarget,
    CutLinkAndKillTarget,
    KillSource,
    /// The replicas of both ends stand still for a while.
    FreezeReplicas,
    /// For a while, the target wants more replicas than it has. Kvrocks has no such setting.
    RefuseWrites,
}

/// The `maxmemory` of the targets.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Limit {
    None,
    /// The whole move leaves a target at about this fill, which is below 80 %.
    Roomy {
        percent: u64,
    },
    /// A target has room for this share of what it is to get.
    Tight {
        percent: u64,
    },
    /// The same, but the limit is set between making the plan and applying it.
    TightAfterPlanning {
        percent: u64,
    },
    /// The same, but the limit is set while the move is paused, so that it must stop part of the way.
    TightAfterPause {
        percent: u64,
    },
    /// A target is full before the move, as a cache is.
    Full,
}

/// The `migrate-type` of Kvrocks.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Transfer {
    Default,
    Commands,
    /// The servers also lack `APPLYBATCH`, as old releases do.
    CommandsOnly,
}

#[derive(Debug, Clone)]
pub(crate) struct Scenario {
    pub(crate) seed: u64,
    pub(crate) flavour: Flavour,
    pub(crate) operation: Operation,
    pub(crate) disturbance: Disturbance,
    /// The disturbance comes when about so many keys have reached the first target.
    pub(crate) disturbs_after_keys: u64,
    /// Whether the operator addresses a plan's migration to pause or cancel, and not the plan.
    pub(crate) stops_migration: bool,
    pub(crate) max_bytes_per_s: Option<u64>,
    pub(crate) has_replicas: bool,
    /// Whether the servers lose some of the packets between them.
    pub(crate) has_lossy_bus: bool,
    /// Whether a target gives some of its new slots away as soon as the move has ended.
    pub(crate) has_second_wave: bool,
    /// Whether the servers of an added shard were in the cluster a moment before.
    pub(crate) reuses_servers: bool,
    /// The types in all slots, besides strings.
    pub(crate) types: Vec<&'static str>,
    /// The types in a few slots.
    pub(crate) rare_types: Vec<&'static str>,
    pub(crate) big_key_type: Option<&'static str>,
    pub(crate) has_sessions: bool,
    pub(crate) has_queues: bool,
    pub(crate) has_pipelines: bool,
    pub(crate) limit: Limit,
    pub(crate) eviction_policy: &'static str,
    pub(crate) accepts_evictions: bool,
    pub(crate) transfer: Transfer,
}

impl Scenario {
    /// An undisturbed move of strings and hashes, without replicas or limits.
    pub(crate) fn plain(flavour: Flavour, operation: Operation) -> Self {
        Self {
            seed: 0,
            flavour,
            operation,
            disturbance: Disturbance::None,
            disturbs_after_keys: 100,
            stops_migration: false,
            max_bytes_per_s: None,
            has_replicas: false,
            has_lossy_bus: false,
            has_second_wave: false,
            reuses_servers: false,
            types: vec!["hash"],
            rare_types: vec![],
            big_key_type: None,
            has_sessions: false,
            has_queues: false,
            has_pipelines: false,
            limit: Limit::None,
            eviction_policy: "noeviction",
            accepts_evictions: false,
            transfer: Transfer::Default,
        }
    }

    /// Any 144 consecutive seeds have each combination of engine, operation and disturbance. The rest is drawn.
    pub(crate) fn of(seed: u64) -> Self {
        let mut dice = Dice(Rng::new(seed));
        let turn = seed as usize;
        let operation = OPERATIONS[(turn + turn / FLAVOURS.len()) % OPERATIONS.len()];
        let disturbance = DISTURBANCES[turn % DISTURBANCES.len()];
        let mut scenario = Self {
            seed,
            disturbance,
            disturbs_after_keys: dice.pick(&[100, 400, 800, 1_400]),
            stops_migration: dice.one_in(3),
            max_bytes_per_s: dice.one_in(3).then_some(2 << 20),
            has_replicas: disturbance.is_fault() || dice.one_in(2),
            reuses_servers: operation == Operation::ScaleOut && dice.one_in(3),
            types: dice.some_of(&COLLECTIONS),
            big_key_type: dice.one_in(4).then_some(dice.pick(&["hash", "list", "set", "zset"])),
            has_sessions: dice.one_in(2),
            has_queues: dice.one_in(2),
            has_pipelines: dice.one_in(2),
            ..Self::plain(FLAVOURS[turn % FLAVOURS.len()], operation)
        };
        match scenario.flavour {
            Flavour::Kvrocks => scenario.draw_transfer(&mut dice),
            _ => scenario.draw_limit(&mut dice),
        }
        scenario
    }

    fn draw_transfer(&mut self, dice: &mut Dice) {
        self.rare_types = dice.some_of(&KVROCKS_TYPES);
        self.transfer = match dice.pick(&[1, 2, 3, 4, 5, 6]) {
            1 | 2 => Transfer::Commands,
            3 => Transfer::CommandsOnly,
            _ => Transfer::Default,
        };
    }

    fn draw_limit(&mut self, dice: &mut Dice) {
        let roomy = Limit::Roomy { percent: dice.pick(&[65, 72, 77]) };
        let percent = dice.pick(&[30, 50, 70]);
        let (tight, late) = (Limit::Tight { percent }, Limit::TightAfterPlanning { percent });
        // A killed server takes its count of evictions with it, so faults meet only moves that fit.
        self.limit = match self.disturbance {
            fault if fault.is_fault() => dice.pick(&[Limit::None, roomy]),
            Disturbance::Pause if dice.one_in(2) => Limit::TightAfterPause { percent },
            _ => dice.pick(&[Limit::None, roomy, roomy, tight, tight, late, Limit::Full]),
        };
        self.has_lossy_bus = !self.disturbance.kills() && dice.one_in(3);
        self.has_second_wave =
            self.limit == Limit::None && self.operation != Operation::ScaleIn && dice.one_in(2);
        self.accepts_evictions = self.limit == Limit::Full || dice.one_in(4);
        self.eviction_policy = match (self.limit, self.accepts_evictions) {
            (Limit::Full, _) => dice.pick(&["allkeys-lru", "allkeys-random"]),
            (_, true) => dice.pick(&["noeviction", "allkeys-lru"]),
            (_, false) => dice.pick(&["noeviction", "allkeys-lru", "allkeys-lfu", "volatile-lru"]),
        };
    }

    /// Whether the operator has consented to evictions, at servers that evict.
    pub(crate) fn may_evict(&self) -> bool {
        self.accepts_evictions && self.eviction_policy != "noeviction"
    }

    /// Whether the size of the move is no reason to refuse it.
    pub(crate) fn fits(&self) -> bool {
        matches!(self.limit, Limit::None | Limit::Roomy { .. }) || self.may_evict()
    }

    /// How many steps of 1 MiB may be under way at once. `None` if steps grow: only the rate limit, moving key by key, and the
    /// small buffer that a Redis or Valkey master has for its replica keep them from that.
    pub(crate) fn small_steps(&self) -> Option<usize> {
        let is_bounded = self.flavour == Flavour::Redis7
            || self.flavour != Flavour::Kvrocks && self.has_replicas;
        let has_two_sources = self.operation == Operation::ScaleOut && !self.has_replicas;
        match self.max_bytes_per_s {
            Some(_) => Some(1),
            None => is_bounded.then_some(1 + usize::from(has_two_sources)),
        }
    }

    pub(crate) fn first_shards(&self) -> usize {
        match self.operation {
            Operation::ScaleOut | Operation::Migrate => 2,
            Operation::ScaleIn | Operation::Rebalance => 3,
        }
    }

    pub(crate) fn nodes_per_shard(&self) -> usize {
        1 + usize::from(self.has_replicas)
    }
}

impl fmt::Display for Scenario {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { seed, flavour, operation, disturbance, limit, .. } = self;
        write!(f, "seed {seed}, {flavour}, {operation:?}, {disturbance:?}, limit {limit:?}")
    }
}

impl Disturbance {
    pub(crate) fn cuts(self) -> bool {
        matches!(self, Self::CutLink | Self::CutLinkAndKillTarget)
    }

    pub(crate) fn kills(self) -> bool {
        matches!(self, Self::KillTarget | Self::CutLinkAndKillTarget | Self::KillSource)
    }

    pub(crate) fn is_fault(self) -> bool {
        self.cuts() || self.kills() || matches!(self, Self::FreezeReplicas | Self::RefuseWrites)
    }
}

struct Dice(Rng);

impl Dice {
    /// The generator's lowest bits are alike for neighbouring seeds, so a large prime brings in the others.
    fn below(&mut self, bound: usize) -> usize {
        self.0.below(1_000_003) as usize % bound
    }

    fn one_in(&mut self, times: usize) -> bool {
        self.below(times) == 0
    }

    fn pick<T: Copy>(&mut self, all: &[T]) -> T {
        all[self.below(all.len())]
    }

    /// At least one.
    fn some_of<T: Copy>(&mut self, all: &[T]) -> Vec<T> {
        let certain = self.below(all.len());
        (0..all.len()).filter(|at| *at == certain || self.one_in(2)).map(|at| all[at]).collect()
    }
}
