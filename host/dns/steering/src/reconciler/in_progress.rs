//! The rounds that the leader is running, for requests that must not overtake them.
//!
//! A round may still write what was desired when it began. A plan that is made meanwhile can find nothing to do, just
//! before that write undoes what is desired now.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::join_all;
use parking_lot::Mutex;
use portolan_consensus::Member;
use portolan_dns::ZoneName;
use portolan_steering_store::ZoneCopy;
use tokio::time::timeout;
use tokio_util::sync::{CancellationToken, DropGuard};

const TOPIC: &str = "steering/rounds";
/// How long a request waits for rounds. A provider that hangs must not keep the others' plans from the caller.
const WITHIN: Duration = Duration::from_secs(5);

/// For each zone at each provider, a token that is cancelled when its latest round has ended.
#[derive(Default)]
pub(crate) struct RoundsInProgress(Mutex<BTreeMap<ZoneCopy, CancellationToken>>);

impl RoundsInProgress {
    /// Registers the handler through which other members wait.
    pub(crate) fn answer(self: &Arc<Self>, member: &Member) {
        let shared = Arc::clone(self);
        member.on_ask(TOPIC, move |question| {
            let rounds = Arc::clone(&shared);
            async move {
                if let Ok(zone) = serde_json::from_slice::<Option<ZoneName>>(&question) {
                    rounds.ended_here(zone.as_ref()).await;
                }
                Vec::new()
            }
        });
    }

    /// Notes a round until the guard is dropped.
    pub(super) fn begin(&self, copy: &ZoneCopy) -> DropGuard {
        let ended = CancellationToken::new();
        self.0.lock().insert(copy.clone(), ended.clone());
        ended.drop_guard()
    }

    pub(super) fn forget(&self, copy: &ZoneCopy) {
        self.0.lock().remove(copy);
    }

    /// Waits until the leader has ended the rounds that it now runs for one zone, or for all.
    pub(super) async fn ended(&self, member: &Member, zone: Option<&ZoneName>) {
        let leader = member.leadership().borrow().leader;
        let Some(leader) = leader.filter(|it| *it != member.id()) else {
            return self.ended_here(zone).await;
        };
        // Serializing a name cannot fail.
        let question = serde_json::to_vec(&zone).unwrap_or_default();
        if let Err(error) = member.ask(leader, TOPIC, question, WITHIN).await {
            tracing::debug!(reason = error.reason.as_str(), "the leader's rounds are not awaited");
        }
    }

    async fn ended_here(&self, zone: Option<&ZoneName>) {
        let is_asked = |copy: &ZoneCopy| zone.is_none_or(|it| *it == copy.zone);
        let running = {
            let all = self.0.lock();
            let asked = all.iter().filter(|(copy, _)| is_asked(copy));
            Vec::from_iter(asked.map(|(_, ended)| ended.clone().cancelled_owned()))
        };
        let _ = timeout(WITHIN, join_all(running)).await;
    }
}

#[cfg(test)]
mod tests {
    use futures_util::FutureExt as _;
    use portolan_steering_store::zone_name;

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn a_request_waits_for_the_running_round_of_its_zone_and_for_no_later_one() {
        let [ours, other] = ["a.test", "b.test"].map(|it| zone_name(it).unwrap());
        let (rounds, copy) = (RoundsInProgress::default(), ZoneCopy::first(&ours));
        let running = rounds.begin(&copy);
        assert!(rounds.ended_here(Some(&other)).now_or_never().is_some());
        let mut waiting = Box::pin(rounds.ended_here(Some(&ours)));
        assert!((&mut waiting).now_or_never().is_none());
        drop(running);
        let _next = rounds.begin(&copy);
        assert!(waiting.now_or_never().is_some());
    }
}
