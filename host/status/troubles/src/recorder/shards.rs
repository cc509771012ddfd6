//! Records failed nodes, shards that accept no writes, and lost writes.

use std::collections::{BTreeMap, BTreeSet};

use portolan_consensus::documents::decode;
use portolan_consensus::{Revision, Space};
use portolan_lines::{NodeRole, Service, Target};
use portolan_shards::{CLUSTER_PREFIX, Cluster, ClusterSighting, NodeFailure, ShardSighting};
use portolan_timeline::{Condition, Fault, Ledger, Subject, SubjectKind};
use portolan_types::TroubleKind::{self, NodeDown, ShardUnwritable, WritesLost};
use portolan_types::mode::Mode;
use portolan_types::{Message, Trouble, message};

use crate::monitor::Domains;

/// The start or the end of a period in which a shard or a site resource accepts no writes.
pub(super) struct Stall {
    pub(super) cluster: String,
    pub(super) index: usize,
    pub(super) ended: Option<EndedStall>,
}

#[derive(Clone, Copy)]
pub(super) struct EndedStall {
    pub(super) from_ms: u64,
    pub(super) until_ms: u64,
    /// The incident that the write interruption belongs to. `None` if the interruption was planned.
    pub(super) incident: Option<u64>,
    /// Whether the shard got a master at another address while it was unable to accept writes.
    pub(super) has_moved: bool,
}

impl Stall {
    /// Whether this write outage of a shard affects the DNS service, because the service's records hold the address of
    /// that shard's master.
    pub(super) fn concerns(&self, service: &Service) -> bool {
        let target = &service.target;
        target.is_of_nodes()
            && target.role() == NodeRole::Master
            && service.cluster().is_some_and(|it| it == self.cluster)
            && !matches!(target, Target::Cluster(it) if it.shard.is_some_and(|only| only != self.index))
    }
}

pub(super) struct Shards {
    /// When the monitoring of database nodes stopped, before this leader took over. A failure that this leader's first
    /// probes find is assumed to have begun then.
    blind_ms: u64,
    started_ms: u64,
    /// For each cluster, the sites or hosts at which a failure is suspected but not confirmed yet.
    doubts: BTreeMap<String, BTreeSet<String>>,
    /// Each cluster's shard IDs, in order, as last seen. A change means that the shards' display names in the timeline
    /// must be updated.
    ids: BTreeMap<String, Vec<u64>>,
    /// For each shard that accepts no writes, by its label, the host of the failed master.
    failed_hosts: BTreeMap<String, String>,
}

/// The time within which a new leader has probed every cluster once, in milliseconds.
pub(super) const FIRST_PROBES_MS: u64 = 10_000;

fn exists(ledger: &Ledger, cluster: &str) -> bool {
    ledger.state().modified(Space::Shards, &format!("{CLUSTER_PREFIX}{cluster}")) != Revision::ZERO
}

fn mode_of(ledger: &Ledger, cluster: &str) -> Option<Mode> {
    let key = format!("{CLUSTER_PREFIX}{cluster}");
    let stored: Cluster = decode(&key, &ledger.state().get(Space::Shards, &key)?.value).ok()?;
    Some(Mode::of(stored.is_watched))
}

impl Shards {
    pub(super) fn new(ledger: &mut Ledger, domains: &Domains, blind_ms: u64) -> Self {
        domains.shards.sightings().rewind(blind_ms);
        let state = ledger.state().clone();
        let clusters = BTreeSet::from_iter(
            state
                .list(Space::Shards, CLUSTER_PREFIX)
                .map(|it| it.key[CLUSTER_PREFIX.len()..].to_owned()),
        );
        ledger.retain(SubjectKind::Shard, "", |name| {
            name.rsplit_once('/').is_some_and(|it| clusters.contains(it.0))
        });
        end_others(ledger, "", ledger.now_ms(), |_, subject| {
            subject.split(' ').next().is_some_and(|it| clusters.contains(it))
        });
        Self {
            blind_ms,
            started_ms: ledger.now_ms(),
            doubts: BTreeMap::new(),
            ids: BTreeMap::new(),
            failed_hosts: BTreeMap::new(),
        }
    }

