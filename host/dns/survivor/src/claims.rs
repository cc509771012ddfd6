//! Decides which DNS lines a site without a quorum asks to serve (claims), gets the exclusive right to serve (holds),
//! and gives up. The crate's documentation explains the rules.

use std::cmp::Reverse;

use crate::flaw::Flaw;
use crate::machine::Survivor;
use crate::orders::{OwnVerdict, RecordOwner, SurvivorActionKind};
use crate::plan::{LineKey, SiteName};
use crate::sightings::Presence;
use crate::value::ClaimSummary;

/// Without a quorum, a member needs an exclusive right to serve an ISP line in DNS. This says how far this member has
/// got in acquiring that right, or in giving it up.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum OwnClaim {
    /// The group has no quorum, and this member has asked to take over the DNS line by saying so in its heartbeat TXT
    /// record. It has not won the line yet.
    Wanting {
        /// This member asks to serve the DNS line by writing a TXT record. From this time on, every read of the zone
        /// includes that record. `None` while the record may not have reached the zone.
        shown_ms: Option<u64>,
    },
    /// This member has the exclusive right to serve the ISP line. It asked for the line in its heartbeat TXT record,
    /// and has read that record back from the DNS zone. No other site asked for the line.
    Holding,
    /// This member is giving up serving the DNS line, and waits until its own writes to the zone have taken effect.
    Leaving,
}

/// Another site's interest in an ISP line during failover without a quorum: it wants to serve the line, or has taken it
/// over. Sites announce this in their heartbeat TXT records.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Claim {
    Want,
    Hold,
    /// The other site wants or has taken a DNS line, but this member cannot tell which. That site's heartbeat TXT
    /// record names lines by their position in its configuration, which differs from this member's.
    Unreadable,
}

/// The sort key that decides between sites that want to serve the same ISP line. The smaller key wins. A newer
/// configuration comes first, then an earlier place in the line's list of sites, then the site's name. All sites
/// compute the same result.
type Precedence<'a> = (Reverse<u64>, usize, &'a SiteName);

impl Survivor {
    /// What this member must publish in its heartbeat TXT record: the DNS lines that it asks to serve, the DNS lines
    /// that it has taken over, and whether it has a Raft quorum.
    pub(super) fn summary(&self) -> ClaimSummary {
        let chosen = |wanted: fn(&OwnClaim) -> bool| {
            let claims = self.claims.iter().filter(|(_, claim)| wanted(claim));
            claims.map(|(&at, _)| at).collect()
        };
        ClaimSummary {
            group: self.quorum.stands(),
            want: chosen(|claim| matches!(claim, OwnClaim::Wanting { .. })),
            hold: chosen(|claim| matches!(claim, OwnClaim::Holding | OwnClaim::Leaving)),
        }
    }

    /// Decides which ISP lines this member requests, takes over or gives up while the Raft group has no quorum. Runs
    /// after each read of the DNS zone.
    pub(super) fn reconsider(&mut self, asked_ms: u64, now_ms: u64) {
        if self.quorum.stands() {
            return;
        }
        for at in 0..self.plan.lines.len() {
            let Some(rank) = self.plan.lines[at].rank(&self.me) else {
                continue;
            };
            match self.claims.get(&at).copied() {
                None if self.may_claim(at, rank, now_ms) => self.claim(at),
                None => {}
                Some(OwnClaim::Wanting { shown_ms }) => {
                    let read_back = shown_ms.is_some_and(|shown| asked_ms >= shown);
                    self.pursue(at, rank, read_back, now_ms);
                }
                Some(OwnClaim::Holding) if self.must_leave(at, rank) => {
                    self.claims.insert(at, OwnClaim::Leaving);
                }
                Some(OwnClaim::Holding | OwnClaim::Leaving) => {}
            }
        }
    }

    fn claim(&mut self, at: usize) {
        let claim = match self.flaws.has(Flaw::SkipsReadBack) {
            true => OwnClaim::Holding,
            false => OwnClaim::Wanting { shown_ms: None },
        };
        self.claims.insert(at, claim);
        self.note(self.line(at).clone(), SurvivorActionKind::Claimed);
    }

