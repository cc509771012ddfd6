//! Waits for slot migrations and shows their progress: as progress bars on a terminal, and otherwise as one line per
//! change.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use indicatif::{HumanBytes, HumanDuration, MultiProgress, ProgressBar, ProgressStyle};
use portolan_api_types::clusters as api;
use portolan_shards::{ClusterRef, Job, JobState, JobView};
use portolan_types::{Message, now_ms};
use serde_json::{Value, json};
use tokio::time::sleep;

use crate::table::{count, decimal, word};
use crate::terminal::one_line;
use crate::{ClientError, Session};

/// The bounds of the pause between two readings of the progress. Within them, it is a twentieth of the wait so far.
const POLL: (Duration, Duration) = (Duration::from_millis(10), Duration::from_millis(500));
/// How long the server may be unreachable before the wait fails. Long enough for an election or a member's restart.
const PATIENCE: Duration = Duration::from_secs(30);

const BAR: &str = "{prefix}  [{bar:32}] {percent:>3}%  {msg}";

/// Waits until all of these migrations are over, and prints how they ended.
///
/// # Errors
/// [`ClientError::Failed`] if one of the migrations failed or was cancelled.
pub(super) async fn wait(
    session: &Session,
    cluster: &ClusterRef,
    ids: &[u64],
) -> Result<(), ClientError> {
    let mut progress = Progress::new(session, ids);
    let (began, mut lost) = (Instant::now(), None);
    loop {
        match migrations(session, cluster).await {
            Ok(migrations) => {
                lost = None;
                progress.update(migrations)?;
                if progress.is_over() {
                    break;
                }
            }
            Err(error) if error.is_transient() => {
                if lost.get_or_insert_with(Instant::now).elapsed() > PATIENCE {
                    return Err(error);
                }
            }
            Err(error) => return Err(error),
        }
        sleep((began.elapsed() / 20).clamp(POLL.0, POLL.1)).await;
    }
    progress.finish()
}

/// The migrations of a cluster, each with its JSON as the server has sent it.
async fn migrations(
    session: &Session,
    cluster: &ClusterRef,
) -> Result<Vec<(Value, JobView)>, ClientError> {
    let reply = session.api.call(api::migrations(cluster)).await?;
    let sent = reply.json()["data"]["migrations"].as_array();
    let sent = sent.into_iter().flatten().cloned();
    Ok(sent.zip(reply.read()?.data.migrations).collect())
}

/// The progress bar and last known state of one awaited migration.
struct MigrationProgress {
    bar: ProgressBar,
    /// The migration as the server sent it last: its JSON, and the fields that are printed.
    shown: Option<(Value, JobView)>,
}

struct Progress<'a> {
    session: &'a Session,
    bars: MultiProgress,
    watched: BTreeMap<u64, MigrationProgress>,
}

impl<'a> Progress<'a> {
    fn new(session: &'a Session, ids: &[u64]) -> Self {
        let bars = MultiProgress::new();
        let watched = ids.iter().map(|id| {
            let bar = bars.add(ProgressBar::new(0));
            // If the template is invalid, the bar keeps its default style.
            if let Ok(style) = ProgressStyle::with_template(BAR) {
                bar.set_style(style.progress_chars("█▒·"));
            }
            (*id, MigrationProgress { bar, shown: None })
        });
        Self { session, watched: watched.collect(), bars }
    }

    fn update(&mut self, shown: Vec<(Value, JobView)>) -> Result<(), ClientError> {
        let mut listed = Vec::new();
        for (value, migration) in shown {
            let id = migration.job.id;
            if let Some(watched) = self.watched.get_mut(&id) {
                watched.update(self.session, self.bars.is_hidden(), &migration);
                watched.shown = Some((value, migration));
                listed.push(id);
            }
        }
        // The server stops listing migrations that ended long ago. So an unlisted migration is an error only if this
        // command has not seen it end.
        let gone = |(id, watched): (&u64, &MigrationProgress)| {
            (!listed.contains(id) && !watched.is_over()).then_some(*id)
        };
        match self.watched.iter().find_map(gone) {
            Some(id) => Err(ClientError::Failed(format!(
                "migration {id} is no longer listed, and its outcome is not known"
            ))),
            None => Ok(()),
        }
    }

    fn is_over(&self) -> bool {
        self.watched.values().all(MigrationProgress::is_over)
    }

