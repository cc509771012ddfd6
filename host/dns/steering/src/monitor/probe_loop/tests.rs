//! Tests of the probe loop with one observer and two targets, on paused time.

use std::ops::Range;

use parking_lot::Mutex;
use portolan_health::LineVote;
use portolan_types::Message;
use tokio::time::sleep;

use super::*;
use crate::monitor::tests::{id_of, snapshot};

const TARGETS: [&str; 2] = ["tcp :80 at 192.0.2.1", "tcp :80 at 192.0.2.2"];
const NEVER: Range<u64> = 0..0;

/// A simulated network in which a probe gets no answer if it starts while its target is cut off. Times are in
/// milliseconds.
struct Outside {
    cuts: [Range<u64>; 2],
    latency: u64,
    has_room: bool,
    zero: Instant,
    /// The start time of each probe of `TARGETS[0]`, in milliseconds since the test began.
    begun: Mutex<Vec<u64>>,
}

impl TargetProber for Outside {
    async fn probe(&self, target: &Target, timeout: Duration) -> Result<Probed, ProbeFailure> {
        let (which, now) = (usize::from(target.to_string() != TARGETS[0]), self.now());
        self.begun.lock().extend((which == 0).then_some(now));
        if self.cuts[which].contains(&now) {
            sleep(timeout).await;
            return Err(ProbeFailure::Down(Message::default()));
        }
        let took = Duration::from_millis(self.latency);
        sleep(took).await;
        Ok(Probed::after(took))
    }

    fn may_overlap(&self, _: &Target) -> bool {
        self.has_room
    }
}

impl Outside {
    fn new(cuts: [Range<u64>; 2]) -> Self {
        Self { cuts, latency: 20, has_room: true, zero: Instant::now(), begun: Mutex::default() }
    }

    fn now(&self) -> u64 {
        self.zero.elapsed().as_millis() as u64
    }

    /// Runs the health probes for half a minute. Returns each change in this member's verdict on the first target, with
    /// its time.
    async fn votes(&self) -> Vec<(u64, LineVote)> {
        let (snapshot, vantage) = (snapshot(), Vantage::default());
        vantage.follow(&snapshot, 3);
        let (targets, observations) = (snapshot.purposes(), OwnObservations::default());
        let (ids, end) = (TARGETS.map(|it| id_of(&snapshot, it)), CancellationToken::new());
        let [first, second] = ids.each_ref().map(|id| {
            let watch = TargetWatch::new(id, &targets[id].0, now_ms());
            let (of_site, vantage) = (Failures::default(), Some(&vantage));
            ProbeLoop { watch, of_site, observations: &observations, vantage }.run(self, &end)
        });
        let mut votes = vec![];
        let looking = async {
            while self.now() < 30_000 {
                sleep(Duration::from_millis(10)).await;
                votes.extend(observations.of(&ids[0]).and_then(|it| Some((self.now(), it.vote?))));
            }
            end.cancel();
        };
        tokio::join!(first, second, looking);
        votes.dedup_by_key(|(_, vote)| *vote);
        votes
    }
}

/// Start times for an outage, spread over the interval between two probes.
fn moments() -> impl Iterator<Item = u64> {
    (5_000..6_200).step_by(50)
}

