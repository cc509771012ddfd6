//! JSON schemas of the openraft types that appear in HTTP responses, for the API's description.

#![allow(dead_code, reason = "only the schemas of these types are used")]

use std::collections::BTreeMap;

use schemars::JsonSchema;

use crate::types::MemberId;

/// A leader and its term.
#[derive(JsonSchema)]
struct LeaderId {
    term: u64,
    node_id: MemberId,
}

/// Names a log entry: its index, and the leader that wrote it.
#[derive(JsonSchema)]
pub struct LogId {
    leader_id: LeaderId,
    index: u64,
}

/// A Raft vote: the term, and the candidate or leader that a member has promised to follow.
#[derive(JsonSchema)]
pub struct Vote {
    leader_id: LeaderId,
    committed: bool,
}

/// A Raft membership: the voters, the learners and their addresses.
#[derive(JsonSchema)]
pub struct Membership {
    /// The ids of the voters. There are two sets during a membership change.
    configs: Vec<Vec<MemberId>>,
    nodes: BTreeMap<MemberId, MemberNode>,
}

#[derive(JsonSchema)]
struct MemberNode {
    /// The member's address, as `host:port`.
    addr: String,
}

/// A membership, and the id of the log entry that introduced it.
#[derive(JsonSchema)]
pub struct StoredMembership {
    log_id: Option<LogId>,
    membership: Membership,
}
