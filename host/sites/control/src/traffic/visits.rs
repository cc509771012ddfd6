//! Compares each standby web server with the active server that it would replace, by requesting the same DNS names from
//! both.

mod ports;

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;

use futures_util::{StreamExt as _, stream};
use parking_lot::Mutex;
use portolan_dns::Family;
use portolan_health::{CheckKind, Difference, Prober};
use portolan_lines::{Service, Site, Target, host_for};
use portolan_site_model::{
    DependencyKind, Effort, Finding, LineMove, Need, Proof, ServerPair, Trial,
};
use portolan_steering::Steering;
use portolan_steering_store::{SnapshotHealth, SteeringSnapshot};
use portolan_types::{Joined as _, Message, message};
use tokio::time::{Instant, timeout};

use self::ports::Comparison;
use super::forecast::{StoredNames, is_own};
use super::spares::served;
use crate::progress::millis;

const AT_ONCE: usize = 32;
/// The time budget for starting HTTP comparisons of standby and active web servers in one request. Host names with the
/// oldest results go first, and the rest keep their cached results.
const STARTING: Duration = Duration::from_secs(1);
/// The limits for one periodic comparison of standby and active web servers: the number of host names, and the time to
/// wait. Late results are kept for the next round.
const ROUTINE: (usize, Duration) = (64, Duration::from_millis(250));
const FORGOTTEN: Duration = Duration::from_secs(86_400);
/// The most differences between a standby and the active web server that one test result shows.
const SHOWN: usize = 8;

/// Returns the tests to run for the predicted DNS failovers `moves`. Each test compares a standby web server with the
/// active server that it would replace. Addresses without a health check are skipped.
pub(super) fn needs(
    health: &SnapshotHealth<'_>,
    moves: &[LineMove],
    stored: &StoredNames,
) -> Vec<Need> {
    let snapshot = health.snapshot;
    let mut pairs = BTreeMap::<ServerPair, [BTreeSet<String>; 2]>::new();
    for moved in moves {
        let leaving = moved.from.iter().find(|it| !moved.to.contains(it)).or(moved.from.first());
        let Some(active) = leaving.and_then(|it| snapshot.site(it)) else { continue };
        let spares = Vec::from_iter(
            moved.to.iter().filter_map(|it| snapshot.site(it)).filter(|it| it.code != active.code),
        );
        let families = Vec::from_iter(
            Family::ALL
                .into_iter()
                .filter(|it| moved.types.iter().any(|rtype| rtype == it.record_type())),
        );
        for service in
            moved.services.iter().filter_map(|it| Some(&snapshot.services.get(it)?.document))
        {
            let (Target::Sites(_), Ok(name)) = (&service.target, service.domain()) else {
                continue;
            };
            let aliases = stored.aliases_of(&name).into_iter();
            let aliases = aliases.filter(|it| !is_own(active, &it.1)).map(|it| host_for(&it.1));
            let aliases = Vec::from_iter(aliases);
            for (spare, family) in
                spares.iter().flat_map(|spare| families.iter().map(move |it| (spare, *it)))
            {
                for pair in pairs_of(health, service, [active, spare], family).unwrap_or_default() {
                    let [own, others] = pairs.entry(pair).or_default();
                    own.insert(host_for(&name));
                    others.extend(aliases.iter().cloned());
                }
            }
        }
    }
    let needs = pairs.into_iter().map(|(pair, [hosts, aliases])| Need {
        kind: DependencyKind::Spare,
        subject: Message::verbatim(&pair.sites[1]),
        claim: Message::default(),
        trial: Trial::Visit(ServerPair { hosts, aliases, ..pair }),
    });
    needs.collect()
}

