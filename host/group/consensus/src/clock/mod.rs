//! Members compare their clocks, and use the time of the majority. See [`group_clock`].

mod date;
mod decide;

use std::pin::pin;
use std::time::Duration;

use futures_util::future::{Either, join_all, maybe_done, select};
use parking_lot::Mutex;
use portolan_store::MemberId;
use portolan_types::{Message, group_clock, message, now_ms};
use tokio::time::{Instant, sleep, sleep_until, timeout};

use self::decide::{Comparison, Reading, Timekeeper, agree};
use crate::beat::next_beat;
use crate::certificates::clocks::span;
use crate::member::{Member, WeakMember};

/// The message topic on which members ask for one another's time. The answer has the member's group time (the time that
/// the members agree on), how far its system clock is ahead of that, and whether that time has been confirmed.
const TOPIC: &str = "clock";
const INTERVAL: Duration = Duration::from_secs(3);
/// The timeout for reading another member's clock. The error of a reading is at most half of this.
const ANSWERS_WITHIN: Duration = Duration::from_secs(2);
/// How long the first clock comparison may delay a member's start.
const AT_START: Duration = Duration::from_millis(500);
/// For this long, old data is not deleted by age, because the clock may be wrong. The pause begins at a start, a clock
/// jump, or a disagreement between clocks.
const SETTLES: Duration = Duration::from_secs(24 * 3_600);
/// Clock differences up to these limits, in milliseconds, are measurement noise, so a member does not correct its time
/// for them. The first limit applies to its own system clock, the second to another member's clock.
const NOISE_MS: (u64, u64) = (5, 1_000);

pub(crate) struct ClockState {
    keeper: Timekeeper,
    started: Instant,
    doubted: Instant,
    skew: Option<Message>,
}

impl ClockState {
    pub(crate) fn new() -> Mutex<Self> {
        Mutex::new(Self {
            keeper: Timekeeper::default(),
            started: Instant::now(),
            doubted: Instant::now(),
            skew: None,
        })
    }
}

impl Member {
    /// What is wrong with this member's system clock, if anything.
    pub fn clock_skew(&self) -> Option<Message> {
        self.0.clock.lock().skew.clone()
    }
}

/// Compares the clocks before the member signs or records anything, and from then on in the background.
pub(crate) async fn start(member: &Member) {
    if !group_clock::is_started() {
        return;
    }
    member.answer_with(TOPIC, |member, _| {
        let clock = member.0.clock.lock();
        postcard::to_vec(&(now_ms(), group_clock::system_lead_ms(), clock.keeper.is_confirmed))
            .unwrap_or_default()
    });
    adjust(member, AT_START).await;
    tokio::spawn(follow(member.downgrade()));
}

async fn follow(member: WeakMember) {
    while let Some(member) = member.running() {
        member.core().stop.run_until_cancelled(adjust(&member, ANSWERS_WITHIN)).await;
        let is_confirmed = member.0.clock.lock().keeper.is_confirmed;
        drop(member);
        let pause = if is_confirmed { sleep_until(next_beat(INTERVAL)) } else { sleep(AT_START) };
        pause.await;
    }
}

async fn read(member: &Member, id: MemberId, within: Duration) -> Option<Reading> {
    if member.0.clock.lock().keeper.is_confirmed {
        return ask(member, id, within).await;
    }
    let mut by_date = pin!(maybe_done(async {
        let (date_ms, _) = promptly(within, date::read(member, id)).await?;
        Some(Reading { id, system_ms: date_ms?.checked_signed_diff(now_ms())?, confirmed_ms: None })
    }));
    let asked = match select(pin!(ask(member, id, within)), by_date.as_mut()).await {
        Either::Left((asked, _)) => asked,
        Either::Right(((), asking)) => asking.await,
    };
    if asked.is_none() {
        by_date.as_mut().await;
    }
    asked.or_else(|| by_date.take_output()?)
}