    fn may_claim(&self, at: usize, rank: usize, now_ms: u64) -> bool {
        let cool = self.cooling.get(&at).is_none_or(|&until| now_ms >= until);
        let in_turn = rank == 0 || self.is_its_turn(at, rank);
        let renewed = self.own_value.acknowledged_ms().is_none() || self.lease_runs(now_ms);
        let able = self.shows_itself(now_ms) && renewed && !self.has_twin(now_ms);
        let given = rank == 0 || !self.is_outranked(at);
        able && cool && in_turn && given && self.has_reason(at, rank)
    }

    /// Whether this member should serve the ISP line, judged only by the health of the sites. It does not matter here
    /// whether other sites want the line too.
    fn has_reason(&self, at: usize, rank: usize) -> bool {
        let others_decide = self.group_is_seen() && !self.flaws.has(Flaw::IgnoresTheGroup);
        if others_decide || self.health(&self.me, at) != OwnVerdict::Up {
            return false;
        }
        match rank {
            0 => matches!(self.owner(at), Some(RecordOwner::Site(_))),
            _ => self.home_is_gone(at) && self.owner_is_gone(at),
        }
    }

    fn home_is_gone(&self, at: usize) -> bool {
        self.is_gone(&self.plan.lines[at].home, at)
    }

    fn is_gone(&self, site: &SiteName, at: usize) -> bool {
        let down =
            self.health(site, at) == OwnVerdict::Down || self.flaws.has(Flaw::TrustsValuesAlone);
        let stale = if self.flaws.has(Flaw::TrustsClocks) {
            self.looks_old(site)
        } else {
            self.presence(site) == Presence::Stale || self.flaws.has(Flaw::TrustsChecksAlone)
        };
        stale && down
    }

    /// Judges a site's heartbeat as old by comparing the timestamp in it with this member's clock. Only the deliberate
    /// mistake [`Flaw::TrustsClocks`] uses this.
    fn looks_old(&self, site: &SiteName) -> bool {
        let written = self.sightings.value(site).and_then(|value| value.at);
        let limit = self.plan.timing.patience() / 1000;
        let now = self.sightings.asked_ms.unwrap_or(0) / 1000;
        written.is_none_or(|at| now > at + limit)
    }

    /// Whether the site that an ISP line's DNS record points to is dead or has released the line. It then no longer
    /// blocks a takeover. Always true if that site is this member's own or the line's home site, because only other
    /// sites are checked here.
    fn owner_is_gone(&self, at: usize) -> bool {
        let home = &self.plan.lines[at].home;
        match self.owner(at) {
            Some(RecordOwner::Site(owner)) if owner == home || *owner == self.me => true,
            Some(RecordOwner::Site(owner)) => match self.presence(owner) {
                Presence::Stale => self.is_gone(owner, at),
                Presence::Fresh => self.claim_of(owner, at).is_none(),
                Presence::Unknown => false,
            },
            _ => false,
        }
    }

    /// Whether this member has waited long enough to request a dead site's DNS line. Sites take over in a fixed order.
    /// This member waits two extra heartbeat intervals for each live site ahead of its own. The wait is limited,
    /// because those sites may see no failure or be unable to serve.
    fn is_its_turn(&self, at: usize, rank: usize) -> bool {
        let rule = &self.plan.lines[at];
        let before = rule.takers.iter().take(rank - 1);
        let living = before.filter(|site| self.presence(site).is_live()).count() as u64;
        let times = &self.plan.timing;
        let needed = times.patience() + 2 * living * times.interval;
        living == 0 || self.sightings.unchanged_for(&rule.home, self.acts_from_ms()) >= needed
    }

    /// Decides the next step for a DNS line that this member has asked to serve: take it, keep waiting, or withdraw the
    /// request.
    fn pursue(&mut self, at: usize, rank: usize, read_back: bool, now_ms: u64) {
        let outranked = rank != 0 && self.is_outranked(at);
        if !self.has_reason(at, rank) || outranked {
            self.claims.remove(&at);
            self.cool(at, rank, now_ms);
            self.note(self.line(at).clone(), SurvivorActionKind::Withdrew);
            return;
        }
        if read_back && !self.is_contested(at) && self.lease_runs(now_ms) {
            self.claims.insert(at, OwnClaim::Holding);
            self.note(self.line(at).clone(), SurvivorActionKind::Held);
        }
    }

