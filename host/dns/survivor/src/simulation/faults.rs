//! The random faults of a simulation run, and its final checks.

use rand::RngExt;

use super::provider::Write;
use super::setup::INTERVAL;
use super::simulator::{Event, Link, Simulator};
use crate::Quorum;

/// The length of the phase in which faults occur.
const TROUBLE: u64 = 40 * INTERVAL;
/// How long recovery may take after the faults have ended.
const RECOVERY: u64 = 40 * INTERVAL;
/// A member whose provider calls are slow occasionally fails to renew its heartbeat in time, and so loses the right to
/// serve its DNS lines. The simulation requires it to regain those lines within this time.
const HELD_AGAIN: u64 = 4 * INTERVAL;
/// The length of the simulation's final period, after the faults have ended, in which no DNS line may move to another
/// site.
const CALM: u64 = 8 * INTERVAL;

impl Simulator {
    /// Runs the simulation: a phase of faults, then recovery, then the final check.
    pub(crate) fn run(&mut self) {
        self.after(0, Event::Fault);
        self.run_until(TROUBLE);
        if self.invariants.has_failed() {
            return;
        }
        self.overdue = 1;
        self.end_trouble();
        self.run_until(TROUBLE + RECOVERY);
        if !self.invariants.has_failed() {
            self.check_end();
        }
    }

    pub(crate) fn fault(&mut self) {
        if self.now >= TROUBLE {
            return;
        }
        let at = self.random.random_range(0..self.sites.len());
        match self.random.random_range(0..17) {
            0..=2 => self.cut(),
            3 => self.heal(),
            4 | 5 => self.kill(at),
            6 => {
                self.note(|| format!("{at} crashes"));
                self.stop(at);
            }
            7 | 8 => self.revive(at),
            9 => {
                self.sites[at].serves = !self.sites[at].serves;
                let serves = self.sites[at].serves;
                self.note(|| format!("{at} serves: {serves}"));
            }
            10 => self.set_link(at, Link::Bad),
            11 => self.set_link(at, Link::Cut),
            12 => self.set_link(at, Link::Good),
            13 => {
                self.sites[at].blind = !self.sites[at].blind;
                let blind = self.sites[at].blind;
                self.note(|| format!("{at} is blind: {blind}"));
            }
            _ => self.attack(at),
        }
        let gap = self.random.random_range(0..INTERVAL * 4);
        self.after(gap, Event::Fault);
    }

    pub(crate) fn cut(&mut self) {
        for site in &mut self.sites {
            site.side = self.random.random_range(0..3);
        }
        let sides: Vec<usize> = self.sites.iter().map(|site| site.side).collect();
        self.note(|| format!("sides {sides:?}"));
    }

    pub(crate) fn heal(&mut self) {
        self.note(|| "healed".to_owned());
        for site in &mut self.sites {
            site.side = 0;
        }
    }

    pub(crate) fn set_link(&mut self, at: usize, link: Link) {
        self.note(|| format!("{at} reaches the provider: {link:?}"));
        self.sites[at].link = link;
    }

    pub(crate) fn kill(&mut self, at: usize) {
        self.note(|| format!("{at} dies"));
        self.stop(at);
        self.sites[at].serves = false;
    }

    pub(crate) fn revive(&mut self, at: usize) {
        self.sites[at].serves = true;
        if !self.sites[at].is_up() {
            let forgets = self.random.random_bool(0.15);
            self.note(|| format!("{at} is back (without memory: {forgets})"));
            self.start(at, forgets);
        }
    }

    /// Simulates an attacker who writes TXT records under a site's name: old heartbeats, those of other sites, or
    /// forged ones.
    fn attack(&mut self, at: usize) {
        let mut texts = self.provider.values[at].now().clone();
        let recorded = self.recorded.len();
        let forged = match self.random.random_range(0..4) {
            _ if recorded == 0 => "v=portolan1".to_owned(),
            0 => self.forged(at),
            1 => self.recorded[self.random.random_range(0..recorded)].1.clone(),
            _ => {
                let own = self.recorded.iter().filter(|(site, _)| *site == at);
                let own: Vec<&String> = own.map(|(_, text)| text).collect();
                match own.len() {
                    0 => return,
                    count => own[self.random.random_range(0..count)].clone(),
                }
            }
        };
        // The attacker's text either replaces the existing value or is added to it.
        if self.random.random() {
            texts.clear();
        }
        texts.push(forged);
        self.note(|| format!("attack on {at}: {texts:?}"));
        self.attack_value(at, texts);
    }

    /// Overwrites the TXT values under a site's name as an attacker.
    fn attack_value(&mut self, at: usize, texts: Vec<String>) {
        let write = Write::Value { site: at, texts, own: false };
        self.after(0, Event::Arrive(write, None));
    }

