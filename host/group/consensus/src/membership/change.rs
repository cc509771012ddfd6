//! The result of a membership change.

use portolan_store::MemberId;
use portolan_store::raft::{LogId, Membership, schema};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// A Raft membership as it was committed, in the JSON shape that the simple key-value API promises:
/// `{"log_id":{"leader_id":{"term","node_id"},"index"},"data":{"value":null},"membership":{"configs":[[1]],"nodes":{"1":{"addr":".."}}}}`.
#[derive(Debug, Clone, Serialize, Deserialize, JsonSchema)]
pub struct MembershipChange {
    #[schemars(with = "schema::LogId")]
    log_id: LogId,
    data: NoData,
    #[schemars(with = "schema::Membership")]
    membership: Membership,
}

impl MembershipChange {
    pub(crate) fn new(log_id: LogId, membership: Membership) -> Self {
        Self { log_id, data: NoData::default(), membership }
    }

    /// A member's address in this membership, and whether it votes; `None` if the membership does not include it.
    pub fn member(&self, id: MemberId) -> Option<(&str, bool)> {
        let node = self.membership.get_node(&id)?;
        let votes = self.membership.voter_ids().any(|voter| voter == id);
        Some((node.addr.as_str(), votes))
    }
}

/// A membership change carries no data; the HTTP response shows that as `{"value":null}`.
#[derive(Debug, Clone, Default, Serialize, Deserialize, JsonSchema)]
struct NoData {
    value: Option<()>,
}
