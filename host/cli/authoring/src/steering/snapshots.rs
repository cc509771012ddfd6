//! Generates the DNS services on which the conformance suite tests a steering policy. They are the same in each run,
//! and small ones come first, so that the first failure is easy to read.

use portolan_sandbox::steering::{Candidate, Claim, Family, Health, Line, Share, Site, Snapshot};

use crate::dice::Dice;

const LINES: [&str; 8] = ["default", "CT", "CU", "CMCC", "CT-gd", "OverSea", "CNEdu", "CU-bj"];

impl Dice {
    /// A random number for a site's load or capacity: usually below `usual`, and sometimes extreme or missing.
    fn figure(&mut self, usual: usize) -> Option<f64> {
        match self.below(8) {
            0 => self.pick(&[None, None, Some(0.0), Some(0.001), Some(1e15)]),
            _ => Some(self.below(usual) as f64),
        }
    }
}

/// Generates a random snapshot of a service, like those that the daemon passes to a steering policy.
pub(super) fn generate(seed: u64) -> Snapshot {
    use Health::{Down, Draining, Returning, Unknown, Up};
    let (dice, size) = (&mut Dice(seed), 2 + seed as usize / 8);
    let spread = dice.below(2) == 0;
    let sites = Vec::from_iter((0..=dice.below(size)).map(|number| Site {
        code: format!("s{number:02}"),
        health: dice.pick(&[Up, Up, Up, Up, Up, Up, Returning, Draining, Unknown, Down]),
        weight: dice.pick(&[None, None, Some(1), Some(3)]),
        capacity: dice.figure(2_000),
        load: dice.figure(300),
    }));
    let codes = LINES.iter().take(1 + dice.below(size));
    let mut lines = Vec::from_iter(codes.filter_map(|code| line(dice, code, &sites, spread)));
    lines.sort_by(|one, other| one.code.cmp(&other.code));
    let later = ("of-a-later-host".to_owned(), "1".to_owned());
    Snapshot {
        service: format!("service-{seed}"),
        spread,
        sites,
        lines,
        seed,
        extensions: Vec::from_iter((dice.below(4) == 0).then_some(later)),
    }
}

/// Generates a test ISP line. It picks at random which sites may serve the line, and which of them serve it now. `None`
/// if no site may serve it.
fn line(dice: &mut Dice, code: &str, sites: &[Site], spread: bool) -> Option<Line> {
    let up = sites.iter().filter(|it| it.health == Health::Up);
    let mut candidates = Vec::from_iter(up.filter_map(|site| candidate(dice, site)));
    candidates.sort_by_key(|it| (it.claim as u8, it.priority));
    let first = candidates.first()?;
    let shares = |it: &&Candidate| {
        it.site == first.site || spread && it.claim == first.claim && it.claim != Claim::TakesOver
    };
    let serving = Vec::from_iter(candidates.iter().filter(shares).map(|it| &it.site));
    let serving_sites = sites.iter().filter(|it| serving.contains(&&it.code));
    let built_in = Vec::from_iter(serving_sites.map(|it| Share {
        site: it.code.clone(),
        weight: if serving.len() == 1 { 100 } else { it.weight.unwrap_or(1) },
    }));
    let owners = match (dice.below(6), dice.pick(sites).code) {
        (0, _) => Vec::new(),
        (1 | 2, site) => vec![Share { site, weight: 100 }],
        _ => built_in.clone(),
    };
    let is_candidate = |owner: &Share| candidates.iter().any(|it| it.site == owner.site);
    Some(Line {
        code: code.to_owned(),
        demand: dice.figure(1_000),
        pinned: !owners.is_empty() && owners.iter().all(is_candidate) && dice.below(6) == 0,
        candidates,
        owners,
        built_in,
    })
}

/// Randomly decides whether `site` may serve an ISP line, and with which priority, address families and latency. None
/// if it may not.
fn candidate(dice: &mut Dice, site: &Site) -> Option<Candidate> {
    use Claim::{Lists, ListsParent, TakesOver};
    use Family::{Ipv4, Ipv6};
    Some(Candidate {
        site: site.code.clone(),
        claim: dice.pick(&[Some(Lists), Some(Lists), Some(ListsParent), Some(TakesOver), None])?,
        priority: dice.pick(&[0, 10, 100, 100, u32::MAX]),
        families: dice.pick(&[vec![Ipv4], vec![Ipv4, Ipv6], vec![Ipv6]]),
        latency_ms: dice.pick(&[None, Some(0), Some(15), Some(40), Some(40), Some(250)]),
    })
}