    fn must_leave(&self, at: usize, rank: usize) -> bool {
        if self.flaws.has(Flaw::NeverReleases) {
            return false;
        }
        if self.group_is_seen() && !self.flaws.has(Flaw::IgnoresTheGroup) {
            return true;
        }
        if rank == 0 {
            return false;
        }
        let home = &self.plan.lines[at].home;
        let home_asks = self.presence(home).is_live() && self.claim_of(home, at).is_some();
        let ill = self.health(&self.me, at) == OwnVerdict::Down;
        // Stop serving the ISP line if a higher-ranked site has taken it over too. The protocol for failover without a
        // quorum prevents this, unless its assumptions were violated.
        let mine = self.precedence(at, &self.me);
        let beaten = self
            .rivals(at)
            .any(|(site, claim)| claim == Claim::Hold && self.precedence(at, site) < mine);
        home_asks || ill || beaten
    }

    /// Whether this member must leave the DNS line to another site, which has already taken it, or wants it and ranks
    /// higher.
    fn is_outranked(&self, at: usize) -> bool {
        let mine = self.precedence(at, &self.me);
        self.contenders(at)
            .any(|(site, claim)| claim == Claim::Hold || self.precedence(at, site) < mine)
    }

    /// Whether another site may be competing for this DNS line. True if a live site has requested or taken the line.
    /// Also true if an eligible site is not yet known to be alive or dead, because its visible heartbeat may be
    /// outdated.
    fn is_contested(&self, at: usize) -> bool {
        let rule = &self.plan.lines[at];
        let mut able = self.others().filter(|site| rule.rank(site).is_some());
        let unclear = able.any(|site| self.presence(site) == Presence::Unknown);
        let blind = self.flaws.has(Flaw::IgnoresClaims);
        (unclear && !blind) || self.contenders(at).next().is_some()
    }

    fn contenders(&self, at: usize) -> impl Iterator<Item = (&SiteName, Claim)> {
        let blind = self.flaws.has(Flaw::IgnoresClaims);
        self.rivals(at).filter(move |_| !blind)
    }

    /// Lists the other live sites that compete for a DNS line. Each comes with its claim, which says whether it has
    /// only requested the line or already holds it.
    pub(super) fn rivals(&self, at: usize) -> impl Iterator<Item = (&SiteName, Claim)> {
        let living = self.others().filter(|site| self.presence(site).is_live());
        living.filter_map(move |site| Some((site, self.claim_of(site, at)?)))
    }

    fn claim_of(&self, site: &SiteName, at: usize) -> Option<Claim> {
        let value = self.sightings.value(site)?;
        let ClaimSummary { want, hold, .. } = &value.summary;
        if value.summary.claims_nothing() {
            None
        } else if value.plan != self.plan_mark {
            Some(Claim::Unreadable)
        } else if hold.contains(at) {
            Some(Claim::Hold)
        } else {
            want.contains(at).then_some(Claim::Want)
        }
    }

    fn precedence<'a>(&'a self, at: usize, site: &'a SiteName) -> Precedence<'a> {
        let rank = self.plan.lines[at].rank(site).unwrap_or(usize::MAX);
        let revision = match self.sightings.value(site) {
            Some(value) if *site != self.me => value.revision,
            _ => self.plan.revision,
        };
        (Reverse(revision), rank, site)
    }

    /// Whether another live site reports in its heartbeat TXT record that it has a Raft quorum. If so, the Raft group
    /// assigns the ISP lines to sites, and this member must not take any over.
    fn group_is_seen(&self) -> bool {
        let mut living = self.others().filter(|site| self.presence(site).is_live());
        living.any(|site| self.sightings.value(site).is_some_and(|it| it.summary.group))
    }

    /// The DNS lines that this member has won the right to serve, but whose records still point to another site.
    pub(super) fn lines_elsewhere(&self) -> impl Iterator<Item = (LineKey, SiteName)> {
        let held = self.claims.iter();
        let held = held.filter(|(_, claim)| **claim == OwnClaim::Holding);
        held.filter_map(|(&at, _)| match self.owner(at)? {
            RecordOwner::Site(site) if *site != self.me => {
                Some((self.line(at).clone(), site.clone()))
            }
            _ => None,
        })
    }