    fn finish(self) -> Result<(), ClientError> {
        let shown: Vec<(Value, JobView)> =
            self.watched.into_values().filter_map(|watched| watched.shown).collect();
        let bad = shown
            .iter()
            .map(|(_, migration)| migration)
            .filter(|migration| migration.state != JobState::Done);
        let complaints: Vec<String> = bad.map(failure_text).collect();
        if self.session.json() {
            let values: Vec<&Value> = shown.iter().map(|(value, _)| value).collect();
            self.session.show_json(&json!({"migrations": values}))?;
        } else if complaints.is_empty() {
            let done = count(shown.len(), "migration");
            self.session.line(&format!("{done} done"))?;
        }
        if complaints.is_empty() {
            return Ok(());
        }
        Err(ClientError::Failed(complaints.join("; ")))
    }
}

impl MigrationProgress {
    fn update(&mut self, session: &Session, hidden: bool, migration: &JobView) {
        let Job { id, slots, .. } = &migration.job;
        let before = self.shown.as_ref().map(|(_, before)| before);
        let news = before.is_none_or(|before| {
            (&before.state, &before.job.reason) != (&migration.state, &migration.job.reason)
        });
        let message = describe(migration, now_ms());
        if hidden && news && !self.is_over() {
            session.note(&format!("migration {id} ({slots}): {message}"));
        }
        self.bar.set_prefix(one_line(&format!("{id}: {slots}")));
        self.bar.set_length(migration.slots_total.into());
        self.bar.set_position(slots_done(migration).into());
        self.bar.set_message(one_line(&message));
        if is_over(migration) {
            self.bar.abandon();
        }
    }

    fn is_over(&self) -> bool {
        self.shown.as_ref().is_some_and(|(_, migration)| is_over(migration))
    }
}

fn is_over(migration: &JobView) -> bool {
    use JobState::{Cancelled, Done, Failed};
    matches!(migration.state, Done | Failed | Cancelled)
}

/// How many slots the migration has moved to the target shard.
pub(super) fn slots_done(migration: &JobView) -> u16 {
    match migration.state {
        JobState::Done => migration.slots_total,
        _ => migration.job.slots_done,
    }
}

/// Describes a migration's progress, such as `running, 120 slots/s, 4096 keys, 2.00 KiB to go, 34 seconds left`.
fn describe(migration: &JobView, now_ms: u64) -> String {
    let mut parts = vec![word(&migration.state)];
    if !is_over(migration) {
        let rate = migration.rate_slots_per_s;
        parts.extend(rate.map(|rate| format!("{} slots/s", decimal(rate))));
        parts.extend(migration.job.keys_moved.map(|keys| format!("{keys} keys")));
        let left = migration.job.bytes_left;
        parts.extend(left.map(|bytes| format!("{} to go", HumanBytes(bytes))));
        let end = migration.expected_end_ms;
        parts.extend(end.map(|end| {
            let left = Duration::from_millis(end.saturating_sub(now_ms));
            format!("{} left", HumanDuration(left))
        }));
    }
    if migration.state != JobState::Done {
        parts.extend(migration.job.reason.as_ref().map(Message::to_string));
    }
    parts.join(", ")
}

fn failure_text(migration: &JobView) -> String {
    let Job { id, slots, .. } = &migration.job;
    let state = word(&migration.state);
    match &migration.job.reason {
        Some(reason) => format!("migration {id} ({slots}) {state}: {reason}"),
        None => format!("migration {id} ({slots}) {state}"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::clusters::tests::migration;

    #[test]
    fn slots_done_follows_the_state_if_no_progress_is_reported() {
        assert_eq!(slots_done(&migration("starting", json!({}))), 0);
        assert_eq!(slots_done(&migration("done", json!({}))), 10);
    }

    #[test]
    fn the_progress_text_lists_each_known_figure() {
        for (migration, text) in [
            (migration("queued", json!({})), "queued"),
            (migration("queued", json!({"reason": "no answer"})), "queued, no answer"),
            (
                migration(
                    "running",
                    json!({"rate_slots_per_s": 12.5, "keys_moved": 40, "bytes_left": 2048,
                           "expected_end_ms": 61_000}),
                ),
                "running, 12.5 slots/s, 40 keys, 2.00 KiB to go, 60 seconds left",
            ),
            (migration("done", json!({"reason": "old", "expected_end_ms": 1})), "done"),
        ] {
            assert_eq!(describe(&migration, 1_000), text);
        }
        assert_eq!(
            failure_text(&migration("failed", json!({"reason": "no luck"}))),
            "migration 3 (0-9) failed: no luck"
        );
    }
}
