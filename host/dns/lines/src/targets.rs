//! The targets of health checks. A target is an address of a site or of a service, or a member of the group.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;

use portolan_dns::Family;
use portolan_health::{Check, Pace, Verdict};
use portolan_types::{MemberId, Message, ToMessage, age_ms, message};
use serde::{Deserialize, Serialize};
use sha2::{Digest as _, Sha256};

use crate::health::Health;
use crate::host::asking_for;
use crate::service::Service;
use crate::site::{Site, SiteAddresses};

/// The length in bytes of a health check target's ID: long enough that no two targets in a Raft group get the same ID.
const ID_BYTES: usize = 12;
/// The time that the leader needs to collect the members' votes on a health check target and store whether it is up, in
/// milliseconds.
const VOTING_MS: u64 = 2_000;
/// The longest time that line assignment waits for a new target's first health check result. It is capped because a new
/// service's name does not resolve during the wait.
const MAX_FIRST_VERDICT_MS: u64 = 30_000;

/// A server address or a member whose health is checked. Sites and services with the same check at the same address
/// share one target.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
#[serde(rename_all = "lowercase")]
pub enum Target {
    /// A server that is probed with a check.
    Server {
        /// The address that is checked.
        address: IpAddr,
        check: Box<Check>,
    },
    /// A member of the group, which is up while it answers the other members.
    Member(MemberId),
}

/// The ID of a health check target, as used in the store and in messages between members.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(transparent)]
pub struct TargetId(pub String);

impl Target {
    /// The ID: a digest of the target's content.
    pub fn id(&self) -> TargetId {
        // A target is plain data, so serializing it cannot fail.
        let text = serde_json::to_vec(self).unwrap_or_default();
        TargetId(hex::encode(&Sha256::digest(text)[..ID_BYTES]))
    }

    /// How long to wait for this target's first health result (up or down) before assigning ISP lines to sites, in
    /// milliseconds. It is the time needed to declare the target down if it never answers.
    pub fn first_verdict_ms(&self) -> u64 {
        let pace = self.pace();
        let probes = u64::from(pace.down_after) * (pace.timeout_ms + pace.interval_ms);
        (probes + VOTING_MS).min(MAX_FIRST_VERDICT_MS)
    }

    /// The timing of the target's probes.
    pub fn pace(&self) -> Pace {
        match self {
            Self::Server { check, .. } => check.pace.clone(),
            Self::Member(_) => Pace::default(),
        }
    }
}

impl ToMessage for Target {
    fn to_message(&self) -> Message {
        match self {
            Self::Server { address, check } => {
                message!("line-at-check-address", "{check} at {address}")
            }
            Self::Member(id) => message!("verify-member", "member {id}"),
        }
    }
}

portolan_types::display_message!(Target);

/// The known addresses of a site in a family.
pub fn addresses<'a>(site: &Site, family: Family, known: &'a SiteAddresses) -> &'a [IpAddr] {
    let known = known.get(&(site.code.clone(), family));
    known.map_or(&[], Vec::as_slice)
}

/// The health check targets whose results decide whether a site is up.
pub fn of_site(site: &Site, known: &SiteAddresses) -> Vec<Target> {
    if let Some(only) = of_site_at(site, None) {
        return vec![only];
    }
    let all = Family::ALL.into_iter();
    all.flat_map(|family| addresses(site, family, known))
        .filter_map(|address| of_site_at(site, Some(*address)))
        .collect()
}

/// The health check target that decides whether a site is up at `address`. If `address` is `None`, only a target that
/// does not depend on the site's addresses is returned. Returns `None` if nothing checks the site.
pub fn of_site_at(site: &Site, address: Option<IpAddr>) -> Option<Target> {
    let Some(check) = &site.check else {
        return site.member.map(Target::Member);
    };
    let address = site.check_address.or(address)?;
    let check = Box::new(match &site.host {
        Some(host) => asking_for(check, &host.name),
        None => check.clone(),
    });
    Some(Target::Server { address, check })
}

/// The health check target that decides whether a service is up at one address of a site. `None` if the service has no
/// check.
pub fn of_service_at(service: &Service, site: &Site, address: IpAddr) -> Option<Target> {
    let check = service.check_at(&site.code)?;
    let check = Box::new(match site.host {
        Some(_) => asking_for(check, &service.domain().ok()?),
        None => check.clone(),
    });
    let address = site.check_address.unwrap_or(address);
    Some(Target::Server { address, check })
}

/// Health check targets, each with the sites and services that it is checked for.
pub type Targets = BTreeMap<TargetId, (Target, Vec<Message>)>;

/// All health check targets of these sites and services.
pub fn all<'a>(
    sites: &[&Site],
    services: impl Iterator<Item = &'a Service>,
    known: &SiteAddresses,
) -> Targets {
    let mut targets = Targets::new();
    let mut add = |target: Option<Target>, purpose: Message| {
        if let Some(target) = target {
            let (_, purposes) = targets.entry(target.id()).or_insert_with(|| (target, Vec::new()));
            // A target lists each site or service that uses it once. Compare only with the last entry: repeats are
            // consecutive, and a full search would be slow when thousands of services share a target.
            if purposes.last() != Some(&purpose) {
                purposes.push(purpose);
            }
        }
    };
    for site in sites {
        for target in of_site(site, known) {
            add(Some(target), message!("line-site", "the site {code}", code = site.code));
        }
    }
    let positions = BTreeMap::from_iter(sites.iter().enumerate().map(|(at, it)| (&it.code, at)));
    for service in services.filter(|service| service.check.is_some()) {
        let own = service.own_sites().map(|codes| {
            let found = BTreeSet::from_iter(codes.into_iter().filter_map(|it| positions.get(it)));
            Vec::from_iter(found.into_iter().map(|at| sites[*at]))
        });
        for site in own.as_deref().unwrap_or(sites).iter().filter(|it| service.runs_at(&it.code)) {
            let families = service.types.iter().map(|rtype| rtype.family());
            for address in families.flat_map(|family| addresses(site, family, known)) {
                let target = of_service_at(service, site, *address);
                add(
                    target,
                    message!("line-at", "{name} at {code}", name = service.name, code = site.code),
                );
            }
        }
    }
    targets
}

/// The health that follows from a target's verdict.
pub fn health(target: &Target, verdict: &Verdict, now_ms: u64) -> Health {
    match verdict.returns_at_ms(&target.pace()) {
        None => Health::Down,
        Some(at_ms) if now_ms < at_ms && age_ms(verdict.since_ms, now_ms) < u64::MAX => {
            Health::Returning { at_ms }
        }
        Some(_) => Health::Up,
    }
}
