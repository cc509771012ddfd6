//! What the clients of each line get for one name.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;

use portolan_dns::{Family, LineCode, RecordData, RecordKey};

/// A record set, wherever it comes from.
pub(crate) type Set<'a> = (&'a RecordKey, &'a RecordData);

/// The addresses that a line gets, each with its weight.
pub(crate) type Weighted = BTreeMap<IpAddr, Option<u32>>;

/// The record sets of a name, divided into those that a service can stand for and those that stay.
pub(crate) struct Answers<'a> {
    /// Each line has addresses in each of them.
    pub(crate) families: Vec<Family>,
    pub(crate) lines: BTreeMap<&'a LineCode, Weighted>,
    /// The record sets that those addresses are from.
    pub(crate) replaced: Vec<Set<'a>>,
    /// The other sets with addresses or a CNAME.
    pub(crate) staying: Vec<&'a RecordKey>,
}

impl<'a> Answers<'a> {
    /// A service has records on all of its lines in all of its families. So it gets both families only if they are on
    /// the same lines, and otherwise the one that is on more.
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

    /// Whether the addresses depend on the line.
    pub(crate) fn differ_by_line(&self) -> bool {
        let mut lines = self.lines.values();
        lines.next().is_some_and(|first| lines.any(|it| !it.keys().eq(first.keys())))
    }
}

fn family_of(key: &RecordKey) -> Option<Family> {
    let mut families = Family::ALL.into_iter();
    families.find(|family| key.rtype.is(family.record_type()))
}

/// The lines on which a family has one plain record set that answers, and no CNAME.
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

/// The addresses that clients get. None if there are none, or if one of them cannot be a server's.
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