#[tokio::test(start_paused = true)]
async fn a_silent_target_is_down_one_timeout_after_its_third_probe_began() {
    for from in moments() {
        let outside = Outside::new([from..20_000, NEVER]);
        let votes = outside.votes().await;
        let [(_, LineVote::Up), (down, LineVote::Down), (_, LineVote::Up)] = votes[..] else {
            panic!("{votes:?}");
        };
        let begun = outside.begun.lock();
        let first = begun.iter().find(|at| **at >= from).unwrap();
        assert!((1_900..1_930).contains(&(down - first)), "{down} after {begun:?}");
        let later = begun.iter().filter(|at| (down..20_000).contains(at));
        assert!(later.is_sorted_by(|one, next| **one + 1_500 < **next), "{begun:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_silence_that_ends_within_the_timeout_changes_nothing() {
    for from in moments() {
        let votes = Outside::new([from..from + 1_600, NEVER]).votes().await;
        assert!(matches!(votes[..], [(_, LineVote::Up)]), "{votes:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn an_uplink_that_breaks_and_returns_never_votes_down() {
    for (from, lasts) in moments().zip([1_900, 2_500, 3_300, 12_000].into_iter().cycle()) {
        let votes = Outside::new([from..from + lasts, from..from + lasts]).votes().await;
        assert!(votes.iter().all(|(_, vote)| *vote != LineVote::Down), "{votes:?}");
        assert_eq!(votes.last().unwrap().1, LineVote::Up);
    }
}

#[tokio::test(start_paused = true)]
async fn probes_do_not_overlap_at_a_target_that_is_always_slow_or_without_room() {
    let slow = Outside { latency: 900, ..Outside::new([NEVER, NEVER]) };
    slow.votes().await;
    assert!(slow.begun.lock().is_sorted_by(|one, next| one + 900 < *next));

    let crowded = Outside { has_room: false, ..Outside::new([5_000..30_000, NEVER]) };
    assert_eq!(crowded.votes().await.last().unwrap().1, LineVote::Down);
    let begun = crowded.begun.lock();
    assert!(
        begun.iter().filter(|at| **at >= 5_000).is_sorted_by(|one, next| **one + 1_500 < **next)
    );
}

/// A fake server that answers instantly during the first five seconds of the test. After that, the function `F` gives
/// the response time of each probe.
struct Slowing<F>(Instant, F);

impl<F: Fn() -> Duration + Sync> TargetProber for Slowing<F> {
    async fn probe(&self, _: &Target, timeout: Duration) -> Result<Probed, ProbeFailure> {
        let took = if self.0.elapsed().as_secs() < 5 { Duration::ZERO } else { self.1() };
        sleep(took.min(timeout)).await;
        if took < timeout {
            Ok(Probed::after(took))
        } else {
            Err(ProbeFailure::Silent(Message::default()))
        }
    }

    fn may_overlap(&self, _: &Target) -> bool {
        true
    }
}

/// Probes a slow fake server for `minutes`, and returns the longest time, in seconds, for which the probe loop reported
/// it as not answering. [`u32::MAX`] means longer than any DNS service would wait before failing over.
async fn longest_silence(minutes: u64, takes_ms: impl Fn() -> u64 + Sync) -> Option<u32> {
    let (snapshot, observations, end) =
        (snapshot(), OwnObservations::default(), CancellationToken::new());
    let (targets, id) = (snapshot.purposes(), id_of(&snapshot, TARGETS[0]));
    let (watch, of_site) = (TargetWatch::new(&id, &targets[&id].0, now_ms()), Failures::default());
    let (prober, mut longest) =
        (Slowing(Instant::now(), || Duration::from_millis(takes_ms())), None);
    let looking = async {
        for _ in 0..minutes * 600 {
            sleep(Duration::from_millis(100)).await;
            let down =
                observations.of(&id).filter(|it| it.state == portolan_health::TargetState::Down);
            longest = longest.max(down.map(|it| it.silent_s.unwrap_or(u32::MAX)));
        }
        end.cancel();
    };
    tokio::join!(
        ProbeLoop { watch, of_site, observations: &observations, vantage: None }.run(&prober, &end),
        looking
    );
    longest
}

#[tokio::test(start_paused = true)]
async fn a_slow_server_and_a_lossy_link_stay_within_the_patience_of_a_minutes_ttl() {
    use rand::{RngExt as _, SeedableRng as _};
    assert!(matches!(longest_silence(2, || 3_000).await, Some(3..6)));
    let random = Mutex::new(rand::rngs::StdRng::seed_from_u64(1));
    let lossy = || if random.lock().random_ratio(1, 5) { 60_000 } else { 480 };
    assert!(matches!(longest_silence(60, lossy).await, Some(1..6)));
    assert_eq!(longest_silence(1, || 60_000).await, Some(u32::MAX));
}

#[tokio::test(start_paused = true)]
async fn late_answers_count_also_after_an_answer_that_came_just_in_time() {
    let first = Mutex::new(Some(1_400));
    let silence = longest_silence(2, || first.lock().take().unwrap_or(2_000)).await;
    assert!(matches!(silence, Some(0..6)), "{silence:?}");
}
