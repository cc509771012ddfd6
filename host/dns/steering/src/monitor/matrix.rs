//! The matrix of lines and sites: which sites the clients of each line can reach, and how fast.

use std::collections::{BTreeMap, BTreeSet};

use futures_util::future::join_all;
use portolan_consensus::Consistency::Stale;
use portolan_dns::{LineCode, SiteCode};
use portolan_health::{LineBasis, median_ms};
use portolan_lines::targets::{self, Target, TargetId};
use portolan_lines::{Health, LineHistory, LineOutage, Reachability, Site, checks_at};
use portolan_steering_store::{SnapshotHealth, SteeringError, SteeringSnapshot, keys};
use portolan_types::{MemberId, now_ms};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::monitor::health_monitor::{HealthMonitor, OWN_LINE};
use crate::monitor::peers;

/// The most failing checks that one cell of the line and site matrix lists.
const MAX_FAILING: usize = 5;

/// The reachability and latency of all sites for the clients of one line.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct LineHealthView {
    /// The ISP line.
    pub line: LineCode,
    /// The members that run health checks from this line and currently respond.
    pub observers: Vec<MemberId>,
    /// All sites, by code.
    pub sites: Vec<LineSiteView>,
}

/// The reachability and latency of one site for the clients of one line.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct LineSiteView {
    /// The site.
    pub site: SiteCode,
    /// Whether the site is reachable according to its checks, regardless of drains and forced states.
    pub state: Reachability,
    /// Whose checks decide `state`: those of the members on this line or on an enclosing line, or those of the Raft
    /// voters.
    pub basis: LineBasis,
    /// The smoothed median duration of the site's checks, as measured by the members on this line. Milliseconds.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub latency_ms: Option<u32>,
    /// Up to five of the checks that fail.
    pub failing: Vec<String>,
    /// How many services send the clients of this line to this site.
    pub services: usize,
    /// The latencies of the last day, one for each ten minutes, oldest first. Recorded only if a member runs checks
    /// from this line.
    pub latencies: Vec<LatencyStep>,
    /// The outages of the last day, oldest first. Recorded only if a member runs checks from this line.
    pub outages: Vec<LineOutage>,
}

/// The mean latency during one ten-minute interval.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct LatencyStep {
    /// When the interval began. Milliseconds since 1970.
    pub from_ms: u64,
    /// The mean latency in milliseconds.
    pub latency_ms: u32,
}

/// The health check targets of each site, including those of the services that run there.
pub(crate) struct SiteChecks(BTreeMap<SiteCode, BTreeMap<TargetId, Target>>);

impl SiteChecks {
    pub(crate) fn of(snapshot: &SteeringSnapshot) -> Self {
        let addresses = snapshot.addresses();
        let sites = snapshot.sites.values().map(|it| &it.document).map(|site| {
            let services = snapshot.checked_services_at(&site.code).map(Some);
            let subjects = services.chain([None]);
            let checks = subjects.flat_map(|service| checks_at(site, service, &addresses));
            (site.code.clone(), checks.map(|it| (it.id(), it)).collect())
        });
        Self(sites.collect())
    }

    pub(crate) fn at(&self, site: &Site) -> impl Iterator<Item = (&TargetId, &Target)> {
        self.0.get(&site.code).into_iter().flatten()
    }

    /// Builds one cell of the health matrix: the current state of a site as seen from an ISP line. The cell's service
    /// count and health history are not filled in.
    pub(crate) fn cell(
        &self,
        line: &LineCode,
        site: &Site,
        health_view: &SnapshotHealth<'_>,
    ) -> LineSiteView {
        let snapshot = health_view.snapshot;
        let (mut healths, mut failing, mut latencies) = (Vec::new(), Vec::new(), Vec::new());
        let mut basis = LineBasis::Voters;
        for (id, target) in self.at(site) {
            if let Some(verdict) = snapshot.verdict_on(Some(line), id) {
                healths.push(targets::health(target, verdict, health_view.now_ms));
                if !verdict.up && failing.len() < MAX_FAILING {
                    failing.push(target.to_string());
                }
            }
            if let Some(observed) = snapshot.observed(id) {
                latencies.extend(observed.latency_ms(line));
                basis = basis.max(match observed.verdict(line) {
                    Some(_) => LineBasis::Observers,
                    None => observed.along(line).fold(basis, |it, on| it.max(on.basis)),
                });
            }
        }
        let whole = health_view.site_health_on(Some(line), site).whole;
        let is_unjudged = healths.is_empty() && self.at(site).next().is_some();
        let (best, worst) = (healths.iter().min(), healths.iter().max());
        let state = match (whole, *worst.unwrap_or(&whole)) {
            (Health::Down, _) => Reachability::Down,
            (_, Health::Down) if best == worst => Reachability::Down,
            (_, Health::Down) => Reachability::Partial,
            (Health::Returning { .. }, _) | (_, Health::Returning { .. }) => {
                Reachability::Returning
            }
            (_, Health::Up) if !is_unjudged => Reachability::Up,
            _ => Reachability::Unknown,
        };
        LineSiteView {
            site: site.code.clone(),
            state,
            basis,
            latency_ms: median_ms(latencies),
            failing,
            services: 0,
            latencies: Vec::new(),
            outages: Vec::new(),
        }
    }
}

