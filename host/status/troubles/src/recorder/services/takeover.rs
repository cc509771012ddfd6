//! After a change of leader, reconstructs which old DNS answers clients may still have cached, so that the new leader
//! measures outages correctly.

use portolan_lines::Service;
use portolan_steering_store::SteeringSnapshot;
use portolan_timeline::{Condition, Ledger};

use super::exposure::{Answer, Exposure, Phase, Servers};
use super::judge::{Cause, Judge, Served};
use super::{is_kept, servers_of, subject, ttl_ms};
use crate::recorder::inheritance::FormerOwners;
use crate::recorder::shards::Stall;

/// Reconstructs which DNS answers a service's clients may have cached, after a change of Raft leader. `recorded` is the
/// DNS steering state at the previous leader's last write to the timeline. Name servers may still serve some old
/// answers. These answers get the phase `replaced`.
pub(super) fn exposure<'a>(
    ledger: &Ledger,
    judge: &mut Judge<'a>,
    service: &'a Service,
    (recorded, former_owners): (&SteeringSnapshot, &FormerOwners),
    (replaced, stalls): (Phase, &[Stall]),
) -> Exposure {
    let (name, now_ms) = (service.name.as_str(), ledger.now_ms());
    let mut exposure = Exposure::new(servers_of(service, recorded));
    let Some((changed_ms, condition)) = ledger.last_change(&subject(name)) else { return exposure };
    let is_down = condition == Condition::Down;
    let is_stranded =
        matches!(judge.servers(ledger, service, &exposure.present.servers), Some(Served::Dead(_)));
    let of_outage = if is_down { replaced } else { Phase::Expiring(changed_ms) };
    for (before, after, at_ms) in
        former_owners.iter().filter(|it| it.0.revision < recorded.revision)
    {
        let Some((was, is)) = before.owners.get(name).zip(after.owners.get(name)) else { continue };
        if was.modified == is.modified || is_kept(&was.document, &is.document) {
            continue;
        }
        let from_ms = std::mem::replace(&mut exposure.present.from_ms, *at_ms);
        let mut answer = Answer::new(
            Servers::Sites(was.document.clone()),
            Phase::Expiring(at_ms + ttl_ms(service, recorded)),
            from_ms,
        );
        if answer.until_ms() <= now_ms {
            continue;
        }
        if let Served::Dead(cause) = judge.served(ledger, service, &was.document)
            && (is_down && !is_stranded || changed_ms > now_ms)
        {
            (answer.phase, answer.cause) = (of_outage, Some(cause));
        }
        exposure.former.push(answer);
    }
    let is_explained = is_stranded
        || exposure.dead().next().is_some()
        || stalls.iter().any(|it| it.ended.is_some() && it.concerns(service));
    if (is_down || changed_ms > now_ms) && !is_explained {
        let servers = if matches!(exposure.present.servers, Servers::Sites(_)) {
            Servers::Unseen
        } else {
            Servers::Lost
        };
        let since_ms = if is_down { changed_ms } else { now_ms };
        exposure.former.push(Answer {
            cause: Some(Cause::new(since_ms, None)),
            ..Answer::new(servers, of_outage, 0)
        });
    }
    exposure
}
