//! Writers that keep a cluster busy and record what was acknowledged.

use std::ops::RangeInclusive;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

use tokio::task::JoinSet;
use tokio::time::sleep_until;

use super::report::written;
use super::{ClusterClient, KeyHistory, LoadReport, SetError, hash_slot};
use crate::wait::eventually;

/// How many keys, in slots all over the cluster, a writer writes in turn.
const LANES: usize = 16;

const ALL_SLOTS: RangeInclusive<u16> = 0..=16_383;

/// Loads of one test write different keys.
static LOADS: AtomicU64 = AtomicU64::new(0);

/// Writers in the background, each on keys of its own, until they are stopped.
#[derive(Debug)]
pub struct ClusterLoad {
    shared: Arc<Shared>,
    writers: JoinSet<LoadReport>,
}

#[derive(Debug)]
struct Shared {
    stop: AtomicBool,
    acknowledged: AtomicU64,
    unknown: AtomicU64,
    gap: Mutex<Gap>,
}

/// The longest time between two acknowledged writes.
#[derive(Debug)]
struct Gap {
    /// When the measurement began.
    since: Instant,
    last: Instant,
    longest: Duration,
}

impl Gap {
    fn new() -> Self {
        Self { since: Instant::now(), last: Instant::now(), longest: Duration::ZERO }
    }

    fn close(&mut self) {
        self.longest = self.longest.max(self.last.elapsed());
        self.last = Instant::now();
    }
}

impl ClusterLoad {
    /// Starts `writers` that write as fast as they are answered.
    pub fn start(seeds: &[String], password: Option<&str>, writers: usize) -> Self {
        Self::start_every(seeds, password, writers, Duration::ZERO)
    }

    /// Starts `writers` that each write once in every `interval`, or slower where answers take longer.
    pub fn start_every(
        seeds: &[String],
        password: Option<&str>,
        writers: usize,
        interval: Duration,
    ) -> Self {
        let client = ClusterClient::new(seeds, password);
        Self::spawn(&client, writers, interval, Keys::Overwritten, ALL_SLOTS)
    }

    /// The same, with the settings of `client` and a new key for each write. No later write covers a lost one, so each
    /// lost write is one lost key.
    pub fn start_like(client: &ClusterClient, writers: usize, interval: Duration) -> Self {
        Self::spawn(client, writers, interval, Keys::Distinct, ALL_SLOTS)
    }

    /// The same with one writer, which keeps to these slots.
    pub(crate) fn start_in(
        slots: RangeInclusive<u16>,
        client: &ClusterClient,
        interval: Duration,
    ) -> Self {
        Self::spawn(client, 1, interval, Keys::Distinct, slots)
    }

    fn spawn(
        client: &ClusterClient,
        writers: usize,
        interval: Duration,
        keys: Keys,
        slots: RangeInclusive<u16>,
    ) -> Self {
        let load = LOADS.fetch_add(1, Ordering::Relaxed);
        let shared = Arc::new(Shared {
            stop: AtomicBool::new(false),
            acknowledged: AtomicU64::new(0),
            unknown: AtomicU64::new(0),
            gap: Mutex::new(Gap::new()),
        });
        let mut tasks = JoinSet::new();
        for number in 0..writers {
            let writer = Writer {
                name: format!("load-{load}-{number}"),
                client: client.another(),
                shared: shared.clone(),
                interval,
                keys,
            };
            tasks.spawn(writer.run(slots.clone()));
        }
        Self { shared, writers: tasks }
    }

    /// How many writes are acknowledged so far.
    pub fn acknowledged(&self) -> u64 {
        self.shared.acknowledged.load(Ordering::Relaxed)
    }

    /// How many writes got no answer so far.
    pub fn unknown(&self) -> u64 {
        self.shared.unknown.load(Ordering::Relaxed)
    }

