//! The compact form in which the IP networks of a geolocation data set are sent and stored: about five bytes for each.
//!
//! All numbers are varints: seven bits per byte, the lowest first. After the signature come the format, whether the
//! list is inverted, the number of ISP lines, and each line code with its length. Then, for IPv4 and for IPv6, come the
//! number of ranges and the ranges in order. A range is four numbers. The first is how many low address bits the range
//! spans entirely. The second is its distance from the start of the previous range, and the third is its length minus
//! one. Both omit those low bits. The fourth is the index of its line.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BinaryHeap};
use std::net::IpAddr;

use portolan_dns::{Family, LineCode};
use portolan_types::{Message, message};

use crate::error::NetworksError;
use crate::networks::{Networks, Span};
use crate::range::{AddressRange, address, highest, index, number};
use crate::read::LineFormat;

/// The magic bytes of the packed form, which no text file begins with. The last byte is the format version.
pub(crate) const SIGNATURE: &[u8] = b"\x89lines\x00\x01";
/// The formats by the numbers that the packed form stores. New ones must go at the end.
const FORMATS: [LineFormat; 4] =
    [LineFormat::List, LineFormat::Ip2region, LineFormat::Delegated, LineFormat::Mmdb];

/// The most IP networks in one geolocation data set, and in all data sets together.
pub const MAX_NETWORKS: usize = 4_000_000;
/// The most ISP lines in one geolocation data set.
pub(crate) const MAX_LINES: usize = 1_000;
/// The most networks of one geolocation data set that may overlap at one address. Distinct CIDR prefixes never reach
/// this limit: at most 129 (`/0` to `/128`) contain any one address.
const MAX_DEPTH: usize = 200;

/// The IP networks of one geolocation data set, sorted and compact.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct PackedNetworks {
    bytes: Vec<u8>,
    format: LineFormat,
    is_inverted: bool,
    pub(crate) lines: Vec<LineCode>,
    /// For each address family, the offset at which its ranges begin, and their number.
    sections: [(usize, usize); 2],
}

impl PackedNetworks {
    /// Encodes networks that are sorted.
    pub(crate) fn encode(networks: Networks) -> Self {
        let format = networks.format.unwrap_or(LineFormat::List);
        let mut bytes = SIGNATURE.to_vec();
        bytes.push(FORMATS.iter().take_while(|it| **it != format).count() as u8);
        bytes.push(networks.is_inverted.into());
        write(&mut bytes, networks.lines.len() as u128);
        for line in &networks.lines {
            write(&mut bytes, line.as_str().len() as u128);
            bytes.extend(line.as_str().as_bytes());
        }
        let sections = networks.spans.map(|spans| {
            write(&mut bytes, spans.len() as u128);
            let (section, mut before) = ((bytes.len(), spans.len()), 0);
            for Span { first, last, line } in spans {
                let shift = first.trailing_zeros().min(last.trailing_ones()).min(127);
                write(&mut bytes, shift.into());
                write(&mut bytes, (first >> shift) - (before >> shift));
                write(&mut bytes, (last - first) >> shift);
                write(&mut bytes, line.into());
                before = first;
            }
            section
        });
        Self { bytes, format, is_inverted: networks.is_inverted, lines: networks.lines, sections }
    }

    /// Parses and fully validates the encoding that [`Self::bytes`] returns.
    pub fn parse(bytes: Vec<u8>) -> Result<Self, NetworksError> {
        let damaged = message!(
            "networks-packed-damaged-later-release",
            "the packed networks are damaged, or of a later release"
        );
        Self::decode(bytes).ok_or_else(|| NetworksError::new(damaged))
    }

    fn decode(bytes: Vec<u8>) -> Option<Self> {
        let (&[format, is_inverted], mut rest) =
            bytes.strip_prefix(SIGNATURE)?.split_first_chunk()?;
        let mut lines = Vec::new();
        for _ in 0..read(&mut rest).filter(|count| *count <= MAX_LINES as u128)? {
            let length = read(&mut rest)?.try_into().ok()?;
            let code = str::from_utf8(rest.split_off(..length)?).ok()?;
            lines.push(LineCode::parse(code).ok()?);
        }
        let mut sections = [(0, 0); 2];
        for family in Family::ALL {
            let count = read(&mut rest)?.try_into().ok()?;
            sections[index(family)] = (bytes.len() - rest.len(), count);
            let mut before = 0;
            for _ in 0..count {
                let Span { first, last, line } = read_span(&mut rest, before)?;
                if first < before || last > highest(family) || line as usize >= lines.len() {
                    return None;
                }
                before = first;
            }
        }
        if !rest.is_empty() {
            return None;
        }
        Some(Self {
            format: *FORMATS.get(usize::from(format))?,
            is_inverted: is_inverted != 0,
            bytes,
            lines,
            sections,
        })
    }

