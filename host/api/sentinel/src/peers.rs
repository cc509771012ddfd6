//! The Sentinel ports of the other members.

use std::collections::BTreeMap;
use std::time::Duration;

use futures_util::future::join_all;
use portolan_consensus::{Member, MemberId};
use portolan_engine::NodeAddr;

/// The topic of the request for a member's Sentinel address. The request is empty. The answer is `host:port`, or empty
/// if the member has no Sentinel port.
const TOPIC: &str = "sentinel-address";
const ANSWER_TIMEOUT: Duration = Duration::from_secs(2);

/// Registers the handler that tells other members this member's Sentinel address, or that it has none.
pub fn advertise(member: &Member, address: Option<String>) {
    let answer = address.unwrap_or_default().into_bytes();
    member.on_ask(TOPIC, move |_| std::future::ready(answer.clone()));
}

/// The members of the Raft group, presented to clients as Redis Sentinels.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct Sentinels {
    /// The number of voters that make a majority.
    pub(crate) quorum: usize,
    pub(crate) others: BTreeMap<MemberId, OtherSentinel>,
}

/// Another member that has a Sentinel port.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct OtherSentinel {
    pub(crate) run_id: String,
    pub(crate) addr: NodeAddr,
    pub(crate) is_up: bool,
}

impl Sentinels {
    /// The initial list of sentinels, in which no other member is known yet.
    pub(crate) fn new(member: &Member) -> Self {
        Self { quorum: member.voters().len() / 2 + 1, others: BTreeMap::new() }
    }

    /// Asks all other members for their Sentinel addresses. A member that does not answer keeps its last address and is
    /// marked down.
    pub(crate) async fn refreshed(&self, member: &Member) -> Self {
        let ids = member.addresses().into_keys().filter(|id| *id != member.id());
        let asked = ids.map(|id| async move {
            let answer = member.ask(id, TOPIC, Vec::new(), ANSWER_TIMEOUT).await;
            let addr = match &answer {
                Ok(answer) => str::from_utf8(answer).ok()?.parse().ok()?,
                Err(_) => self.others.get(&id)?.addr.clone(),
            };
            let (run_id, is_up) = (run_id(member, id), answer.is_ok());
            Some((id, OtherSentinel { run_id, addr, is_up }))
        });
        Self { others: join_all(asked).await.into_iter().flatten().collect(), ..Self::new(member) }
    }
}

/// A member's Sentinel run id: 40 hexadecimal digits made of the group's id and the member's id.
pub(crate) fn run_id(member: &Member, id: MemberId) -> String {
    format!("{:0<24.24}{id:016x}", member.group_id().unwrap_or_default())
}
