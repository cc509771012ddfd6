//! Makes the provider reads of non-leader members wait for the vendor quota that the leader tracks, because a vendor
//! counts an account's requests whichever member sends them.
//!
//! Before each read from a DNS provider, a member asks the leader for permission. It also reports how many requests it
//! has sent since it last asked, and the leader adds them to its count. A share of the vendor's quota is set aside for
//! previews of changes. The leader answers once that share has room. If the leader does not answer, only the member's
//! own count limits it.

use std::sync::Arc;
use std::time::Duration;

use portolan_consensus::Member;
use portolan_dns::BindingName;
use portolan_quota::{Priority, Quotas};
use tokio::time::timeout;

use super::Connections;

const TOPIC: &str = "steering/quota";
/// How long a member waits for the leader's permission to read from a DNS provider. The leader tracks the provider's
/// API quota for all members.
const WITHIN: Duration = Duration::from_secs(30);

/// Waits until the leader, which tracks each DNS provider's API quota, allows this member a read. Returns at once if
/// this member is the leader or no leader is known.
pub async fn wait(member: &Member, binding: &BindingName, quotas: &Quotas) {
    let requests = quotas.take_count();
    if let Some(leader) = member.other_leader() {
        // Serializing a name and a number cannot fail, so the default is never used.
        let question = serde_json::to_vec(&(binding, requests)).unwrap_or_default();
        if let Err(error) = member.ask(leader, TOPIC, question, WITHIN).await {
            tracing::debug!(%binding, reason = error.reason.as_str(), "the leader does not pace this plan");
        }
    }
}

/// Registers the handler through which the leader grants other members a share of a DNS provider's API quota.
pub fn answer(connections: &Arc<Connections>) {
    let weak = Arc::downgrade(connections);
    connections.store.member.on_ask(TOPIC, move |question| {
        let asked = serde_json::from_slice::<(BindingName, u32)>(&question).ok();
        let asked = weak.upgrade().zip(asked);
        let asked =
            asked.map(|(connections, (binding, requests))| (connections.queue(&binding), requests));
        async move {
            if let Some((queue, requests)) = asked {
                queue.pacer.quotas.count_elsewhere(requests);
                let _ = timeout(WITHIN, queue.pacer.admit(Priority::Plan, 0)).await;
            }
            Vec::new()
        }
    });
}
