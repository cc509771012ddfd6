//! Tracks the DNS answers that the clients of one service may have cached, and derives the service's availability from
//! them.

use portolan_consensus::Revision;
use portolan_lines::{Owners, Service};
use portolan_steering_store::SteeringSnapshot;
use portolan_timeline::{Condition, Ledger, Subject};

use super::judge::{Cause, Served};
use super::{is_kept, subject, ttl_ms};
use crate::recorder::shards::Stall;

/// How long the outage statistics remember a DNS answer after it has expired from resolver caches, in milliseconds.
/// Failures are detected with a delay. So it may still turn out that the answer pointed to a dead server.
const VERDICT_MS: u64 = 30_000;
/// The uncertainty of a failure's start time, in milliseconds. The recorded start is the last good probe, and the real
/// start may be this much later.
const PRECISION_MS: u64 = 2_000;

/// The servers that a DNS answer points to.
#[derive(Clone)]
pub(super) enum Servers {
    Sites(Owners),
    /// The master of a cluster, or the active instance of a resource.
    Database,
    /// The DNS answer dates from before this leader took over, so it is not known which sites it points to.
    Unseen,
    /// The DNS answer points to a wrong server, such as a demoted master. It counts as an outage until the answer
    /// expires, even if that server is healthy.
    Lost,
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Phase {
    /// The current answer: the one that Portolan wants clients to get, or that it has found in a watched zone.
    Present,
    /// Portolan has replaced this DNS answer with a newer one, but name servers may still serve the old one. Holds the
    /// store revision and the time of that decision.
    Replaced(Revision, u64),
    /// The name servers have stopped serving this old DNS answer, but resolvers may cache it until this time.
    Expiring(u64),
}

pub(super) struct Answer {
    pub(super) servers: Servers,
    pub(super) phase: Phase,
    /// The time from which clients can get this DNS answer, as far as it is known, in milliseconds.
    pub(super) from_ms: u64,
    /// Why the answer points to a dead server. `None` while it does not.
    pub(super) cause: Option<Cause>,
}

impl Answer {
    pub(super) fn new(servers: Servers, phase: Phase, from_ms: u64) -> Self {
        Self { servers, phase, from_ms, cause: None }
    }

    pub(super) fn until_ms(&self) -> u64 {
        if let Phase::Expiring(at_ms) = self.phase { at_ms } else { u64::MAX }
    }
}

pub(super) struct Exposure {
    pub(super) present: Answer,
    pub(super) former: Vec<Answer>,
    /// Whether the servers in the current answer pass their health checks.
    pub(super) is_healthy: bool,
    /// When the last outage ended because the servers in a DNS answer recovered, in milliseconds since 1970.
    pub(super) recovered_ms: u64,
    /// Whether a server in one of the service's DNS answers has failed or recovered. If so, the end time of the
    /// service's outage must be computed again.
    pub(super) is_changed: bool,
}

impl Exposure {
    pub(super) fn new(servers: Servers) -> Self {
        Self {
            present: Answer::new(servers, Phase::Present, 0),
            former: Vec::new(),
            is_healthy: false,
            recovered_ms: 0,
            is_changed: false,
        }
    }

    pub(super) fn dead(&self) -> impl Iterator<Item = (&Answer, &Cause)> {
        self.former.iter().chain([&self.present]).filter_map(|it| Some((it, it.cause.as_ref()?)))
    }

    pub(super) fn awaits_name_servers(&self) -> bool {
        self.former.iter().any(|it| matches!(it.phase, Phase::Replaced(..)))
    }

    /// Notes that the service's DNS records should now point to `servers`. The old answer is remembered for as long as
    /// clients may still get it.
    pub(super) fn lead_to(&mut self, servers: Servers, replaced: Phase, now_ms: u64) {
        let stays = match (&self.present.servers, &servers) {
            (Servers::Sites(was), Servers::Sites(is)) => is_kept(was, is),
            (Servers::Sites(_), _) => false,
            _ => true,
        };
        if stays {
            self.present.servers = servers;
        } else {
            let former =
                std::mem::replace(&mut self.present, Answer::new(servers, Phase::Present, now_ms));
            // `self.former` lists the replaced DNS answers that resolvers may still cache. The answer that was just
            // replaced may include all addresses of an older, healthy one. Drop such older answers, to keep the list
            // short for a flapping service.
            let is_covered = |it: &mut Answer| {
                it.cause.is_none()
                    && matches!((&it.servers, &former.servers), (Servers::Sites(was), Servers::Sites(is)) if is_kept(was, is))
            };
            let from_ms = self
                .former
                .extract_if(.., is_covered)
                .map(|it| it.from_ms)
                .fold(former.from_ms, u64::min);
            self.former.push(Answer { phase: replaced, from_ms, ..former });
        }
    }

