//! Derives from the snapshot, for each zone, which sites may take over which lines while the group has no quorum. Pure.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use portolan_consensus::documents::Stored;
use portolan_dns::{Family, RecordKey, SiteCode, Ttl, ZoneName};
use portolan_lines::{
    EvacuatedSite, Service, Site, SiteAddresses, SurvivorMode, Target, in_order, record_key,
    service_lines,
};
use portolan_steering_store::SteeringSnapshot;
use portolan_survivor::{LineKey, LineRule, SiteName};
use portolan_types::{MemberId, Message, message};

/// One zone's configuration for failover without a quorum: which sites may take over which ISP lines.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct SurvivorPlan {
    /// How often sites without a quorum renew their heartbeat TXT records: the longest such interval among the zone's
    /// services. Milliseconds.
    pub interval_ms: u64,
    /// The store revision at which the source documents of this configuration last changed. The configuration governs
    /// DNS failover without a quorum.
    pub(crate) revision: u64,
    /// The highest sequence number among the sites' DNS failover actions that the Raft group has already added to its
    /// history. Sites number each action that they take while the group has no quorum.
    pub(crate) floor: u64,
    /// One rule for each ISP line that can fail over without a quorum. It names the line's home site and the sites that
    /// may take it over, in order.
    pub rules: Vec<LineRule>,
    /// The member that writes to the zone on behalf of each site.
    pub(crate) members: BTreeMap<SiteName, MemberId>,
    pub(crate) codes: BTreeMap<SiteName, SiteCode>,
    pub(crate) records: BTreeMap<LineKey, RecordKey>,
    pub(crate) ttls: BTreeMap<LineKey, Ttl>,
    /// The addresses of all sites, because a record may point to a site that does not take part in failover without a
    /// quorum.
    pub(crate) addresses: BTreeMap<(SiteName, Family), BTreeSet<String>>,
    /// The lines that cannot fail over while the group has no quorum, and why.
    pub(crate) left_out: Vec<String>,
}

/// Builds each zone's configuration for survivor mode, in which sites fail over DNS records without a Raft quorum.
/// Skips zones in which no service enables that mode.
pub(crate) fn plans(snapshot: &SteeringSnapshot) -> BTreeMap<ZoneName, SurvivorPlan> {
    let zones: BTreeSet<&ZoneName> =
        in_survivor_mode(snapshot).map(|(stored, _)| &stored.document.zone).collect();
    let plans = zones.into_iter();
    plans.filter_map(|zone| Some((zone.clone(), SurvivorPlan::of(snapshot, zone)?))).collect()
}

fn in_survivor_mode(
    snapshot: &SteeringSnapshot,
) -> impl Iterator<Item = (&Stored<Service>, &SurvivorMode)> {
    let services = snapshot.services.values().filter(|it| !snapshot.is_watched(&it.document.zone));
    let of_sites = services.filter(|stored| matches!(stored.document.target, Target::Sites(_)));
    of_sites.filter_map(|stored| Some((stored, stored.document.survivor.as_ref()?)))
}

impl SurvivorPlan {
    /// Builds a zone's configuration for failover without a quorum. `None` if no service of the zone enables it.
    pub fn of(snapshot: &SteeringSnapshot, zone: &ZoneName) -> Option<Self> {
        let of_zone = |(stored, _): &(&Stored<Service>, _)| stored.document.zone == *zone;
        let mut services = in_survivor_mode(snapshot).filter(of_zone).peekable();
        services.peek()?;
        let (sites, addresses) = (snapshot.all_sites(), snapshot.addresses());
        let mut plan = Self::new(snapshot, zone, &sites, &addresses);
        for (stored, survivor) in services {
            plan.interval_ms = plan.interval_ms.max(survivor.interval_ms);
            plan.revision = plan.revision.max(stored.modified.0);
            let own = snapshot.site_list_of(&stored.document, || &sites);
            plan.add(&stored.document, &own, &addresses, snapshot.evacuated());
        }
        Some(plan)
    }

