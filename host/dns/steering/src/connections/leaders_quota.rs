//! Plans on other members wait in the leader's line. A vendor counts the requests of an account, whichever member
//! sends them.
//!
//! Before each read, a member tells the leader how many requests it has sent since it last asked. The leader counts
//! them, and answers when the share of plans has room. Without an answer, the member's own count is all that holds.

use std::sync::Arc;
use std::time::Duration;

use portolan_consensus::Member;
use portolan_dns::BindingName;
use portolan_quota::{Priority, Quotas};
use tokio::time::timeout;

use super::Connections;

const TOPIC: &str = "steering/quota";
/// How long a member waits for the answer.
const WITHIN: Duration = Duration::from_secs(30);

/// Waits until the leader has room for a read, if another member leads.
pub async fn wait(member: &Member, binding: &BindingName, quotas: &Quotas) {
    let leader = member.leadership().borrow().leader;
    let requests = quotas.take_count();
    if let Some(leader) = leader.filter(|leader| *leader != member.id()) {
        // Plain data: serde_json cannot fail on it.
        let question = serde_json::to_vec(&(binding, requests)).unwrap_or_default();
        if let Err(error) = member.ask(leader, TOPIC, question, WITHIN).await {
            tracing::debug!(%binding, reason = error.reason.as_str(), "the leader does not pace this plan");
        }
    }
}

/// Lets this member answer the others.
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
