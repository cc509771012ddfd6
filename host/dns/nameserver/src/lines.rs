//! Finds the ISP line of a client: in the member's own files of networks, or else in the table that the group has
//! imported.
//!
//! In the files that assign client networks to lines, the longest matching prefix wins. A network that is listed on
//! several lines belongs to the first.

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::sync::Arc;

use ipnet::IpNet;
use portolan_dns::LineCode;
use portolan_networks::{
    LineTable, ListEntry, Networks, RankedNetworks, UNASSIGNED, merge, private_prefix,
};
use portolan_types::{Message, message};

/// The current mapping from client networks to lines: the member's lines files, and the imported data.
#[derive(Debug)]
pub(crate) struct Lines {
    files: Arc<FromFiles>,
    imported: Arc<LineTable>,
    default: LineCode,
}

#[derive(Debug)]
struct FromFiles {
    table: LineTable,
    /// The networks that are listed on several ISP lines, each with the line that wins and one of the others.
    clashes: BTreeMap<IpNet, (LineCode, LineCode)>,
}

/// The result of looking up a client's ISP line.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Located<'a> {
    /// The client's ISP line.
    pub(crate) line: &'a LineCode,
    /// The address that determined the ISP line: the client's, or its resolver's.
    pub(crate) by: IpAddr,
    /// All addresses that share this many leading bits with the client are on the same ISP line.
    pub(crate) scope: u8,
}

impl Default for Lines {
    /// An empty mapping, in which every client is on the line `default`.
    fn default() -> Self {
        Self::new([])
    }
}