    fn new(
        snapshot: &SteeringSnapshot,
        zone: &ZoneName,
        sites: &[Site],
        addresses: &SiteAddresses,
    ) -> Self {
        let revisions = snapshot.sites.values().map(|stored| stored.modified.0);
        let revisions = revisions.chain(snapshot.evacuation.values().map(|it| it.modified.0));
        let merged = snapshot.merged.get(zone.as_str());
        let mut plan = Self {
            revision: revisions.max().unwrap_or(0),
            floor: merged.map_or(0, |stored| stored.document.floor),
            ..Self::default()
        };
        for site in sites {
            let Some(name) = name(site) else { continue };
            if let Some(member) = site.member {
                plan.members.insert(name.clone(), member);
            }
            for family in Family::ALL {
                if let Some(known) = addresses.get(&(site.code.clone(), family)) {
                    let known = known.iter().map(ToString::to_string).collect();
                    plan.addresses.insert((name.clone(), family), known);
                }
            }
            plan.codes.insert(name, site.code.clone());
        }
        plan
    }

    fn add(
        &mut self,
        service: &Service,
        sites: &[Site],
        addresses: &SiteAddresses,
        evacuated: Option<&EvacuatedSite>,
    ) {
        let Ok(domain) = service.domain() else { return };
        for line in service_lines(service, sites) {
            for family in service.types.iter().map(|rtype| rtype.family()) {
                let key = LineKey {
                    service: Arc::from(service.name.as_str()),
                    line: line.clone(),
                    family,
                };
                let reached = |site: &Site| addresses.contains_key(&(site.code.clone(), family));
                let mut order = in_order(service, sites, &line, reached);
                if let Some(evacuated) = evacuated {
                    evacuated.reorder(&mut order);
                }
                match rule(&key, &order) {
                    Ok(rule) => self.rules.push(rule),
                    Err(why) => {
                        self.left_out.push(format!("{key}: {why}"));
                        continue;
                    }
                }
                let record = record_key(&domain, family, &line);
                self.records.insert(key.clone(), record);
                self.ttls.insert(key, service.ttl);
            }
        }
    }

    /// The members that take part in the zone's failover without a quorum: one for each site that serves an ISP line or
    /// may take one over.
    pub(crate) fn parts(&self) -> BTreeSet<MemberId> {
        let sites = self.rules.iter().flat_map(LineRule::sites);
        sites.filter_map(|site| self.members.get(site).copied()).collect()
    }

    /// Whether `site` is the regular site of this ISP line: the one that serves it while all sites are up.
    pub(crate) fn is_home(&self, line: &LineKey, site: &SiteName) -> bool {
        let rule = self.rules.iter().find(|rule| rule.key == *line);
        rule.is_some_and(|rule| rule.home == *site)
    }

    /// Finds the site that a DNS record set points to. The site must have all addresses in `contents`. It may have
    /// more, because the set can omit dead addresses. If several sites match, the one with the fewest addresses wins.
    pub(crate) fn site_at(&self, family: Family, contents: &BTreeSet<String>) -> Option<&SiteName> {
        let known = self.addresses.iter().filter(|((_, of), addresses)| {
            *of == family && !contents.is_empty() && contents.is_subset(addresses)
        });
        let found = known.min_by_key(|(_, addresses)| addresses.len());
        found.map(|((site, _), _)| site)
    }
}

/// Builds the failover rule for a line from its sites in order of preference: the first normally serves the line, and
/// the others can take it over.
fn rule(key: &LineKey, order: &[&Site]) -> Result<LineRule, Message> {
    let Some((home, others)) = order.split_first() else {
        return Err(message!("dns-no-site-serves", "no site serves it"));
    };
    if home.member.is_none() {
        return Err(message!(
            "dns-site-no-member-nobody-could",
            "its site {code} has no member, so nobody could tell whether it is alive; set the site's \
             `member`",
            code = home.code
        ));
    }
    let takers = others.iter().filter(|site| site.member.is_some());
    let takers: Vec<SiteName> = takers.filter_map(|site| name(site)).collect();
    let Some(home) = name(home).filter(|_| !takers.is_empty()) else {
        return Err(message!(
            "dns-no-other-site-member-can",
            "no other site with a member can take it over"
        ));
    };
    Ok(LineRule { key: key.clone(), home, takers })
}

/// A site's name as it appears in its heartbeat TXT record: its code in lower case, because DNS ignores case. Two site
/// codes never differ only in case.
fn name(site: &Site) -> Option<SiteName> {
    SiteName::parse(&site.code.as_str().to_ascii_lowercase()).ok()
}
