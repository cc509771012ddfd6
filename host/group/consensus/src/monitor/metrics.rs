//! Raft's state, in the JSON format of the `/metrics` endpoint.

use std::collections::BTreeMap;
use std::time::{Duration, SystemTime};

use openraft::errors::Fatal;
use openraft::{Instant, ServerState};
use portolan_store::MemberId;
use portolan_store::raft::{LogId, StoredMembership, TypeConfig, Vote, schema};
use schemars::JsonSchema;
use serde::Serialize;

use crate::member::Member;

/// Nanoseconds since the epoch.
type Moment = u64;

/// The state of Raft, as `/metrics` shows it inside `"Ok"`. Times are in nanoseconds since the Unix epoch.
#[derive(Debug, Clone, Serialize, JsonSchema)]
pub struct MetricsView {
    /// Whether Raft is running: `{"Ok": null}`, or the error that has stopped it under `Err`.
    #[schemars(with = "serde_json::Map<String, serde_json::Value>")]
    running_state: Result<(), Fatal<TypeConfig>>,
    id: MemberId,
    current_term: u64,
    #[schemars(with = "schema::Vote")]
    vote: Vote,
    last_log_index: Option<u64>,
    #[schemars(with = "Option<schema::LogId>")]
    last_applied: Option<LogId>,
    #[schemars(with = "Option<schema::LogId>")]
    snapshot: Option<LogId>,
    #[schemars(with = "Option<schema::LogId>")]
    purged: Option<LogId>,
    #[schemars(with = "String")]
    state: ServerState,
    current_leader: Option<MemberId>,
    millis_since_quorum_ack: Option<u64>,
    last_quorum_acked: Option<Moment>,
    #[schemars(with = "schema::StoredMembership")]
    membership_config: StoredMembership,
    heartbeat: Option<BTreeMap<MemberId, Option<Moment>>>,
    #[schemars(with = "Option<BTreeMap<MemberId, Option<schema::LogId>>>")]
    replication: Option<BTreeMap<MemberId, Option<LogId>>>,
}

impl MetricsView {
    /// When each member was last heard; null except on the leader.
    pub fn heartbeat(&self) -> impl Serialize + '_ {
        &self.heartbeat
    }

    /// The last log entry that each member has; null except on the leader.
    pub fn replication(&self) -> impl Serialize + '_ {
        &self.replication
    }
}

impl Member {
    /// Raft's state as it is now.
    pub fn metrics(&self) -> MetricsView {
        let metrics = self.core().raft_metrics();
        MetricsView {
            running_state: metrics.running_state,
            id: metrics.id,
            current_term: metrics.current_term,
            vote: metrics.vote,
            last_log_index: metrics.last_log_index,
            last_applied: metrics.last_applied,
            snapshot: metrics.snapshot,
            purged: metrics.purged,
            state: metrics.state,
            current_leader: metrics.current_leader,
            millis_since_quorum_ack: metrics
                .last_quorum_acked
                .map(|at| at.elapsed().as_millis() as u64),
            last_quorum_acked: metrics.last_quorum_acked.map(|at| moment(at.elapsed())),
            membership_config: (*metrics.membership_config).clone(),
            heartbeat: metrics.heartbeat.map(|heard| {
                heard.into_iter().map(|(id, at)| (id, at.map(|at| moment(at.elapsed())))).collect()
            }),
            replication: metrics.replication,
        }
    }
}

/// The moment `ago` before now.
fn moment(ago: Duration) -> Moment {
    let now =
        portolan_types::time_of_day().duration_since(SystemTime::UNIX_EPOCH).unwrap_or_default();
    u64::try_from(now.saturating_sub(ago).as_nanos()).unwrap_or(u64::MAX)
}
