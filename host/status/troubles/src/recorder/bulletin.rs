//! The summary of incidents that the timeline's recorder publishes for the webhook notifier.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use portolan_consensus::Revision;
use portolan_site_model::{Risk, RiskKind};
use portolan_steering_store::SteeringSnapshot;
use portolan_timeline::{Case, Ledger, Notice};
use portolan_types::TroubleKind::{
    self, ReplicaBehind, ServiceDown, ServiceUnserved, ShardUnwritable, SiteAtRisk, SiteDown,
};
use portolan_types::{Trouble, age_ms, now_ms};

use super::services::Services;

/// How long an ended problem still counts as part of its incident, in milliseconds. The timeline recorder sees the end
/// first. The status report and the checks of each site's failover readiness notice it later.
const LINGERS_MS: u64 = 60_000;
/// While an incident is still changing, alerts that a site lacks working failover are held back. This is the longest
/// such delay, in milliseconds.
const SETTLES_WITHIN_MS: u64 = 3 * LINGERS_MS;

type Identity = (TroubleKind, String);

/// The recent incidents, and which of the currently reported problems belong to them. The default value means that the
/// leader is not recording the timeline.
#[derive(Default)]
pub(crate) struct Bulletin {
    pub(crate) is_known: bool,
    /// The recent incidents for which webhooks are alerted, oldest first. A closed incident comes with the store
    /// revision at which its end was noticed.
    pub(crate) cases: Vec<(Case, Option<Revision>)>,
    pub(crate) notices: Vec<(Notice, Revision)>,
    /// The problems that are the root cause of a current or recently ended incident.
    causes: BTreeSet<Identity>,
    explained: BTreeSet<Identity>,
    /// Alerts about the risks of sites are held back until this time, because an incident has just begun or changed.
    settles_ms: u64,
    snapshot: Option<Arc<SteeringSnapshot>>,
}

impl Bulletin {
    /// Whether this problem is the root cause of an incident, so that webhooks get it as that incident's alert.
    pub(crate) fn is_cause(&self, trouble: &Trouble) -> bool {
        self.causes.contains(&(trouble.kind, trouble.subject.clone()))
    }

    /// Whether a "no standby" risk (no spare site can take over) only follows from a service failure that an incident
    /// already reports. The risk may be about the service or about one of its sites.
    fn follows_from_failed_service(&self, risk: &Risk) -> bool {
        let subject = risk.subject.as_str();
        let runs_there = |service: &str| {
            let snapshot = self.snapshot.as_ref()?;
            Some(
                snapshot
                    .services
                    .get(service)?
                    .document
                    .runs_at(&snapshot.sites.get(subject)?.document.code),
            )
        };
        let failed = self.explained.iter().filter(|(kind, _)| *kind == ServiceDown);
        matches!(risk.kind, RiskKind::NoSpare | RiskKind::Unknown)
            && failed
                .filter_map(|(_, it)| it.split(' ').next())
                .any(|it| it == subject || runs_there(it) == Some(true))
    }

    /// Whether an incident already covers this problem, so that it needs no alert of its own. For a `SiteAtRisk`
    /// problem, pass the site's risks in `risks`, or `None` if the list is incomplete.
    pub(crate) fn explains(&self, trouble: &Trouble, risks: Option<&[Risk]>) -> bool {
        let has = |kind, subject: Option<&str>| {
            subject.is_some_and(|it| self.explained.contains(&(kind, it.to_owned())))
        };
        let mut words = trouble.subject.split(' ');
        has(trouble.kind, Some(&trouble.subject))
            || match trouble.kind {
                ServiceDown => has(SiteDown, words.next_back()),
                ReplicaBehind => has(ReplicaBehind, words.next()),
                TroubleKind::ResourceDegraded => has(TroubleKind::ResourceDown, words.next()),
                SiteAtRisk => {
                    let is_new =
                        trouble.since_ms.is_some_and(|it| age_ms(it, now_ms()) < SETTLES_WITHIN_MS);
                    has(SiteAtRisk, Some(""))
                        || is_new && now_ms() < self.settles_ms
                        || risks.is_some_and(|risks| {
                            risks.iter().all(|it| self.follows_from_failed_service(it))
                        })
                }
                _ => false,
            }
    }
}

/// Builds the summary of incidents that the webhook notifier reads, at each recording step.
#[derive(Default)]
pub(super) struct Editor {
    last: Option<Arc<Bulletin>>,
    /// The problems that are root causes of incidents. Each has an expiry time, so that it is remembered for a while
    /// after it ends.
    causes: BTreeMap<Identity, u64>,
    explained: BTreeMap<Identity, u64>,
    /// The next time at which the list of incidents for webhooks must be rebuilt, to drop a problem that ended a while
    /// ago.
    again_ms: u64,
}

