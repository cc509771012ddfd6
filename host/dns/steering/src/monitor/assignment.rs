//! Decides from the health check verdicts which sites serve the ISP lines of each service.

use std::collections::BTreeMap;

use bytes::Bytes;
use portolan_consensus::documents::{Stored, encode};
use portolan_dns::SiteCode;
use portolan_lines::targets::{Target, TargetId};
use portolan_lines::{FailBack, Owners, Service, line_news, moves};
use portolan_steering_store::{EventKind, SnapshotHealth, SteeringSnapshot, keys};
use portolan_types::mode::Mode;
use portolan_types::{Message, Revision, message};

use super::patience::postpone;
use crate::monitor::evaluator::Writes;
use crate::policies::Advices;

/// How often the leader retries assigning ISP lines to sites while it waits for the first health check verdicts.
const WAITING_MS: u64 = 1_000;
/// The longest interval at which the leader reassigns ISP lines for services that choose sites by latency or by a
/// policy plugin. The interval is shorter for a service whose minimum time between moves is shorter.
const LATENCY_MS: u64 = 5_000;
/// A minute. The time windows in which a fail-back is allowed open and close at whole minutes.
const MINUTE_MS: u64 = 60_000;

/// The writes and events that result from assigning one service's lines.
#[derive(Default)]
struct Decision {
    /// The encoded new `Owners` document. `None` if the assignment has not changed.
    text: Option<Bytes>,
    news: Vec<Message>,
    moved_to: Vec<SiteCode>,
    is_postponed: bool,
}

impl Decision {
    fn new(before: &Owners, after: &Owners) -> Self {
        if after == before {
            return Self::default();
        }
        let moved = moves(before, after).into_iter();
        let handed_over = moved.filter(|it| !it.from.is_empty());
        Self {
            text: Some(encode(after)),
            news: line_news(before, after),
            moved_to: handed_over.flat_map(|moved| moved.to).collect(),
            is_postponed: false,
        }
    }
}

/// Computes the store writes that reassign the ISP lines of `services` to other sites. `foreseen` is the sites'
/// expected health once the latest probe results are confirmed. A move is postponed unless both the current and the
/// expected health call for it.
pub(crate) fn changed_owners<'a>(
    services: impl IntoIterator<Item = &'a Stored<Service>>,
    health_view: &SnapshotHealth<'_>,
    foreseen: Option<&SnapshotHealth<'_>>,
    advices: &Advices,
) -> Writes {
    let (snapshot, mut writes) = (health_view.snapshot, Writes::default());
    let nobody = Owners::default();
    let (mut decided, mut decision, mut news) = (None, Decision::default(), Vec::new());
    for Stored { document: service, .. } in services {
        let name = service.name.as_str();
        if service.target.is_of_nodes() {
            continue;
        }
        let stored = snapshot.owners.get(name);
        let before = stored.map_or(&nobody, |stored| &stored.document);
        // Reuse the previous service's line assignment if this service has the same steering settings and state. This
        // is common, because thousands of services are usually created from one template.
        if !decided.is_some_and(|(other, owners)| {
            owners == before
                && service.is_steered_like(other)
                && snapshot.patience_s(service) == snapshot.patience_s(other)
        }) {
            let mut after = health_view.assign(service, before, advices.of(name));
            let is_postponed = foreseen.filter(|_| after != *before).is_some_and(|foreseen| {
                postpone(before, &mut after, &foreseen.assign(service, before, advices.of(name)))
            });
            decided = Some((service, before));
            decision = Decision { is_postponed, ..Decision::new(before, &after) };
        }
        writes.postponed.extend(decision.is_postponed.then(|| name.to_owned()));
        if decision.text.is_some() {
            let mode = Mode::of(snapshot.is_watched(&service.zone));
            news.extend(decision.news.iter().map(|it| (service, mode.mark(it.clone()))));
            writes.moved_to.extend_from_slice(&decision.moved_to);
            let revision = stored.map_or(Revision::ZERO, |stored| stored.modified);
            let key = keys::owners(&service.name);
            writes.documents.push((key, revision, decision.text.clone()));
        }
    }
    writes.events = line_events(news);
    writes
}