    /// Checks the limits for one geolocation data set: the number of networks, of ISP lines, and of networks that
    /// overlap.
    pub fn check_limits(&self) -> Result<(), NetworksError> {
        let networks = self.counts().iter().sum();
        let limits = [("networks", networks, MAX_NETWORKS), ("lines", self.lines.len(), MAX_LINES)];
        if let Some((what, count, most)) = limits.iter().find(|(_, count, most)| count > most) {
            let reason = message!(
                "networks-it-has-limit-is",
                "it has {count} {what}; the limit is {most}",
                what = Message::word(what)
            );
            return Err(NetworksError::new(reason));
        }
        for family in Family::ALL {
            let mut ends = BinaryHeap::new();
            for Span { first, last, .. } in self.spans(family) {
                while ends.peek().is_some_and(|Reverse(end)| *end < first) {
                    ends.pop();
                }
                ends.push(Reverse(last));
                if ends.len() > MAX_DEPTH {
                    let at = address(family, first);
                    let reason = message!(
                        "networks-more-than-overlap",
                        "more than {MAX_DEPTH} of its networks overlap at {at}"
                    );
                    return Err(NetworksError::new(reason));
                }
            }
        }
        Ok(())
    }

    /// The encoded form, as it is sent and stored.
    pub fn bytes(&self) -> &[u8] {
        &self.bytes
    }

    /// The format of the file that the networks were read from.
    pub fn format(&self) -> LineFormat {
        self.format
    }

    /// The default priority of a geolocation data set. Formats that locate a client more precisely get a lower number,
    /// and so win.
    pub fn usual_priority(&self) -> u32 {
        match self.format {
            _ if self.is_inverted => 500,
            LineFormat::List => 100,
            LineFormat::Ip2region => 200,
            LineFormat::Mmdb => 300,
            LineFormat::Delegated => 400,
        }
    }

    /// The number of IPv4 networks and of IPv6 networks.
    pub fn counts(&self) -> [usize; 2] {
        self.sections.map(|(_, count)| count)
    }

    /// The number of networks on each ISP line.
    pub fn by_line(&self) -> BTreeMap<LineCode, usize> {
        let mut counts = vec![0; self.lines.len()];
        for span in Family::ALL.into_iter().flat_map(|family| self.spans(family)) {
            counts[span.line as usize] += 1;
        }
        self.lines.iter().cloned().zip(counts).collect()
    }

    /// The ranges of a family, in the order of their first addresses.
    pub(crate) fn spans(&self, family: Family) -> impl Iterator<Item = Span> {
        let (start, count) = self.sections[index(family)];
        let (mut rest, mut before) = (&self.bytes[start..], 0);
        (0..count).map_while(move |_| {
            let span = read_span(&mut rest, before)?;
            before = span.first;
            Some(span)
        })
    }

    /// The ranges that contain `client`, with their lines.
    pub(crate) fn around(&self, client: IpAddr) -> impl Iterator<Item = (AddressRange, &LineCode)> {
        let (family, client) = (Family::of(client), number(client));
        let begun = self.spans(family).take_while(move |it| { it.first } <= client);
        begun.filter_map(move |Span { first, last, line }| {
            let range = AddressRange { family, first, last };
            (last >= client).then(|| (range, &self.lines[line as usize]))
        })
    }
}

fn read_span(rest: &mut &[u8], before: u128) -> Option<Span> {
    let shift = read(rest).filter(|shift| *shift < 128)?;
    let first = (before >> shift).checked_add(read(rest)?)?;
    let last = first.checked_add(read(rest)?)?;
    let line = read(rest)?.try_into().ok()?;
    (last <= u128::MAX >> shift).then(|| Span {
        first: first << shift,
        last: (last << shift) | ((1 << shift) - 1),
        line,
    })
}

fn write(bytes: &mut Vec<u8>, mut number: u128) {
    while number >= 0x80 {
        bytes.push(number as u8 | 0x80);
        number >>= 7;
    }
    bytes.push(number as u8);
}

fn read(rest: &mut &[u8]) -> Option<u128> {
    let (mut number, mut shift) = (0, 0);
    loop {
        let byte = *rest.split_off_first()?;
        number |= u128::from(byte & 0x7f).checked_shl(shift)?;
        if byte < 0x80 {
            return Some(number);
        }
        shift += 7;
    }
}