fn pairs_of(
    health: &SnapshotHealth<'_>,
    service: &Service,
    sites: [&Site; 2],
    family: Family,
) -> Option<Vec<ServerPair>> {
    // Skip a service's last-resort site, because it serves different content on purpose.
    let [theirs, ours] = sites.map(|site| {
        let check = service.check.as_ref().or(site.check.as_ref()).map(|it| &it.kind);
        check.filter(|it| {
            !matches!(it, CheckKind::Command { .. })
                && service.last_resort.as_ref() != Some(&site.code)
        })
    });
    // If the health checks of the two sites use different ports, compare their servers only at the usual web ports.
    let (check, port) = (theirs?, ours?.port());
    let port = port.filter(|it| check.port() == Some(*it));
    let is_secure = match check {
        CheckKind::Http(http) => port.map(|_| http.tls.is_some()),
        _ => None,
    };
    let [active, spares] = sites.map(|site| {
        site.check_address.map_or_else(|| served(health, service, site, family), |it| vec![it])
    });
    let active = *active.first()?;
    let pair = |spare| ServerPair {
        sites: sites.map(|it| it.code.to_string()),
        addresses: [active, spare],
        port,
        is_secure,
        hosts: BTreeSet::new(),
        aliases: BTreeSet::new(),
    };
    Some(spares.into_iter().map(pair).collect())
}

type Key = ([IpAddr; 2], Option<u16>, String);

fn key(pair: &ServerPair, host: &str) -> Key {
    (pair.addresses, pair.port, host.to_owned())
}

/// A cache of the HTTP comparisons between standby and active web servers: the latest result and its start time, per
/// host name and server pair.
#[derive(Default)]
pub(super) struct Visits(Mutex<HashMap<Key, (Instant, Comparison)>>);

impl Visits {
    /// Runs the HTTP comparisons of standby and active servers on this member, and returns the results in the order of
    /// the tests.
    pub(super) async fn try_out(
        self: &Arc<Self>,
        steering: &Steering,
        trials: &[&Trial],
        effort: Effort,
    ) -> Vec<Finding> {
        let pairs = Vec::from_iter(trials.iter().filter_map(|it| match it {
            Trial::Visit(pair) => Some(Arc::new(pair.clone())),
            _ => None,
        }));
        if let Some(visitor) = steering.health.visitor().cloned() {
            let (due, visits, began) = (self.due(&pairs, effort), Arc::clone(self), Instant::now());
            let compared = tokio::spawn(stream::iter(due).for_each_concurrent(
                AT_ONCE,
                move |(pair, host)| {
                    let (visitor, visits, now) =
                        (visitor.clone(), Arc::clone(&visits), Instant::now());
                    async move {
                        if now < began + STARTING {
                            Box::pin(visits.renew(&visitor, &pair, &host, effort)).await;
                        }
                    }
                },
            ));
            let _ = timeout(
                if effort == Effort::Routine { ROUTINE.1 } else { Duration::MAX },
                compared,
            )
            .await;
        }
        let snapshot = steering.store.current_snapshot().await.unwrap_or_default();
        pairs.iter().map(|it| self.finding(&snapshot, it, effort)).collect()
    }

    async fn renew(&self, visitor: &Prober, pair: &ServerPair, host: &str, effort: Effort) {
        let (key, began) = (key(pair, host), Instant::now());
        let before = self.0.lock().get(&key).map(|it| it.1.clone()).unwrap_or_default();
        let scheme = before.scheme.filter(|_| effort < Effort::Full);
        let mut found = ports::compare(visitor, pair, host, scheme).await;
        // This compares the HTTP responses of a standby server with those of the active server. If the number of
        // differences has changed, compare once more. A single bad response must neither raise an alert nor clear one.
        if effort == Effort::Routine && found.differences.len() != before.differences.len() {
            found = ports::compare(visitor, pair, host, scheme).await;
        }
        let mut last = self.0.lock();
        if last.get(&key).is_none_or(|it| it.0 <= began) {
            last.insert(key, (began, found));
        }
    }

