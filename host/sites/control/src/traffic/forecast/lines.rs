//! Forecasts which DNS lines move in a site's loss, evacuation or return, and which should move but do not, by running
//! steering's own decision on a changed snapshot. This module does no I/O.

use std::collections::{BTreeMap, BTreeSet};

use portolan_consensus::documents::encode;
use portolan_dns::{Family, LineCode, SiteCode, ZoneName};
use portolan_lines::{
    Health, HealthView as _, Intent, MasterSites, Owner, Owners, Service, Site, Target,
};
use portolan_site_model::{ClusterName, DataSites, QuorumForecast, Scenario, SiteChange};
use portolan_steering::monitor::{LossVerdicts, MemberReports, SiteLoss};
use portolan_steering::policies::Advices;
use portolan_steering_store::{SnapshotHealth, SteeringOptions, SteeringSnapshot, keys};

use super::outcome::{MoveKind, Obstacle, Outcome};
use super::survivors::Survivors;
use crate::traffic::evacuation::{self, is_at};

/// The inputs for predicting which DNS lines move to other sites when a site is lost, evacuated or returned.
pub(crate) struct Assumptions {
    pub(crate) snapshot: SteeringSnapshot,
    pub(crate) reports: MemberReports,
    pub(crate) advices: Advices,
    pub(crate) options: SteeringOptions,
    pub(crate) scenario: Scenario,
    pub(crate) quorum: QuorumForecast,
    /// Where each cluster's masters are assumed to be after the site's loss or move. It is an input to the DNS
    /// forecast.
    pub(crate) masters: DataSites,
    /// How long each cluster's failover takes, in milliseconds.
    pub(crate) failover_ms: BTreeMap<ClusterName, u64>,
    /// The zones whose DNS providers do not support ISP lines, so that all clients get the answers of the line
    /// `default`.
    pub(crate) without_lines: BTreeSet<ZoneName>,
    pub(crate) now_ms: u64,
}

impl Assumptions {
    /// Whether two sets of assumptions differ in nothing but the time.
    pub(super) fn is_same(&self, other: &Self) -> bool {
        self.snapshot.has_same_decisions(&other.snapshot)
            && self.reports.is_same(&other.reports)
            && self.advices.is(&other.advices)
            && (&self.scenario, &self.quorum) == (&other.scenario, &other.quorum)
            && (&self.masters, &self.failover_ms) == (&other.masters, &other.failover_ms)
            && self.without_lines == other.without_lines
    }

    pub(crate) fn outcome(&self) -> Outcome {
        let (changed, site) = (self.changed_snapshot(), self.snapshot.site(&self.scenario.site));
        let loss = site.filter(|_| self.scenario.change == SiteChange::Loss).map(|site| SiteLoss {
            site,
            lost: &self.quorum.lost,
            left: &self.quorum.left,
            has_quorum: self.quorum.is_kept,
            options: &self.options,
            now_ms: self.now_ms,
        });
        let verdicts = loss.map(|it| it.verdicts(&changed, &self.reports));
        let (verdicts, addresses) = (verdicts.as_ref(), changed.addresses());
        let health_in = |snapshot| SnapshotHealth::new(snapshot, &addresses, self.now_ms);
        let decision = Decision {
            assumed: self,
            site,
            verdicts,
            earlier: verdicts.and_then(|it| it.undetected.as_ref()).map(health_in),
            health: health_in(verdicts.map_or(&changed, |it| &it.detected)),
            later: verdicts.and_then(|it| it.lapsed.as_ref()).map(health_in),
            survivors: (!self.quorum.is_kept).then(|| Survivors::of(&changed, &self.quorum.lost)),
        };
        let mut outcome = Outcome::default();
        for (name, stored) in &changed.services {
            if let (Target::Sites(_), Some(owners)) =
                (&stored.document.target, changed.owners.get(name))
            {
                decision.add(&stored.document, &owners.document, &mut outcome);
            }
        }
        outcome
    }