    pub(super) fn is_in_doubt(&self, place: &str) -> bool {
        self.doubts.values().any(|it| it.contains(place))
    }

    pub(super) fn look(&mut self, ledger: &mut Ledger, domains: &Domains) -> Vec<Stall> {
        let mut stalls = Vec::new();
        for sighting in domains.shards.sightings().take() {
            // Processing a report without shards marks the cluster's ongoing failures as ended. That is right only if
            // the cluster was deleted. Skip the report if the cluster still exists: then this member has merely stopped
            // leading.
            if !sighting.shards.is_empty() || !exists(ledger, &sighting.cluster) {
                self.take_in(ledger, &sighting, &mut stalls);
            }
        }
        stalls
    }

    fn began_ms(&self, failure: &NodeFailure) -> u64 {
        let is_first_look = failure.seen_ms < self.started_ms + FIRST_PROBES_MS;
        failure.since_ms.unwrap_or(if is_first_look {
            self.blind_ms.min(failure.seen_ms)
        } else {
            failure.seen_ms
        })
    }

    fn take_in(
        &mut self,
        ledger: &mut Ledger,
        sighting: &ClusterSighting,
        stalls: &mut Vec<Stall>,
    ) {
        let ClusterSighting { cluster, probed_ms: at_ms, shards, .. } = sighting;
        let ids = Vec::from_iter(shards.iter().map(|it| it.id));
        let has_other_shards = self.ids.insert(cluster.clone(), ids.clone()).as_ref() != Some(&ids);
        let mut present = BTreeSet::new();
        // Record node failures first, because they cause the shard's other failures.
        let faults =
            shards.iter().enumerate().flat_map(|(index, it)| self.faults(sighting, index, it));
        let mut faults = Vec::from_iter(faults);
        faults.sort_by_key(|(fault, _)| fault.trouble.kind != NodeDown);
        let mode = if faults.is_empty() { None } else { mode_of(ledger, cluster) };
        for (mut fault, is_confirmed) in faults {
            fault.trouble.message = mode.unwrap_or_default().mark(fault.trouble.message);
            present.insert((fault.trouble.kind, fault.trouble.subject.clone()));
            if is_confirmed {
                let node = fault
                    .trouble
                    .subject
                    .split_once(' ')
                    .filter(|_| fault.trouble.kind == NodeDown);
                let brief = node.map(|(_, addr)| {
                    mode.unwrap_or_default().mark(message!(
                        "incident-node-down",
                        "the node {addr} of {cluster} is down"
                    ))
                });
                ledger.begin_as(fault, brief);
            }
        }
        let stalled = BTreeMap::from_iter(
            ledger
                .open_of(ShardUnwritable, &format!("{cluster} "))
                .map(|it| (it.subject.clone(), (it.since_ms, it.incident))),
        );
        end_others(ledger, &format!("{cluster} "), *at_ms, |kind, subject| {
            present.contains(&(kind, subject.to_owned()))
        });

        for (index, shard) in shards.iter().enumerate() {
            let subject = Subject(SubjectKind::Shard, format!("{cluster}/{}", shard.id));
            let label = format!("{cluster} shard {index}");
            let began_ms = ledger.open(ShardUnwritable, &label).map(|it| it.since_ms);
            let before = ledger.condition(&subject);
            match began_ms {
                Some(began_ms) => ledger.set(&subject, began_ms, Condition::Down),
                None if before == Some(Condition::Up) => {}
                None if shard.stall.is_some() => ledger.keep(&subject, Condition::Unknown),
                None => ledger.set(&subject, *at_ms, Condition::Up),
            }
            if let Some(stall) = shard.stall.as_ref().filter(|_| began_ms.is_some()) {
                self.failed_hosts.insert(label.clone(), stall.addr.host().to_owned());
            }
            if ledger.condition(&subject) != before {
                let ended = stalled.get(&label).filter(|_| began_ms.is_none()).map(
                    |&(from_ms, incident)| EndedStall {
                        from_ms,
                        until_ms: *at_ms,
                        incident,
                        has_moved: self.failed_hosts.remove(&label) != shard.host,
                    },
                );
                stalls.push(Stall { cluster: cluster.clone(), index, ended });
            }
            if has_other_shards {
                ledger.label(&subject, label);
            }
        }
        if has_other_shards {
            let prefix = format!("{cluster}/");
            ledger.retain(SubjectKind::Shard, &prefix, |name| {
                name[prefix.len()..].parse().is_ok_and(|id| ids.contains(&id))
            });
        }
        let failures = shards.iter().flat_map(|it| it.failing.iter().chain(&it.stall));
        let doubts =
            BTreeSet::from_iter(failures.filter(|it| !it.is_confirmed).map(|it| it.place.clone()));
        match doubts.is_empty() {
            true => self.doubts.remove(cluster),
            false => self.doubts.insert(cluster.clone(), doubts),
        };
        if ids.is_empty() {
            self.ids.remove(cluster);
        }
    }

