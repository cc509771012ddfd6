//! Tracks which sites serve the clients of each line, and improves that by shedding and returning load.
//!
//! Each line's demand is divided into a hundred parts, which move one by one with the setting `spread`, and otherwise
//! all together. A site over its limit *sheds* parts to the first candidate site with room. Parts *return* to the site
//! that Portolan's default steering would choose, as long as that site stays a margin below its limit. No move takes a
//! site over its limit. The process terminates, because shedding lowers the total overload, and a return lowers the
//! number of displaced parts without raising the overload.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use portolan_plugin::steering::{Error, Line, Share, Snapshot};

use crate::shed_load::Settings;

const PARTS: u32 = 100;

/// A site's load or capacity, multiplied by a million and rounded. With integers, moving load to another site and back
/// restores exactly the same value.
type Units = i128;

fn units(figure: f64) -> Units {
    (figure * 1e6).round() as Units
}

/// A site's current load and its limits. A site without a capacity has no limits.
struct Gauge {
    carried: Units,
    limit: Option<Units>,
    return_limit: Option<Units>,
}

/// An ISP line, and the percentage of its traffic that each candidate site serves.
pub(crate) struct PlacedLine<'s> {
    pub(crate) line: &'s Line,
    /// The site from which some of this line's demand was last moved away because of overload.
    pub(crate) shed_by: Option<&'s str>,
    /// The demand of one part, which is a hundredth of the line's demand.
    part: Units,
    parts: Vec<u32>,
    /// How many hundredths of the line's demand each candidate site gets from Portolan's default steering, without this
    /// policy.
    usual: Vec<u32>,
}

/// A move of part of an ISP line's traffic from one candidate site to another. `parts` is the amount, in hundredths of
/// the line's demand.
#[derive(Clone, Copy)]
struct Move {
    line: usize,
    from: usize,
    to: usize,
    parts: u32,
}

pub(crate) struct Placement<'s> {
    pub(crate) lines: Vec<PlacedLine<'s>>,
    sites: BTreeMap<&'s str, Gauge>,
    /// The smallest share of an ISP line's traffic that can be moved to another site, in percent of that line's demand.
    step: u32,
}

impl<'s> Placement<'s> {
    pub(crate) fn new(snapshot: &'s Snapshot, settings: Settings) -> Result<Self, Error> {
        let sites = snapshot.sites.iter().map(|site| {
            let limit =
                |percent: u8| site.capacity.map(|it| units(it) * Units::from(percent) / 100);
            let gauge = Gauge {
                carried: site.load.map_or(0, units),
                limit: limit(settings.max_percent),
                return_limit: limit(settings.max_percent - settings.margin_percent),
            };
            (site.code.as_str(), gauge)
        });
        let mut sites = BTreeMap::from_iter(sites);
        let mut lines = Vec::new();
        for line in &snapshot.lines {
            let wrong = || Error::Unusable(format!("the line {} names an unknown site", line.code));
            let placed = PlacedLine::new(line, snapshot.spread).ok_or_else(wrong)?;
            for (candidate, parts) in line.candidates.iter().zip(&placed.parts) {
                let gauge = sites.get_mut(candidate.site.as_str()).ok_or_else(wrong)?;
                gauge.carried += placed.part * Units::from(*parts);
            }
            lines.push(placed);
        }
        let step = if snapshot.spread { 1 } else { PARTS };
        Ok(Self { lines, sites, step })
    }

    /// Moves traffic demand between sites until nothing more can move. Demand leaves overloaded sites, and returns to
    /// its default site where possible.
    pub(crate) fn settle(&mut self) {
        loop {
            let mut has_moved = false;
            for line in 0..self.lines.len() {
                while let Some(back) = self.next_return(line) {
                    self.make(back);
                    has_moved = true;
                }
            }
            for site in Vec::from_iter(self.overloaded()) {
                while let Some(away) = self.next_shedding(site) {
                    self.make(away);
                    self.lines[away.line].shed_by = Some(site);
                    has_moved = true;
                }
            }
            if !has_moved {
                return;
            }
        }
    }

