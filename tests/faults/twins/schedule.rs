//! What a seed does to both worlds.

use std::time::Duration;

use portolan_tests::Flavour::{self, Kvrocks, Redis7, Valkey9};
use portolan_tests::Rng;
use portolan_types::mode::Mode;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum System {
    Database(Flavour, Layout),
    Name,
    Postgres,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Layout {
    ReplicaSet,
    /// A replica set whose twin has Sentinels.
    AgainstSentinel,
    Sharded,
}

/// Seeds take these in turn.
pub(crate) const SYSTEMS: [System; 10] = [
    System::Name,
    System::Postgres,
    System::Database(Redis7, Layout::ReplicaSet),
    System::Database(Redis7, Layout::AgainstSentinel),
    System::Database(Redis7, Layout::Sharded),
    System::Name,
    System::Database(Valkey9, Layout::ReplicaSet),
    System::Database(Valkey9, Layout::Sharded),
    System::Database(Kvrocks, Layout::ReplicaSet),
    System::Database(Kvrocks, Layout::Sharded),
];

/// A server, by its role when a disturbance begins.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Victim {
    Primary,
    Spare,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Disturbance {
    /// The process stands still, and its machine accepts connections.
    Stall(Victim, Duration),
    /// No packet leaves the machine.
    Silence(Victim, Duration),
    /// So many of a hundred packets between the machines are lost.
    PacketLoss(u8, Duration),
    /// Portolan reaches no server, and clients reach all.
    LostUplink(Duration),
    /// The process is killed, and starts again on its data.
    Restart(Victim),
    /// The process ends in order, and starts again.
    CleanStop(Victim),
    /// Replication breaks while clients go on writing. Then the primary ends in order, and starts again after so long.
    BrokenLink(Duration),
    /// The process is killed and starts again while Portolan is down.
    UnseenRestart(Victim),
    /// The process starts again without its files, as a pod without a volume does.
    EmptiedPod(Victim),
    /// Another tool changes something that Portolan does not manage.
    Edit,
    /// Somebody else's database gets the address of the spare.
    Stranger,
    /// Portolan goes away so long after an action has begun.
    Interruption(Exit, Action, Duration),
    /// The primary stays dead until clients are served without it.
    Death,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Exit {
    /// `kill -9`, after which a supervisor starts Portolan again.
    Killed,
    Stopped,
    /// The cluster, the service or the resource is deleted.
    Removed,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Action {
    /// Portolan's reaction to a server that restarts.
    Reaction(Victim),
    /// An operator's failover to a replica that cannot catch up.
    Handover,
}

#[derive(Debug)]
pub(crate) struct Schedule {
    pub(crate) seed: u64,
    pub(crate) system: System,
    pub(crate) mode: Mode,
    pub(crate) disturbances: Vec<Disturbance>,
}

impl Schedule {
    /// Three disturbances that pass by themselves, and a last one that may not.
    pub(crate) fn of(seed: u64) -> Self {
        let (mut rng, system) = (Rng::new(seed), SYSTEMS[seed as usize % SYSTEMS.len()]);
        // The count of changes needs servers that keep one, and a twin in which no manager adds to it.
        let counts_changes =
            !matches!(system, System::Postgres | System::Database(_, Layout::AgainstSentinel));
        let mode = Mode::of(counts_changes && rng.below(5) == 0);
        let mut schedule = Self { seed, system, mode, disturbances: vec![] };
        for draw in [passing, passing, passing, last] {
            let next = std::iter::repeat_with(|| draw(&mut rng)).find(|it| schedule.allows(*it));
            schedule.disturbances.extend(next);
        }
        schedule
    }

    fn allows(&self, disturbance: Disturbance) -> bool {
        use Disturbance::{
            BrokenLink, CleanStop, EmptiedPod, Interruption, Restart, Stall, Stranger,
            UnseenRestart,
        };
        let is_database = matches!(self.system, System::Database(..));
        match disturbance {
            Stranger | CleanStop(_) | UnseenRestart(_) => is_database,
            EmptiedPod(_) => is_database && self.mode == Mode::Manage,
            // Nodes that gossip elect the replica by themselves.
            BrokenLink(_) => {
                is_database
                    && !matches!(self.system, System::Database(Redis7 | Valkey9, Layout::Sharded))
            }
            Interruption(_, Action::Handover, _) => is_database && self.mode == Mode::Manage,
            // Whether Patroni replaces such a primary is a race, which the two worlds would not decide alike.
            Stall(..)
            | Restart(Victim::Primary)
            | Interruption(_, Action::Reaction(Victim::Primary), _) => {
                self.system != System::Postgres
            }
            _ => true,
        }
    }
}

fn passing(rng: &mut Rng) -> Disturbance {
    let victim = victim(rng);
    match rng.below(11) {
        0 | 1 => Disturbance::Stall(victim, time(rng, 1_000, 8_000)),
        2 => Disturbance::Silence(victim, time(rng, 1_000, 4_000)),
        3 => Disturbance::PacketLoss(5 + rng.below(16) as u8, time(rng, 3_000, 6_000)),
        4 => Disturbance::LostUplink(time(rng, 2_000, 12_000)),
        5 | 6 => Disturbance::Restart(victim),
        7 => Disturbance::CleanStop(victim),
        8 => Disturbance::BrokenLink(time(rng, 2_000, 8_000)),
        9 => Disturbance::UnseenRestart(victim),
        _ => Disturbance::Edit,
    }
}

fn last(rng: &mut Rng) -> Disturbance {
    let exit = [Exit::Killed, Exit::Stopped, Exit::Removed][rng.below(3) as usize];
    match rng.below(10) {
        0 | 1 => Disturbance::Death,
        8 => Disturbance::EmptiedPod(Victim::Primary),
        9 => Disturbance::EmptiedPod(Victim::Spare),
        2 => Disturbance::Stall(Victim::Primary, time(rng, 12_000, 14_000)),
        3 => Disturbance::Stranger,
        4 | 5 => Disturbance::Interruption(exit, Action::Reaction(victim(rng)), time(rng, 0, 300)),
        _ => Disturbance::Interruption(exit, Action::Handover, time(rng, 0, 600)),
    }
}

fn victim(rng: &mut Rng) -> Victim {
    if rng.below(4) == 0 { Victim::Spare } else { Victim::Primary }
}

fn time(rng: &mut Rng, least_ms: u64, most_ms: u64) -> Duration {
    Duration::from_millis(least_ms + rng.below(most_ms - least_ms))
}
