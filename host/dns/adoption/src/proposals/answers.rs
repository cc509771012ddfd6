//! The addresses that clients on each line get for one name.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;

use portolan_dns::{Family, LineCode, RecordData, RecordKey};

/// A record set, either defined by an operator or read from a provider.
pub(crate) type Set<'a> = (&'a RecordKey, &'a RecordData);

/// The addresses that the clients on one ISP line get, each with its weight.
pub(crate) type Weighted = BTreeMap<IpAddr, Option<u32>>;

/// The existing record sets of a DNS name for which a failover service is proposed. The service would replace some of
/// them, and the others stay.
pub(crate) struct Answers<'a> {
    /// The address families of the proposed service. Every ISP line has addresses in each of these families.
    pub(crate) families: Vec<Family>,
    pub(crate) lines: BTreeMap<&'a LineCode, Weighted>,
    /// The existing record sets that the proposed DNS service would replace. The addresses in `lines` come from them.
    pub(crate) replaced: Vec<Set<'a>>,
    /// The A, AAAA and CNAME record sets that stay as they are, because the proposed service does not replace them.
    pub(crate) staying: Vec<&'a RecordKey>,
}

impl<'a> Answers<'a> {
    /// Splits the record sets of a domain name into those that a DNS failover service can replace, and the rest. If the
    /// A and AAAA records exist on the same ISP lines, both can be replaced. Otherwise only the type that exists on
    /// more lines can.
    pub(crate) fn of(sets: &[Set<'a>]) -> Self {
        let [ipv4, ipv6] = Family::ALL.map(|family| usable_lines(sets, family));
        let families = match (ipv4 == ipv6, ipv4.len() >= ipv6.len()) {
            (true, _) => Family::ALL.to_vec(),
            (false, true) => vec![Family::Ipv4],
            (false, false) => vec![Family::Ipv6],
        };
        let usable = if families[0] == Family::Ipv4 { ipv4 } else { ipv6 };
        let mut answers =
            Self { families, lines: BTreeMap::new(), replaced: Vec::new(), staying: Vec::new() };
        for &(key, data) in sets {
            let family = family_of(key);
            if usable.contains(&key.line) && family.is_some_and(|it| answers.families.contains(&it))
            {
                let line = answers.lines.entry(&key.line).or_default();
                line.extend(served(data).unwrap_or_default());
                answers.replaced.push((key, data));
            } else if family.is_some() || key.rtype.is("CNAME") {
                answers.staying.push(key);
            }
        }
        answers
    }

    /// Whether the name's addresses depend on the client's ISP line.
    pub(crate) fn differ_by_line(&self) -> bool {
        let mut lines = self.lines.values();
        lines.next().is_some_and(|first| lines.any(|it| !it.keys().eq(first.keys())))
    }
}

fn family_of(key: &RecordKey) -> Option<Family> {
    let mut families = Family::ALL.into_iter();
    families.find(|family| key.rtype.is(family.record_type()))
}

/// Returns the ISP lines that have no CNAME and exactly one record set of the IP family `family`. That set must have no
/// set id, and must have addresses that clients get.
fn usable_lines<'a>(sets: &[Set<'a>], family: Family) -> BTreeSet<&'a LineCode> {
    let (mut usable, mut blocked) = (BTreeSet::new(), BTreeSet::new());
    for &(key, data) in sets {
        let is_of_family = family_of(key) == Some(family);
        if is_of_family && key.set_id.is_none() && served(data).is_some() {
            usable.insert(&key.line);
        } else if is_of_family || key.rtype.is("CNAME") {
            blocked.insert(&key.line);
        }
    }
    &usable - &blocked
}

/// Returns a record set's enabled addresses, except those with weight 0. Returns `None` if there are none, or if one is
/// invalid, unspecified or multicast.
fn served(data: &RecordData) -> Option<Weighted> {
    let values = data.values.iter();
    let values = values.filter(|value| value.enabled && value.weight != Some(0));
    let addresses = values.map(|value| {
        let address: IpAddr = value.content.parse().ok()?;
        let is_server = !address.is_unspecified() && !address.is_multicast();
        is_server.then_some((address, value.weight))
    });
    addresses.collect::<Option<Weighted>>().filter(|it| !it.is_empty())
}