/// Awaits an answer, and returns it with the time that it took; `None` if that is more than `within`.
async fn promptly<T>(within: Duration, answer: impl Future<Output = T>) -> Option<(T, Duration)> {
    let asked = Instant::now();
    let answer = timeout(within, answer).await.ok()?;
    // Discard a late answer even if the timeout did not fire. If this process was suspended, the answer may have waited
    // in the socket, and the time in it is outdated.
    Some((answer, asked.elapsed())).filter(|(_, took)| *took <= within)
}

async fn ask(member: &Member, id: MemberId, within: Duration) -> Option<Reading> {
    let asked_ms = now_ms();
    let (answer, took) =
        promptly(within, member.ask(id, TOPIC, Vec::new(), ANSWERS_WITHIN)).await?;
    let (time_ms, lead_ms, is_confirmed): (u64, i64, bool) =
        postcard::from_bytes(&answer.ok()?).ok()?;
    let ahead_ms = time_ms.checked_signed_diff(asked_ms + took.as_millis() as u64 / 2)?;
    Some(Reading {
        id,
        system_ms: ahead_ms.checked_add(lead_ms)?,
        confirmed_ms: is_confirmed.then_some(ahead_ms),
    })
}

async fn adjust(member: &Member, within: Duration) {
    let (id, voters) =
        (member.id(), Vec::from_iter(member.core().effective_membership().voter_ids()));
    let asked = voters.iter().filter(|it| **it != id).map(|it| read(member, *it, within));
    let others = join_all(asked).await.into_iter().flatten().collect();
    let clocks = Comparison {
        own_ms: group_clock::system_lead_ms(),
        is_voter: voters.contains(&id),
        voters: voters.len(),
        others,
    };
    let state = &mut *member.0.clock.lock();
    let shift_ms = state.keeper.decide(&clocks, state.started.elapsed());
    if shift_ms.unsigned_abs() > if shift_ms == clocks.own_ms { NOISE_MS.0 } else { NOISE_MS.1 } {
        group_clock::shift(shift_ms);
    }
    if !agree(shift_ms, 0) {
        tracing::warn!(shift_ms, "this member has set the time that it goes by");
    }
    let readings = clocks.others.iter().map(|it| it.system_ms).chain([clocks.own_ms, shift_ms]);
    if !state.keeper.is_confirmed || readings.into_iter().any(|it| !agree(it, 0)) {
        state.doubted = Instant::now();
    }
    group_clock::set_settled(state.doubted.elapsed() >= SETTLES);
    state.skew = skew(id, &clocks, shift_ms);
}

/// Describes how this member's system clock disagrees with the other members, if it does. `time_ms` is the Raft group's
/// agreed time, as this member knows it.
fn skew(id: MemberId, clocks: &Comparison, time_ms: i64) -> Option<Message> {
    let from = |other_ms: i64| span(clocks.own_ms.abs_diff(other_ms) / 1_000);
    if !agree(clocks.own_ms, time_ms) {
        let span = from(time_ms);
        return Some(match clocks.own_ms > time_ms {
            true => message!(
                "group-clock-ahead",
                "the clock of member {id} is {span} ahead of the group's time, which the member goes by; check its time service"
            ),
            false => message!(
                "group-clock-behind",
                "the clock of member {id} is {span} behind the group's time, which the member goes by; check its time service"
            ),
        });
    }
    // Look for a member whose system clock and corrected time both differ from this member's time. Skip one whose
    // corrected time agrees, because that member warns about its own system clock.
    let other = clocks.others.iter().find(|it| {
        !agree(it.confirmed_ms.unwrap_or(it.system_ms), time_ms) && !agree(it.system_ms, time_ms)
    })?;
    clocks.majority_ms().is_none().then(|| message!("group-clocks-differ", "the clocks of the members {id} and {other} differ by {span}, and no majority says which is right; check their time services", other = other.id, span = from(other.system_ms)))
}
