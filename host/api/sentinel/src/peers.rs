//! The Sentinel ports of the other members.

use std::collections::BTreeMap;
use std::time::Duration;

use futures_util::future::join_all;
use portolan_consensus::{Member, MemberId};
use portolan_engine::NodeAddr;

/// The question is empty. The answer is `host:port`, or empty from a member without the port.
const TOPIC: &str = "sentinel-address";
const ANSWER_TIMEOUT: Duration = Duration::from_secs(2);

/// Tells the members that ask where this member's Sentinel port is, or that it has none.
pub fn advertise(member: &Member, address: Option<String>) {
    let answer = address.unwrap_or_default().into_bytes();
    member.on_ask(TOPIC, move |_| std::future::ready(answer.clone()));
}

/// The group, as Sentinel's clients see it.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct Sentinels {
    /// The majority of the voters.
    pub(crate) quorum: usize,
    pub(crate) others: BTreeMap<MemberId, OtherSentinel>,
}

/// Another member that has the port.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct OtherSentinel {
    pub(crate) run_id: String,
    pub(crate) addr: NodeAddr,
    pub(crate) is_up: bool,
}

impl Sentinels {
    /// Before any other member has answered.
    pub(crate) fn new(member: &Member) -> Self {
        Self { quorum: member.voters().len() / 2 + 1, others: BTreeMap::new() }
    }

    /// Asks all other members. One that does not answer keeps its last address.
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

/// A member's id as 40 hexadecimal digits, which differ from group to group.
pub(crate) fn run_id(member: &Member, id: MemberId) -> String {
    format!("{:0<24.24}{id:016x}", member.group_id().unwrap_or_default())
}
