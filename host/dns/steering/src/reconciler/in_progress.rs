//! The rounds that the leader began before the last request to sync, and still runs.
//!
//! Such a round may still write what was desired when it began. A plan that is made meanwhile can find nothing to do,
//! just before that write undoes what is desired now. So plans say whether one runs.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Weak};
use std::time::Duration;

use parking_lot::Mutex;
use portolan_consensus::Member;
use portolan_dns::ZoneName;
use portolan_steering_store::{SteeringError, ZoneCopy};
use portolan_types::ToMessage as _;
use serde::{Deserialize, Serialize};

use crate::monitor::peers;

const TOPIC: &str = "steering/rounds";
/// How long the leader may take to answer. A leader that is busy with a large zone must not fail a preview.
const ANSWER_WITHIN: Duration = Duration::from_secs(10);

/// The latest round of each zone at each provider.
#[derive(Default)]
pub(crate) struct RoundsInProgress(Mutex<BTreeMap<ZoneCopy, LatestRound>>);

struct LatestRound {
    /// Alive for as long as the round runs.
    running: Weak<()>,
    is_before_sync: bool,
}

/// Asks for the earlier rounds of one zone, or of all.
#[derive(Serialize, Deserialize)]
pub(super) struct Question {
    pub(super) zone: Option<ZoneName>,
    /// Whether this is a request to sync, so that all rounds that run now count as earlier.
    pub(super) is_sync: bool,
}

impl RoundsInProgress {
    /// Registers the handler through which other members ask.
    pub(crate) fn answer(self: &Arc<Self>, member: &Member) {
        peers::answer(member, self, TOPIC, |rounds, question| {
            serde_json::from_slice(question).ok().map(|it| rounds.earlier_here(&it))
        });
    }

    /// Notes a round until the guard is dropped.
    pub(super) fn begin(&self, copy: &ZoneCopy) -> Arc<()> {
        let guard = Arc::new(());
        let round = LatestRound { running: Arc::downgrade(&guard), is_before_sync: false };
        self.0.lock().insert(copy.clone(), round);
        guard
    }

    pub(super) fn forget(&self, copy: &ZoneCopy) {
        self.0.lock().remove(copy);
    }

    /// Where the leader still runs an earlier round. Fails if the leader does not answer, because it may still be writing.
    pub(super) async fn earlier(
        &self,
        member: &Member,
        question: &Question,
    ) -> Result<BTreeSet<ZoneCopy>, SteeringError> {
        let Some(leader) = member.other_leader() else {
            return Ok(self.earlier_here(question));
        };
        // Serializing a name cannot fail.
        let question = serde_json::to_vec(question).unwrap_or_default();
        match member.ask(leader, TOPIC, question, ANSWER_WITHIN).await {
            // A leader whose steering has stopped answers `null`.
            Ok(answer) => Ok(serde_json::from_slice(&answer).unwrap_or_default()),
            // A leader of 0.4.0 cannot say.
            Err(error) if error.is_unknown_topic => Ok(BTreeSet::new()),
            Err(error) => Err(SteeringError::Unavailable(error.to_message())),
        }
    }

    fn earlier_here(&self, Question { zone, is_sync }: &Question) -> BTreeSet<ZoneCopy> {
        let mut earlier = BTreeSet::new();
        for (copy, round) in self.0.lock().iter_mut() {
            if zone.as_ref().is_none_or(|it| *it == copy.zone) {
                round.is_before_sync |= is_sync;
                if round.is_before_sync && round.running.strong_count() > 0 {
                    earlier.insert(copy.clone());
                }
            }
        }
        earlier
    }
}

#[cfg(test)]
mod tests {
    use portolan_steering_store::zone_name;

    use super::*;

    #[test]
    fn only_a_round_that_a_sync_of_its_zone_has_met_is_earlier_and_only_while_it_runs() {
        let [ours, other] = ["a.test", "b.test"].map(|it| zone_name(it).unwrap());
        let (rounds, copy) = (RoundsInProgress::default(), ZoneCopy::first(&ours));
        let count = |zone: &ZoneName, is_sync| {
            rounds.earlier_here(&Question { zone: Some(zone.clone()), is_sync }).len()
        };
        let running = rounds.begin(&copy);
        assert_eq!([count(&other, true), count(&ours, false)], [0, 0]);
        assert_eq!([count(&ours, true), count(&ours, false)], [1, 1]);
        drop(running);
        assert_eq!(count(&ours, false), 0);
        let _next = rounds.begin(&copy);
        assert_eq!(count(&ours, false), 0);
    }
}
