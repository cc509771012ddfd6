//! Waits until the name servers answer with the new sites of the DNS services that a site's move affects.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use futures_util::{StreamExt as _, stream};
use portolan_consensus::Consistency::Stale;
use portolan_consensus::Space;
use portolan_consensus::documents::decode;
use portolan_dns::{DomainName, ZoneName};
use portolan_lines::{Owner, Service, Target};
use portolan_site_model::{Scenario, Services, SiteChange, is_same_site};
use portolan_steering::{Steering, SteeringError};
use portolan_steering_store::{NameDocument as _, OwnedSets, SteeringSnapshot};
use portolan_types::message;
use tokio::time::Instant;

use crate::traffic::evacuation::{PATIENCE, is_at, settled};
use crate::traffic::forecast::Providers;
use crate::traffic::nodes;
use crate::traffic::sites::PlaceValues;

/// How many zones are verified concurrently. A zone that is hosted at several DNS providers counts once for each.
const COPIES_AT_ONCE: usize = 8;

pub(crate) async fn verify(
    steering: &Steering,
    scenario: &Scenario,
    services: Services,
    force: bool,
) -> Result<Duration, SteeringError> {
    let deadline = Instant::now() + PATIENCE;
    let snapshot = &settled(steering, &scenario.site, deadline).await?;
    let without_lines = &Providers::load(steering, snapshot).await?.zones_without_lines();
    let selection = Selection { snapshot, scenario, services, force, without_lines };
    let written = match (scenario.change, services) {
        (SiteChange::Return, _) | (_, Services::Following) => BTreeSet::new(),
        _ => still_written(steering, &PlaceValues::of(snapshot, &scenario.site)).await?,
    };
    // Also verify services that moved away from the site before the evacuation began. This is needed only if the DNS
    // provider still has their old records.
    let is_overdue = |service: &Service| {
        let owners = snapshot.owners.get(service.name.as_str());
        !written.is_empty()
            && service.domain().is_ok_and(|it| written.contains(&it))
            && !owners.is_some_and(|it| {
                it.document.each().any(|(_, _, owner)| is_at(owner, &scenario.site))
            })
    };
    let mut zones: BTreeMap<&ZoneName, BTreeSet<DomainName>> = BTreeMap::new();
    for service in Vec::from_iter(snapshot.services.values().map(|it| &it.document)) {
        let is_touched = match &service.target {
            Target::Sites(_) => selection.is_touched(service)? || is_overdue(service),
            _ if services == Services::Independent => false,
            target => {
                let all = steering.planner.clusters.candidates(target).await;
                all.iter().any(|node| nodes::stands_at(node, &scenario.site))
            }
        };
        if is_touched {
            zones.entry(&service.zone).or_default().extend(service.domain());
        }
    }
    let copies = steering.store.copies(Stale).await?.select(zones.keys().copied(), None);
    let each = copies
        .iter()
        .map(|it| steering.verifier.confirm(&it.copy, &zones[&it.copy.zone], force, deadline));
    let mut ttls = stream::iter(Vec::from_iter(each)).buffer_unordered(COPIES_AT_ONCE);
    let mut longest = Duration::ZERO;
    while let Some(ttl) = ttls.next().await {
        longest = longest.max(ttl?);
    }
    Ok(longest)
}

/// Returns the domain names that still point to one of a site's addresses. Judges by the records that Portolan last
/// wrote to the DNS providers.
async fn still_written(
    steering: &Steering,
    values: &PlaceValues,
) -> Result<BTreeSet<DomainName>, SteeringError> {
    let (state, mut names) = (steering.member().state(Stale).await?, BTreeSet::new());
    for (key, record) in state.range(Space::Steering, OwnedSets::PREFIX, "") {
        if str::from_utf8(&record.value).is_ok_and(|it| values.may_be_in(it)) {
            let owned: OwnedSets = decode(&key, &record.value)?;
            let origin = owned.origin.clone();
            for (key, set) in owned.at(&origin) {
                let mut written = set.last.iter().flat_map(|it| &it.values);
                names.extend(
                    written.any(|it| it.enabled && values.is_here(&it.content)).then_some(key.name),
                );
            }
        }
    }
    Ok(names)
}

/// How long resolvers may still cache an answer, in any zone, that points to a site.
pub(crate) async fn lingering(steering: &Steering, site: &str) -> Result<Duration, SteeringError> {
    let values = PlaceValues::of(&steering.store.current_snapshot().await?, site);
    let mut longest_ms = 0;
    for zone in steering.store.histories().zones().await? {
        let former = steering.store.histories().former_answers(&zone).await?;
        longest_ms = longest_ms.max(values.lingering_ms(&former));
    }
    Ok(Duration::from_millis(longest_ms))
}

/// Selects the DNS services whose answers are verified in one step of a site's evacuation or return. It covers only
/// services that point to sites, not those that point to database nodes.
struct Selection<'a> {
    snapshot: &'a SteeringSnapshot,
    scenario: &'a Scenario,
    services: Services,
    force: bool,
    without_lines: &'a BTreeSet<ZoneName>,
}

impl Selection<'_> {
    /// Whether the evacuation or return may have changed this service's DNS answers, so that they must be verified.
    /// Returns an error if the service still points to the site being evacuated.
    fn is_touched(&self, service: &Service) -> Result<bool, SteeringError> {
        let (name, site) = (&service.name, self.scenario.site.as_str());
        let masters = service.followed().and_then(|it| self.snapshot.masters.get(&it));
        let masters = masters.map(|it| &it.document);
        let has_site = |sites: &BTreeSet<String>| sites.contains(&site.to_ascii_lowercase());
        let (has_masters, had_masters) =
            masters.map_or((false, false), |it| (has_site(&it.sites), has_site(&it.former)));

        let has_lines = !self.without_lines.contains(&service.zone);
        let owners = self.snapshot.owners.get(name.as_str());
        let served = || {
            owners
                .iter()
                .flat_map(|it| it.document.each())
                .filter(|it| has_lines || it.0.is_default())
        };
        let here = served().find(|(_, _, owner)| is_at(owner, site));
        let has_left = |owner: &Owner| {
            owner.before_evacuation.as_ref().is_some_and(|it| is_same_site(it.site.as_str(), site))
        };
        let is_following = self.services == Services::Following;
        if self.scenario.change == SiteChange::Return {
            // Some services point their DNS records at the site of their database masters. When a site returns to
            // service, their answers are normally verified after the masters have moved. But if the masters are split
            // between sites, the records can move back earlier. So verify them in the phase that moves DNS traffic too.
            let by_masters_alone = has_masters && masters.is_some_and(|it| it.sites.len() == 1);
            return Ok(if is_following {
                has_masters
            } else {
                here.is_some() && !by_masters_alone
            });
        }
        match here.filter(|_| !self.force && has_masters == is_following) {
            Some((line, ..)) if has_masters => Err(SteeringError::Unavailable(message!(
                "site-line-service-still-masters-follows",
                "the line {line} of the service {name} is still at {site}, with the masters that it follows"
            ))),
            Some((line, ..)) => Err(SteeringError::Unavailable(message!(
                "site-line-service-still-no-other",
                "the line {line} of the service {name} is still at {site}: no other healthy site can serve it"
            ))),
            None if is_following => Ok(had_masters),
            None => Ok(served().any(|(_, _, owner)| has_left(owner))),
        }
    }
}
