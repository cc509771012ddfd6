//! The invariants that the simulation checks at every moment.

use portolan_dns::DomainName;

use super::provider::Provider;
use super::setup::{INTERVAL, Setup};
use super::simulator::{Link, Site};
use crate::Quorum;

/// How long a DNS line may still point elsewhere after its regular site has recovered.
pub(crate) const GRACE: u64 = 14 * INTERVAL;

pub(crate) struct InvariantChecker {
    failure: Option<String>,
    /// For each ISP line, the site that had the exclusive right to serve it when the invariants were last checked.
    holder: Vec<Option<usize>>,
    /// For each DNS line, the last time at which some site had the exclusive right to serve it.
    held: Vec<Option<u64>>,
    /// For each site, the time since which all of this has been true: the site is up, its service works, it reaches the
    /// DNS provider, and the group has no quorum.
    good_since: Vec<Option<u64>>,
    /// `unseen[a][b]` is the last time at which site `a` saw the service of site `b` as down or unknown.
    unseen: Vec<Vec<u64>>,
    /// The site that each DNS line's record pointed to at the last check.
    pointed: Vec<usize>,
    pub(crate) takeovers: usize,
    pub(crate) group_moves: usize,
    pub(crate) returns: usize,
    /// The longest time that a recovered site waited to get its own DNS line back.
    pub(crate) longest_wait: u64,
}

impl InvariantChecker {
    pub(crate) fn new(setup: &Setup) -> Self {
        Self {
            failure: None,
            holder: vec![None; setup.lines.len()],
            held: vec![None; setup.lines.len()],
            good_since: vec![Some(0); setup.sites.len()],
            unseen: vec![vec![0; setup.sites.len()]; setup.sites.len()],
            pointed: setup.homes().collect(),
            takeovers: 0,
            group_moves: 0,
            returns: 0,
            longest_wait: 0,
        }
    }

    pub(crate) fn has_failed(&self) -> bool {
        self.failure.is_some()
    }

    pub(crate) fn fail(&mut self, what: String) {
        self.failure.get_or_insert(what);
    }

    pub(crate) fn held_since(&self, line: usize, since: u64) -> bool {
        self.held[line].is_some_and(|held| held >= since)
    }

    pub(crate) fn verdict(&self) -> Result<(), String> {
        self.failure.clone().map_or(Ok(()), Err)
    }

    /// Checks that a member writes heartbeat TXT records only under its own site's name.
    pub(crate) fn own_name(&mut self, setup: &Setup, at: usize, name: &DomainName) {
        let own = format!("_portolan.{}.example.com", setup.sites[at]);
        if name.as_str() != own {
            self.fail(format!("site {at} writes {name}"));
        }
    }

    pub(crate) fn group_moves(&mut self, now: u64, line: usize) {
        self.group_moves += 1;
        if let Some(holder) = self.holder[line] {
            self.fail(format!("{now}: the group moves line {line}, on which {holder} counts"));
        }
    }

    pub(crate) fn check(
        &mut self,
        now: u64,
        setup: &Setup,
        sites: &[Site],
        provider: &Provider,
        strict: bool,
    ) {
        self.watch_sites(now, sites);
        for line in 0..setup.lines.len() {
            self.watch_holder(now, setup, sites, provider, line, strict);
            self.watch_record(now, setup, provider, line, strict);
        }
    }

    fn watch_sites(&mut self, now: u64, sites: &[Site]) {
        let a_group = sites.iter().any(|site| {
            let quorum = site.machine.as_ref().map(|machine| machine.quorum);
            quorum.is_some_and(|quorum| quorum != Quorum::Lost)
        });
        for (at, site) in sites.iter().enumerate() {
            let good = site.is_up() && site.serves && site.link == Link::Good && !a_group;
            self.good_since[at] = match (good, self.good_since[at]) {
                (false, _) => None,
                (true, since) => Some(since.unwrap_or(now)),
            };
            for (other, seen) in sites.iter().enumerate() {
                if !seen.serves || site.side != seen.side || site.blind {
                    self.unseen[at][other] = now;
                }
            }
        }
    }

    /// Checks that at most one site believes it has the right to serve a line, and that no site takes a line from its
    /// regular site while that site renews its heartbeat.
    fn watch_holder(
        &mut self,
        now: u64,
        setup: &Setup,
        sites: &[Site],
        provider: &Provider,
        line: usize,
        strict: bool,
    ) {
        let holds = |at: &usize| {
            let site: &Site = &sites[*at];
            let clock = site.clock(now);
            site.machine.as_ref().is_some_and(|machine| machine.counts_on(line, clock))
        };
        let mut holders = (0..sites.len()).filter(holds);
        let holder = holders.next();
        if let Some(other) = holders.next().filter(|_| strict) {
            self.fail(format!("{now}: {holder:?} and {other} count on line {line}"));
        }
        if holder.is_some() {
            self.held[line] = Some(now);
        }
        let before = std::mem::replace(&mut self.holder[line], holder);
        let home = setup.orders[line][0];
        match holder.filter(|_| holder != before) {
            Some(taker) if taker != home && strict => {
                self.check_taking(now, setup, provider, home, taker, line, &sites[taker]);
            }
            _ => {}
        }
    }

    /// Checks that the site `taker` was right to take over a DNS line from `home`, the line's usual site. It was wrong
    /// if `taker` could have seen that `home` was alive.
    #[allow(clippy::too_many_arguments, reason = "a snapshot of the world")]
    fn check_taking(
        &mut self,
        now: u64,
        setup: &Setup,
        provider: &Provider,
        home: usize,
        taker: usize,
        line: usize,
        site: &Site,
    ) {
        // A site must not take over a DNS line from another site that its health checks show to be serving. Tolerate
        // this for one interval, because the health checks may lag by that much.
        if now > self.unseen[taker][home] + INTERVAL {
            self.fail(format!("{now}: {taker} takes line {line} although it sees {home} serve"));
        }
        let (written, texts) = &provider.own_writes[home];
        let stands = provider.values[home].now() == texts && !texts.is_empty();
        // A site has taken over a DNS line. Fail if its last read of the zone could show a fresh heartbeat from the
        // line's usual site. Fresh means less than 2.5 heartbeat intervals old, because the fastest allowed clock
        // measures that time as 3 intervals.
        let readable = written + setup.settle < site.asked;
        let young = written + INTERVAL * 5 / 2 > site.asked;
        if stands && readable && young {
            self.fail(format!(
                "{now}: {taker} takes line {line} although {home} wrote at {written} and was read at {}",
                site.asked
            ));
        }
    }

    fn watch_record(
        &mut self,
        now: u64,
        setup: &Setup,
        provider: &Provider,
        line: usize,
        strict: bool,
    ) {
        let owner = *provider.records[line].now();
        let order = &setup.orders[line];
        if !order.contains(&owner) {
            self.fail(format!("{now}: line {line} points to {owner}"));
        }
        let home = order[0];
        let before = std::mem::replace(&mut self.pointed[line], owner);
        self.takeovers += usize::from(owner != before && owner != home);
        self.returns += usize::from(owner != before && owner == home);
        if owner == home {
            return;
        }
        let Some(since) = self.good_since[home] else {
            return;
        };
        let since = since.max(provider.records[line].since().min(now));
        let waits = now - self.good_since[home].unwrap_or(since);
        self.longest_wait = self.longest_wait.max(waits);
        if strict && waits > GRACE {
            self.fail(format!(
                "{now}: line {line} points to {owner} although its home {home} is in good order since {since}"
            ));
        }
    }
}
