//! Tracks the last time at which a leader was observing the system, as far as this member knows.
//!
//! An idle group writes nothing, so the store cannot show when all members were stopped. Instead, each member notes the
//! time in the file `observed` in its data directory. Without that file, all time since the last write counts as
//! unobserved.

use std::fs::{self, File};
use std::os::unix::fs::FileExt as _;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use portolan_consensus::{Member, MemberId, next_beat};
use portolan_types::now_ms;
use tokio::task::spawn_blocking;
use tokio::time::timeout_at;

/// How often a member saves to disk the last time at which it knew of a leader. After a restart, this shows how long
/// monitoring was down. The file is not synced, because a stale time only overstates that gap.
const INTERVAL: Duration = Duration::from_secs(2);

#[derive(Debug, Clone, Copy, Default)]
pub(super) struct LastLeader {
    /// The last known leader. `None` if this member has known no leader since it started.
    pub(super) leader: Option<MemberId>,
    /// The last time at which a leader was known to be active, in milliseconds since 1970.
    pub(super) until_ms: u64,
}

/// When this member became the leader, and whether it replaced a failed one.
pub(super) struct Takeover {
    pub(super) at_ms: u64,
    /// The previous leader and when it was last heard from. Set only if that leader stopped responding, not if it
    /// handed over its leadership.
    pub(super) lost: Option<(MemberId, u64)>,
}

pub(super) struct Presence {
    path: PathBuf,
    last: Mutex<LastLeader>,
}

impl Presence {
    pub(super) fn open(data: &Path) -> Self {
        let path = data.join("observed");
        let noted = fs::read_to_string(&path).ok().and_then(|it| it.trim().parse().ok());
        Self { path, last: Mutex::new(LastLeader { leader: None, until_ms: noted.unwrap_or(0) }) }
    }

    pub(super) fn last(&self, member: &Member) -> LastLeader {
        let (last, leader) = (&mut *self.last.lock(), member.leadership().borrow().leader);
        if let Some(silence) = member.leader_silence() {
            let now_ms = now_ms();
            last.until_ms =
                last.until_ms.clamp(now_ms.saturating_sub(silence.as_millis() as u64), now_ms);
            last.leader = leader.filter(|it| *it != member.id()).or(last.leader);
        }
        *last
    }

    /// Notes that this member, as the leader, observed the system at `at_ms`.
    pub(super) fn observe(&self, member: &Member, at_ms: u64) {
        *self.last.lock() = LastLeader { leader: Some(member.id()), until_ms: at_ms };
    }

    /// Returns when this member became the leader, and whether the previous leader was lost. Call it on becoming the
    /// leader. The previous leader counts as lost if it was silent for the whole election timeout. Only a planned
    /// handover starts an election sooner.
    pub(super) fn takeover(&self, member: &Member) -> Takeover {
        let (LastLeader { leader, until_ms }, at_ms) = (self.last(member), now_ms());
        let (_, (_, election_ms)) = member.timing();
        let has_fallen_silent = at_ms.saturating_sub(until_ms) >= election_ms;
        let lost = leader.filter(|it| *it != member.id() && has_fallen_silent);
        Takeover { at_ms, lost: lost.map(|it| (it, until_ms)) }
    }

    /// Keeps the time in the file `observed` up to date. Never returns.
    pub(super) async fn follow(&self, member: &Member) {
        let file = File::options().write(true).create(true).truncate(false).open(&self.path);
        let (file, mut leadership, mut written_ms) =
            (file.ok().map(Arc::new), member.leadership(), 0);
        loop {
            let until_ms = self.last(member).until_ms;
            if let Some(file) = file.clone().filter(|_| until_ms != written_ms) {
                // Ignore write errors: a failing disk is reported as its own trouble.
                drop(spawn_blocking(move || {
                    file.write_all_at(format!("{until_ms:020}\n").as_bytes(), 0)
                }));
                written_ms = until_ms;
            }
            if matches!(timeout_at(next_beat(INTERVAL), leadership.changed()).await, Ok(Err(_))) {
                return std::future::pending().await;
            }
        }
    }
}
