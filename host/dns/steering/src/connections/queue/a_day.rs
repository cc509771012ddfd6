//! Simulates a day with 500 zones at each vendor, on virtual time, with the quotas from the shipped plugin manifests.
//!
//! The simulation uses the daemon's real queue, pacer and quotas. Reconcile rounds are reduced to their calls and
//! requests; `worker::tests` has real rounds. The fake vendor only records when each request arrives, and the
//! assertions check those times.

use std::cell::RefCell;
use std::rc::Rc;
use std::time::Duration;

use portolan_quota::Priority::{self, Change, Failover, Plan, Regular};
use portolan_quota::Rate;
use portolan_sandbox::Manifest;
use portolan_steering_store::SteeringOptions;
use portolan_types::Revision;
use rand::rngs::StdRng;
use rand::{RngExt as _, SeedableRng as _};
use tokio::task::{JoinSet, LocalSet};
use tokio::time::{Instant, sleep};

use super::BindingQueue;

const ZONES: usize = 500;
const SECOND: Duration = Duration::from_secs(1);
const MINUTE: Duration = Duration::from_secs(60);
const DAY: Duration = Duration::from_secs(86_400);
/// How long a vendor takes to answer. A guess.
const ROUND_TRIP: Duration = Duration::from_millis(150);

struct Vendor {
    rates: Vec<Rate>,
    /// How many requests a zone read takes. Some vendors need an extra request for the zone's id.
    per_read: u32,
    received: RefCell<Vec<(Instant, Priority)>>,
}

/// A simulated leader. It starts with no knowledge of the requests that the previous leader sent.
struct Leader {
    vendor: Rc<Vendor>,
    queue: BindingQueue,
}

impl Leader {
    /// Simulates one provider call that sends `requests` HTTP requests. Returns the time at which the last one was
    /// sent.
    async fn call(&self, priority: Priority, expected: u32, requests: u32) -> Instant {
        let account = self.queue.pacer.admit(priority, expected).await;
        self.queue.turn_for(priority).await.unwrap();
        let mut sent = Instant::now();
        for _ in 0..requests {
            account.take(&self.vendor.rates, 15 * SECOND).await.unwrap();
            sent = Instant::now();
            self.vendor.received.borrow_mut().push((sent, priority));
            sleep(ROUND_TRIP).await;
        }
        sent
    }

    /// Simulates reading a zone and then writing `changes` record changes. Returns the time at which the last request
    /// was sent.
    async fn round(&self, priority: Priority, changes: u32) -> Instant {
        let _slot = self.queue.enter(Revision::ZERO, priority).await.unwrap();
        let read = self.call(priority, 1, self.vendor.per_read).await;
        if changes == 0 {
            return read;
        }
        // Wait for the provider's rate limit once more. This simulates the extra `normalize` request that the real code
        // sends before it writes records.
        self.queue.turn_for(priority).await.unwrap();
        let (mut left, mut sent) = (changes, read);
        while left > 0 {
            let batch = left.min(self.queue.pacer.batch(priority, 50));
            // A write takes one extra request, because it reads the zone again.
            sent = self.call(priority, batch, 1 + batch).await;
            left -= batch;
        }
        sent
    }

    /// Simulates a leader's provider calls for the duration `term`. Returns how long each failover took to send its
    /// last request.
    async fn lead(
        self: Rc<Self>,
        term: Duration,
        interval: Duration,
        random: &mut StdRng,
    ) -> Vec<Duration> {
        let (end, mut work, mut delays) = (Instant::now() + term, JoinSet::new(), Vec::new());
        for _ in 0..ZONES {
            let leader = Rc::clone(&self);
            work.spawn_local(async move {
                loop {
                    leader.round(Regular, 0).await;
                    sleep(interval).await;
                }
            });
        }
        // In parallel with the periodic zone reads, simulate operators who preview the changes of all zones and import
        // 200 records into each of eight zones.
        for (priority, changes, rounds) in [(Plan, 0, ZONES), (Change, 50, 32)] {
            for _ in 0..rounds {
                let leader = Rc::clone(&self);
                work.spawn_local(async move {
                    leader.round(priority, changes).await;
                });
            }
        }
        let mut pause = Duration::from_millis(random.random_range(0..3_000));
        while Instant::now() + pause < end {
            sleep(pause).await;
            let began = Instant::now();
            delays.push(self.round(Failover, 1).await - began);
            pause = Duration::from_millis(random.random_range(0..240_000));
        }
        tokio::time::sleep_until(end).await;
        while let Some(ended) = work.try_join_next() {
            ended.unwrap();
        }
        work.shutdown().await;
        delays
    }
}

