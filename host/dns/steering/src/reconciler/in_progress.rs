//! The rounds that the leader began before the last request to sync, and still runs.
//!
//! Such a round may still write what was desired when it began. A plan that is made meanwhile can find nothing to do,
//! just before that write undoes what is desired now. So plans say whether one runs.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Weak};
use std::time::Duration;

use parking_lot::Mutex;
use portolan_consensus::{AskError, Member};
use portolan_dns::ZoneName;
use portolan_steering_store::{SteeringError, ZoneCopy};
use portolan_types::{MemberId, Message, ToMessage as _};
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
        rounds_in(leader, member.ask(leader, TOPIC, question, ANSWER_WITHIN).await)
            .map_err(|error| SteeringError::Unavailable(error.to_message()))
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

/// The rounds that the answer of a leader names.
fn rounds_in(
    id: MemberId,
    answer: Result<impl AsRef<[u8]>, AskError>,
) -> Result<BTreeSet<ZoneCopy>, AskError> {
    // A leader whose steering has stopped answers `null`.
    let parsed = serde_json::from_slice::<Option<_>>(answer?.as_ref());
    parsed
        .map(Option::unwrap_or_default)
        .map_err(|error| AskError { id, reason: Message::verbatim(error) })
}

#[cfg(test)]
mod tests {
    use portolan_steering_store::zone_name;

    use super::*;

    #[test]
    fn a_leader_that_is_silent_or_not_understood_may_still_be_writing() {
        let id = 1;
        let count = |answer: Result<&str, AskError>| rounds_in(id, answer).ok().map(|it| it.len());
        let failed = Err(AskError { id, reason: Message::verbatim("no answer") });
        let one = serde_json::to_string(&[ZoneCopy::first(&zone_name("a.test").unwrap())]).unwrap();
        assert_eq!(count(Ok(&one)), Some(1));
        assert_eq!([Ok("[]"), Ok("null")].map(count), [Some(0); 2]);
        assert_eq!([Ok(""), Ok("{}"), failed].map(count), [None; 3]);
    }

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