    /// Waits until `count` more writes are acknowledged.
    pub async fn goes_on_for(&self, count: u64) {
        let goal = self.acknowledged() + count;
        eventually(&format!("{count} more writes are acknowledged"), async || {
            match self.acknowledged() {
                enough if enough >= goal => Ok(()),
                few => Err(format!("{} are missing", goal - few)),
            }
        })
        .await;
    }

    /// Counts the longest gap of all writers from now on.
    pub(crate) fn forget_gap(&self) {
        *self.shared.gap.lock().expect("no writer panicked") = Gap::new();
    }

    /// Stops the writers and returns the outcomes of their writes.
    pub async fn stop(mut self) -> LoadReport {
        self.shared.stop.store(true, Ordering::Relaxed);
        self.shared.gap.lock().expect("no writer panicked").close();
        let mut all = LoadReport::default();
        let mut longest_slot_gap = Duration::ZERO;
        while let Some(report) = self.writers.join_next().await {
            let report = report.expect("a writer panicked");
            longest_slot_gap = longest_slot_gap.max(report.longest_slot_gap);
            all.add(report);
        }
        all.longest_slot_gap = longest_slot_gap;
        all.longest_gap = self.shared.gap.lock().expect("no writer panicked").longest;
        all
    }
}

/// Which keys a writer writes.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Keys {
    Overwritten,
    Distinct,
}

struct Writer {
    name: String,
    client: ClusterClient,
    shared: Arc<Shared>,
    interval: Duration,
    keys: Keys,
}

/// One of a writer's slots.
struct Lane {
    tag: String,
    /// Counts the keys that were given up.
    generation: u32,
    next: u64,
    gap: Gap,
}

impl Lane {
    /// Goes on with another key of the same slot.
    fn change_key(&mut self) {
        self.generation += 1;
        self.next = 1;
    }
}

impl Writer {
    async fn run(mut self, slots: RangeInclusive<u16>) -> LoadReport {
        let mut report = LoadReport::default();
        let mut lanes: Vec<Lane> = (0..)
            .map(|lane| format!("{}-{lane}", self.name))
            .filter(|tag| slots.contains(&hash_slot(tag)))
            .take(LANES)
            .map(|tag| Lane { tag, generation: 0, next: 1, gap: Gap::new() })
            .collect();
        let (mut due, mut since) = (Instant::now(), None);
        for turn in 0.. {
            let measured_since = self.shared.gap.lock().expect("no writer panicked").since;
            if since.replace(measured_since) != Some(measured_since) {
                self.client.longest_wait = Default::default();
            }
            if self.shared.stop.load(Ordering::Relaxed) {
                break;
            }
            self.write(&mut lanes[turn % LANES], &mut report).await;
            due = Instant::now().max(due + self.interval);
            sleep_until(due.into()).await;
        }
        for lane in &mut lanes {
            lane.gap.close();
            report.longest_slot_gap = report.longest_slot_gap.max(lane.gap.longest);
        }
        report.longest_wait = self.client.longest_wait;
        report
    }

    async fn write(&mut self, lane: &mut Lane, report: &mut LoadReport) {
        let key = format!("{{{}}}/{}", lane.tag, lane.generation);
        let number = lane.next;
        lane.next += 1;
        let outcome = self.client.set(&key, &written(&key, number)).await;
        let history: &mut KeyHistory = report.keys.entry(key).or_default();
        match outcome {
            Ok(()) => {
                history.acknowledged = Some(number);
                report.acknowledged += 1;
                self.shared.acknowledged.fetch_add(1, Ordering::Relaxed);
                self.shared.gap.lock().expect("no writer panicked").close();
                lane.gap.close();
                if self.keys == Keys::Distinct {
                    lane.change_key();
                }
            }
            Err(SetError::Unknown(_)) => {
                history.unknown = Some(number);
                report.unknown += 1;
                self.shared.unknown.fetch_add(1, Ordering::Relaxed);
                // The slot stays, the key does not: see `KeyHistory::unknown`.
                lane.change_key();
            }
            Err(SetError::Refused(reason)) => *report.errors.entry(reason).or_default() += 1,
        }
    }
}
