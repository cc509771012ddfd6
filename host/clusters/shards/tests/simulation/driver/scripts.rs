//! Runs that follow a script, for situations that random runs reach too seldom. The checks are the same.

use std::time::Duration;

use portolan_engine::SlotRange;
use portolan_shards::MigrationRequest;
use tokio::time::{Instant, sleep};

use super::faults::Fault;
use super::operations::Operation;
use super::{Driver, Outcome};
use crate::stage::master;

/// How long a script waits for a line of the trace.
const PATIENCE: Duration = Duration::from_secs(20);

/// One step of a script. A number is the index of a shard, and stands for its present master.
#[derive(Debug, Clone, Copy)]
pub(crate) enum Cue {
    /// Waits until the trace gets a line with this text.
    Await(&'static str),
    /// Waits for so many milliseconds.
    After(u64),
    /// Waits for up to so many milliseconds.
    Within(u64),
    /// Moves all slots of the first shard to the second.
    Migrate,
    Sync,
    Kill(usize),
    FillDisk(usize),
    Mend,
    Restart(usize),
    /// Restarts it without its data and its topology.
    Empty(usize),
}

/// Plays a script on two Kvrocks shards of three nodes, whose replicas lag.
pub(crate) fn play(seed: u64, script: &[Cue]) -> Outcome {
    crate::simulate(async {
        let mut driver = Driver::new(seed * 10, None);
        (driver.most_lag_ms, driver.settings.compares_histories) = (400, false);
        driver.lay_out(2, 3).await;
        let follow = async |driver: &mut Driver| {
            sleep(Duration::from_secs(6)).await;
            for cue in script {
                driver.follow(*cue).await;
            }
            sleep(Duration::from_secs(5)).await;
        };
        driver.under_writes(follow).await
    })
}

impl Driver {
    async fn follow(&mut self, cue: Cue) {
        let cluster = self.stage.stored();
        let (id, node) = (|at: usize| cluster.shards[at].id, |at| master(&cluster, at));
        match cue {
            Cue::Await(text) => {
                let (lines, began) = (&self.stage.trace.lines, Instant::now());
                let seen = lines.lock().len();
                let has_come = || lines.lock()[seen..].iter().any(|it| it.contains(text));
                while !has_come() && began.elapsed() < PATIENCE {
                    sleep(Duration::from_millis(1)).await;
                }
            }
            Cue::After(ms) => sleep(Duration::from_millis(ms)).await,
            Cue::Within(ms) => sleep(self.up_to_ms(ms)).await,
            Cue::Migrate => {
                let request = MigrationRequest { target: 1, ..MigrationRequest::default() };
                self.request(Operation::Migrate(SlotRange::new(0, 8_191).unwrap(), request));
            }
            Cue::Sync => self.request(Operation::Sync { force: false }),
            Cue::Kill(at) => self.inflict(id(at), node(at), Fault::Killed),
            Cue::FillDisk(at) => self.inflict(id(at), node(at), Fault::DiskFull),
            Cue::Mend => self.mend(),
            Cue::Restart(at) => self.restart_without(&cluster, (at, node(at)), 0, true).await,
            Cue::Empty(at) => {
                self.restart_without(&cluster, (at, node(at)), usize::MAX, false).await
            }
        }
    }
}
