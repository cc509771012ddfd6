//! Tracks when troubles began and which have persisted. Webhooks and the timeline omit short-lived troubles.

use std::collections::BTreeMap;

use portolan_steering::TROUBLES;
use portolan_types::{Trouble, TroubleKind, age_ms, message};

use crate::domains::sites;

/// How long a problem must last before it is reported. Shorter ones, such as a member that restarts or a node that
/// loads its data, go away by themselves.
pub(crate) const LASTS_MS: u64 = 15_000;
/// How long the start time of a reported problem is remembered after the problem was last seen. After a longer gap, it
/// may have ended and begun again.
const REMEMBERED_MS: u64 = 30_000;

/// Whether problems of this kind are already debounced by the code that detects them, as DNS and site problems are.
/// They are sent to webhooks without a further delay.
pub(crate) fn is_confirmed(kind: &str) -> bool {
    TROUBLES.iter().any(|it| it.name() == kind) || is_of_sites(kind)
}

pub(crate) fn is_of_sites(kind: &str) -> bool {
    sites::KINDS.iter().any(|it| it.name() == kind)
}

/// When this member first and last saw each reported problem, keyed by the problem's kind and by what it concerns.
#[derive(Default)]
pub(crate) struct Onsets(BTreeMap<(TroubleKind, String), (u64, u64)>);

impl Onsets {
    /// Sets each problem's start time to the earliest that is known. The candidates are its current start time, the
    /// time `recorded` in the timeline, and the time when this member first saw it.
    pub(crate) fn date(
        &mut self,
        troubles: &mut [Trouble],
        recorded: impl Fn(&Trouble) -> Option<u64>,
        now_ms: u64,
    ) {
        self.0.retain(|_, (_, last_ms)| age_ms(*last_ms, now_ms) <= REMEMBERED_MS);
        for trouble in troubles {
            let seen =
                self.0.entry((trouble.kind, trouble.subject.clone())).or_insert((now_ms, now_ms));
            seen.1 = now_ms;
            trouble.since_ms =
                [trouble.since_ms, recorded(trouble), Some(seen.0)].into_iter().flatten().min();
        }
    }

    /// Forgets the problems last seen before `now_ms`. Call it only after reading all subsystems at that time.
    pub(crate) fn forget_before(&mut self, now_ms: u64) {
        self.0.retain(|_, (_, last_ms)| *last_ms >= now_ms);
    }
}

/// The problems that have lasted long enough to be reported, one for each kind and affected thing.
pub(crate) fn lasting(troubles: &[Trouble], now_ms: u64) -> Vec<Trouble> {
    let has_lasted =
        |it: &&Trouble| it.since_ms.is_some_and(|since| age_ms(since, now_ms) >= LASTS_MS);
    let mut lasting = BTreeMap::<_, Trouble>::new();
    for trouble in troubles.iter().filter(has_lasted) {
        let join = |it: &mut Trouble| {
            it.message = message!("{one}; {other}", one = it.message, other = trouble.message)
        };
        lasting
            .entry((trouble.kind, &trouble.subject))
            .and_modify(join)
            .or_insert_with(|| trouble.clone());
    }
    lasting.into_values().collect()
}

#[cfg(test)]
mod tests {
    use portolan_types::Message;

    use super::*;

    fn disk(text: &str) -> Trouble {
        Trouble::new(TroubleKind::Disk, 2, Message::verbatim(text))
    }

    #[test]
    fn lasting_troubles_are_merged_by_kind_and_subject() {
        let mut onsets = Onsets::default();
        let mut step = |troubles: &[Trouble], now_ms| {
            let mut troubles = troubles.to_vec();
            onsets.date(&mut troubles, |_| None, now_ms);
            onsets.forget_before(now_ms);
            lasting(&troubles, now_ms)
        };
        let troubles = [disk("it is full"), disk("it is slow")];
        assert_eq!(step(&troubles, 1_000), []);
        assert_eq!(step(&troubles, 1_000 + LASTS_MS - 1), []);
        assert_eq!(
            step(&troubles, 1_000 + LASTS_MS),
            [disk("it is full; it is slow").since(1_000)]
        );
        assert_eq!(step(&[], 20_000), []);
        assert_eq!(step(&troubles, 20_001), [], "it begins anew");
    }

    #[test]
    fn new_leader_keeps_the_recorded_start_time() {
        let mut troubles = [disk("it is full")];
        Onsets::default().date(&mut troubles, |_| Some(5), 60_000);
        assert_eq!(lasting(&troubles, 60_000), [disk("it is full").since(5)]);
    }
}