    /// The sites that carry more than their limit.
    pub(crate) fn overloaded(&self) -> impl Iterator<Item = &'s str> {
        let codes = self.sites.keys().copied();
        codes.filter(|code| self.excess(code) > 0)
    }

    fn excess(&self, site: &str) -> Units {
        let gauge = &self.sites[site];
        gauge.limit.map_or(0, |limit| gauge.carried - limit)
    }

    /// What percentage of an ISP line's demand the candidate site `to` can take, up to `most`. A site has several load
    /// limits, and the function `limit` picks the one to stay within.
    fn room(
        &self,
        line: &PlacedLine<'_>,
        to: usize,
        most: u32,
        limit: fn(&Gauge) -> Option<Units>,
    ) -> u32 {
        let gauge = &self.sites[line.site(to)];
        let parts = match limit(gauge) {
            Some(limit) if line.part > 0 => {
                ((limit - gauge.carried) / line.part).clamp(0, most.into()) as u32
            }
            _ => most,
        };
        parts - parts % self.step
    }

    fn next_return(&self, line: usize) -> Option<Move> {
        let placed = Some(&self.lines[line]).filter(|it| !it.line.pinned)?;
        let (now, usual) = (&placed.parts, &placed.usual);
        let from = (0..now.len()).rfind(|&it| now[it] > usual[it])?;
        (0..now.len()).filter(|&it| now[it] < usual[it]).find_map(|to| {
            let most = (now[from] - usual[from]).min(usual[to] - now[to]);
            let parts = self.room(placed, to, most, |it| it.return_limit);
            (parts > 0).then_some(Move { line, from, to, parts })
        })
    }

    /// Picks the next move of traffic away from an overloaded site. It is the smallest move that ends the overload. If
    /// no single move is enough, it is the largest one.
    fn next_shedding(&self, site: &str) -> Option<Move> {
        let excess = Some(self.excess(site)).filter(|it| *it > 0)?;
        let moves = self.lines.iter().enumerate().filter_map(|(line, placed)| {
            let from = placed.line.candidates.iter().position(|it| it.site == site)?;
            if placed.line.pinned || placed.part == 0 || placed.parts[from] == 0 {
                return None;
            }
            let needed =
                ((excess + placed.part - 1) / placed.part).min(placed.parts[from].into()) as u32;
            let most = needed.next_multiple_of(self.step);
            // The source site need not be excluded as a target: it is over its limit, so it has no room.
            (0..placed.parts.len()).find_map(|to| {
                let parts = self.room(placed, to, most, |it| it.limit);
                (parts > 0).then_some(Move { line, from, to, parts })
            })
        });
        moves.min_by_key(|it| match self.demand(*it) {
            enough if enough >= excess => (Reverse(excess), enough),
            less => (Reverse(less), less),
        })
    }

    fn demand(&self, moved: Move) -> Units {
        self.lines[moved.line].part * Units::from(moved.parts)
    }

    fn make(&mut self, moved: Move) {
        let demand = self.demand(moved);
        let placed = &mut self.lines[moved.line];
        placed.parts[moved.from] -= moved.parts;
        placed.parts[moved.to] += moved.parts;
        for (candidate, change) in [(moved.from, -demand), (moved.to, demand)] {
            let gauge = self.sites.entry(placed.site(candidate));
            gauge.and_modify(|it| it.carried += change);
        }
    }
}

impl<'s> PlacedLine<'s> {
    /// Creates the initial placement of an ISP line: the sites that serve it now and are still eligible, or else the
    /// sites that Portolan's default steering chooses.
    fn new(line: &'s Line, spread: bool) -> Option<Self> {
        let usual = parts_of(line, &line.built_in)?;
        let present = parts_of(line, &line.owners).filter(|it| spread || it.contains(&PARTS));
        Some(Self {
            line,
            shed_by: None,
            part: line.demand.map_or(0, units) / Units::from(PARTS),
            parts: present.unwrap_or_else(|| usual.clone()),
            usual,
        })
    }

    fn site(&self, candidate: usize) -> &'s str {
        &self.line.candidates[candidate].site
    }

    /// The first site that loses some of this ISP line's traffic, compared with Portolan's default steering.
    pub(crate) fn displaced_from(&self) -> Option<&'s str> {
        let lacking = (0..self.parts.len()).find(|&it| self.parts[it] < self.usual[it]);
        lacking.map(|it| self.site(it))
    }

    /// The sites that serve the line, with their weights, sorted by site code.
    pub(crate) fn owners(&self) -> Vec<Share> {
        if self.parts == self.usual {
            return self.line.built_in.clone();
        }
        let held = self.parts.iter().enumerate().filter(|it| *it.1 > 0);
        let mut owners = Vec::from_iter(held.map(|(candidate, parts)| Share {
            site: self.site(candidate).to_owned(),
            weight: *parts,
        }));
        owners.sort_by(|one, other| one.site.cmp(&other.site));
        owners
    }
}

/// Divides a line's demand, in hundredths, among its candidate sites in proportion to `shares`. `None` if the shares
/// name no candidate.
fn parts_of(line: &Line, shares: &[Share]) -> Option<Vec<u32>> {
    let weight = |site: &str| shares.iter().find(|it| it.site == site).map_or(0, |it| it.weight);
    let weights = Vec::from_iter(line.candidates.iter().map(|it| weight(&it.site)));
    let total = Some(weights.iter().sum::<u32>()).filter(|it| *it > 0)?;
    // Round the running total of the weights, instead of each weight, so that the resulting percentages add up to
    // exactly 100.
    let (mut sum, mut given) = (0, 0);
    let parts = weights.iter().map(|weight| {
        sum += weight;
        let parts = sum * PARTS / total - given;
        given += parts;
        parts
    });
    Some(parts.collect())
}
