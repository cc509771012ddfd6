//! Lets a member that checks from an ISP line tell a dead site from a failure of its own uplink, by tracking which
//! other sites it still reaches.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::net::IpAddr;
use std::sync::Arc;

use parking_lot::Mutex;
use portolan_health::Elsewhere;
use portolan_lines::targets::{Target, TargetId};
use portolan_lines::{Service, Site, checks_at};
use portolan_steering_store::SteeringSnapshot;
use portolan_types::MemberId;
use tokio::sync::Notify;
use tokio::time::Instant;

/// When a probe is overdue, this many other targets are probed at once to test this member's own uplink. One is not
/// enough, because that target may be unreachable too.
const CALLED: usize = 3;
/// How many reachable targets of a group are considered as references. Target ids are digests, so the first ones are a
/// random sample. A pass over thousands of targets for each failed probe would overload the member in an outage.
const SAMPLED: usize = 64;

/// A group of health check targets whose results are compared to rule out a local network fault. If this member reaches
/// one of them, its own uplink is not why another fails.
type Peers = BTreeMap<TargetId, IpAddr>;

/// This member's state for running health checks from its ISP line: which targets it votes on, and which it reaches.
#[derive(Default)]
pub(crate) struct Vantage(Mutex<Known>);

#[derive(Default)]
struct Known {
    groups: Vec<Peers>,
    /// The health check targets that this member votes on for its ISP line. Each value is the target's address and a
    /// list of indexes into `groups`. The probes of the targets in those groups show whether this member's own uplink
    /// works.
    judged: HashMap<TargetId, (IpAddr, Vec<usize>)>,
    /// The targets whose latest probe succeeded, each with the start time of that probe.
    reached: HashMap<TargetId, Instant>,
    /// For each target, a signal that triggers a probe ahead of schedule.
    bells: HashMap<TargetId, Arc<Notify>>,
}

impl Known {
    /// The other health check targets that this member still reaches, each with the start time of its latest probe.
    /// They show that a failure of the target `id` is not caused by this member's own uplink. Only other addresses of
    /// the same IP family count, because an uplink can lose IPv6 alone.
    fn reached_peers(&self, id: &TargetId) -> impl Iterator<Item = (&TargetId, Instant)> {
        self.judged.get(id).into_iter().flat_map(move |(own, groups)| {
            groups.iter().flat_map(move |index| {
                let peers = self.groups[*index].iter();
                let others =
                    peers.filter(move |(_, it)| *it != own && it.is_ipv4() == own.is_ipv4());
                others.filter_map(|(id, _)| Some((id, *self.reached.get(id)?))).take(SAMPLED)
            })
        })
    }
}

impl Vantage {
    /// Chooses reference targets for each health check target. A failed probe is blamed on the site only if a reference
    /// target is reachable; otherwise this member's own uplink may be down.
    ///
    /// For a service's check, the reference targets are the same check at other sites. So a check that fails everywhere
    /// from this member (for lack of a certificate, say) causes no failover. For a site's own check, they are all
    /// checks except those of last-resort sites. So a member that reaches only a last-resort site does not cause a
    /// failover to it. The member's own site is never a reference, because checking it does not test the uplink and may
    /// fail from behind the site's router.
    pub(crate) fn follow(&self, snapshot: &SteeringSnapshot, own: MemberId) {
        let addresses = snapshot.addresses();
        let sites = snapshot.sites.values().map(|it| &it.document);
        let is_remote = |site: &&Site| site.member != Some(own);
        let remote: Vec<&Site> = sites.filter(is_remote).collect();
        let checked = |sites: &[&Site], service: Option<&Service>| -> Peers {
            let targets = sites.iter().flat_map(|site| checks_at(site, service, &addresses));
            let servers = targets.filter_map(|target| match target {
                Target::Server { address, .. } => Some((target.id(), address)),
                Target::Member(_) => None,
            });
            servers.collect()
        };
        let services = || snapshot.services.values().map(|it| &it.document);
        // Collect the groups of targets in a set to remove duplicates, because many services have the same targets.
        let groups = BTreeSet::from_iter(services().map(|service| {
            let mut sites = snapshot.sites_of(service);
            sites.retain(is_remote);
            checked(&sites, Some(service))
        }));
        let (mut groups, of_sites) = (Vec::from_iter(groups), checked(&remote, None));
        let mut judged: HashMap<TargetId, (IpAddr, Vec<usize>)> = HashMap::new();
        for (index, group) in groups.iter().chain([&of_sites]).enumerate() {
            for (id, address) in group {
                let target = judged.entry(id.clone()).or_insert((*address, Vec::new()));
                target.1.push(index);
            }
        }
        let last_resorts: BTreeSet<_> = services().flat_map(|it| &it.last_resort).collect();
        let mut regular = remote;
        regular.retain(|site| !last_resorts.contains(&site.code));
        let mut all = checked(&regular, None);
        all.extend(groups.iter().flatten().map(|(id, at)| (id.clone(), *at)));
        groups.push(all);
        let mut known = self.0.lock();
        known.reached.retain(|id, _| judged.contains_key(id));
        known.bells.retain(|_, bell| Arc::strong_count(bell) > 1);
        (known.groups, known.judged) = (groups, judged);
    }

