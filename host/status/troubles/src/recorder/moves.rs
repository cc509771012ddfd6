//! Records DNS lines that move between sites: as a step of an incident, as a notice, or not at all if an operator
//! caused the move.

use std::collections::{BTreeMap, BTreeSet};

use portolan_lines::{Move, Owners, Service, moves};
use portolan_timeline::{Case, Ledger, LineMove};
use portolan_types::{Message, message};

use super::effects::{known_as, listed};

/// The DNS lines that moved between sites in one update of the timeline. Each move has the affected services and a
/// flag. The flag is set if the cause may be a policy or preference rather than a failure.
#[derive(Default)]
pub(super) struct Moves(BTreeMap<LineMove, (Vec<Message>, bool)>);

impl Moves {
    pub(super) fn add(&mut self, service: &Service, before: &Owners, after: &Owners) {
        let is_steered =
            service.fastest.is_some() || service.policy.is_some() || service.followed().is_some();
        let handed_over = moves(before, after).into_iter().filter(|it| !it.from.is_empty());
        let each = handed_over.map(|Move { line, from, to, .. }| {
            let [from, to] =
                [from, to].map(|sites| sites.iter().map(ToString::to_string).collect());
            LineMove { line: line.to_string(), from, to, services: 0 }
        });
        // Deduplicate, so that IPv4 and IPv6 count as one move.
        for moved in BTreeSet::from_iter(each) {
            let (services, is_chosen) = self.0.entry(moved).or_default();
            services.push(known_as(service));
            *is_chosen |= is_steered || !service.fail_back.is_automatic();
        }
    }

    /// Records the moves of DNS lines in the timeline. `is_ordered` means that an operator's change or an evacuation
    /// caused them, so that they are not reported as automatic actions.
    pub(super) fn record(self, ledger: &mut Ledger, is_ordered: bool) {
        let mut notices = BTreeMap::<String, Vec<_>>::new();
        for (moved, (names, is_chosen)) in self.0 {
            let moved = LineMove { services: names.len(), ..moved };
            let open = |is_of: &dyn Fn(&Case) -> bool| {
                ledger
                    .cases()
                    .rev()
                    .find(|it| it.is_open() && is_of(it))
                    .map(|it| it.incident.number)
            };
            let is_return = ledger.cases().any(|it| moved.reaches(&it.place));
            match open(&|it| moved.leaves(&it.place))
                .or_else(|| open(&|it| moved.reaches(&it.place)))
            {
                Some(number) => ledger.move_line(number, &moved),
                None if (is_chosen || is_return) && !is_ordered => {
                    let text =
                        message!("{names}: {moved}", names = listed(&names), moved = moved.text());
                    notices.entry(moved.line.clone()).or_default().push(text);
                }
                None => {}
            }
        }
        for (line, texts) in notices {
            ledger.add_notice(line, portolan_types::Joined::first_few(&texts[..], 3, "; "));
        }
    }
}
