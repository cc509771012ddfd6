//! Follows CNAME and ALIAS records, and the host names of sites, to see whether they end at a site.

use std::collections::{BTreeMap, BTreeSet, HashSet};
use std::hash::BuildHasher as _;
use std::time::Duration;

use futures_util::future::join_all;
use portolan_consensus::Consistency::Stale;
use portolan_consensus::documents::decode;
use portolan_consensus::{Member, Space};
use portolan_dns::{DomainName, Family, ZoneName};
use portolan_lines::Site;
use portolan_site_model::{AddressBook, Dependency, Effort, LineMove};
use portolan_steering::{Steering, SteeringError};
use portolan_steering_store::{DesiredSets, NameDocument as _, ServicesAt, SteeringSnapshot, keys};
use portolan_types::{Joined as _, Message, message};
use tokio::time::timeout;

use super::fixed_names::FixedNames;
use super::records::Names;
use crate::traffic::sites::PlaceValues;

const TYPES: [&str; 2] = ["CNAME", "ALIAS"];
/// The limits for resolving CNAME and ALIAS targets in zones that Portolan does not manage: the number of names per
/// forecast, and the timeout.
const RESOLVED: (usize, Duration) = (64, Duration::from_secs(2));

/// Extends `found`, the DNS names that depend on a site, with each static CNAME or ALIAS record that resolves to one of
/// those names or to an address of the site. Returns a warning if the targets of some records could not be resolved.
pub(super) async fn follow(
    steering: &Steering,
    values: &PlaceValues,
    fixed: &FixedNames,
    found: &mut Names,
    effort: Effort,
) -> Result<Option<Message>, SteeringError> {
    if effort == Effort::Routine && found.is_empty() {
        return Ok(None);
    }
    let stored @ StoredNames { all, aliases } = fixed.stored_names(steering.member()).await?;
    let mut here = Vec::from_iter(found.iter().map(|it| it.1.to_string()));
    let mut unknown = Vec::new();
    if effort > Effort::Routine {
        let outside = Vec::from_iter(aliases.keys().filter(|it| !all.contains(it)));
        let asked = Vec::from_iter(
            outside
                .iter()
                .take(if effort == Effort::Full { RESOLVED.0 } else { 0 })
                .map(|it| resolve(steering, it, all)),
        );
        let mut ends = join_all(asked).await.into_iter();
        for name in Vec::from_iter(outside.into_iter().cloned()) {
            match ends.next().flatten() {
                Some(ends) if ends.iter().any(|it| values.is_here(it) || here.contains(it)) => {
                    here.push(name)
                }
                Some(_) => {}
                None => unknown.push(Message::verbatim(name)),
            }
        }
    }
    stored.add_aliases(here, found);
    Ok((!unknown.is_empty()).then(|| {
        message!(
            "site-aliases-unresolved",
            "where the aliases of {names} lead",
            names = unknown.first_few(3, ", ")
        )
    }))
}

/// Maps a target name to the static CNAME and ALIAS records that point to it. If a wildcard record covers the target, the
/// key is the wildcard.
type Aliases = BTreeMap<String, Vec<(ZoneName, DomainName)>>;

/// The DNS names that have static records, or a service whose records Portolan steers.
pub(crate) struct StoredNames {
    all: NameSet,
    aliases: Aliases,
}

/// A set of DNS names. It holds only their hashes, because it is cached and may have a million members.
#[derive(Default)]
struct NameSet(HashSet<u64>);

impl NameSet {
    fn insert(&mut self, name: &str) {
        self.0.insert(self.0.hasher().hash_one(name));
    }

    fn contains(&self, name: &str) -> bool {
        self.0.contains(&self.0.hasher().hash_one(name))
    }
}

impl StoredNames {
    /// The names whose fixed records lead to `name`, also through one another.
    pub(crate) fn aliases_of(&self, name: &DomainName) -> Names {
        let mut found = Names::new();
        self.add_aliases(vec![name.to_string()], &mut found);
        found
    }

    pub(super) fn has_aliases(&self) -> bool {
        !self.aliases.is_empty()
    }

