//! The owners of a service's lines, and which lines move.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::sync::Arc;

use portolan_dns::{Family, LineCode, SiteCode};
use portolan_types::{Document, Message, message};
use serde::{Deserialize, Serialize};

use crate::evacuation::FormerOwner;
use crate::policy::Steered;

/// The owner of a line: the sites that serve it.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Owner {
    /// One site, or several with `spread`, the best first.
    pub sites: Vec<SiteCode>,
    /// Since when these sites have served the line. Milliseconds since 1970.
    pub since_ms: u64,
    /// Why the line went to these sites.
    pub why: Message,
    /// The addresses of these sites that the record does not hold, because they are not known to be healthy.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub left_out: BTreeSet<IpAddr>,
    /// The addresses of health-checked sites that are in the DNS record. A site's new address is added only after its
    /// first check result.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub admitted: Vec<IpAddr>,
    /// The better-ranked sites that are or were out of service. Until a fail-back, they get the line only if no other
    /// site is healthy.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub held: BTreeSet<SiteCode>,
    /// The better-ranked sites that are healthy again and wait for a manual or scheduled fail-back, the best first.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub waits_for: Vec<SiteCode>,
    /// Whether the site has the line because it is faster than the first in the line's order.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub by_latency: bool,
    /// Set if the service's policy has chosen or confirmed these sites.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub steered: Option<Steered>,
    /// The owner to restore when an evacuation ends. Set while the line is away from an evacuated site.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub before_evacuation: Option<Box<FormerOwner>>,
}

impl Owner {
    /// The weights that a policy has given the owner's sites, in place of their configured weights.
    pub fn policy_weights(&self) -> Option<&BTreeMap<SiteCode, u32>> {
        let weights = self.steered.as_ref().map(|it| &it.weights);
        weights.filter(|it| !it.is_empty())
    }

    /// Which of a site's `addresses` go into the DNS record. Normally these are the addresses that were approved after
    /// a health check. If the site no longer has any of those, its new addresses are used without waiting for a check.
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

/// The owners of a service's lines. They are stored before any record at a provider changes.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Owners {
    /// The owners by line and address family. Clones share the map.
    pub lines: Arc<ByLine>,
}

/// The owners by line and family. Each is boxed, because a B-tree node has room for eleven values even if it holds one.
type ByLine = BTreeMap<LineCode, BTreeMap<Family, Box<Owner>>>;

impl Document for Owners {}

impl Owners {
    /// Mutable access to the owners. Copies the map first if another clone shares it.
    pub fn lines_mut(&mut self) -> &mut ByLine {
        Arc::make_mut(&mut self.lines)
    }

    /// The owner of a line in a family.
    pub fn of(&self, line: &LineCode, family: Family) -> Option<&Owner> {
        self.lines.get(line)?.get(&family).map(Box::as_ref)
    }

    /// All owners, by line and family.
    pub fn each(&self) -> impl Iterator<Item = (&LineCode, Family, &Owner)> {
        self.lines.iter().flat_map(|(line, families)| {
            families.iter().map(move |(family, owner)| (line, *family, &**owner))
        })
    }

    /// Lets the records hold all addresses of their sites.
    pub fn leave_nothing_out(&mut self) {
        for owner in self.lines_mut().values_mut().flat_map(BTreeMap::values_mut) {
            owner.left_out.clear();
            owner.admitted.clear();
        }
    }

    /// Performs a manual fail-back on one line, or on all: the recovered sites that wait for it may get the line at the
    /// next assignment. Returns those sites by line. A site that is still down needs another fail-back later.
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

/// A line that moves to other sites.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Move {
    pub line: LineCode,
    pub family: Family,
    /// The previous owners. Empty if no site served the line.
    pub from: Vec<SiteCode>,
    /// The new owners.
    pub to: Vec<SiteCode>,
    /// Why the line moves, as in [`Owner::why`].
    pub why: Message,
}

/// The lines that move from one decision to the next.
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

/// A message for each line that moves, gets new weights from a policy, or begins to wait for a fail-back.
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