/// Returns the `present` problems, plus those that ended within the last `LINGERS_MS`. `known` keeps each problem's
/// expiry time between calls.
fn linger(
    known: &mut BTreeMap<Identity, u64>,
    present: impl Iterator<Item = Identity>,
    now_ms: u64,
) -> BTreeSet<Identity> {
    known.values_mut().for_each(|until_ms| *until_ms = (now_ms + LINGERS_MS).min(*until_ms));
    known.extend(present.map(|it| (it, u64::MAX)));
    known.retain(|_, until_ms| *until_ms > now_ms);
    known.keys().cloned().collect()
}

impl Editor {
    pub(super) fn bulletin(
        &mut self,
        ledger: &Ledger,
        services: &Services,
        has_news: bool,
    ) -> Arc<Bulletin> {
        let (now_ms, revision) = (ledger.now_ms(), ledger.state().revision());
        if let Some(last) = self.last.as_ref().filter(|_| !has_news && now_ms < self.again_ms) {
            return Arc::clone(last);
        }
        // A webhook is not told of incidents that ended before the webhook was added. Store revisions decide which came
        // first. If an incident ended under an earlier leader, take the revision of the timeline's last write as its
        // end.
        let (last, earlier) = match &self.last {
            Some(last) => (Arc::clone(last), revision),
            None => (Arc::default(), ledger.revision()),
        };
        let ended = BTreeMap::from_iter(
            last.cases.iter().filter_map(|(it, ended)| Some((it.incident.number, (*ended)?))),
        );
        let cases = ledger.cases().filter(|it| it.announcements > 0).map(|it| {
            let ended = ended.get(&it.incident.number).copied().unwrap_or(earlier);
            (it.clone(), (!it.is_open()).then_some(ended))
        });
        let notices = ledger.notices().iter().map(|it| {
            let known = last.notices.iter().find(|known| known.0 == *it);
            (it.clone(), known.map_or(earlier, |known| known.1))
        });

        let open = || ledger.cases().filter(|it| it.is_open());
        let causes = open().flat_map(|it| {
            it.announced_as.iter().cloned().chain([(it.incident.kind, it.incident.subject.clone())])
        });
        let faults = ledger.faults().map(|it| (it.kind, it.subject.clone()));
        let stalled =
            ledger.open_of(ShardUnwritable, "").filter_map(|it| it.subject.split(' ').next());
        let explained = faults
            .chain(stalled.map(|cluster| (ReplicaBehind, cluster.to_owned())))
            .chain(services.stranded().map(|name| (ServiceUnserved, name.clone())))
            .chain(open().any(Case::is_of_whole_site).then(|| (SiteAtRisk, String::new())));
        let causes = linger(&mut self.causes, causes, now_ms);
        let lingering = ledger
            .cases()
            .map(|it| &it.incident)
            .filter(|it| causes.contains(&(it.kind, it.subject.clone())));
        let changed = lingering.map(|it| it.steps.last().map_or(it.detected_ms, |step| step.at_ms));
        let bulletin = Arc::new(Bulletin {
            settles_ms: changed
                .max()
                .map_or(0, |at_ms| (at_ms + LINGERS_MS + ledger.clock_ms()).saturating_sub(now_ms)),
            snapshot: services.seen.clone(),
            is_known: true,
            cases: cases.collect(),
            notices: notices.collect(),
            causes,
            explained: linger(&mut self.explained, explained, now_ms),
        });
        self.again_ms =
            self.causes.values().chain(self.explained.values()).copied().min().unwrap_or(u64::MAX);
        Arc::clone(self.last.insert(bulletin))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_flapping_incident_hides_only_new_risks_and_its_own() {
        let explained = BTreeSet::from([(ServiceDown, "www at bj".to_owned())]);
        let bulletin = Bulletin { explained, settles_ms: u64::MAX, ..Bulletin::default() };
        let hides = |age_ms, services: &[&'static str]| {
            let risks = Vec::from_iter(
                services.iter().map(|it| Risk::new(RiskKind::NoSpare, *it, "no spare")),
            );
            bulletin.explains(
                &Trouble::new(SiteAtRisk, "sh", "at risk".into()).since(now_ms() - age_ms),
                Some(&risks),
            )
        };
        assert!(hides(0, &["shop"]));
        assert!(hides(SETTLES_WITHIN_MS, &["www"]));
        assert!(!hides(SETTLES_WITHIN_MS, &["www", "shop"]));
    }
}
