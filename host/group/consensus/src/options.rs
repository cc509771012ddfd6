//! The options of a member. Every number has its unit in its name.

use std::path::PathBuf;

use portolan_store::MemberId;
use serde::{Deserialize, Serialize};

use crate::certificates::credentials::Tls;
use crate::error::StartError;
use crate::membership::invitation::Invitation;

/// Everything that [`crate::Member::start`] needs.
#[derive(Debug, Clone)]
pub struct Options {
    /// The id to run with. Without one, the id in the data directory is used, or the next free one.
    pub id: Option<MemberId>,
    /// `host:port` where other members and clients reach this one.
    pub advertise: String,
    /// The data directory; created if it does not exist.
    pub data: PathBuf,
    /// What to do when the data directory is empty.
    pub start: StartMode,
    /// Raft's timing and the log's bounds.
    pub raft: RaftOptions,
    /// The limits on the size of keys, values and all data.
    pub limits: Limits,
    /// The certificates of this daemon, which its listener shares.
    pub tls: Tls,
    /// The Prometheus registry for this member's metrics.
    pub registry: prometheus::Registry,
    /// Whether the group stays at the previous release's feature level until
    /// [`Member::check_before_raising_level`](crate::Member::check_before_raising_level) has been called.
    pub awaits_level_check: bool,
}

/// What a member with an empty data directory does. With data, it rejoins its group by itself.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum StartMode {
    /// Founds a group of one.
    Bootstrap,
    /// Asks the group at one of these addresses to add this member: as a learner first, as a voter when it has caught
    /// up. This works over loopback and between `insecure` members.
    Join(Vec<String>),
    /// Joins a group over TLS, with an invitation from that group.
    Invited(Invitation),
    /// Waits for a group to add this member (`POST /add-learner`).
    Standby,
}

/// How far apart the members are: sets heartbeat and election timeouts.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Profile {
    /// For members in one building or city. Heartbeat 100 ms, election timeout 300 to 350 ms: a lost leader is replaced
    /// in about 0.7 s. The maximum is kept low because followers refuse to vote for that long after they last heard the
    /// leader.
    #[default]
    Lan,
    /// For members in several cities, with round trips up to 125 ms. Heartbeat 500 ms, election 2,000 to 2,500 ms.
    Wan,
}

/// How a linearizable read confirms that no other member leads.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum ReadMode {
    /// Asks a quorum (ReadIndex, Raft §6.4); all reads that wait share one round.
    #[default]
    Quorum,
    /// Trusts the leader's lease while it lasts. Correct as long as the members' clocks drift by no more
    /// than a heartbeat within an election timeout.
    Lease,
}

/// Raft's timing and the bounds of log and checkpoint.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct RaftOptions {
    /// Timing for members that are near (`lan`) or far (`wan`).
    pub profile: Profile,
    /// Overrides the profile's heartbeat interval, in milliseconds.
    pub heartbeat_ms: Option<u64>,
    /// Overrides the profile's election timeout, lower and upper bound in milliseconds.
    pub election_ms: Option<(u64, u64)>,
    /// The number of entries after which a checkpoint is made, so that the log can be purged.
    pub snapshot_after: u64,
    /// How many entries before the last checkpoint stay in the log, for members that lag a little.
    pub log_keep: u64,
    /// The size of a log file, in bytes. Only whole files are purged, and the last one is also kept in memory.
    pub log_chunk_bytes: u64,
    /// How often changed keys are written to disk, in milliseconds; a restart replays the log from there.
    pub checkpoint_ms: u64,
    /// How linearizable reads are confirmed.
    pub read: ReadMode,
}

impl Default for RaftOptions {
    fn default() -> Self {
        Self {
            profile: Profile::Lan,
            heartbeat_ms: None,
            election_ms: None,
            snapshot_after: 20_000,
            log_keep: 5_000,
            log_chunk_bytes: 4 << 20,
            checkpoint_ms: 1_000,
            read: ReadMode::Quorum,
        }
    }
}

impl RaftOptions {
    /// Heartbeat interval and election timeout bounds, in milliseconds.
    pub fn timing(&self) -> (u64, (u64, u64)) {
        let (heartbeat, election) = match self.profile {
            Profile::Lan => (100, (300, 350)),
            Profile::Wan => (500, (2_000, 2_500)),
        };
        (self.heartbeat_ms.unwrap_or(heartbeat), self.election_ms.unwrap_or(election))
    }

    pub(crate) fn to_openraft(&self) -> Result<openraft::Config, StartError> {
        let (heartbeat_ms, (election_min_ms, election_max_ms)) = self.timing();
        if self.snapshot_after == 0 || self.log_chunk_bytes == 0 || self.checkpoint_ms == 0 {
            return Err(StartError::Options(
                "snapshot_after, log_chunk_bytes and checkpoint_ms must be greater than 0".into(),
            ));
        }
        openraft::Config {
            cluster_name: "portolan".into(),
            // Despite its name, `heartbeat_interval` only sets how long the reply to a heartbeat may take here.
            // `heartbeats.rs` sends the heartbeats.
            heartbeat_interval: heartbeat_ms.max(election_min_ms / 4 * 3),
            enable_heartbeat: false,
            enable_tick: false,
            election_timeout_min: election_min_ms,
            election_timeout_max: election_max_ms,
            max_payload_entries: crate::member::write_gate::ROUND as u64,
            snapshot_policy: openraft::SnapshotPolicy::LogsSinceLast(self.snapshot_after),
            max_in_snapshot_log_to_keep: self.log_keep,
            // Purge old Raft log entries in batches, because each purge itself writes a record to the log.
            purge_batch_size: 256.min(self.snapshot_after),
            // A snapshot is made every `snapshot_after` entries, so it can be that many entries behind the log. The
            // replication lag at which a follower is sent a snapshot must be larger than that, or a follower that has
            // just installed one would be sent another.
            replication_lag_threshold: self.snapshot_after + self.log_keep + 1_000,
            // Keep the backoff short, so that a returning member is noticed in less than a second.
            backoff: Some("50ms 100ms 200ms ...500ms".into()),
            broadcast_submitted_on_append: Some(true),
            enable_pre_vote: Some(true),
            // Elections are enabled later, once the membership is known to include this data directory (start.rs,
            // observe.rs).
            enable_elect: false,
            // A leader that restarts must win a new election instead of resuming as leader. It has forgotten its latest
            // commit index, so its reads could miss writes that it has already acknowledged.
            enable_leader_restore: Some(false),
            // Allow a follower's log to shrink, so that the leader sends the missing entries again to a member whose
            // disk lost the end of its log.
            allow_log_reversion: Some(true),
            ..openraft::Config::default()
        }
        .validate()
        .map_err(|error| StartError::Options(error.to_string()))
    }
}

/// The limits on the size of keys, values and all data in the store.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct Limits {
    /// The longest key, in bytes.
    pub max_key_bytes: usize,
    /// The longest value, in bytes.
    pub max_value_bytes: usize,
    /// The total size of all keys and values, in bytes. They are kept in memory. At the limit, users' writes that grow
    /// the store are refused, while the daemon's own writes may use a [reserve](crate::Quota::reserve).
    pub max_live_bytes: u64,
}

impl Default for Limits {
    fn default() -> Self {
        Self { max_key_bytes: 4 << 10, max_value_bytes: 3 << 19, max_live_bytes: 2 << 30 }
    }
}
