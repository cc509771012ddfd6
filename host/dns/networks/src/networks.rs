//! Collects the IP networks of one geolocation data set while its files are read.

use std::cmp::Reverse;
use std::collections::HashMap;

use ipnet::IpNet;
use portolan_dns::{Family, LineCode};
use portolan_types::message;

use crate::error::NetworksError;
use crate::list::ListEntry;
use crate::packed::{MAX_LINES, MAX_NETWORKS, PackedNetworks};
use crate::range::{AddressRange, highest, index};
use crate::read::LineFormat;

/// The address ranges in which no client on the internet can be. They stay excluded when a list of networks is inverted
/// to mean "all other addresses".
const NOT_PUBLIC: [&str; 11] = [
    "0.0.0.0/8",
    "10.0.0.0/8",
    "100.64.0.0/10",
    "127.0.0.0/8",
    "169.254.0.0/16",
    "172.16.0.0/12",
    "192.168.0.0/16",
    "224.0.0.0/3",
    "::/3",
    "4000::/2",
    "8000::/1",
];

/// A range of addresses, with the index of its ISP line among the lines of its data set. It is packed so that a million
/// ranges take 36 MB instead of 48.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[repr(C, packed(4))]
pub(crate) struct Span {
    pub(crate) first: u128,
    pub(crate) last: u128,
    pub(crate) line: u32,
}

impl Span {
    /// The sort key that puts each range before the ranges within it.
    pub(crate) fn order(&self) -> (u128, Reverse<u128>) {
        (self.first, Reverse(self.last))
    }
}

/// The IP networks of one geolocation data set with their ISP lines, from one file or several.
#[derive(Debug, Default)]
pub struct Networks {
    /// The format of the first file that the networks were read from.
    pub(crate) format: Option<LineFormat>,
    pub(crate) is_inverted: bool,
    pub(crate) lines: Vec<LineCode>,
    numbers: HashMap<LineCode, u32>,
    /// The address ranges, for IPv4 and for IPv6.
    pub(crate) spans: [Vec<Span>; 2],
}

impl<'a> FromIterator<&'a ListEntry> for Networks {
    fn from_iter<I: IntoIterator<Item = &'a ListEntry>>(entries: I) -> Self {
        let mut networks = Self::default();
        for (line, network) in entries {
            networks.push((*network).into(), line);
        }
        networks
    }
}

impl Networks {
    /// The number of networks.
    pub fn count(&self) -> usize {
        self.spans.iter().map(Vec::len).sum()
    }

    /// Adds a range. Fails if that exceeds the limit on networks or on lines.
    pub(crate) fn add(
        &mut self,
        range: AddressRange,
        line: &LineCode,
    ) -> Result<(), NetworksError> {
        if self.count() >= MAX_NETWORKS {
            let reason = message!("networks-it-has", "it has more than {MAX_NETWORKS} networks");
            return Err(NetworksError::new(reason));
        }
        self.push(range, line);
        match self.lines.len() > MAX_LINES {
            true => Err(NetworksError::new(message!(
                "networks-more-than-lines",
                "it has more than {MAX_LINES} lines"
            ))),
            false => Ok(()),
        }
    }

    /// Adds a range, or extends the previous range if the new one directly follows it on the same line.
    pub(crate) fn join(
        &mut self,
        range: AddressRange,
        line: &LineCode,
    ) -> Result<(), NetworksError> {
        if let Some(before) = self.spans[index(range.family)].last_mut()
            && range.first.checked_sub(1) == Some(before.last)
            && self.lines[before.line as usize] == *line
        {
            before.last = range.last;
            return Ok(());
        }
        self.add(range, line)
    }

    fn push(&mut self, range: AddressRange, line: &LineCode) {
        let line = self.numbers.get(line).copied().unwrap_or_else(|| {
            let number = self.lines.len() as u32;
            self.lines.push(line.clone());
            self.numbers.insert(line.clone(), number);
            number
        });
        let AddressRange { first, last, .. } = range;
        self.spans[index(range.family)].push(Span { first, last, line });
    }

    /// All public addresses that are in none of these networks, on `line`. A family without networks stays empty:
    /// a list of IPv4 networks says nothing about IPv6.
    #[must_use]
    pub fn inverted(mut self, line: &LineCode) -> Self {
        let mut outside = Self { format: self.format, is_inverted: true, ..Self::default() };
        let is_listed = self.spans.each_ref().map(|spans| !spans.is_empty());
        for network in NOT_PUBLIC.iter().filter_map(|it| it.parse::<IpNet>().ok()) {
            self.push(network.into(), line);
        }
        for family in Family::ALL.into_iter().filter(|it| is_listed[index(*it)]) {
            let spans = &mut self.spans[index(family)];
            spans.sort_unstable_by_key(Span::order);
            // Each gap has a range on both sides, because the lowest and highest addresses are among the non-public
            // ranges that were just added.
            let mut covered = 0;
            for &Span { first, last, .. } in spans.iter() {
                if covered < highest(family) && covered + 1 < first {
                    let (first, last) = (covered + 1, first - 1);
                    outside.push(AddressRange { family, first, last }, line);
                }
                covered = covered.max(last);
            }
        }
        outside
    }

    /// Converts the networks to their compact form. Equal ranges keep their order, and are deduplicated if they are
    /// also on the same line.
    pub fn pack(mut self) -> PackedNetworks {
        for spans in &mut self.spans {
            if !spans.is_sorted_by_key(Span::order) {
                spans.sort_by_key(Span::order);
            }
            spans.dedup();
        }
        PackedNetworks::encode(self)
    }
}
