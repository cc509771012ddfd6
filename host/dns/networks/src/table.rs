//! Finds the ISP line of a client address.
//!
//! A table has ranges that do not overlap and cover all addresses. The range of an address also gives the size of the
//! network for which an answer is valid: the scope of RFC 7871.

use std::collections::BTreeMap;
use std::net::{IpAddr, Ipv4Addr};

use portolan_dns::{Family, LineCode};

use crate::range::{address, private_prefix};

/// An address that is not private, and that no published data lists. It is therefore on the line `default` whatever is
/// imported.
pub const UNASSIGNED: IpAddr = IpAddr::V4(Ipv4Addr::new(240, 0, 0, 1));

/// The ISP line index that marks addresses which no geolocation data set lists.
pub(crate) const NO_LINE: u32 = u32::MAX;
/// The lookup index stores the start of every n-th address range, and this is n. The index then fits into the
/// processor's cache even if the ranges do not.
const BLOCK: usize = 16;
/// How many addresses of each ISP line are kept as examples.
const EXAMPLES: usize = 8;

/// A lookup table from addresses to lines.
#[derive(Debug)]
pub struct LineTable {
    v4: Partition<u32>,
    v6: Partition<u128>,
    lines: Vec<LineCode>,
    /// For each ISP line, some addresses that belong to it.
    examples: Vec<Vec<IpAddr>>,
}

/// A division of all addresses of one family into consecutive ranges, each with its line.
#[derive(Debug)]
pub(crate) struct Partition<A: Copy> {
    /// The start of each range, in order. Never empty; the first range starts at address 0.
    starts: Vec<Start<A>>,
    index: Vec<A>,
}

/// The addresses from `first` up to the start of the next range belong to the ISP line `line`.
#[derive(Debug, Clone, Copy)]
#[repr(C, packed(4))]
struct Start<A: Copy> {
    first: A,
    line: u32,
}

impl Default for LineTable {
    /// An empty table, in which no address is on a line.
    fn default() -> Self {
        Self::new(Partition::new(0), Partition::new(0), Vec::new())
    }
}

impl LineTable {
    pub(crate) fn new(
        mut v4: Partition<u32>,
        mut v6: Partition<u128>,
        lines: Vec<LineCode>,
    ) -> Self {
        v4.finish();
        v6.finish();
        let mut examples = vec![Vec::new(); lines.len()];
        for (first, line) in v4.iter(Family::Ipv4).chain(v6.iter(Family::Ipv6)) {
            if let Some(known) = examples.get_mut(line as usize)
                && known.len() < EXAMPLES
            {
                known.push(first);
            }
        }
        Self { v4, v6, lines, examples }
    }

    /// The line of an address, if it has one, and the scope: all addresses that share this many leading bits with it
    /// have the same result.
    pub fn locate(&self, client: IpAddr) -> (Option<&LineCode>, u8) {
        let (line, scope) = match client {
            IpAddr::V4(client) => self.v4.locate(client.to_bits()),
            IpAddr::V6(client) => self.v6.locate(client.to_bits()),
        };
        (self.lines.get(line as usize), scope)
    }

    /// The first address of each range, with its line: IPv4 first.
    pub fn ranges(&self) -> impl Iterator<Item = (IpAddr, Option<&LineCode>)> {
        let starts = self.v4.iter(Family::Ipv4).chain(self.v6.iter(Family::Ipv6));
        starts.map(|(first, line)| (first, self.lines.get(line as usize)))
    }

    /// The number of ranges.
    pub fn range_count(&self) -> usize {
        self.v4.starts.len() + self.v6.starts.len()
    }

    /// The ISP lines that have addresses in the table.
    pub fn lines(&self) -> impl Iterator<Item = &LineCode> {
        let lines = self.lines.iter().zip(&self.examples);
        lines.filter_map(|(line, examples)| (!examples.is_empty()).then_some(line))
    }

    /// Picks a sample client address for each ISP line: the first stored example that `is_usable` accepts. The sample
    /// for `default` is never a private address, because private clients are assigned to their DNS resolver's line.
    pub fn clients(&self, is_usable: impl Fn(IpAddr) -> bool) -> BTreeMap<LineCode, IpAddr> {
        let lines = self.lines.iter().zip(&self.examples);
        let clients = lines.filter_map(|(line, examples)| {
            let is_certain = |it: IpAddr| !line.is_default() || private_prefix(it).is_none();
            let client = examples.iter().find(|it| is_certain(**it) && is_usable(**it))?;
            Some((line.clone(), *client))
        });
        clients.collect()
    }
}

impl<A: Copy + Default + Ord + Into<u128>> Partition<A> {
    /// A partition in which no address is on a line yet. It reserves room for all ranges that `networks` networks can
    /// produce, because a growing vector would briefly take three times its size.
    pub(crate) fn new(networks: usize) -> Self {
        let mut starts = Vec::with_capacity(2 * networks + 1);
        starts.push(Start { first: A::default(), line: NO_LINE });
        Self { starts, index: Vec::new() }
    }

    /// Puts all addresses from `first` upwards on a line. `first` must not be before the start of the last range.
    pub(crate) fn begin(&mut self, first: A, line: u32) {
        self.starts.pop_if(|last| { last.first } == first);
        if self.starts.last().is_none_or(|last| { last.line } != line) {
            self.starts.push(Start { first, line });
        }
    }

    fn finish(&mut self) {
        self.starts.shrink_to_fit();
        self.index = self.starts.iter().step_by(BLOCK).map(|it| it.first).collect();
    }

    fn iter(&self, family: Family) -> impl Iterator<Item = (IpAddr, u32)> {
        let starts = self.starts.iter();
        starts.map(move |&Start { first, line }| (address(family, first.into()), line))
    }

    fn locate(&self, client: A) -> (u32, u8) {
        // The first address range begins at 0, so every address falls into a range, and into a block of the lookup
        // index.
        let block = (self.index.partition_point(|first| *first <= client) - 1) * BLOCK;
        // Search the block of range starts linearly: unlike a binary search, this lets the processor fetch the whole
        // block at once.
        let within = self.starts[block..].iter().take(BLOCK);
        let after = block + within.filter(|it| { it.first } <= client).count();
        let Start { first, line } = self.starts[after - 1];
        // Compute the EDNS Client Subnet scope: the size of the network for which this answer holds. It is the shortest
        // prefix of the client's address that stays within the client's range in the table.
        let unused = 128 - 8 * size_of::<A>() as u32;
        let client: u128 = client.into();
        let telling = |other: u128| (client ^ other).leading_zeros() - unused + 1;
        let first: u128 = first.into();
        let below = first.checked_sub(1).map_or(0, telling);
        let next = self.starts.get(after);
        let above = next.map_or(0, |&Start { first, .. }| telling(first.into()));
        (line, below.max(above) as u8)
    }
}