    /// Records the outcome of a target's latest probe. `began` is the start time of a successful probe, or `None` for a
    /// failed one. Returns whether this member votes on the target for its ISP line.
    pub(crate) fn record(&self, id: &TargetId, began: Option<Instant>) -> bool {
        let mut known = self.0.lock();
        let votes = known.judged.contains_key(id);
        match began.filter(|_| votes) {
            Some(began) => known.reached.insert(id.clone(), began),
            None => known.reached.remove(id),
        };
        votes
    }

    /// Whether this member can reach another health check target that is comparable to the target `id`. If so, its own
    /// internet uplink works and is not the reason why `id` fails.
    pub(crate) fn elsewhere(&self, id: &TargetId) -> Elsewhere {
        let newest = self.0.lock().reached_peers(id).map(|(_, at)| at).max();
        newest.map_or(Elsewhere::Unreached, Elsewhere::Reached)
    }

    /// The signal that triggers an early probe of this target. It is used when another target fails, to check quickly
    /// that this member's own uplink still works.
    pub(crate) fn bell(&self, id: &TargetId) -> Arc<Notify> {
        Arc::clone(self.0.lock().bells.entry(id.clone()).or_default())
    }

    /// Triggers early probes of a few other targets after a probe of the target `id` has failed. This member votes that
    /// `id` is down only once a successful probe of another target shows that its own uplink works. Probing early
    /// avoids waiting a regular interval for that proof.
    pub(crate) fn call_peers(&self, id: &TargetId) {
        let known = self.0.lock();
        let mut peers = Vec::from_iter(known.reached_peers(id));
        peers.sort_unstable_by_key(|(id, at)| (Reverse(*at), *id));
        peers.dedup();
        let bells = peers.iter().take(CALLED).filter_map(|(id, _)| known.bells.get(*id));
        bells.for_each(|bell| bell.notify_one());
    }
}

#[cfg(test)]
mod tests {
    use super::super::tests::{id_of, snapshot};
    use super::*;

    #[test]
    fn only_the_same_check_at_another_remote_site_confirms_the_uplink() {
        let (snapshot, vantage) = (snapshot(), Vantage::default());
        vantage.follow(&snapshot, 3);
        let id = |target: &str| id_of(&snapshot, target);
        let reach = |target: &str| vantage.record(&id(target), Some(Instant::now()));
        let is_confirmed = |target: &str| vantage.elsewhere(&id(target)) != Elsewhere::Unreached;

        assert!(!reach("tcp :80 at 192.0.2.3"), "its own site");
        assert!(reach("tcp :80 at 192.0.2.1") && reach("tcp :80 at 2001:db8::2"));
        assert!(!is_confirmed("icmp at 192.0.2.1"));
        assert!(reach("tcp :443 at 192.0.2.2"));
        assert!(is_confirmed("icmp at 192.0.2.1") && !is_confirmed("tcp :80 at 192.0.2.1"));
        assert!(reach("tcp :80 at 192.0.2.2") && is_confirmed("tcp :80 at 192.0.2.1"));
        vantage.record(&id("tcp :80 at 192.0.2.2"), None);
        assert!(!is_confirmed("tcp :80 at 192.0.2.1"));
    }
}