    fn add_aliases(&self, mut targets: Vec<String>, found: &mut Names) {
        while let Some(target) = targets.pop() {
            for alias in self.aliases.get(&target).into_iter().flatten() {
                if found.insert(alias.clone()) {
                    targets.push(alias.1.to_string());
                }
            }
        }
    }

    pub(super) async fn load(member: &Member) -> Result<Self, SteeringError> {
        let (state, mut all, mut links) =
            (member.state(Stale).await?, NameSet::default(), Vec::new());
        for prefix in [DesiredSets::PREFIX, ServicesAt::PREFIX] {
            for (key, record) in state.range(Space::Steering, prefix, "") {
                // Skip names with a label that starts with `_`, such as `_dmarc`, because clients do not connect to
                // them.
                let Some(own) = keys::parse_zone_and_name(prefix, &key)
                    .filter(|it| !it.1.as_str().split('.').any(|it| it.starts_with('_')))
                else {
                    continue;
                };
                let has =
                    |word: &str| str::from_utf8(&record.value).is_ok_and(|it| it.contains(word));
                all.insert(&own.1.to_string());
                if prefix == DesiredSets::PREFIX && TYPES.into_iter().any(has) {
                    let sets = decode::<DesiredSets>(&key, &record.value)?.records.into_iter();
                    let values = sets
                        .filter(|set| TYPES.iter().any(|it| set.key.rtype.is(it)))
                        .flat_map(|it| it.values);
                    links.extend(values.filter(|it| it.enabled).map(|it| {
                        (it.content.trim_end_matches('.').to_ascii_lowercase(), own.clone())
                    }));
                }
            }
        }
        let mut aliases = BTreeMap::<_, Vec<_>>::new();
        for (target, own) in links {
            aliases.entry(answering(&target, &all).unwrap_or(target)).or_default().push(own);
        }
        Ok(Self { all, aliases })
    }
}

/// Finds the entry of `stored` that would answer a DNS query for `name`: the name itself, or else the closest wildcard.
fn answering(name: &str, stored: &NameSet) -> Option<String> {
    let wildcards = name.match_indices('.').map(|(at, _)| format!("*{}", &name[at..]));
    [name.to_owned()].into_iter().chain(wildcards).find(|it| stored.contains(it))
}

/// Resolves a name in a zone that Portolan does not manage. `stored` lists the names that Portolan does manage. If the
/// CNAME chain reaches one of them, this returns that name, because failover may change its addresses. Otherwise it
/// returns the addresses and the names in the chain.
async fn resolve(steering: &Steering, name: &str, stored: &NameSet) -> Option<Vec<String>> {
    let name = DomainName::parse(name).ok()?;
    let asked = join_all(Family::ALL.map(|it| steering.verifier.verifier.resolve(&name, it, true)));
    let mut ends = Vec::new();
    for answer in timeout(RESOLVED.1, asked).await.ok()? {
        let answer = answer.ok()?;
        match answer.chain.iter().find_map(|it| answering(it, stored)) {
            Some(name) => ends.push(name),
            None => {
                ends.extend(answer.addresses.iter().map(ToString::to_string).chain(answer.chain))
            }
        }
    }
    Some(ends)
}

/// Warns about each failover target that is not really a separate site, because its host name resolves to an address of
/// the failing `site`.
pub(super) fn spares_at(
    snapshot: &SteeringSnapshot,
    book: &AddressBook,
    site: &Site,
    moves: &[LineMove],
) -> Vec<Dependency> {
    let spares = BTreeSet::from_iter(moves.iter().flat_map(|it| &it.to));
    let named = snapshot.addresses_at(
        spares.into_iter().filter_map(|it| snapshot.site(it)).filter(|it| it.host.is_some()),
    );
    let doubts = named.into_iter().filter_map(|((code, _), addresses)| {
        addresses.iter().find_map(|it| {
            book.contradiction(&Message::verbatim(&code), &it.to_string(), site.code.as_str())
        })
    });
    doubts.collect()
}
