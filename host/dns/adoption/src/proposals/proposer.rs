//! Builds a proposed service from the existing records of a name.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

use portolan_dns::{
    DomainName, Family, InvalidField, InvalidValue, LineCode, RecordData, RecordKey, ServiceName,
    Ttl, ZoneName,
};
use portolan_health::{Check, CheckKind, Pace};
use portolan_lines::{
    AddressType, All, FailBack, Owners, STANDARD_PRIORITY, Service, Site, SiteAddresses,
    SiteChoice, SiteLine, SiteOverride, SitesTarget, Target, WithoutLines,
};
use portolan_types::{Message, message};

use crate::proposals::answers::{Answers, Set};
use crate::proposals::proposal::{Proposals, ProposedSite, ServiceChoices, ServiceProposal};
use crate::proposals::sites::{SitePool, unused};

/// The port of the default TCP check. Most names with per-line records are websites.
const USUAL_PORT: u16 = 443;
/// A proposal with a longer TTL than this gets a warning that failover will be slow. Seconds.
const LONG_TTL: u32 = 300;
/// The most distinct addresses that a name may have in a proposal. Each address may become a site.
const MAX_ADDRESSES: usize = 256;
/// The most characters of a domain name that go into a service's name. This leaves room for a number that makes the
/// name unique.
const NAME_STEM: usize = 56;

/// Proposes services for existing records. Later proposals reuse the sites of earlier ones.
#[derive(Default)]
pub(crate) struct Proposer {
    pool: SitePool,
    /// The names of the services, existing and proposed.
    services: BTreeSet<String>,
    /// The domain names that existing services already publish.
    steered: BTreeSet<DomainName>,
    /// Whether an existing service runs at all sites. That service would also start to use a newly proposed site that
    /// has ISP lines.
    has_open_service: bool,
}

/// Derives an unused service name from a domain name.
pub(crate) fn service_name(
    name: &DomainName,
    is_taken: &dyn Fn(&str) -> bool,
) -> Result<ServiceName, InvalidValue> {
    let stem = name.as_str().replace('*', "any").replace('/', "-");
    ServiceName::parse(&unused(&stem[..stem.len().min(NAME_STEM)], is_taken))
}

/// The ISP lines that a site serves for a domain name, and the site's weight.
#[derive(Default)]
struct Duty {
    lines: Vec<LineCode>,
    /// The weight of each of the site's addresses.
    weight: Option<u32>,
}

