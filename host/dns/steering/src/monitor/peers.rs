//! Requests between members, as JSON over [`portolan_consensus::Member::ask`].

use std::sync::Arc;
use std::time::Duration;

use portolan_consensus::{AskError, Member};
use portolan_types::MemberId;
use serde::Serialize;
use serde::de::DeserializeOwned;

/// How long another member may take to answer. Enough for the round trip to another city.
pub(crate) const ANSWER_WITHIN: Duration = Duration::from_millis(1_000);

/// Registers `answer` as the handler for other members' requests on `topic`. `part` is the component that the handler
/// reads, and is held weakly: once it is dropped, replies are empty.
pub fn answer<P: Send + Sync + 'static, T: Serialize>(
    member: &Member,
    part: &Arc<P>,
    topic: &'static str,
    answer: impl Fn(&P, &[u8]) -> T + Send + Sync + 'static,
) {
    let part = Arc::downgrade(part);
    member.on_ask(topic, move |question| {
        let reply = part.upgrade().map(|part| answer(&part, &question));
        // Plain data, so serde_json cannot fail on it.
        let reply = portolan_types::messages::json::answer(&reply);
        async move { reply }
    });
}

/// Asks another member. Returns `None` if that member is about to stop, or if its answer cannot be
/// parsed.
pub async fn ask<T: DeserializeOwned>(
    member: &Member,
    id: MemberId,
    topic: &'static str,
    question: Vec<u8>,
) -> Result<Option<T>, AskError> {
    let answer = member.ask(id, topic, question, ANSWER_WITHIN).await?;
    Ok(serde_json::from_slice(&answer).unwrap_or_default())
}