    /// This member requests ISP lines in its heartbeat TXT record. For each request, notes from when other sites can
    /// see it. That is when it was written to the zone, plus the provider's read delay.
    pub(super) fn claims_stand(&mut self) {
        let settle = self.plan.timing.settle;
        let mut first = None;
        for (&at, claim) in &mut self.claims {
            if let OwnClaim::Wanting { shown_ms: shown @ None } = claim {
                let stands = self.own_value.stands_ms(|summary| summary.want.contains(at));
                *shown = stands.map(|stands| stands + settle);
                first = first.or(*shown);
            }
        }
        if let Some(shown) = first {
            self.read_by(shown);
        }
    }

    /// Records that other sites can no longer see this member's requests to take over DNS lines. The requests are
    /// published in this site's heartbeat TXT record. This is called when that record is no longer in the zone.
    pub(super) fn claims_are_hidden(&mut self) {
        for claim in self.claims.values_mut() {
            if let OwnClaim::Wanting { shown_ms } = claim {
                *shown_ms = None;
            }
        }
    }

    /// Gives up all DNS lines that this member has requested or taken over from other sites, if its lease has expired.
    /// The lease expires when the member is late in renewing its heartbeat TXT record or in reading the zone.
    pub(super) fn lapse(&mut self, now_ms: u64) {
        let counts = |claim: &OwnClaim| !matches!(claim, OwnClaim::Wanting { .. });
        let since = self.own_value.acknowledged_ms().is_some();
        let any = since || self.claims.values().any(counts);
        if self.lease_runs(now_ms) || !any || self.flaws.has(Flaw::NeverLapses) {
            return;
        }
        for (at, claim) in std::mem::take(&mut self.claims) {
            let what = if counts(&claim) {
                SurvivorActionKind::Lapsed
            } else {
                SurvivorActionKind::Withdrew
            };
            self.note(self.line(at).clone(), what);
        }
    }

    /// Finishes giving up the DNS lines that this member took over without a quorum, so that other sites can take them.
    /// Does so only once none of this member's record changes is still in flight.
    pub(super) fn let_go(&mut self, now_ms: u64) {
        if self.quorum.stands() {
            self.give_all_up();
        }
        if !self.lines_are_quiet(now_ms) {
            return;
        }
        let leaving = self.claims.iter();
        let leaving = leaving.filter(|(_, claim)| **claim == OwnClaim::Leaving);
        let leaving: Vec<usize> = leaving.map(|(&at, _)| at).collect();
        for at in leaving {
            self.claims.remove(&at);
            let rank = self.plan.lines[at].rank(&self.me).unwrap_or(usize::MAX);
            self.cool(at, rank, now_ms);
            self.note(self.line(at).clone(), SurvivorActionKind::Released);
        }
    }

    /// Withdraws this member's requests to serve DNS lines, and begins to give up the lines that it has taken.
    pub(super) fn give_all_up(&mut self) {
        let wanted: Vec<usize> = self
            .claims
            .iter()
            .filter_map(|(&at, claim)| match claim {
                OwnClaim::Wanting { .. } => Some(at),
                _ => None,
            })
            .collect();
        for at in wanted {
            self.claims.remove(&at);
            self.note(self.line(at).clone(), SurvivorActionKind::Withdrew);
        }
        for claim in self.claims.values_mut() {
            *claim = OwnClaim::Leaving;
        }
    }

    fn cool(&mut self, at: usize, rank: usize, now_ms: u64) {
        if rank != 0 {
            self.cooling.insert(at, now_ms + 2 * self.plan.timing.interval);
        }
    }

    /// The earliest time from which another site's missing heartbeats count towards declaring that site dead. It is 0
    /// while Raft has a quorum. Otherwise it is the time when the quorum was lost, plus the configured delay.
    fn acts_from_ms(&self) -> u64 {
        match self.quorum.stands() {
            true => 0,
            false => self.quorum_ms + self.plan.timing.quorum_delay,
        }
    }

    pub(super) fn presence(&self, site: &SiteName) -> Presence {
        self.sightings.presence(&self.plan, site, self.acts_from_ms())
    }

    fn owner(&self, at: usize) -> Option<&RecordOwner> {
        self.owners.get(self.line(at))
    }

    pub(super) fn others(&self) -> impl Iterator<Item = &SiteName> {
        self.plan.sites().filter(|site| **site != self.me)
    }
}