    /// Notes that the name servers no longer give the answers that were replaced up to `revision`. `answered_ms` is when a
    /// query has shown that.
    pub(super) fn expire(
        &mut self,
        ledger: &mut Ledger,
        revision: Revision,
        answered_ms: Option<u64>,
        expired_ms: u64,
    ) {
        for answer in &mut self.former {
            if matches!(answer.phase, Phase::Replaced(it, _) if it <= revision) {
                answer.phase = Phase::Expiring(expired_ms);
                self.is_changed |= answer.cause.is_some();
                if let Some(incident) = answer.cause.as_ref().and_then(|it| it.incident) {
                    ledger.note_answered(incident, answered_ms, expired_ms);
                }
            }
        }
    }

    /// Notes an outdated DNS answer that points to a wrong server, such as a demoted master. The service counts as down
    /// until that answer expires from caches.
    pub(super) fn lose(&mut self, cause: Cause, phase: Phase) {
        self.former.push(Answer { cause: Some(cause), ..Answer::new(Servers::Lost, phase, 0) });
    }

    /// Records the periods in which a database master accepted no writes as outages of the service whose DNS records
    /// point to it. Returns when the last period ended.
    pub(super) fn share_stalls(
        &mut self,
        ledger: &mut Ledger,
        (service, snapshot): (&Service, &SteeringSnapshot),
        stalls: &[Stall],
        replaced: Phase,
    ) -> Option<u64> {
        let mut last_ms = None;
        for ended in stalls.iter().filter(|it| it.concerns(service)).filter_map(|it| it.ended) {
            let (name, mut until_ms) = (service.name.to_string(), ended.until_ms);
            if let Some(incident) = ended.incident {
                ledger.set(&subject(&name), ended.from_ms, Condition::Down);
                ledger.hit(incident, &[name]);
                if ended.has_moved {
                    self.lose(Cause::new(ended.from_ms, Some(incident)), replaced);
                }
            } else if self.dead().all(|(it, _)| it.until_ms() <= ended.from_ms) {
                ledger.set(&subject(&name), ended.from_ms, Condition::Planned);
                until_ms += if ended.has_moved { ttl_ms(service, snapshot) } else { 0 };
            }
            (self.recovered_ms, self.is_changed, last_ms) = (until_ms, true, Some(ended.until_ms));
        }
        last_ms
    }

    /// Records whether the service is up, based on all DNS answers that clients may still have. The callback `judge`
    /// gives the health of an answer's servers, or `None` if unchanged. `passing_ms` is when recovered servers began to
    /// pass their health checks.
    pub(super) fn record(
        &mut self,
        ledger: &mut Ledger,
        subject: &Subject,
        passing_ms: Option<u64>,
        mut judge: impl FnMut(&Ledger, &Servers) -> Option<Served>,
    ) {
        let now_ms = ledger.now_ms();
        self.former.retain(|it| it.until_ms() > now_ms.saturating_sub(VERDICT_MS));
        for answer in self.former.iter_mut().chain([&mut self.present]) {
            let (served, until_ms) = (judge(ledger, &answer.servers), answer.until_ms());
            self.is_healthy = matches!(served, Some(Served::Healthy));
            match (served, &answer.cause) {
                (Some(Served::Dead(cause)), Some(_)) => answer.cause = Some(cause),
                (Some(Served::Dead(cause)), None)
                    if until_ms > now_ms.min(cause.since_ms + PRECISION_MS) =>
                {
                    ledger.set(subject, cause.since_ms.max(answer.from_ms), Condition::Down);
                    (answer.cause, self.is_changed) = (Some(cause), true);
                }
                (Some(Served::Healthy | Served::Unobserved), Some(cause)) => {
                    let at_ms = passing_ms.filter(|it| *it > cause.since_ms).unwrap_or(now_ms);
                    self.recovered_ms = self.recovered_ms.max(at_ms.min(until_ms));
                    (answer.cause, self.is_changed) = (None, true);
                }
                _ => {}
            }
        }
        let usual = if self.is_healthy { Condition::Up } else { Condition::Unknown };
        let is_changed = std::mem::take(&mut self.is_changed);
        match self.dead().map(|(it, _)| it.until_ms()).fold(self.recovered_ms, u64::max) {
            u64::MAX => {}
            until_ms if is_changed || until_ms > now_ms => ledger.set(subject, until_ms, usual),
            _ => ledger.keep(subject, usual),
        }
    }
}