    fn due(&self, pairs: &[Arc<ServerPair>], effort: Effort) -> Vec<(Arc<ServerPair>, String)> {
        let (mut last, mut due) = (self.0.lock(), Vec::new());
        for (pair, host) in pairs.iter().flat_map(|pair| pair.names().map(move |it| (pair, it))) {
            let known = last.get(&key(pair, host));
            if known.is_none_or(|(at, it)| at.elapsed() >= it.lifetime(effort)) {
                due.push((known.map(|it| it.0), pair, host));
            }
        }
        // Forget old comparisons only before the table would grow, because that takes a pass over all of them.
        if last.len() + due.iter().filter(|it| it.0.is_none()).count() > last.capacity() {
            last.retain(|_, it| it.0.elapsed() < FORGOTTEN);
        }
        due.sort_by_key(|it| it.0);
        if effort < Effort::Full {
            due.truncate(ROUTINE.0);
        }
        due.into_iter().map(|(_, pair, host)| (Arc::clone(pair), host.clone())).collect()
    }

    fn finding(&self, snapshot: &SteeringSnapshot, pair: &ServerPair, effort: Effort) -> Finding {
        let (last, [active, addr], site) = (self.0.lock(), pair.addresses, &pair.sites[1]);
        let known = Vec::from_iter(pair.names().filter_map(|it| last.get(&key(pair, it))));
        let age_ms = known.iter().map(|it| millis(it.0.elapsed())).max().unwrap_or(0);
        let sites = pair.sites.each_ref().map(|it| snapshot.site(it));
        let is_accepted = |it: &&Difference| {
            let mut accepted = sites.iter().flatten().flat_map(|site| &site.accepted_differences);
            !it.is_worse && accepted.any(|id| *id == it.id || Some(id) == it.former_id.as_ref())
        };
        let (accepted, mut open): (Vec<_>, Vec<_>) =
            known.iter().flat_map(|it| &it.1.differences).partition(is_accepted);
        let listed = |all: &[&Difference]| {
            Vec::from_iter(all.iter().map(|it| it.text.clone())).first_few(SHOWN, "; ")
        };
        let (missing, count) = (
            pair.names().count() - known.len(),
            known.iter().filter(|it| it.1.has_reference).count(),
        );
        let finding = if open.iter().any(|it| it.is_worse) {
            open.retain(|it| it.is_worse);
            Finding::new(
                Proof::Failed,
                message!("{addr} {differences}", differences = listed(&open)),
            )
        } else if !open.is_empty() {
            let ids = sites[1]
                .into_iter()
                .flat_map(|it| &it.accepted_differences)
                .chain(open.iter().take(SHOWN).map(|it| &it.id));
            let ids = Vec::from_iter(BTreeSet::from_iter(ids.map(String::as_str))).join(",");
            Finding::new(
                Proof::Unproven,
                message!(
                    "site-spare-differs",
                    "{addr} {differences}; if that does no harm, accept it with `portolan site set {site} --accept-differences {ids}`",
                    differences = listed(&open)
                ),
            )
        } else if missing > 0 {
            // Some host names have not been compared between the standby and the active server yet. In a periodic check
            // this raises no alert, because later rounds cover them.
            Finding {
                abstains: effort == Effort::Routine,
                ..Finding::untried(message!(
                    "site-names-not-compared",
                    "{missing} names have not been compared at {addr} yet: ask again"
                ))
            }
        } else if !accepted.is_empty() {
            Finding::accepted(message!(
                "site-difference-accepted",
                "{addr} {differences}; you have accepted that",
                differences = listed(&accepted)
            ))
        } else if count == 0 {
            Finding::new(
                Proof::Proven,
                message!(
                    "site-only-port",
                    "only an open port or its check speaks for {addr}, because {active} serves no HTTP page to compare it with"
                ),
            )
        } else {
            Finding::new(
                Proof::Proven,
                message!(
                    "site-spare-equal",
                    "{addr} serves visitors as {active} does ({count} of {all} names have a page to compare)",
                    all = known.len()
                ),
            )
        };
        let left = BTreeSet::from_iter(known.iter().flat_map(|it| &it.1.leaves_for));
        let untested = (!left.is_empty()).then(|| {
            message!(
                "site-redirect-not-followed",
                "what visitors get after a redirect to {hosts}",
                hosts = Vec::from_iter(left.into_iter().map(Message::verbatim)).first_few(3, ", ")
            )
        });
        Finding { untested: Vec::from_iter(untested), ..finding.aged(age_ms) }
    }
}
