//! Overrides of a service's own site order when a site is chosen for an ISP line. The line may follow a cluster's
//! masters. It may go to a named site during an evacuation, and return afterwards.

use portolan_dns::SiteCode;
use portolan_types::{Message, message};

use super::{Candidate, Choice, Fitness};
use crate::evacuation::FormerOwner;
use crate::health::{Health, HealthView};
use crate::owners::Owner;
use crate::policy::Steered;
use crate::service::Tier;
use crate::site::{Intent, Site};

impl<'a, S: HealthView> Choice<'a, S> {
    /// Chooses the site for the ISP line among the sites that host the masters of the database cluster that the service
    /// follows. `None` if none of them can serve the line.
    pub(super) fn by_masters(&self, candidates: &[Candidate<'a>]) -> Option<Owner> {
        let cluster = self.service.followed()?;
        let masters = self.view.masters(&cluster)?;
        // If the cluster's masters move to another site, the ISP line follows them at once. If they stay at a site that
        // keeps going up and down, the line returns only once that site is stable.
        let have_moved = self.standing().is_none_or(|it| it.since_ms < masters.since_ms);
        // Ignore an evacuation when judging the site's health, because an evacuated site keeps the ISP line until the
        // cluster's masters have left it.
        let is_fit = |site: &Site| match self.fitness_with(site.intent, site) {
            Some(Fitness::Returning) => have_moved,
            fitness => fitness == Some(Fitness::Healthy),
        };
        let mut there = candidates.to_vec();
        there.retain(|it| {
            it.rank.tier != Tier::LastResort && masters.has(it.rank.code) && is_fit(it.site)
        });
        let first = there.first()?.rank.code;
        let why = |_: &[SiteCode]| {
            message!("line-masters-of-are-at", "the masters of {cluster} are at {first}")
        };
        self.by_evacuation(&there).or_else(|| Some(self.directed(self.best(&there), why)))
    }

    /// Gives the ISP line to the site that was named to take over from the evacuated site. `None` if that site cannot
    /// serve the line.
    pub(super) fn by_evacuation(&self, candidates: &[Candidate<'a>]) -> Option<Owner> {
        let to = self.successor()?;
        // When an evacuation begins, its destination site gets the ISP line at once, even if that site has only just
        // recovered. If the destination fails later, it has to wait for stability and a fail-back like any other site.
        let (worst, shared) = match self.former() {
            Some(former) => (Fitness::Healthy, &former.sites),
            None => (Fitness::Returning, &self.standing()?.sites),
        };
        let mut chosen = candidates.to_vec();
        chosen.retain(|it| match it.rank.code == to {
            true => it.fitness <= worst,
            false => {
                self.service.spread
                    && it.fitness == Fitness::Healthy
                    && shared.contains(it.rank.code)
            }
        });
        chosen.sort_by_key(|it| it.rank);
        let sites = Vec::from_iter(chosen.iter().map(|it| it.rank.code.clone()));
        sites.contains(to).then(|| self.directed(sites, |sites| self.why(sites, false)))
    }

    /// The site chosen to take over from the site that is being evacuated. `None` unless the evacuated site serves this
    /// ISP line, or served it before.
    pub(super) fn successor(&self) -> Option<&'a SiteCode> {
        let evacuated = self.view.evacuated()?;
        evacuated.to.as_ref().filter(|_| self.owns(&evacuated.site) || self.former().is_some())
    }

    fn directed(&self, sites: Vec<SiteCode>, why: impl FnOnce(&[SiteCode]) -> Message) -> Owner {
        let (since_ms, why) = match self.standing().filter(|it| it.sites == sites) {
            Some(standing) => (standing.since_ms, standing.why.clone()),
            None => (self.now_ms, why(&sites)),
        };
        Owner { sites, since_ms, why, ..Owner::default() }
    }

    /// If an ongoing site evacuation has moved this ISP line to other sites, returns the sites that served the line
    /// before.
    fn former(&self) -> Option<&'a FormerOwner> {
        let former = self.standing()?.before_evacuation.as_deref();
        former.filter(|it| self.view.is_evacuated(&it.site))
    }

    /// Returns which sites served the ISP line before a site was evacuated. The caller stores this in the line's new
    /// assignment, `owner`. The old assignment is restored from it when the evacuation ends.
    pub(super) fn remembered(&self, owner: &Owner) -> Option<FormerOwner> {
        let (site, standing) = (&self.view.evacuated()?.site, self.standing()?);
        let leaves = self.owns(site) && !owner.sites.contains(site);
        self.former().cloned().or_else(|| {
            leaves.then(|| FormerOwner {
                site: site.clone(),
                sites: standing.sites.clone(),
                held: standing.held.clone(),
                by_latency: standing.by_latency,
                steered: standing.steered.clone(),
            })
        })
    }

    /// Returns the ISP line's pre-evacuation assignment once the evacuation has ended and the evacuated site is up. The
    /// line moves back at once, without the usual wait for stability or a fail-back.
    pub(super) fn restore(&self) -> Option<Owner> {
        let standing = self.standing()?;
        let former = standing.before_evacuation.as_ref()?;
        let works = |site: &Site| match (self.view.intent(site), self.health(site)) {
            (Intent::ForcedUp, _) | (Intent::Auto, Health::Up) => true,
            (Intent::Auto, Health::Returning { .. }) => site.code == former.site,
            _ => false,
        };
        let is_fit =
            |code: &SiteCode| self.able().any(|(rank, site)| rank.code == code && works(site));
        if self.view.is_evacuated(&former.site) || !is_fit(&former.site) {
            return None;
        }
        let sites = former.sites.iter().filter(|it| self.owns(it) || is_fit(it));
        // Count the end of the evacuation as a move of the ISP line. This keeps the policy plugin from moving the line
        // again for `hold_ms`. The plugin's latest proposal dates from the evacuation, so it would take the line away
        // from the returned site.
        let steered = self.service.policy.as_ref().map(|_| Steered {
            moved_ms: Some(self.now_ms),
            ..former.steered.clone().unwrap_or_default()
        });
        let mut held = &former.held | &standing.held;
        held.remove(&former.site);
        Some(Owner {
            sites: sites.cloned().collect(),
            since_ms: self.now_ms,
            why: message!("line-is-back-site", "{site} is back", site = former.site),
            left_out: standing.left_out.clone(),
            held,
            by_latency: former.by_latency,
            steered,
            ..Owner::default()
        })
    }
}
