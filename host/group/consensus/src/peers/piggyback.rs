//! Lets the commit index travel with the next entries.
//!
//! openraft tells a follower of each commit in a separate message, and the next entries wait for its answer. When
//! writes come in quick succession, this module delays that message briefly. It drops the message if new entries
//! arrive, because they carry the commit index too. Heartbeats are streams of one message, so they are never delayed.

use std::time::Duration;

use futures_util::{Stream, StreamExt as _, stream};
use openraft::raft::AppendEntriesRequest;
use portolan_store::raft::TypeConfig;
use tokio::time::{Instant, timeout};

/// The link to a follower counts as busy if two Raft append requests with entries are less than this apart. On a busy
/// link, a request that only updates the commit index is held briefly. The next entries can then carry that update.
const CLOSELY: Duration = Duration::from_millis(5);
/// How long a Raft append request that only updates the commit index is held back, so that a request with new log
/// entries can carry the update instead.
const HELD_FOR: Duration = Duration::from_millis(1);

type Append = AppendEntriesRequest<TypeConfig>;

/// Drops a Raft append request that only updates the commit index if another request follows closely. The dropped
/// request needs no reply, because the reply to the later request acknowledges all earlier entries too.
pub(super) fn piggyback(appends: impl Stream<Item = Append> + Unpin) -> impl Stream<Item = Append> {
    let start = (appends.fuse(), None::<Instant>, false);
    stream::unfold(start, |(mut appends, mut last, mut is_busy)| async move {
        let mut append = appends.next().await?;
        if is_busy
            && append.entries.is_empty()
            && let Ok(Some(newer)) = timeout(HELD_FOR, appends.next()).await
        {
            append = newer;
        }
        if !append.entries.is_empty() {
            let now = Instant::now();
            is_busy = last.replace(now).is_some_and(|last| now - last < CLOSELY);
        }
        Some((append, (appends, last, is_busy)))
    })
}

#[cfg(test)]
mod tests {
    use portolan_store::raft::{Entry, LogId, Payload, Vote};

    use super::*;

    /// Runs messages through `piggyback`. Each message, given or returned, is its time in milliseconds and its number
    /// of entries.
    async fn sent(given: &[(u64, usize)]) -> Vec<(u64, usize)> {
        let (began, vote) = (Instant::now(), Vote::new_committed(1, 1));
        let appends = stream::iter(given).then(|(at, count)| async move {
            tokio::time::sleep_until(began + Duration::from_millis(*at)).await;
            let entry = Entry { log_id: LogId::new(vote.leader_id, 1), payload: Payload::Blank };
            Append { vote, prev_log_id: None, entries: vec![entry; *count], leader_commit: None }
        });
        let seen = |it: Append| (began.elapsed().as_millis() as u64, it.entries.len());
        piggyback(Box::pin(appends)).map(seen).collect().await
    }

    #[tokio::test(start_paused = true)]
    async fn the_commit_of_a_single_write_does_not_wait() {
        let apart = [(0, 1), (1, 0), (50, 1), (51, 0), (90, 1)];
        assert_eq!(sent(&apart).await, apart);
    }

    #[tokio::test(start_paused = true)]
    async fn in_a_stream_of_writes_only_the_last_commit_has_a_message() {
        let close = [(0, 1), (1, 2), (2, 0), (2, 3), (3, 0), (90, 1)];
        assert_eq!(sent(&close).await, [(0, 1), (1, 2), (2, 3), (4, 0), (90, 1)]);
    }
}