/// The largest number of `times` that fall within any interval of length `window`.
fn most_within(times: &[Instant], window: Duration) -> usize {
    let mut first = 0;
    let counts = times.iter().enumerate().map(|(last, time)| {
        while times[first] + window <= *time {
            first += 1;
        }
        last + 1 - first
    });
    counts.max().unwrap()
}

/// Whether the vendor would have refused one of these requests.
fn is_throttled(times: &[Instant], rate: Rate) -> bool {
    let Some(burst) = rate.burst.map(|burst| f64::from(burst.get())) else {
        return most_within(times, rate.window()) > rate.requests.get() as usize;
    };
    let per_second = f64::from(rate.requests.get()) / f64::from(rate.seconds.get());
    let (mut left, mut last) = (burst, times[0]);
    times.iter().any(|time| {
        left = (left + (*time - last).as_secs_f64() * per_second).min(burst) - 1.0;
        last = *time;
        left < -0.001
    })
}

async fn a_day_at(plugin: &str, per_read: u32, interval: Duration) {
    let manifest =
        format!("{}/../../../plugins/{plugin}/src/manifest.json", env!("CARGO_MANIFEST_DIR"));
    let vendor = Rc::new(Vendor {
        rates: Manifest::parse(&std::fs::read(manifest).unwrap()).unwrap().rates,
        per_read,
        received: RefCell::default(),
    });
    let (options, mut random) = (SteeringOptions::default(), StdRng::seed_from_u64(1));
    let mut delays = Vec::new();
    // Include short leadership terms in the simulated day, so that some leaders are replaced while they are busiest.
    let short = [MINUTE / 2, 2 * MINUTE, 20 * MINUTE];
    let long = (DAY - short.iter().sum::<Duration>()) / 2;
    for term in [long, short[0], short[1], short[2], long] {
        let queue = BindingQueue::new(&options);
        queue.state.lock().spacing = SECOND / options.calls_per_second;
        let vendor = Rc::clone(&vendor);
        delays.extend(Rc::new(Leader { vendor, queue }).lead(term, interval, &mut random).await);
    }

    let slowest = delays.iter().max().unwrap();
    assert!(delays.len() > 500 && *slowest < 2 * SECOND, "{slowest:?}");
    let received = vendor.received.take();
    let times = |is_chosen: fn(Priority) -> bool| -> Vec<Instant> {
        let some = received.iter().filter(|(_, priority)| is_chosen(*priority));
        some.map(|(time, _)| *time).collect()
    };
    let (all, regular) = (times(|_| true), times(|it| it == Regular));
    assert!(times(|it| it == Plan).len() >= 2 * ZONES, "the plans were made");
    assert!(times(|it| it == Change).len() >= 2 * 1_600, "and the imports");
    assert!(regular.len() > 60 * ZONES * per_read as usize, "{}", regular.len());
    for rate in &vendor.rates {
        assert!(!is_throttled(&all, *rate), "{rate:?}");
        // Check that periodic reads use at most half of the vendor's quota, measured over a window of about ten seconds
        // or more. Within a single second they may use more, because one provider call can make several requests.
        let windows = (10 / rate.seconds).max(1);
        let most = most_within(&regular, rate.window() * windows);
        assert!(most <= (rate.requests.get() * windows / 2) as usize, "{most} of {rate:?}");
    }
    println!(
        "{plugin}: {} failovers, the slowest after {slowest:?}; a zone is read every {:?}",
        delays.len(),
        DAY * per_read * ZONES as u32 / regular.len() as u32
    );
}

macro_rules! vendors {
    ($($plugin:ident: $per_read:literal, $interval_s:literal;)*) => {$(
        #[tokio::test(start_paused = true)]
        async fn $plugin() {
            let day = a_day_at(stringify!($plugin), $per_read, $interval_s * SECOND);
            LocalSet::new().run_until(day).await;
        }
    )*};
}

// Each row is `vendor: requests per zone read, seconds between reads`. Vendors with per-second quotas get a long
// interval, so that there are fewer reads to simulate. Each leader's first reads still run at the maximum rate.
vendors! {
    hetzner: 1, 10;
    digitalocean: 1, 10;
    cloudflare: 2, 10;
    route53: 2, 900;
    alidns: 1, 900;
    dnspod: 1, 900;
    huaweicloud: 2, 900;
}