/// The earliest time after `now_ms` at which ISP lines must be reassigned to sites even without new input. There are
/// three causes. A recovered health check target has been up long enough for a fail-back. The wait for a first health
/// result may have ended. Or a service's choice of sites depends on the time.
pub(crate) fn next_decision_ms(
    snapshot: &SteeringSnapshot,
    targets: &BTreeMap<TargetId, (Target, Vec<Message>)>,
    now_ms: u64,
) -> u64 {
    let returns = targets.iter().filter_map(|(id, (target, _))| match snapshot.verdict(id) {
        Some(verdict) => verdict.returns_at_ms(&target.pace()),
        None => {
            let latest_ms = snapshot.last_arrival_ms + target.first_verdict_ms();
            Some(latest_ms.min(now_ms + WAITING_MS))
        }
    });
    let services = snapshot.services.values().map(|it| &it.document);
    let hold_ms =
        |it: &Service| it.fastest.map(|it| it.hold_ms).or(it.policy.as_ref().map(|it| it.hold_ms));
    let choices = services.filter_map(|service| match (service.fail_back, hold_ms(service)) {
        (_, Some(hold_ms)) => Some(now_ms + hold_ms.clamp(WAITING_MS, LATENCY_MS)),
        (FailBack::Window { .. }, _) => Some((now_ms + 1).next_multiple_of(MINUTE_MS)),
        _ => None,
    });
    returns.chain(choices).filter(|at_ms| *at_ms > now_ms).min().unwrap_or(u64::MAX)
}

/// If up to this many services move in the same way, each gets its own event. More services share one event.
const MAX_SINGLE_EVENTS: usize = 20;

/// The events for what has happened to the ISP lines of services.
fn line_events(news: Vec<(&Service, Message)>) -> Vec<(EventKind, Message)> {
    let mut alike: BTreeMap<Message, Vec<&str>> = BTreeMap::new();
    for (service, sentence) in news {
        let services = alike.entry(sentence).or_default();
        services.push(service.name.as_str());
    }
    let texts = alike.into_iter().flat_map(|(sentence, services)| {
        let together = services.len() > MAX_SINGLE_EVENTS;
        let subjects: Vec<Message> = match (together, services.as_slice()) {
            (true, [first, .., last]) => {
                vec![message!(
                    "dns-services-to",
                    "{count} services, {first} to {last}",
                    count = services.len()
                )]
            }
            _ => services.into_iter().map(Message::verbatim).collect(),
        };
        let texts = subjects.into_iter().map(|subject| message!("{subject}: {sentence}"));
        texts.collect::<Vec<_>>()
    });
    texts.map(|text| (EventKind::Line, text)).collect()
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn many_services_that_move_alike_are_one_event() {
        let service = |number: usize| -> Service {
            let name = format!("s{number:03}");
            let service = json!({"name": name, "zone": "example.com", "record": name});
            serde_json::from_value(service).unwrap()
        };
        let services: Vec<Service> = (0..100).map(service).collect();
        let sentence = "default (ipv4) goes from sh to bj: sh is down";
        let moved = |service| (service, sentence.into());
        let few: Vec<_> = services[..2].iter().map(moved).collect();
        let texts = |moved| -> Vec<String> {
            let events: Vec<_> = line_events(moved);
            events.into_iter().map(|(_, text)| text.to_string()).collect()
        };
        assert_eq!(texts(few), [format!("s000: {sentence}"), format!("s001: {sentence}")]);
        let all: Vec<_> = services.iter().map(moved).collect();
        assert_eq!(texts(all), [format!("100 services, s000 to s099: {sentence}")]);
    }
}
