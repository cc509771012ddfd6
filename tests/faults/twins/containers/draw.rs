//! What a seed chooses: how the servers are installed, what they are used for, and what happens to them.

use std::time::Duration;

use portolan_tests::{ConfigFile, Flavour, RedisOptions, Rng};

use crate::schedule::Victim;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Persistence {
    Snapshots,
    /// An append-only file, or the log of Kvrocks.
    Log,
    Neither,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Workload {
    /// Large values with a time to live, more than fit into the memory.
    Cache,
    /// Keys that pile up and are drained.
    Queue,
    /// A few keys whose values change.
    Counters,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Incident {
    /// The process is killed, and starts again so much later.
    Death(Victim, Duration),
    /// The process is stopped in order, and starts again at once.
    Restart(Victim),
    /// All processes are stopped in order, the master last, and start again.
    FullRestart,
    /// After a mistake, the master is stopped, gets a backup, and starts again so much later.
    Restore(Mistake, Duration),
    /// Another tenant's server, with the same keys and password, gets the address.
    Stranger(Victim),
    /// A server that was started from a backup of the node, and has gone its own way, gets the address.
    Clone(Victim),
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Mistake {
    Flush,
    Deletions,
}

#[derive(Debug)]
pub(super) struct Draw {
    pub(super) flavour: Flavour,
    pub(super) file: ConfigFile,
    pub(super) persistence: Persistence,
    pub(super) workload: Workload,
    pub(super) nodes: u8,
    /// Two ordinary incidents, and a last one that may need an operator.
    pub(super) incidents: Vec<Incident>,
}

fn one_of<T: Copy>(rng: &mut Rng, choices: &[T]) -> T {
    choices[rng.below(choices.len() as u64) as usize]
}

impl Draw {
    pub(super) fn of(seed: u64) -> Self {
        use ConfigFile::{Absent, Kept, ReadOnly, Regenerated};
        use Flavour::{Kvrocks, Redis7, Redis8, Valkey9};
        use Persistence::{Log, Neither, Snapshots};
        let rng = &mut Rng::new(seed);
        let flavour = [Kvrocks, Redis7, Valkey9, Redis8, Redis7][seed as usize % 5];
        let persistence = match flavour {
            Kvrocks => Log,
            _ => one_of(rng, &[Log, Log, Snapshots, Snapshots, Neither]),
        };
        let mut draw = Self {
            flavour,
            file: one_of(rng, &[Absent, ReadOnly, Regenerated, Kept]),
            persistence,
            workload: one_of(rng, &[Workload::Cache, Workload::Queue, Workload::Counters]),
            nodes: one_of(rng, &[2, 2, 3]),
            incidents: vec![ordinary(rng), ordinary(rng)],
        };
        let last = std::iter::repeat_with(|| last(rng)).find(|it| draw.is_solvable(*it));
        draw.incidents.extend(last);
        draw
    }

    /// Leaves out the cases that the manual names as looking like a crash, or like the node itself.
    fn is_solvable(&self, incident: Incident) -> bool {
        match incident {
            // Kvrocks may lose its last minute in a crash, and a cache has no later snapshot than the backup.
            Incident::Restore(Mistake::Deletions, _) | Incident::Clone(_) => {
                self.flavour != Flavour::Kvrocks && self.persistence != Persistence::Neither
            }
            _ => true,
        }
    }

    pub(super) fn options(&self) -> RedisOptions {
        let options =
            RedisOptions { config_file: self.file, ..RedisOptions::standalone(self.flavour) };
        let options = options.with_password("common");
        if self.flavour == Flavour::Kvrocks {
            return options;
        }
        let options = options.with("maxmemory", "6mb").with("maxmemory-policy", "volatile-lru");
        // The replication backlog counts towards the limit, and Valkey's default alone would exceed it.
        let options = options.with("repl-backlog-size", "1mb");
        match self.persistence {
            Persistence::Log => options.with("appendfsync", "everysec"),
            Persistence::Snapshots => options.with("appendonly", "no").with("save", "3 1"),
            Persistence::Neither => options.with("appendonly", "no"),
        }
    }
}

fn victim(rng: &mut Rng) -> Victim {
    one_of(rng, &[Victim::Primary, Victim::Primary, Victim::Spare])
}

/// The server is back before it is replaced, or afterwards.
fn downtime(rng: &mut Rng) -> Duration {
    Duration::from_millis(one_of(rng, &[0, 0, 1_000, 4_000, 4_000]) + rng.below(500))
}

fn ordinary(rng: &mut Rng) -> Incident {
    match rng.below(5) {
        0..3 => Incident::Death(victim(rng), downtime(rng)),
        3 => Incident::Restart(victim(rng)),
        _ => Incident::FullRestart,
    }
}

fn last(rng: &mut Rng) -> Incident {
    match rng.below(4) {
        0 => Incident::Restore(Mistake::Flush, downtime(rng)),
        1 => Incident::Restore(Mistake::Deletions, downtime(rng)),
        2 => Incident::Stranger(victim(rng)),
        _ => Incident::Clone(victim(rng)),
    }
}