    /// Forges a site's heartbeat TXT record without the signing key. The forgery has the highest sequence number,
    /// acknowledges all other sites' heartbeats, and asks to serve DNS lines.
    fn forged(&mut self, at: usize) -> String {
        let site = &self.setup.sites[at];
        let known = self.recorded.last().map_or("", |(_, text)| text.as_str());
        let plan = known.split(" plan=").nth(1).unwrap_or_default();
        let plan = plan.split(' ').next().unwrap_or_default();
        let group = if self.random.random() { " group" } else { "" };
        let seq = 9_999 + self.now;
        format!(
            "v=portolan1 site={site} rev=7 seq={seq} tag=00000000 at=1999999999 plan={plan} \
             saw={seq}.{seq}.{seq}{group} hold=Aw mac=AAAA"
        )
    }

    /// Repeatedly writes old and forged heartbeat TXT records under the name of a dead site.
    pub(crate) fn replay(&mut self, at: usize) {
        let own = self.recorded.iter().filter(|(site, _)| *site == at);
        let own: Vec<&String> = own.map(|(_, text)| text).collect();
        if own.is_empty() {
            return;
        }
        let old = own[self.random.random_range(0..own.len())].clone();
        let text = match self.random.random() {
            true => old,
            false => self.forged(at),
        };
        self.attack_value(at, vec![text]);
        self.after(INTERVAL, Event::Replay(at));
    }

    /// Ends the phase of faults. A site may stay dead, and the sites may stay partitioned.
    pub(crate) fn end_trouble(&mut self) {
        self.note(|| "the trouble ends".to_owned());
        for site in &mut self.sites {
            site.link = Link::Good;
            site.blind = false;
        }
        let cut = self.random.random_bool(0.5);
        match cut {
            true => {
                for at in 0..self.sites.len() {
                    self.sites[at].side = at;
                }
            }
            false => self.heal(),
        }
        let dead = self.random.random_bool(0.5);
        let dead = dead.then(|| self.random.random_range(0..self.sites.len()));
        for at in 0..self.sites.len() {
            match dead {
                Some(dead) if dead == at => {
                    self.kill(at);
                    if !self.memory_lost {
                        self.after(0, Event::Replay(at));
                    }
                }
                _ => self.revive(at),
            }
        }
    }

    /// Checks that every DNS line ends up at the right site, and that nothing moves any more.
    pub(crate) fn check_end(&mut self) {
        for line in 0..self.setup.lines.len() {
            let owner = *self.provider.records[line].now();
            let order = self.setup.orders[line].clone();
            let grouped = |at: &usize| self.quorum(*at).stands();
            let right = match order.iter().copied().find(grouped) {
                Some(first) => owner == first,
                None if self.sites[order[0]].is_up() => owner == order[0],
                None => self.sites[owner].is_up(),
            };
            if !right {
                self.invariants
                    .fail(format!("at the end line {line} of {order:?} points to {owner}"));
            }
            let moved = self.provider.records[line].changes_since(self.now - CALM);
            if moved > 0 {
                self.invariants.fail(format!("at the end line {line} still moves"));
            }
            let group = (0..self.sites.len()).any(|at| self.quorum(at).stands());
            let held = self.invariants.held_since(line, self.now - HELD_AGAIN);
            if held == group {
                self.invariants.fail(format!("at the end line {line} is held: {held}"));
            }
        }
        self.check_peace();
        self.check_history();
    }

    fn check_history(&mut self) {
        for at in 0..self.sites.len() {
            let machine = self.sites[at].machine.as_ref();
            if self.quorum(at).stands() && machine.is_some_and(|it| !it.actions.is_empty()) {
                self.invariants.fail(format!("at the end deeds of {at} are not merged"));
            }
        }
    }

    fn check_peace(&mut self) {
        let whole = (0..self.sites.len()).all(|at| self.quorum(at) == Quorum::Whole);
        // With all voters back, heartbeats are not needed, so each site must have deleted its heartbeat TXT record.
        // Ignore records forged by the simulated attacker.
        let left = self.provider.own_writes.iter().enumerate();
        let left = left.filter(|(at, (_, texts))| {
            let stands = self.provider.values[*at].now();
            !texts.is_empty() && stands.iter().any(|text| texts.contains(text))
        });
        let left: Vec<usize> = left.map(|(at, _)| at).collect();
        if whole && !left.is_empty() {
            self.invariants.fail(format!("at the end values of {left:?} are left"));
        }
    }

    pub(crate) fn is_free(&self, at: usize, line: usize) -> bool {
        let site = &self.sites[at];
        let (line, clock) = (&self.setup.lines[line].key, site.clock(self.now));
        site.machine.as_ref().is_some_and(|it| it.is_free(line, clock))
    }

    pub(crate) fn holds(&self, at: usize, line: usize) -> bool {
        let site = &self.sites[at];
        let clock = site.clock(self.now);
        site.machine.as_ref().is_some_and(|it| it.counts_on(line, clock))
    }
}
