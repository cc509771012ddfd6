//! The leader records the health of each site on each ISP line: a day's history in the store, and the current state in
//! the metrics.

use std::collections::BTreeMap;
use std::time::Duration;

use portolan_consensus::Consistency::Stale;
use portolan_consensus::documents::encode;
use portolan_dns::{LineCode, SiteCode};
use portolan_lines::{LineHistory, Reachability};
use portolan_steering_store::{SnapshotHealth, SteeringError, SteeringSnapshot, keys};
use portolan_types::{Revision, now_ms};
use tokio::time::{sleep, timeout};

use crate::monitor::evaluator::{Evaluator, Writes};
use crate::monitor::matrix::{LineSiteView, SiteChecks, observed_lines};

/// The minimum time between two samples for the health history of ISP lines. A sample is taken whenever the leader
/// changes a verdict or an assignment, and at least every `LONGEST_PAUSE`.
const SHORTEST_PAUSE: Duration = Duration::from_secs(1);
const LONGEST_PAUSE: Duration = Duration::from_secs(30);

type Cell = (LineCode, SiteCode);

/// The state that the leader keeps between two samples of line health. A new leader loses only the mean latencies of
/// the current interval.
#[derive(Default)]
struct Recorder {
    snapshot: SteeringSnapshot,
    /// The check targets of the sites in `snapshot`. They are computed only when a line needs them.
    checks: Option<SiteChecks>,
    means: BTreeMap<Cell, StepMean>,
}

/// Keeps the history and the metrics of the sites' health on each ISP line. It never returns.
pub(crate) async fn record_lines(evaluator: &Evaluator<'_>) {
    let mut snapshots = evaluator.monitor.store.snapshots.subscribe();
    let mut recorder = Recorder::default();
    loop {
        let is_idle = recorder.look(evaluator).await.unwrap_or_else(|error| {
            tracing::debug!(%error, "the history of lines could not be stored");
            false
        });
        sleep(SHORTEST_PAUSE).await;
        // The results of `wait_for` can be ignored: it fails only if the sender of `snapshots` is dropped, and the
        // monitor keeps it alive.
        if is_idle {
            let _ = snapshots.wait_for(|it| !it.line_verdicts.is_empty()).await;
        } else {
            let decided = snapshots.wait_for(|it| !it.has_same_decisions(&recorder.snapshot));
            let _ = timeout(LONGEST_PAUSE, decided).await;
        }
    }
}

impl Recorder {
    /// Adds a sample to the stored health history of each pair of ISP line and site. Returns `true` if sampling can
    /// pause. That is so when no member runs checks from an ISP line, and no history is stored.
    async fn look(&mut self, evaluator: &Evaluator<'_>) -> Result<bool, SteeringError> {
        let (store, now_ms) = (&evaluator.monitor.store, now_ms());
        let cells = self.cells(&store.snapshot(), now_ms);
        evaluator.meter.matrix.show(&cells);
        self.means.retain(|cell, _| cells.contains_key(cell));

        let (stored, _) = store.names(keys::LINE_HISTORIES, Stale).await?;
        let is_idle = cells.is_empty() && stored.is_empty();
        let stored = stored.iter().filter_map(|it| keys::parse_line_and_site(it));
        let mut all: BTreeMap<Cell, _> = stored.map(|cell| (cell, None)).collect();
        all.extend(cells.into_iter().map(|(cell, it)| (cell, Some(it))));
        let mut writes = Writes::default();
        for (cell, present) in all {
            let key = keys::line_history(&cell.0, &cell.1);
            let stored = store.load::<LineHistory>(&key, Stale).await?;
            let revision = stored.as_ref().map_or(Revision::ZERO, |it| it.modified);
            let before = stored.map(|it| it.document).unwrap_or_default();
            let mut after = before.clone();
            match present {
                Some(present) => {
                    let mean = self.means.entry(cell).or_default();
                    after.latencies.extend(mean.add(now_ms, present.latency_ms));
                    after.record(now_ms, present.state, present.latency_ms);
                }
                // Record the site's reachability from this ISP line as unknown: no member checks from the line any
                // more, or the site was deleted.
                None => after.record(now_ms, Reachability::Unknown, None),
            }
            if after != before {
                let value = (!after.is_empty()).then(|| encode(&after));
                writes.documents.push((key, revision, value));
            }
        }
        evaluator.write(writes).await?;
        Ok(is_idle)
    }

    /// The current health of each site on each ISP line from which members run checks.
    fn cells(&mut self, snapshot: &SteeringSnapshot, now_ms: u64) -> BTreeMap<Cell, LineSiteView> {
        let lines = observed_lines(snapshot);
        if !snapshot.has_same_targets(&self.snapshot) {
            self.checks = None;
        }
        self.snapshot = snapshot.clone();
        let addresses = snapshot.addresses();
        let health_view = SnapshotHealth::new(snapshot, &addresses, now_ms);
        let mut cells = BTreeMap::new();
        for line in lines {
            let checks = self.checks.get_or_insert_with(|| SiteChecks::of(snapshot));
            for site in snapshot.sites.values().map(|it| &it.document) {
                let cell = checks.cell(line, site, &health_view);
                cells.insert((line.clone(), site.code.clone()), cell);
            }
        }
        cells
    }
}

/// The mean of a latency over one step of the history, weighted by time.
#[derive(Default)]
struct StepMean {
    /// When the latency was last sampled. For the time-weighted mean, `latency_ms` counts as constant since then.
    looked_ms: u64,
    latency_ms: Option<u32>,
    /// The sum of the latency samples, each multiplied by the time for which it was current. Dividing by `measured_ms`,
    /// the sum of those times, gives the time-weighted mean.
    weighted: u64,
    measured_ms: u64,
}

impl StepMean {
    /// Adds a latency sample. If an interval of the history has ended, returns its start time and its mean latency.
    fn add(&mut self, now_ms: u64, latency_ms: Option<u32>) -> Option<(u64, u32)> {
        let step_ms = LineHistory::step_of(self.looked_ms);
        if let Some(latency_ms) = self.latency_ms {
            let lasted_ms = now_ms.saturating_sub(self.looked_ms).min(LineHistory::STEP_MS);
            self.weighted += u64::from(latency_ms) * lasted_ms;
            self.measured_ms += lasted_ms;
        }
        (self.looked_ms, self.latency_ms) = (now_ms, latency_ms);
        if LineHistory::step_of(now_ms) == step_ms {
            return None;
        }
        let weighted = std::mem::take(&mut self.weighted);
        let mean = weighted.checked_div(std::mem::take(&mut self.measured_ms))?;
        Some((step_ms, u32::try_from(mean).ok()?))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_step_gets_the_mean_of_the_time_in_which_the_site_answered() {
        let mut mean = StepMean::default();
        let minutes = [(10, Some(10)), (16, None), (18, Some(90)), (20, None), (30, None)];
        let ended = minutes.map(|(minute, latency_ms)| mean.add(minute * 60_000, latency_ms));
        assert_eq!(ended, [None, None, None, Some((600_000, 30)), None]);
    }
}
