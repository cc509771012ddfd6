//! Builds the input of a service's steering policy, and converts the policy's proposal into advice. Pure.

use std::collections::BTreeMap;

use portolan_dns::{Family, LineCode, SiteCode};
use portolan_lines::{
    Advice, Health, HealthView, Intent, Offer, OfferedSite, Owners, Service, Shares, Site, Tier,
    offers,
};
use portolan_sandbox::steering::{self as wit, Proposal, Snapshot};
use portolan_steering_store::{SnapshotHealth, SteeringSnapshot};
use portolan_types::now_ms;

use crate::policies::figures::figures;

/// Latencies for a policy are rounded to multiples of this, and a change of up to this much is ignored as jitter.
/// Milliseconds.
const LATENCY_STEP_MS: u32 = 5;
/// A latency change of up to 1/`LATENCY_PARTS` of the old latency is ignored as jitter.
const LATENCY_PARTS: u32 = 5;

/// The input that is passed to a steering policy plugin for one DNS service.
pub(crate) struct Input {
    pub(crate) snapshot: Snapshot,
    offers: BTreeMap<LineCode, Offer>,
}

/// Builds the input for a service's steering policy plugin from the present state of the sites and their health.
pub(crate) fn present(stored: &SteeringSnapshot, service: &str) -> Option<Input> {
    let service = &stored.services.get(service)?.document;
    let addresses = stored.addresses_at(stored.sites_of(service));
    let health = SnapshotHealth::new(stored, &addresses, now_ms());
    Some(Input::new(service, &health))
}

impl Input {
    pub(crate) fn new(service: &Service, health: &SnapshotHealth<'_>) -> Self {
        let sites = &*health.sites_of(service);
        let (name, nobody) = (service.name.as_str(), Owners::default());
        let owners = health.snapshot.owners.get(name);
        let owners = owners.map_or(&nobody, |stored| &stored.document);
        let offers = offers(service, sites, health, owners, health.now_ms);
        let figures = figures(health.snapshot, service, health.now_ms);
        let capacity = |code| service.policy.as_ref()?.capacity.get(code).copied();
        let regular = sites.iter().filter(|site| service.is_regular(&site.code));
        let sites = regular.map(|site| wit::Site {
            code: site.code.to_string(),
            health: health_of(service, site, health),
            weight: service.overrides.get(&site.code).and_then(|it| it.weight).or(site.weight),
            capacity: capacity(&site.code).map(f64::from),
            load: figures.load.get(&site.code).map(|it| it.value.into()),
        });
        let mut sites = Vec::from_iter(sites);
        sites.sort_by(|one, other| one.code.cmp(&other.code));
        let lines = offers.iter().map(|(line, offer)| wit::Line {
            code: line.to_string(),
            demand: figures.demand.get(line).map(|it| it.value.into()),
            candidates: offer.candidates.iter().map(candidate).collect(),
            owners: shares(&offer.owners),
            built_in: shares(&offer.built_in),
            pinned: offer.is_pinned,
        });
        let snapshot = Snapshot {
            service: name.to_owned(),
            spread: service.spread,
            sites,
            lines: lines.collect(),
            seed: seed(name),
            extensions: Vec::new(),
        };
        Self { snapshot, offers }
    }

    /// Keeps the latencies that the steering policy got in its previous input, unless they have changed by more than
    /// jitter. Rounding alone is not enough: a latency near a rounding boundary would keep alternating between two
    /// values.
    pub(crate) fn steady(&mut self, before: &Snapshot) {
        let lines = BTreeMap::from_iter(before.lines.iter().map(|it| (&it.code, it)));
        for line in &mut self.snapshot.lines {
            let Some(old) = lines.get(&line.code) else {
                continue;
            };
            for new in &mut line.candidates {
                let old = old.candidates.iter().find(|it| it.site == new.site);
                if let Some((old_ms, new_ms)) = old.and_then(|it| it.latency_ms).zip(new.latency_ms)
                    && old_ms.abs_diff(new_ms) <= LATENCY_STEP_MS.max(old_ms / LATENCY_PARTS)
                {
                    new.latency_ms = Some(old_ms);
                }
            }
        }
    }

