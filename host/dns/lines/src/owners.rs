//! Which sites serve each ISP line of a service, and which lines move to other sites.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::sync::Arc;

use portolan_dns::{Family, LineCode, SiteCode};
use portolan_types::{Document, Message, message};
use serde::{Deserialize, Serialize};

use crate::evacuation::FormerOwner;
use crate::policy::Steered;

/// The sites that serve an ISP line, together called the line's owner.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Owner {
    /// The site that serves the ISP line, or several sites if the service sets `spread`, the best first.
    pub sites: Vec<SiteCode>,
    /// Since when these sites have served the ISP line. Milliseconds since 1970.
    pub since_ms: u64,
    /// Why the ISP line was assigned to the sites that serve it.
    pub why: Message,
    /// The addresses of the serving sites that are left out of the ISP line's DNS record, because they are not known to
    /// be healthy.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub left_out: BTreeSet<IpAddr>,
    /// The addresses of health-checked sites that are published in this ISP line's A or AAAA record. A site's new
    /// address is published only after its first health check result.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub admitted: Vec<IpAddr>,
    /// The sites that are preferred over the ISP line's current sites, but have had an outage. They wait for a
    /// fail-back, which returns the line to them. Until then, they get the line only if no other site is healthy.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub held: BTreeSet<SiteCode>,
    /// The better-ranked sites that are healthy again and wait for a manual or scheduled fail-back, the best first.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub waits_for: Vec<SiteCode>,
    /// Whether the site serves the ISP line because its latency is lower than that of the line's preferred site.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub by_latency: bool,
    /// Set if the service's policy plugin has chosen or confirmed the sites that serve the ISP line.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub steered: Option<Steered>,
    /// The sites that get the ISP line back when a site evacuation ends. Set while the line is away from an evacuated
    /// site.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub before_evacuation: Option<Box<FormerOwner>>,
}

impl Owner {
    /// The weights that a policy plugin has given the sites that serve the ISP line, in place of their configured
    /// weights.
    pub fn policy_weights(&self) -> Option<&BTreeMap<SiteCode, u32>> {
        let weights = self.steered.as_ref().map(|it| &it.weights);
        weights.filter(|it| !it.is_empty())
    }

    /// Selects which of a site's `addresses` to publish in DNS. Normally these are the ones that were accepted after a
    /// health check. If there are none, the site's new addresses are published without waiting for a check.
    pub(crate) fn holds(&self, addresses: &[IpAddr]) -> Vec<IpAddr> {
        let those = |is_held: &dyn Fn(&IpAddr) -> bool| {
            let held: Vec<IpAddr> = addresses.iter().copied().filter(is_held).collect();
            Some(held).filter(|held| !held.is_empty())
        };
        those(&|it| self.admitted.contains(it))
            .or_else(|| those(&|it| !self.left_out.contains(it)))
            .unwrap_or_else(|| addresses.to_vec())
    }
}

/// Which sites serve each ISP line of a service. This is stored before any record at a provider changes.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Owners {
    /// The serving sites by ISP line and address family. Clones share the map.
    pub lines: Arc<ByLine>,
}

/// The serving sites by ISP line and address family. Each value is boxed, because a B-tree node has room for eleven
/// values even if it holds one.
type ByLine = BTreeMap<LineCode, BTreeMap<Family, Box<Owner>>>;

impl Document for Owners {}

impl Owners {
    /// Mutable access to the map from ISP lines to the sites that serve them. Copies the map first if another clone
    /// shares it.
    pub fn lines_mut(&mut self) -> &mut ByLine {
        Arc::make_mut(&mut self.lines)
    }

    /// The sites that serve an ISP line in one address family.
    pub fn of(&self, line: &LineCode, family: Family) -> Option<&Owner> {
        self.lines.get(line)?.get(&family).map(Box::as_ref)
    }

