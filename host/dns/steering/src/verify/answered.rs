//! Finds out when clients get the new answers after a DNS failover. It polls the name servers and not the provider's
//! API, to leave the API quota to the failover.

use std::collections::BTreeSet;
use std::time::Duration;

use futures_util::future::join_all;
use portolan_consensus::Consistency::Stale;
use portolan_consensus::Revision;
use portolan_dns::{DnsProvider as _, DomainName, ZoneName};
use portolan_steering_store::{ActiveCopy, Scope, SteeringError};
use portolan_types::now_ms;
use portolan_verify::{Expected, Servers, Verdict};
use tokio::time::{Instant, sleep_until};

use crate::Steering;

/// How many of the DNS names that a failover has changed are queried to verify it. The sample is spread evenly, and
/// includes the last name.
const SAMPLE: usize = 20;
/// Sets how often name servers are queried after a failover. The pause between two checks is the time waited so far
/// divided by this number, clamped to `PAUSES`.
const PRECISION: u32 = 10;
const PAUSES: (Duration, Duration) = (Duration::from_millis(250), Duration::from_secs(30));
/// After this long, a failover counts as visible in DNS answers even if some of its names still get wrong answers.
const STRAGGLERS: Duration = Duration::from_secs(30);

/// The finding that clients get the desired answers after a failover.
#[derive(Debug, Clone, Default)]
pub struct Answered {
    /// Since when clients get the desired answers, in milliseconds since 1970. If no name server can be queried, it is
    /// the time at which the provider had the change, plus its propagation time.
    pub at_ms: u64,
    /// Whether name servers of every provider have confirmed the new answers.
    pub is_confirmed: bool,
    /// The domain names for which the name servers do not give the new answer yet.
    pub except: BTreeSet<DomainName>,
}

/// A failover that is waiting to show up in DNS answers. It holds the moved domain names, a sample to query, the
/// failover's store revision, and the time when it was noticed.
struct Moved<'a> {
    names: &'a BTreeSet<DomainName>,
    sample: &'a BTreeSet<DomainName>,
    revision: Revision,
    noticed_ms: u64,
}

impl Steering {
    /// Waits until all DNS providers of a zone give the desired answers for these service names. `revision` is the
    /// store revision at which the services' ISP lines moved to other sites.
    pub async fn until_answered(
        &self,
        zone: &ZoneName,
        names: &BTreeSet<DomainName>,
        revision: Revision,
    ) -> Result<Answered, SteeringError> {
        let sample = names.iter().rev().step_by(names.len().div_ceil(SAMPLE).max(1));
        let moved =
            Moved { names, sample: &sample.cloned().collect(), revision, noticed_ms: now_ms() };
        let copies = self.store.copies(Stale).await?.of(zone);
        let mut all = Answered {
            at_ms: moved.noticed_ms,
            is_confirmed: !copies.is_empty(),
            except: BTreeSet::new(),
        };
        for answered in join_all(copies.iter().map(|it| self.answered_at(it, &moved))).await {
            let Answered { at_ms, is_confirmed, except } = answered?;
            all.is_confirmed &= is_confirmed;
            all.at_ms = all.at_ms.max(at_ms);
            all.except.extend(except);
        }
        Ok(all)
    }

    async fn answered_at(
        &self,
        active: &ActiveCopy,
        moved: &Moved<'_>,
    ) -> Result<Answered, SteeringError> {
        let (began, copy) = (Instant::now(), &active.copy);
        let held = self.connections.binding_at(copy, Stale).await?;
        let provider = self.connections.connect(&held.name, &held.stored)?;
        let caps = provider.describe().await.map_err(|it| provider.failed("describe", it))?;
        let mut servers = Servers::default();
        if held.stored.document.verify.enabled {
            servers =
                self.verifier.find_servers(&copy.zone, &held, !provider.is_remote(), true).await;
        }
        loop {
            let scope = Scope::Names(moved.sample.clone());
            let desired = self.verifier.desired_now(copy, &scope).await?;
            let mut expected = Vec::from_iter(desired.into_values());
            // The answers for a name behind the provider's proxy never change, so only the provider can tell.
            let snapshot = self.store.snapshot();
            let is_proxied = |it: &mut Expected| {
                let mut services =
                    it.services.iter().filter_map(|it| snapshot.services.get(it.as_str()));
                services.any(|it| snapshot.is_proxied(&it.document))
            };
            let has_proxied = expected.extract_if(.., is_proxied).count() > 0;
            if held.is_mirrored {
                self.verifier.accept_unheld(copy, &servers, &mut expected).await?;
            }
            let (reports, turn) = self.verifier.verifier.verify(&servers, &expected, true).await;
            // Ignore a name server that does not answer, such as one at the failed site, because it cannot give any
            // client an outdated answer.
            let (mut except, mut is_asked) = (BTreeSet::new(), false);
            for report in &reports {
                let answers = report.lines.iter().flat_map(|line| &line.answered);
                for answer in answers.filter(|it| it.error.is_none()) {
                    is_asked |= answer.verdict != Verdict::NotVerified;
                    except.extend((answer.verdict == Verdict::Wrong).then(|| report.name.clone()));
                }
            }
            let are_stragglers = except.len() < reports.len() && began.elapsed() > STRAGGLERS;
            let is_right = except.is_empty() || are_stragglers;
            if is_right && is_asked && !has_proxied {
                return Ok(Answered { at_ms: now_ms(), except, is_confirmed: true });
            }
            if is_right && let Some(refused) = self.sent_except(active, moved).await? {
                let lag = if is_asked { Duration::ZERO } else { caps.served_within() };
                except.extend(refused);
                let at_ms = now_ms() + lag.as_millis() as u64;
                return Ok(Answered { at_ms, except, is_confirmed: is_asked });
            }
            let pause = (began.elapsed() / PRECISION).clamp(PAUSES.0, PAUSES.1);
            sleep_until(turn.max(Instant::now() + pause)).await;
        }
    }

    /// The names of the failover `moved` that the DNS provider in `active` has refused. `None` until it has the others.
    async fn sent_except(
        &self,
        active: &ActiveCopy,
        moved: &Moved<'_>,
    ) -> Result<Option<BTreeSet<DomainName>>, SteeringError> {
        if self.store.is_watched(&active.copy.zone) {
            // A watch-only zone may never be fully in sync. So check only that the names that failed over have their
            // desired values at the provider.
            let scope = Scope::Names(moved.sample.clone());
            let survey = self.reconciler.planner.survey(&active.copy, scope, Stale).await?;
            let has_all = survey.plan.changes().all(|it| {
                let [before, after] =
                    [&it.before, &it.after].map(|set| set.as_ref().map(|set| &set.data.values));
                before == after
            });
            return Ok(has_all.then(BTreeSet::new));
        }
        let delivery = self.delivery_at(std::slice::from_ref(active)).await?;
        let refused =
            moved.names.iter().filter(|it| !delivery.has(it, moved.revision, moved.noticed_ms));
        Ok(Some(BTreeSet::from_iter(refused.cloned())).filter(|it| it.len() < moved.names.len()))
    }
}