    /// The failures in a shard, each with whether it is confirmed.
    fn faults(
        &self,
        sighting: &ClusterSighting,
        index: usize,
        shard: &ShardSighting,
    ) -> Vec<(Fault, bool)> {
        let name = &sighting.cluster;
        let fault =
            |(kind, part): (TroubleKind, String), text: Message, place: &str, began_ms| Fault {
                trouble: Trouble::new(
                    kind,
                    format!("{name} {part}"),
                    message!("status-cluster", "cluster {name}: {text}"),
                )
                .since(began_ms),
                detected_ms: sighting.at_ms,
                place: place.to_owned(),
                shard: Some((name.clone(), index)),
            };
        let own = || format!("shard {index}");
        let nodes = shard.failing.iter().map(|it| {
            let text = message!(
                "timeline-node-fails",
                "the node {addr} fails: {reason}",
                addr = it.addr,
                reason = it.reason
            );
            (
                fault((NodeDown, it.addr.to_string()), text, &it.place, self.began_ms(it)),
                it.is_confirmed,
            )
        });
        let stall = shard.stall.iter().map(|it| {
            let text = message!("timeline-shard-stalls", "shard {index} takes no writes");
            let text = match it.reason.is_empty() {
                true => text,
                false => message!("{text} ({addr}: {reason})", addr = it.addr, reason = it.reason),
            };
            (fault((ShardUnwritable, own()), text, &it.place, self.began_ms(it)), it.is_confirmed)
        });
        let loss = shard.loss.iter().map(|it| {
            let text = message!(
                "cluster-shard-has-lost",
                "shard {index} has lost {amount}: {cause}",
                amount = it.amount(),
                cause = it.reason
            );
            (fault((WritesLost, own()), text, &shard.place, sighting.at_ms), true)
        });
        nodes.chain(stall).chain(loss).collect()
    }
}

/// Marks node and shard failures as ended if `is_present` says that they are gone. Only failures whose subject starts
/// with `prefix` are considered.
fn end_others(
    ledger: &mut Ledger,
    prefix: &str,
    at_ms: u64,
    is_present: impl Fn(TroubleKind, &str) -> bool,
) {
    for kind in [NodeDown, ShardUnwritable, WritesLost] {
        let over = ledger.open_of(kind, prefix).filter(|it| !is_present(kind, &it.subject));
        for subject in Vec::from_iter(over.map(|it| it.subject.clone())) {
            ledger.end(kind, &subject, at_ms);
        }
    }
}