    /// The serving sites of every ISP line and address family.
    pub fn each(&self) -> impl Iterator<Item = (&LineCode, Family, &Owner)> {
        self.lines.iter().flat_map(|(line, families)| {
            families.iter().map(move |(family, owner)| (line, *family, &**owner))
        })
    }

    /// Performs a manual fail-back: lets recovered sites take their ISP lines back at the next assignment of lines.
    /// `only` limits this to one line. Returns those sites, by line. A site that is still down needs another fail-back
    /// later.
    pub fn fail_back(&mut self, only: Option<&LineCode>) -> BTreeMap<LineCode, BTreeSet<SiteCode>> {
        let mut released: BTreeMap<LineCode, BTreeSet<SiteCode>> = BTreeMap::new();
        let lines = self.lines_mut().iter_mut();
        for (line, families) in lines.filter(|(line, _)| only.is_none_or(|only| only == *line)) {
            for owner in families.values_mut() {
                for code in std::mem::take(&mut owner.waits_for) {
                    owner.held.remove(&code);
                    if let Some(former) = &mut owner.before_evacuation {
                        former.held.remove(&code);
                    }
                    released.entry(line.clone()).or_default().insert(code);
                }
            }
        }
        released
    }

    pub(crate) fn set(&mut self, line: &LineCode, family: Family, owner: Owner) {
        let families = self.lines_mut().entry(line.clone()).or_default();
        families.insert(family, Box::new(owner));
    }
}

/// An ISP line that moves to other sites.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Move {
    pub line: LineCode,
    pub family: Family,
    /// The sites that served the ISP line before. Empty if none did.
    pub from: Vec<SiteCode>,
    /// The sites that serve the ISP line after the move.
    pub to: Vec<SiteCode>,
    /// Why the ISP line moves to other sites, as in [`Owner::why`].
    pub why: Message,
}

/// The ISP lines whose serving sites differ between one assignment of lines to sites and the next.
pub fn moves(before: &Owners, after: &Owners) -> Vec<Move> {
    let mut moves = Vec::new();
    for (line, families) in after.lines.iter() {
        for (family, owner) in families {
            let from = before.of(line, *family);
            let from = from.map(|owner| owner.sites.clone()).unwrap_or_default();
            if from != owner.sites {
                moves.push(Move {
                    line: line.clone(),
                    family: *family,
                    from,
                    to: owner.sites.clone(),
                    why: owner.why.clone(),
                });
            }
        }
    }
    moves
}

/// A message for each ISP line that moves to other sites, gets new weights from a policy plugin, or begins to wait for
/// a fail-back.
pub fn line_news(before: &Owners, after: &Owners) -> Vec<Message> {
    let joined = |codes: &[SiteCode]| Vec::from_iter(codes.iter().map(SiteCode::as_str)).join(", ");
    let mut sentences = Vec::new();
    for (line, families) in after.lines.iter() {
        for (family, owner) in families {
            let (to, why) = (joined(&owner.sites), &owner.why);
            let former = before.of(line, *family);
            sentences.extend(match former {
                None => Some(message!("line-is-served-by", "{line} ({family}) is served by {to}")),
                Some(former) if former.sites != owner.sites => {
                    let from = joined(&former.sites);
                    Some(message!(
                        "line-goes-from-to",
                        "{line} ({family}) goes from {from} to {to}: {why}"
                    ))
                }
                Some(former) if former.policy_weights() != owner.policy_weights() => {
                    Some(message!(
                        "line-gets-other-weights",
                        "{line} ({family}) gets other weights at {to}: {why}"
                    ))
                }
                Some(_) => None,
            });
            if former.is_none_or(|it| it.waits_for.is_empty()) && !owner.waits_for.is_empty() {
                let to = joined(&owner.waits_for);
                sentences.push(message!(
                    "line-waits-fail-back",
                    "{line} ({family}) waits for its fail-back to {to}"
                ));
            }
        }
    }
    sentences
}
