//! Delays the replication of a batch of writes briefly, so that the writers of the previous batch can add their next
//! writes to it.
//!
//! Busy writers send their next write as soon as they have an answer. If replication began with the first of these
//! writes, the others would wait for a second batch, which costs as much. If waiting for them does not pay, it is tried
//! less often, with exponential backoff.

use std::time::Duration;

use tokio::sync::mpsc::Receiver;
use tokio::time::{Instant, timeout_at};

/// The longest wait for more writes to batch, counted from the end of the last round of replication. Timers may add
/// another millisecond.
const LONGEST: Duration = Duration::from_millis(1);
/// The leader briefly delays each batch of writes to collect more writes. When that does not help, it sends some
/// batches without the delay before it tries again. This is the maximum number of such batches.
const MAX_BACKOFF: u32 = 63;

#[derive(Default)]
pub(super) struct Linger {
    /// Statistics of the previous batch of writes. Its clients are likely to write again at once, so the next batch
    /// waits briefly to include them. `None` if the next batch does not wait.
    last: Option<LastRound>,
    backoff: u32,
    /// How many more batches of writes are replicated immediately. They skip the short wait that collects further
    /// writes into a batch, because that wait has not helped recently.
    skips: u32,
}

struct LastRound {
    took: Duration,
    ended: Instant,
    answered: usize,
    /// How many writes were queued when this round of replication ended.
    queued: usize,
}

impl LastRound {
    /// Whether delaying the next batch of writes helped to fill it. It did if at least half of the previous batch's
    /// clients wrote again in time. The time limit is twice the duration of that batch's replication. `taken` is the
    /// number of writes in the next batch.
    fn was_worth_waiting_for(&self, taken: usize) -> bool {
        taken >= self.queued + self.answered.div_ceil(2) && self.ended.elapsed() <= 2 * self.took
    }
}

impl Linger {
    /// Records that the replication of a batch of writes has ended. `answered` is the number of writers that have
    /// received their results.
    pub(super) fn round_ended(&mut self, began: Instant, answered: usize, queued: usize) {
        let ended = Instant::now();
        let last = LastRound { took: ended - began, ended, answered, queued };
        self.last = (self.skips == 0).then_some(last);
        self.skips = self.skips.saturating_sub(1);
    }

    /// Returns one more write for a batch that has `taken` writes so far; `None` when the batch should be replicated.
    pub(super) async fn next<T>(&mut self, inbox: &mut Receiver<T>, taken: usize) -> Option<T> {
        if let Ok(write) = inbox.try_recv() {
            return Some(write);
        }
        let last = self.last.as_ref()?;
        if taken < last.queued + last.answered
            && last.ended.elapsed() < LONGEST
            && let Ok(write) = timeout_at(last.ended + LONGEST, inbox.recv()).await
        {
            return write;
        }
        self.backoff = match last.was_worth_waiting_for(taken) {
            true => 0,
            false => MAX_BACKOFF.min(2 * self.backoff + 1),
        };
        (self.last, self.skips) = (None, self.backoff);
        None
    }
}

#[cfg(test)]
mod tests {
    use tokio::sync::mpsc::channel;
    use tokio::task::yield_now;
    use tokio::time::sleep;

    use super::*;

    /// Simulates replicating a batch with one write from each of `answered` clients. Then `back` of those clients send
    /// another write, which forms a second batch. Returns the size of the second batch, and whether it was delayed to
    /// collect those writes.
    async fn round(
        linger: &mut Linger,
        took: Duration,
        [answered, back]: [usize; 2],
    ) -> (usize, bool) {
        let (began, (writers, mut inbox)) = (Instant::now(), channel(answered));
        sleep(took).await;
        linger.round_ended(began, answered, 0);
        let (ended, mut taken) = (Instant::now(), 1);
        let others = async {
            for _ in 1..back {
                yield_now().await;
                writers.send(()).await.unwrap();
            }
        };
        let collected = async {
            while linger.next(&mut inbox, taken).await.is_some() {
                taken += 1;
            }
        };
        tokio::join!(others, collected);
        (taken, Instant::now() > ended)
    }

    #[tokio::test(start_paused = true)]
    async fn a_round_begins_when_all_writers_are_back() {
        let mut linger = Linger::default();
        for writers in [1, 16, 16, 1, 2] {
            assert_eq!(round(&mut linger, LONGEST, [writers; 2]).await, (writers, false));
        }
    }

    #[tokio::test(start_paused = true)]
    async fn waiting_that_does_not_pay_becomes_rare_until_it_pays_again() {
        // Delaying a batch to collect more writes does not help in two cases: fewer than half of the clients send
        // another write, or replication is much faster than the delay.
        for (took, back) in [(LONGEST, 7), (Duration::ZERO, 15)] {
            let (mut linger, mut late) = (Linger::default(), vec![]);
            for number in 0..254 {
                late.extend(round(&mut linger, took, [16, back]).await.1.then_some(number));
            }
            assert_eq!(late, [0, 2, 6, 14, 30, 62, 126, 190]);
            for _ in 0..3 {
                assert_eq!(round(&mut linger, LONGEST, [16, 8]).await, (8, true));
            }
        }
    }
}