impl Lines {
    /// Builds the mapping from client networks to ISP lines out of the entries of this member's files, without imported
    /// data.
    pub(crate) fn new<'a>(entries: impl IntoIterator<Item = &'a ListEntry>) -> Self {
        let mut entries: Vec<&ListEntry> = entries.into_iter().collect();
        // Sort each network before the networks within it. Equal networks keep their order in the files.
        entries.sort_by_key(|(_, network)| (network.network(), network.prefix_len()));
        let mut clashes = BTreeMap::new();
        entries.dedup_by(|(other, again), (line, network)| {
            if again == network && other != line {
                clashes.insert(*network, (line.clone(), other.clone()));
            }
            again == network
        });
        let (priority, networks) = (0, &Networks::from_iter(entries).pack());
        let (table, _) = merge(&[RankedNetworks { priority, networks }]);
        Self {
            files: Arc::new(FromFiles { table, clashes }),
            imported: Arc::default(),
            default: LineCode::default_line(),
        }
    }

    /// A copy of this mapping from networks to ISP lines, with the same entries from files and a different imported
    /// table.
    pub(crate) fn with_imported(&self, imported: Arc<LineTable>) -> Self {
        Self { files: Arc::clone(&self.files), imported, default: self.default.clone() }
    }

    pub(crate) fn imported(&self) -> Arc<LineTable> {
        Arc::clone(&self.imported)
    }

    /// The ISP line that an address belongs to.
    pub(crate) fn locate(&self, client: IpAddr) -> Located<'_> {
        let (line, scope) = match self.files.table.locate(client) {
            (None, unlisted) => {
                let (line, scope) = self.imported.locate(client);
                (line, scope.max(unlisted))
            }
            listed => listed,
        };
        Located { line: line.unwrap_or(&self.default), by: client, scope }
    }

    /// The ISP line of a client that asks through a resolver. A private client address that is on no line says nothing
    /// about where the client is, so the resolver's address is used instead (RFC 7871 §11.3).
    pub(crate) fn locate_behind(&self, client: IpAddr, resolver: IpAddr) -> Located<'_> {
        let located = self.locate(client);
        match private_prefix(client) {
            Some(prefix) if client != resolver && located.line.is_default() => {
                Located { scope: located.scope.max(prefix), ..self.locate(resolver) }
            }
            _ => located,
        }
    }

    /// The codes of the ISP lines that have client networks.
    pub(crate) fn codes(&self) -> impl Iterator<Item = &LineCode> {
        self.files.table.lines().chain(self.imported.lines())
    }

    /// Picks one example client address for each ISP line, including `default`. Looking up the address gives that line,
    /// no matter which resolver forwards the query.
    pub(crate) fn clients(&self) -> BTreeMap<LineCode, IpAddr> {
        let files = &self.files.table;
        let mut clients = self.imported.clients(|client| files.locate(client).0.is_none());
        clients.extend(files.clients(|_| true));
        let gaps = files.ranges().filter(|(_, line)| line.is_none());
        let mut candidates = [UNASSIGNED].into_iter().chain(gaps.map(|(first, _)| first));
        let is_certain =
            |it: &IpAddr| private_prefix(*it).is_none() && self.locate(*it).line.is_default();
        clients.extend(candidates.find(is_certain).map(|it| (self.default.clone(), it)));
        clients
    }

    /// A warning about the networks that are listed on several ISP lines, if there are any.
    pub(crate) fn clashes(&self) -> Option<Message> {
        let (network, (line, other)) = self.files.clashes.first_key_value()?;
        Some(message!(
            "local-networks-lines-files-list-several",
            "networks that the lines files list on several lines: {count}; each is on the line that is listed first, \
             such as {network} on {line} and not on {other}",
            count = self.files.clashes.len()
        ))
    }

    /// The number of address ranges in the table built from the files that assign networks to ISP lines.
    pub(crate) fn len(&self) -> usize {
        self.files.table.range_count()
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    impl Lines {
        pub(crate) fn parse(text: &str) -> Result<Self, Message> {
            let list = portolan_networks::LineList::parse(text, None);
            list.fault.map_or_else(|| Ok(Self::new(&list.entries)), Err)
        }
    }

    fn at<'a>(lines: &'a Lines, client: &str) -> (&'a str, u8) {
        let located = lines.locate(client.parse().unwrap());
        (located.line.as_str(), located.scope)
    }

    #[test]
    fn the_longest_prefix_wins_and_the_scope_is_where_the_answer_holds() {
        let lines = Lines::parse(
            "# telecom\nCT 10.0.0.0/8\nCU 10.1.0.0/16 # within\n\n default 10.1.2.0/24\n\
             CT 2001:db8::/32\nCMCC 203.0.113.128/25\n",
        )
        .unwrap();
        assert_eq!(at(&lines, "10.2.3.4"), ("CT", 15));
        assert_eq!(at(&lines, "10.128.3.4"), ("CT", 9));
        assert_eq!(at(&lines, "10.1.3.4"), ("CU", 24));
        assert_eq!(at(&lines, "10.1.2.9"), ("default", 24));
        assert_eq!(at(&lines, "203.0.113.200"), ("CMCC", 25));
        assert_eq!(at(&lines, "203.0.113.1"), ("default", 25));
        assert_eq!(at(&lines, "255.255.255.255").0, "default");
        assert_eq!(at(&lines, "2001:db8:1::1"), ("CT", 32));
        assert_eq!(at(&lines, "::1"), ("default", 3));
        assert_eq!(at(&Lines::default(), "192.0.2.1"), ("default", 0));
    }

    #[test]
    fn a_list_may_cover_everything_to_the_last_address() {
        let lines = Lines::parse("A 0.0.0.0/0\nB 255.255.255.255/32\nC ::/0").unwrap();
        assert_eq!(at(&lines, "0.0.0.0"), ("A", 1));
        assert_eq!(at(&lines, "255.255.255.255"), ("B", 32));
        assert_eq!(at(&lines, "ffff::"), ("C", 0));
    }

    #[test]
    fn a_network_on_several_lines_is_on_the_first() {
        let lines = Lines::parse("CU 9.0.0.0/8\nCT 8.0.0.0/8\nCT 9.0.0.0/8\nCT 8.0.0.0/8").unwrap();
        assert_eq!(at(&lines, "9.0.0.1").0, "CU");
        let warning = lines.clashes().unwrap();
        assert!(warning.contains("lines: 1;") && warning.contains("9.0.0.0/8 on CU and not on CT"));
    }

    #[test]
    fn files_come_before_imported_data_and_narrow_its_scope() {
        let list = portolan_networks::LineList::parse("CT 198.18.0.0/16\nCU 198.19.0.0/16", None);
        let (priority, networks) = (0, &Networks::from_iter(&list.entries).pack());
        let (imported, _) = merge(&[RankedNetworks { priority, networks }]);
        let files = Lines::parse("OFFICE 198.18.1.0/24\ndefault 198.19.0.0/16").unwrap();
        let lines = files.with_imported(Arc::new(imported));
        assert_eq!(at(&lines, "198.18.1.1"), ("OFFICE", 24));
        assert_eq!(at(&lines, "198.18.2.1"), ("CT", 23));
        assert_eq!(at(&lines, "198.19.0.1"), ("default", 16));
        let clients = lines.clients();
        assert_eq!(clients.len(), 3, "nobody is on CU");
        assert!(clients.iter().all(|(line, client)| lines.locate(*client).line == line));
    }

    #[test]
    fn private_client_on_no_line_gets_the_line_of_its_resolver() {
        let lines =
            Lines::parse("CT 203.0.113.0/24\nOFFICE 10.1.0.0/16\nCU 2001:db8::/32").unwrap();
        let behind_ct = |client: IpAddr| {
            let located = lines.locate_behind(client, [203, 0, 113, 53].into());
            (located.line.as_str(), located.scope)
        };
        for (client, expected) in [
            ("192.168.1.0", ("CT", 16)),
            ("10.0.1.0", ("CT", 16)),
            ("fd00::", ("CT", 7)),
            ("10.1.2.0", ("OFFICE", 16)),
            ("198.51.100.0", ("default", 5)),
        ] {
            assert_eq!(behind_ct(client.parse().unwrap()), expected, "{client}");
        }
        assert_eq!(lines.clients().len(), 4);
        for (line, client) in lines.clients() {
            assert_eq!(behind_ct(client).0, line.as_str());
        }
    }

    proptest! {
        /// The sorted, non-overlapping address ranges give the same result as a search of all networks, for every
        /// address in the scope.
        #[test]
        fn flattened_lists_agree_with_the_definition(
            networks in prop::collection::vec((any::<u8>(), 0u8..=8, 0usize..3), 0..12),
            client in any::<u8>(),
        ) {
            // The test networks differ only in the last octet. If a network appears twice, the first ISP line that
            // lists it wins.
            let mut list: Vec<(u8, u8, &str)> = Vec::new();
            for (octet, length, line) in networks {
                let base = octet & u8::MAX.checked_shl(8 - u32::from(length)).unwrap_or(0);
                if !list.iter().any(|(at, bits, _)| (*at, *bits) == (base, length)) {
                    list.push((base, length, ["A", "B", "default"][line]));
                }
            }
            let text: String = list
                .iter()
                .map(|(base, length, line)| format!("{line} 192.0.2.{base}/{}\n", 24 + length))
                .collect();
            let lines = Lines::parse(&text).unwrap_or_default();
            let expected = |octet: u8| {
                list.iter()
                    .filter(|(base, length, _)| {
                        octet & u8::MAX.checked_shl(8 - u32::from(*length)).unwrap_or(0) == *base
                    })
                    .max_by_key(|(_, length, _)| *length)
                    .map_or("default", |(_, _, line)| line)
            };
            let (line, scope) = at(&lines, &format!("192.0.2.{client}"));
            prop_assert_eq!(line, expected(client));
            if scope >= 24 {
                let mask = u8::MAX.checked_shl(32 - u32::from(scope)).unwrap_or(0);
                for octet in (0..=u8::MAX).filter(|octet| octet & mask == client & mask) {
                    prop_assert_eq!(expected(octet), line);
                }
            }
        }
    }
}