impl Proposer {
    /// Creates a proposer that knows the existing sites and services.
    pub(crate) fn new<'a>(
        sites: Vec<Site>,
        addresses: SiteAddresses,
        services: impl Iterator<Item = &'a Service>,
    ) -> Self {
        let mut proposer = Self { pool: SitePool::new(sites, addresses), ..Self::default() };
        let all_sites = Target::Sites(SitesTarget { sites: SiteChoice::All(All::All) });
        for service in services {
            proposer.services.insert(service.name.to_string());
            proposer.steered.extend(service.domain());
            proposer.has_open_service |= service.target == all_sites && service.primary.is_none();
        }
        proposer
    }

    /// Finds the domain names that could become services: those with different addresses per ISP line and no service
    /// yet. Counts them all, but builds proposals only for those whose index is in `wanted`. The record sets of each
    /// name must be adjacent in `sets`.
    pub(crate) fn of_zone<'a>(
        &mut self,
        zone: &ZoneName,
        sets: impl Iterator<Item = (&'a RecordKey, &'a RecordData)>,
        wanted: Range<usize>,
    ) -> Proposals {
        let sets: Vec<Set<'a>> = sets.collect();
        let mut found = Proposals::default();
        for at_name in sets.chunk_by(|one, other| one.0.name == other.0.name) {
            let is_candidate = at_name.iter().any(|(key, _)| !key.line.is_default())
                && !self.steered.contains(&at_name[0].0.name)
                && Answers::of(at_name).differ_by_line();
            if !is_candidate {
                continue;
            }
            if wanted.contains(&found.total) {
                let proposal = self.of_name(zone, at_name, &ServiceChoices::default());
                found.proposals.extend(proposal);
            }
            found.total += 1;
        }
        found
    }

    /// Drafts a failover service that could replace the existing record sets of one name. The name need not have
    /// different addresses on different ISP lines.
    ///
    /// # Errors
    /// If none of the record sets can be expressed as a service, or `choices` is invalid.
    pub(crate) fn of_name(
        &mut self,
        zone: &ZoneName,
        sets: &[(&RecordKey, &RecordData)],
        choices: &ServiceChoices,
    ) -> Result<ServiceProposal, InvalidField> {
        let answers = Answers::of(sets);
        let Some((RecordKey { name, .. }, _)) = answers.replaced.first() else {
            let sentence = message!(
                "adopt-name-no-served-aaaa-records",
                "the name has no served A or AAAA records that a service could stand for"
            );
            return Err(InvalidField::new("name", sentence));
        };
        let addresses = answers.lines.values().flat_map(BTreeMap::keys);
        if BTreeSet::from_iter(addresses).len() > MAX_ADDRESSES {
            let sentence = message!(
                "adopt-name-more-than-different-addresses",
                "the name has more than {MAX_ADDRESSES} different addresses"
            );
            return Err(InvalidField::new("name", sentence));
        }
        let mut service = self.plain_service(zone, name, &answers, choices)?;
        let first_new = self.pool.sites.len();
        let (mut duties, mut owners) = (BTreeMap::<usize, Duty>::new(), Owners::default());
        // Process the ISP lines with the fewest addresses first, because they show best which IPv4 and IPv6 addresses
        // belong to the same site.
        let mut lines = Vec::from_iter(&answers.lines);
        lines.sort_by_key(|(_, addresses)| addresses.len());
        for (&line, addresses) in lines {
            let chosen = self.pool.cover(addresses.clone(), &answers.families, &choices.sites)?;
            for (index, weight) in chosen {
                let duty = duties.entry(index).or_default();
                duty.lines.push(line.clone());
                duty.lines.sort();
                duty.weight = duty.weight.or(weight);
                for &family in &answers.families {
                    if !self.pool.addresses(index, &[family]).is_empty() {
                        let owner = owners.lines_mut().entry(line.clone()).or_default();
                        let owner = owner.entry(family).or_default();
                        owner.sites.push(self.pool.sites[index].code.clone());
                        owner.sites.sort();
                        message!("adopt-these-addresses-already", "it had these addresses already")
                            .clone_into(&mut owner.why);
                        service.spread |= owner.sites.len() > 1 || weight.is_some();
                    }
                }
            }
        }
        let new_codes = Vec::from_iter(self.pool.sites[first_new..].iter().map(|site| &site.code));
        if let Some((unknown, _)) = choices.sites.iter().find(|(_, it)| !new_codes.contains(it)) {
            let sentence = message!(
                "adopt-no-new-site-code-proposed",
                "no new site with the code {unknown} is proposed"
            );
            return Err(InvalidField::new(format!("sites.{unknown}"), sentence));
        }
        let codes = duties.keys().map(|index| self.pool.sites[*index].code.clone());
        service.target = Target::Sites(SitesTarget { sites: SiteChoice::Some(codes.collect()) });
        let mut sites = Vec::new();
        for (index, duty) in duties {
            // A service can be set to run at all sites. If such a service exists, leave the ISP lines out of the new
            // site's own configuration. Otherwise that service would start to send those lines to the new site too.
            if index >= first_new && !self.has_open_service {
                let site = &mut self.pool.sites[index];
                (site.lines, site.fallback) = (site_lines(&duty), Some(STANDARD_PRIORITY));
            }
            sites.push(self.employ(&mut service, index, duty, &answers));
        }
        service.check()?;
        self.services.insert(service.name.to_string());
        Ok(ServiceProposal {
            name: name.clone(),
            check: service.check.as_ref().map(ToString::to_string),
            notes: self.notes(&service, &sites, &answers),
            replaces: answers.replaced.iter().map(|(key, _)| (*key).clone()).collect(),
            service,
            sites,
            owners,
        })
    }

    /// Builds the proposed service, without its sites.
    fn plain_service(
        &self,
        zone: &ZoneName,
        name: &DomainName,
        answers: &Answers<'_>,
        choices: &ServiceChoices,
    ) -> Result<Service, InvalidField> {
        let is_taken = |name: &str| self.services.contains(name);
        let own_name = match &choices.service {
            Some(chosen) if is_taken(chosen.as_str()) => Err(message!(
                "adopt-service-already",
                "there is a service {chosen} already; choose another name"
            )
            .into()),
            Some(chosen) => Ok(chosen.clone()),
            None => service_name(name, &is_taken),
        };
        let usual_check = (!choices.no_default_check)
            .then(|| Check { kind: CheckKind::Tcp { port: USUAL_PORT }, pace: Pace::default() });
        let all_data = || answers.replaced.iter().map(|(_, data)| *data);
        let shortest = all_data().map(|data| data.ttl).min().unwrap_or_default();
        let types = answers.families.iter().map(|family| match family {
            Family::Ipv4 => AddressType::A,
            Family::Ipv6 => AddressType::Aaaa,
        });
        Ok(Service {
            attributes: Default::default(),
            name: own_name.map_err(|why| InvalidField::new("service", why))?,
            zone: zone.clone(),
            record: name.to_string(),
            types: types.collect(),
            ttl: choices.ttl.unwrap_or(Ttl::new(shortest.into()).unwrap_or(Ttl::MAX)),
            check: choices.check.clone().or(usual_check),
            target: Target::default(),
            lines: Some(answers.lines.keys().map(|line| (*line).clone()).collect()),
            spread: false,
            primary: None,
            spares: Vec::new(),
            overrides: BTreeMap::new(),
            fail_back: FailBack::default(),
            last_resort: None,
            fastest: None,
            policy: None,
            follow: None,
            follow_resource: None,
            without_lines: WithoutLines::Default,
            adopt: false,
            update_only: all_data().any(|data| data.values.iter().any(|value| !value.enabled)),
            survivor: None,
            max_recovery_ms: None,
            max_data_loss: None,
        })
    }

    /// Assigns the ISP lines and the weight in `duty` to one site of the service. If they differ from the site's own
    /// settings, the service stores them as an override.
    fn employ(
        &self,
        service: &mut Service,
        index: usize,
        duty: Duty,
        answers: &Answers<'_>,
    ) -> ProposedSite {
        let site = &self.pool.sites[index];
        let lists_them = answers
            .lines
            .keys()
            .all(|&line| site.priority(line).is_some() == duty.lines.contains(line));
        // A site's weight is divided among its addresses of one family (IPv4 or IPv6), so multiply the weight wanted
        // per address by the number of addresses.
        let counts = answers.families.iter().map(|it| self.pool.addresses(index, &[*it]).len());
        let count = u32::try_from(counts.max().unwrap_or(1)).unwrap_or(1);
        let weight = duty.weight.map(|weight| weight.saturating_mul(count));
        // If the site has neither ISP lines nor `fallback`, make it a fallback for all lines of this service. Any other
        // site keeps its `fallback` setting. A site with lines but no `fallback` is meant to serve only those lines.
        let is_idle = site.lines.is_empty() && site.fallback.is_none();
        let own = SiteOverride {
            lines: (!lists_them).then(|| site_lines(&duty)),
            fallback: is_idle.then_some(Some(STANDARD_PRIORITY)),
            weight: weight.filter(|_| weight != site.weight),
        };
        if own.lines.is_some() || own.fallback.is_some() || own.weight.is_some() {
            service.overrides.insert(site.code.clone(), own);
        }
        ProposedSite {
            code: site.code.clone(),
            addresses: self.pool.addresses(index, &answers.families),
            lines: duty.lines,
            new: (index >= self.pool.existing).then(|| site.clone()),
        }
    }

    fn notes(
        &self,
        service: &Service,
        sites: &[ProposedSite],
        answers: &Answers<'_>,
    ) -> Vec<Message> {
        let staying = answers.staying.iter();
        let mut notes = Vec::from_iter(staying.map(|key| {
            message!(
                "adopt-no-part-service-stays",
                "{key} is no part of the service, and stays as it is"
            )
        }));
        let seconds = service.ttl.seconds();
        if seconds > LONG_TTL {
            notes.push(message!("adopt-clients-keep-dead-address-up", "clients keep a dead address for up to {seconds} s; a shorter TTL makes failovers faster"));
        }
        let others = [
            (
                sites.len() == 1,
                message!(
                    "adopt-only-one-site",
                    "it has only one site; add another, so that its lines can fail over"
                ),
            ),
            (
                service.update_only,
                message!(
                    "adopt-update-only-paused-values-stay",
                    "it has `update_only`, so that its paused values stay; no line fails over to an address that is paused there"
                ),
            ),
            (
                self.has_open_service && sites.iter().any(|site| site.new.is_some()),
                message!(
                    "adopt-other-services-run-all-sites",
                    "other services run at all sites; the new sites get none of their lines, but their checks"
                ),
            ),
        ];
        notes.extend(others.into_iter().filter(|it| it.0).map(|it| it.1.to_owned()));
        notes
    }
}

fn site_lines(duty: &Duty) -> Vec<SiteLine> {
    let lines =
        duty.lines.iter().map(|line| SiteLine { line: line.clone(), priority: STANDARD_PRIORITY });
    lines.collect()
}