/// The ISP lines from which members have reported a result for any health check target.
pub(crate) fn observed_lines(snapshot: &SteeringSnapshot) -> BTreeSet<&LineCode> {
    let all = snapshot.line_verdicts.values();
    all.flat_map(|it| it.document.lines.keys()).collect()
}

/// For each site, the services that send the clients of the ISP line `line` to that site. Each service comes with the
/// line of the DNS record that those clients get. That is `line` itself, or a broader line as a fallback.
pub(crate) fn services_by_site<'a>(
    snapshot: &'a SteeringSnapshot,
    line: &LineCode,
) -> BTreeMap<&'a SiteCode, BTreeMap<&'a str, &'a LineCode>> {
    let mut served = BTreeMap::<_, BTreeMap<_, _>>::new();
    for (name, owners) in &snapshot.owners {
        let lines = &owners.document.lines;
        if let Some((got, families)) = line.lineage().find_map(|it| lines.get_key_value(&it)) {
            for site in families.values().flat_map(|owner| &owner.sites) {
                served.entry(site).or_default().insert(name.as_str(), got);
            }
        }
    }
    served
}

impl HealthMonitor {
    /// The health of all sites on each ISP line that has records or from which members run checks, as this member knows
    /// it. This works without a leader.
    ///
    /// # Errors
    /// If this member cannot read its store.
    pub async fn lines(&self) -> Result<Vec<LineHealthView>, SteeringError> {
        let observers = self.observers().await;
        let stored = self.store.list::<LineHistory>(keys::LINE_HISTORIES, Stale);
        let stored = stored.await?.into_iter();
        let mut histories: BTreeMap<_, _> = stored
            .filter_map(|(rest, it)| Some((keys::parse_line_and_site(&rest)?, it.ok()?.document)))
            .collect();
        let snapshot = self.store.snapshot();
        let (addresses, checks) = (snapshot.addresses(), SiteChecks::of(&snapshot));
        let health_view = SnapshotHealth::new(&snapshot, &addresses, now_ms());
        let mut lines = observed_lines(&snapshot);
        lines.extend(snapshot.owners.values().flat_map(|it| it.document.lines.keys()));
        lines.extend(observers.keys().chain(histories.keys().map(|(line, _)| line)));
        let lines: Vec<LineCode> = lines.into_iter().cloned().collect();
        let rows = lines.into_iter().map(|line| {
            let served = services_by_site(&snapshot, &line);
            let sites = snapshot.sites.values().map(|it| &it.document).map(|site| {
                let cell = checks.cell(&line, site, &health_view);
                let history = histories.remove(&(line.clone(), site.code.clone()));
                let LineHistory { mut latencies, outages } = history.unwrap_or_default();
                // The latency history has no mean for the current time interval until that interval ends, so show the
                // latest latency in its place.
                let present = latencies.get_mut(&LineHistory::step_of(health_view.now_ms));
                if let Some((stored, latency_ms)) = present.zip(cell.latency_ms) {
                    *stored = latency_ms;
                }
                let step = |(from_ms, latency_ms)| LatencyStep { from_ms, latency_ms };
                LineSiteView {
                    services: served.get(&site.code).map_or(0, BTreeMap::len),
                    latencies: latencies.into_iter().map(step).collect(),
                    outages,
                    ..cell
                }
            });
            LineHealthView {
                sites: sites.collect(),
                observers: observers.get(&line).cloned().unwrap_or_default(),
                line,
            }
        });
        Ok(rows.collect())
    }

    /// Asks all members which ISP line they are on.
    async fn observers(&self) -> BTreeMap<LineCode, Vec<MemberId>> {
        let member = &self.store.member;
        let asked = member.addresses().into_keys().map(|id| async move {
            let line = match id == member.id() {
                true => self.options.line.clone(),
                false => peers::ask(member, id, OWN_LINE, Vec::new()).await.ok()?,
            };
            Some((line?, id))
        });
        let mut observers = BTreeMap::<_, Vec<_>>::new();
        for (line, id) in join_all(asked).await.into_iter().flatten() {
            observers.entry(line).or_default().push(id);
        }
        observers
    }
}