    /// The DNS steering snapshot as it would be after the site's loss or move, with the evacuation and the masters' new
    /// sites filled in.
    fn changed_snapshot(&self) -> SteeringSnapshot {
        let mut changed = self.snapshot.clone();
        if let Some(document) = evacuation::document(&changed, &self.scenario) {
            changed.assume(keys::EVACUATION, Some(encode(&document)));
        }
        for (cluster, sites) in &self.masters {
            let before = changed.masters.get(cluster).map(|it| &it.document);
            if let Some(after) = MasterSites::moved(before, sites, self.now_ms) {
                changed.assume(&keys::masters(cluster), Some(encode(&after)));
            }
        }
        changed
    }
}

struct Decision<'a> {
    assumed: &'a Assumptions,
    /// The site that is lost or moved, as DNS steering knows it. `None` if the site has only database nodes.
    site: Option<&'a Site>,
    /// The health verdicts after the site's loss. `None` for a planned move.
    verdicts: Option<&'a LossVerdicts>,
    /// The simulated health of all sites just after one site is lost. Its Raft members have stopped answering, but no
    /// health check has failed yet.
    earlier: Option<SnapshotHealth<'a>>,
    health: SnapshotHealth<'a>,
    /// The predicted health of the sites in the last stage after one site is lost. By then the lost members' old
    /// reports have expired, and only those of the remaining members count.
    later: Option<SnapshotHealth<'a>>,
    /// The model of how the remaining members would move DNS lines without a quorum (*survivor mode*). `None` if the
    /// quorum is kept.
    survivors: Option<Survivors<'a>>,
}

/// The sites that serve one ISP line of a DNS service in one address family, before and after a site's loss or move.
struct Transition<'a> {
    service: &'a Service,
    line: &'a LineCode,
    family: Family,
    before: &'a Owner,
    after: &'a Owner,
}

