//! Merges several data sets that assign IP networks to ISP lines into one lookup table.
//!
//! An address gets the ISP line of the matching network with the lowest priority number. Ties go to the narrowest
//! network, then to the earlier data set, then to the network that its data set lists first.

use std::collections::HashMap;

use portolan_dns::{Family, LineCode};

use crate::networks::Span;
use crate::packed::PackedNetworks;
use crate::range::{highest, index};
use crate::table::{LineTable, NO_LINE, Partition};

/// The IP networks of one geolocation data set, with the data set's priority.
#[derive(Debug, Clone, Copy)]
pub struct RankedNetworks<'a> {
    /// The priority of the geolocation data set. The lowest number wins.
    pub priority: u32,
    pub networks: &'a PackedNetworks,
}

/// Geolocation data sets are merged by scanning IP addresses in ascending order. This is a network whose range the scan
/// has entered and not left yet.
struct Open {
    /// Decides between overlapping networks: the lowest tuple wins. Holds the priority of the network's data set, the
    /// network's size, and the data set's index.
    rank: (u32, u128, usize),
    last: u128,
    line: u32,
    is_overruled: bool,
}

/// Merges geolocation data sets into one table from IP addresses to ISP lines. Also returns one count per data set: its
/// networks that ended up wholly or partly on a different line. A move to a sub-line (such as `CT` to `CT-gd`) does not
/// count. Neither does an override by a narrower network of the same data set.
pub fn merge(sources: &[RankedNetworks<'_>]) -> (LineTable, Vec<usize>) {
    let (mut lines, mut known) = (Vec::new(), HashMap::new());
    let mut numbers = Vec::new();
    for source in sources {
        let own = source.networks.lines.iter().map(|line| {
            *known.entry(line).or_insert_with(|| {
                lines.push(line.clone());
                lines.len() as u32 - 1
            })
        });
        numbers.push(own.collect());
    }
    let mut sweep = Sweep {
        sources,
        lines: &lines,
        numbers,
        open: Vec::new(),
        overruled: vec![0; sources.len()],
    };
    let v4 = sweep.run(Family::Ipv4, |first| first as u32);
    let v6 = sweep.run(Family::Ipv6, |first| first);
    let overruled = sweep.overruled;
    (LineTable::new(v4, v6, lines), overruled)
}

/// The state of the scan that merges geolocation data sets. It walks the IP address space in ascending order, and gives
/// each range the ISP line of the best-ranked network that contains it.
struct Sweep<'a> {
    sources: &'a [RankedNetworks<'a>],
    lines: &'a [LineCode],
    /// For each geolocation data set, the indexes that its ISP lines have in the merged table.
    numbers: Vec<Vec<u32>>,
    /// The networks that contain the IP address that the scan has reached, sorted by rank. The first one determines the
    /// address's ISP line.
    open: Vec<Open>,
    overruled: Vec<usize>,
}

impl Sweep<'_> {
    fn run<A>(&mut self, family: Family, narrow: impl Fn(u128) -> A) -> Partition<A>
    where
        A: Copy + Default + Ord + Into<u128>,
    {
        let all = self.sources.iter().map(|source| source.networks);
        let mut partition = Partition::new(all.clone().map(|it| it.counts()[index(family)]).sum());
        let mut waiting: Vec<_> = all.map(|it| it.spans(family).peekable()).collect();
        self.open.clear();
        let mut next = Some(0);
        while let Some(at) = next {
            self.open.retain(|open| open.last >= at);
            for (source, spans) in waiting.iter_mut().enumerate() {
                while let Some(span) = spans.next_if(|span| { span.first } <= at) {
                    self.enter(source, span);
                }
            }
            self.count_overruled();
            let winner = self.open.first();
            partition.begin(narrow(at), winner.map_or(NO_LINE, |it| it.line));
            let end = winner.filter(|it| it.last < highest(family));
            let starts = waiting.iter_mut().filter_map(|it| Some(it.peek()?.first));
            next = starts.chain(end.map(|it| it.last + 1)).min();
        }
        partition
    }

    fn enter(&mut self, source: usize, Span { first, last, line }: Span) {
        let rank = (self.sources[source].priority, last - first, source);
        let open =
            Open { rank, last, line: self.numbers[source][line as usize], is_overruled: false };
        let place = self.open.partition_point(|other| other.rank <= rank);
        self.open.insert(place, open);
    }

    fn count_overruled(&mut self) {
        let Some((winner, losers)) = self.open.split_first_mut() else {
            return;
        };
        let line = &self.lines[winner.line as usize];
        for loser in losers {
            let source = loser.rank.2;
            let is_exception = source == winner.rank.2 && loser.rank != winner.rank;
            if !loser.is_overruled
                && !is_exception
                && !line.is_within(&self.lines[loser.line as usize])
            {
                loser.is_overruled = true;
                self.overruled[source] += 1;
            }
        }
    }
}