    /// Converts a policy's proposal into advice. The sandbox must have validated the proposal against this input.
    pub(crate) fn advice(&self, proposal: &Proposal) -> Advice {
        let assigned =
            BTreeMap::from_iter(proposal.assignments.iter().map(|it| (it.line.as_str(), it)));
        let lines = self.offers.iter().filter_map(|(line, offer)| {
            let assignment = assigned.get(line.as_str())?;
            let owners = assignment.owners.iter();
            let chosen = owners.filter_map(|it| Some((SiteCode::parse(&it.site).ok()?, it.weight)));
            Some((line.clone(), offer.resolve(&chosen.collect(), &assignment.reason)))
        });
        Advice::Given(lines.collect())
    }
}

fn health_of(service: &Service, site: &Site, view: &impl HealthView) -> wit::Health {
    let families = service.types.iter().map(|it| it.family());
    let families = families.filter(|family| view.has_address(site, *family));
    let best = families.map(|family| view.health(service, site, family)).min();
    match (view.intent(site), best) {
        (Intent::ForcedUp, _) | (Intent::Auto, Some(Health::Up)) => wit::Health::Up,
        (Intent::ForcedDown, _) | (_, Some(Health::Down)) => wit::Health::Down,
        (Intent::Draining, _) => wit::Health::Draining,
        (_, Some(Health::Returning { .. })) => wit::Health::Returning,
        _ => wit::Health::Unknown,
    }
}

fn candidate(site: &OfferedSite) -> wit::Candidate {
    let families = site.families.iter().map(|family| match family {
        Family::Ipv4 => wit::Family::Ipv4,
        Family::Ipv6 => wit::Family::Ipv6,
    });
    let rounded =
        |ms: u32| ms.saturating_add(LATENCY_STEP_MS / 2) / LATENCY_STEP_MS * LATENCY_STEP_MS;
    wit::Candidate {
        site: site.code.to_string(),
        claim: match site.tier {
            Tier::Lists(0) => wit::Claim::Lists,
            Tier::Lists(_) => wit::Claim::ListsParent,
            Tier::TakesOver | Tier::LastResort => wit::Claim::TakesOver,
        },
        priority: site.priority,
        families: families.collect(),
        latency_ms: site.latency_ms.map(rounded),
    }
}

fn shares(shares: &Shares) -> Vec<wit::Share> {
    let share =
        |(site, weight): (&SiteCode, &u32)| wit::Share { site: site.to_string(), weight: *weight };
    shares.iter().map(share).collect()
}

/// Hashes a service's name with FNV-1a. The standard library's hashers may change between Rust releases, which would
/// change the seed of the service's steering policy and so move clients to other sites.
fn seed(name: &str) -> u64 {
    let step = |hash: u64, byte: u8| (hash ^ u64::from(byte)).wrapping_mul(0x100_0000_01b3);
    name.bytes().fold(0xcbf2_9ce4_8422_2325, step)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn measured(latency_ms: u32) -> Input {
        let site = OfferedSite {
            tier: Tier::Lists(0),
            priority: 1,
            code: SiteCode::parse("sh").unwrap(),
            families: vec![Family::Ipv4],
            latency_ms: Some(latency_ms),
        };
        let line = serde_json::json!({
            "code": "CT", "candidates": [candidate(&site)], "owners": [], "built_in": [], "pinned": false,
        });
        let snapshot = serde_json::json!({
            "service": "shop", "spread": false, "sites": [], "lines": [line], "seed": 0, "extensions": [],
        });
        Input { snapshot: serde_json::from_value(snapshot).unwrap(), offers: BTreeMap::new() }
    }

    #[test]
    fn latency_jitter_is_ignored_but_a_drift_changes_the_input() {
        let given = |latencies_ms: &[u32]| {
            let (mut last, mut given) = (measured(latencies_ms[0]).snapshot, Vec::new());
            for latency_ms in latencies_ms {
                let mut input = measured(*latency_ms);
                input.steady(&last);
                last = input.snapshot;
                given.extend(last.lines[0].candidates[0].latency_ms);
            }
            given
        };
        assert_eq!(given(&[12, 13, 12, 14, 8]), [10; 5]);
        assert_eq!(given(&[100, 110, 120, 130, 120]), [100, 100, 100, 130, 130]);
    }
}