impl Decision<'_> {
    fn add(&self, service: &Service, owners: &Owners, outcome: &mut Outcome) {
        let (first, later) = self.decide(service, owners);
        let decided = later.as_ref().unwrap_or(&first);
        let has_lines = !self.assumed.without_lines.contains(&service.zone);
        let nobody = Owner::default();
        let mut moves: BTreeMap<_, Vec<Family>> = BTreeMap::new();
        let mut obstacles: BTreeMap<Obstacle, BTreeSet<&LineCode>> = BTreeMap::new();
        // Also include records that exist only after the failover. For example, a fallback site with IPv6 adds AAAA
        // records to a line that had only A records.
        let added = decided
            .each()
            .filter(|it| owners.lines.contains_key(it.0) && owners.of(it.0, it.1).is_none());
        for (line, family, _) in
            owners.each().chain(added).filter(|it| has_lines || it.0.is_default())
        {
            let [before, after] =
                [owners, decided].map(|it| it.of(line, family).unwrap_or(&nobody));
            let transition = Transition { service, line, family, before, after };
            if before.sites != after.sites {
                let is_late = first.of(line, family).is_some_and(|it| it.sites != after.sites);
                let lapse_ms = self.verdicts.filter(|_| is_late).map_or(0, |it| it.lapse_ms);
                let key =
                    (line, &before.sites, &after.sites, self.detection_ms(&transition) + lapse_ms);
                moves.entry(key).or_default().push(family);
            }
            if let Some(obstacle) =
                self.at_site(&transition).or_else(|| self.elsewhere(&transition))
            {
                obstacles.entry(obstacle).or_default().insert(line);
            }
        }
        let names = |codes: &[SiteCode]| codes.iter().map(ToString::to_string).collect();
        for ((line, from, to, detection_ms), families) in moves {
            let kind = MoveKind {
                zone: service.zone.clone(),
                line: line.clone(),
                families,
                from: names(from),
                to: names(to),
                detection_ms,
                ttl_seconds: self.assumed.snapshot.client_ttl(service),
            };
            outcome.add_move(kind, service);
        }
        for (obstacle, lines) in obstacles {
            outcome.risks.push(obstacle.risk(
                service,
                &self.assumed.scenario.site,
                lines.into_iter(),
            ));
        }
    }

    /// Predicts which sites serve a service's DNS lines after a site's loss or move. The first result applies right
    /// after the failure is detected. There is a second only if Raft members are lost with the site. It applies once
    /// their old health reports have expired.
    fn decide(&self, service: &Service, before: &Owners) -> (Owners, Option<Owners>) {
        if let Some(survivors) = &self.survivors {
            return (survivors.take_over(service, before, &self.health), None);
        }
        let advice = self.assumed.advices.of(service.name.as_str());
        // A service that picks the site with the lowest latency may switch early. The lost members stop reporting
        // latencies, which can change the ranking before the site is declared down.
        let earlier = self.earlier.as_ref().filter(|_| service.fastest.is_some());
        let earlier = earlier.map(|it| it.assign(service, before, advice));
        let before = earlier.as_ref().unwrap_or(before);
        let first = self.health.assign(service, before, advice);
        let later = self.later.as_ref().map(|it| it.assign(service, &first, advice));
        (first, later)
    }

    fn detection_ms(&self, transition: &Transition<'_>) -> u64 {
        let (assumed, service) = (self.assumed, transition.service);
        let dead = self
            .verdicts
            .zip(self.site)
            .filter(|_| is_at(transition.before, &assumed.scenario.site));
        let by_checks = dead.map(|(verdicts, site)| {
            verdicts.detection_ms(site, service) + assumed.quorum.election_ms
        });
        let by_masters = || assumed.failover_ms.get(&service.followed()?).copied();
        let by_survivors = self.survivors.as_ref().and_then(|it| it.detection_ms(&service.zone));
        by_checks.max(by_masters()).max(by_survivors).unwrap_or(0)
    }

    /// Returns why a DNS line would not move as intended. It should leave a site that is lost or evacuated, and go back
    /// to a site that returns.
    fn at_site(&self, transition: &Transition<'_>) -> Option<Obstacle> {
        let Transition { service, line, family, before, after } = *transition;
        let (site, view) = (self.site?, self.later.as_ref().unwrap_or(&self.health));
        let health = || view.health_on(line, service, site, family);
        let is_checked = site.check.is_some() || service.check_at(&site.code).is_some();
        Some(match (self.assumed.scenario.change, after.sites.contains(&site.code)) {
            (SiteChange::Return, false) => {
                before.before_evacuation.as_ref().filter(|it| it.site == site.code)?;
                let works = site.intent == Intent::ForcedUp
                    || site.intent == Intent::Auto && health().is_alive();
                // The returning site would not get its ISP line back. That is an obstacle only if the site is
                // unhealthy. For a healthy site, it just means that the operator has changed the configuration.
                let is_meant = service.runs_at(&site.code) && view.has_address(site, family);
                return (is_meant && !works).then_some(Obstacle::Unfit);
            }
            (SiteChange::Return, true) | (_, false) => return None,
            _ if self.survivors.is_some() => Obstacle::NoQuorum,
            (SiteChange::Loss, _) => match (site.intent, health()) {
                (Intent::ForcedUp, _) => Obstacle::ForcedUp,
                (Intent::ForcedDown, _) | (_, Health::Down) => Obstacle::NoSpare,
                _ if is_checked => Obstacle::TooFewVoters,
                _ => Obstacle::Unchecked,
            },
            _ if self.masters(service).is_some_and(|it| it.has(&site.code)) => {
                Obstacle::MastersStay
            }
            _ => Obstacle::NoSpare,
        })
    }

    /// Returns the problem, if any, with the site that serves an ISP line after a site's loss or move. The line may
    /// land on the service's last-resort site. Or it may end up apart from the database masters that it should follow.
    fn elsewhere(&self, transition: &Transition<'_>) -> Option<Obstacle> {
        let Transition { service, before, after, .. } = *transition;
        let has_moved = before.sites != after.sites;
        if has_moved && service.last_resort.as_ref().is_some_and(|it| after.sites.contains(it)) {
            return Some(Obstacle::LastResort);
        }
        let masters =
            self.masters(service).filter(|it| !it.sites.is_empty() && !it.serve(after))?;
        let stored = self.assumed.snapshot.masters.get(&service.followed()?);
        let was_with_them = stored.map_or(masters, |it| &it.document).serve(before);
        was_with_them.then_some(Obstacle::AwayFromMasters)
    }

    fn masters(&self, service: &Service) -> Option<&MasterSites> {
        self.health.masters(&service.followed()?)
    }
}
