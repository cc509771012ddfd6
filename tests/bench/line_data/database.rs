//! Made-up line data: four fifths IPv4, one fifth IPv6. No two networks touch, so no server can join any.

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};

use ipnet::IpNet;

/// Each with its continent.
#[rustfmt::skip]
pub(super) const COUNTRIES: [(&str, &str); 24] = [
    ("AS", "JP"), ("EU", "DE"), ("NA", "US"), ("SA", "BR"), ("AS", "KR"), ("AS", "IN"), ("AS", "SG"), ("AS", "VN"),
    ("EU", "FR"), ("EU", "GB"), ("EU", "IT"), ("EU", "ES"), ("EU", "PL"), ("EU", "SE"), ("NA", "CA"), ("NA", "MX"),
    ("SA", "AR"), ("SA", "CL"), ("AF", "ZA"), ("AF", "NG"), ("AF", "EG"), ("AF", "KE"), ("OC", "AU"), ("OC", "NZ"),
];

/// So many networks.
#[derive(Debug, Clone, Copy)]
pub(super) struct Database(pub(super) usize);

/// Where a branch of the database's tree leads.
#[derive(Clone, Copy)]
enum Branch {
    Nowhere,
    Node(usize),
    Country(usize),
}

impl Database {
    pub(super) fn network(self, number: usize) -> IpNet {
        match number.checked_sub(self.0 / 5 * 4) {
            None => IpNet::new_assert(
                Ipv4Addr::from_bits((11 << 24) + ((number as u32) << 10)).into(),
                24,
            ),
            Some(rest) => IpNet::new_assert(
                Ipv6Addr::from_bits((0x2400 << 112) + ((rest as u128) << 82)).into(),
                48,
            ),
        }
    }

    pub(super) fn country(self, number: usize) -> usize {
        (number.wrapping_mul(2_654_435_761) >> 16) % COUNTRIES.len()
    }

    pub(super) fn list(self) -> String {
        let row = |it| format!("country-{} {}\n", COUNTRIES[self.country(it)].1, self.network(it));
        (0..self.0).map(row).collect()
    }

    /// The same in the MaxMind DB format 2.0, with records of 32 bits.
    pub(super) fn mmdb(self) -> Vec<u8> {
        let (nodes, mut data, mut offsets) = (self.tree(), Vec::new(), Vec::new());
        for (continent, country) in COUNTRIES {
            offsets.push(data.len());
            let continent = map(&[("code", text(continent))]);
            data.extend(map(&[
                ("continent", continent),
                ("country", map(&[("iso_code", text(country))])),
            ]));
        }
        let record = |branch: &Branch| match *branch {
            Branch::Node(node) => node,
            Branch::Nowhere => nodes.len(),
            Branch::Country(country) => nodes.len() + 16 + offsets[country],
        };
        let branches = nodes.as_flattened().iter();
        let tree = Vec::from_iter(branches.flat_map(|it| (record(it) as u32).to_be_bytes()));
        let metadata = map(&[
            ("binary_format_major_version", vec![0xa1, 2]),
            ("binary_format_minor_version", vec![0xa0]),
            ("build_epoch", vec![1, 2, 1]),
            ("database_type", text("Bench-Country")),
            ("description", map(&[("en", text("Made up"))])),
            ("ip_version", vec![0xa1, 6]),
            ("languages", [vec![1, 4], text("en")].concat()),
            ("node_count", [&[0xc4][..], &(nodes.len() as u32).to_be_bytes()].concat()),
            ("record_size", vec![0xa1, 32]),
        ]);
        [&tree[..], &[0; 16], &data, b"\xab\xcd\xefMaxMind.com", &metadata].concat()
    }

    /// IPv4 is at `::/96`.
    fn tree(self) -> Vec<[Branch; 2]> {
        let mut nodes = vec![[Branch::Nowhere; 2]];
        for number in 0..self.0 {
            let network = self.network(number);
            let (bits, prefix) = match network.addr() {
                IpAddr::V4(address) => (address.to_bits().into(), 96 + network.prefix_len()),
                IpAddr::V6(address) => (address.to_bits(), network.prefix_len()),
            };
            let (bit, mut node) = (|depth: u8| ((bits >> (127 - depth)) & 1_u128) as usize, 0);
            for depth in 0..prefix - 1 {
                node = match nodes[node][bit(depth)] {
                    Branch::Node(next) => next,
                    _ => {
                        nodes[node][bit(depth)] = Branch::Node(nodes.len());
                        nodes.push([Branch::Nowhere; 2]);
                        nodes.len() - 1
                    }
                };
            }
            nodes[node][bit(prefix - 1)] = Branch::Country(self.country(number));
        }
        nodes
    }
}

/// A text of up to 28 bytes.
fn text(text: &str) -> Vec<u8> {
    [&[0x40 | text.len() as u8], text.as_bytes()].concat()
}

fn map(fields: &[(&str, Vec<u8>)]) -> Vec<u8> {
    let encoded = fields.iter().flat_map(|(key, value)| [text(key), value.clone()].concat());
    [0xe0 | fields.len() as u8].into_iter().chain(encoded).collect()
}
