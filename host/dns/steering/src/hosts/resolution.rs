//! Decides which addresses a host name has, and when it is resolved again. Pure.

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::time::Duration;

use portolan_dns::{DomainName, Family};
use portolan_health::{Warning, settle};
use portolan_steering_store::DetectedAddresses;
use portolan_types::{Message, message};
use portolan_verify::HostAnswer;

/// The delay after a failed lookup. It is also the minimum time between lookups, because each new address is a write to
/// the store.
pub(super) const RETRY: Duration = Duration::from_secs(5);
/// The longest time between two lookups of a host name, whatever its TTL.
const LONGEST_PAUSE: Duration = Duration::from_secs(300);
/// The longest wait for the next lookup after an address has disappeared from the DNS answer for a site's host name.
/// Until that lookup, the site keeps the old address alongside the new ones.
const OVERLAP: Duration = Duration::from_secs(10);
/// The most addresses taken from one DNS answer for a site's host name. The site keeps the addresses of the last two
/// answers. Together they must fit the limit on addresses per site.
const MAX_ADDRESSES: usize = 8;

/// The resolver's answer for each address family (IPv4, IPv6), or why there is none.
pub(super) type Answers = BTreeMap<Family, Result<HostAnswer, Message>>;

/// What the leader remembers of a host name from one lookup to the next.
pub(super) struct Resolution {
    pub(super) host: DomainName,
    /// The addresses in the last good answer.
    last: BTreeMap<Family, Vec<IpAddr>>,
    has_failed: bool,
    pause: Duration,
}

impl Resolution {
    pub(super) fn new(host: DomainName) -> Self {
        Self { host, last: BTreeMap::new(), has_failed: false, pause: RETRY }
    }

    /// The time until the next lookup.
    pub(super) fn pause(&self) -> Duration {
        self.pause
    }

    /// Computes the site's addresses after a lookup, and the time until the next lookup.
    ///
    /// An address is removed only when two answers in a row lack it, so that the site keeps its old addresses until the
    /// new ones have been health-checked. After a failed lookup all addresses stay; the second failure in a row is
    /// reported as a problem.
    pub(super) fn take_in(
        &mut self,
        before: &DetectedAddresses,
        answers: Answers,
        now_ms: u64,
    ) -> DetectedAddresses {
        let is_same_host = before.host.as_ref() == Some(&self.host);
        let known = |family| match is_same_host {
            true => before.addresses(family),
            false => &[],
        };
        if let Some(cause) = failure(&answers, |family| !known(family).is_empty()) {
            self.pause = RETRY;
            let is_first = !std::mem::replace(&mut self.has_failed, true);
            return match is_first && is_same_host {
                true => before.clone(),
                false => self.troubled(before, &cause, now_ms),
            };
        }
        self.has_failed = false;
        let ttl = answers.values().flatten().filter_map(|it| it.ttl).min();
        self.pause = Duration::from_secs(ttl.unwrap_or(0).into()).clamp(RETRY, LONGEST_PAUSE);
        let mut after = DetectedAddresses::default();
        for (family, answer) in answers {
            let known = known(family);
            let mut found = answer.unwrap_or_default().addresses;
            // Only `MAX_ADDRESSES` addresses are kept. Prefer those that the site already has, so that the choice stays
            // stable when the resolver reorders a long answer.
            found.sort_by_key(|address| (!known.contains(address), *address));
            found.truncate(MAX_ADDRESSES);
            let last = self.last.insert(family, found.clone());
            let last = last.as_deref().unwrap_or(known).iter().take(MAX_ADDRESSES);
            let leaving: Vec<IpAddr> = last.filter(|it| !found.contains(it)).copied().collect();
            if !leaving.is_empty() {
                self.pause = self.pause.min(OVERLAP);
            }
            found.extend(leaving);
            if !found.is_empty() {
                let old = before.known.get(&family).cloned();
                after.known.insert(family, settle(old, Ok(found), 1, now_ms));
            }
        }
        after.host = Some(self.host.clone());
        after
    }

    /// Returns the site's previous addresses, with a warning that its host name cannot be resolved. The warning
    /// concerns the whole name, so it is attached only once: to IPv4 or to IPv6.
    fn troubled(
        &self,
        before: &DetectedAddresses,
        cause: &Message,
        now_ms: u64,
    ) -> DetectedAddresses {
        let mut after = before.clone();
        let family = before.known.keys().next().copied().unwrap_or(Family::Ipv4);
        let nothing = || settle(None, Ok(Vec::new()), 1, now_ms);
        after.known.entry(family).or_insert_with(nothing).trouble = Some(Warning {
            message: message!(
                "dns-cannot-be-resolved",
                "{host} cannot be resolved: {cause}",
                host = self.host
            ),
            since_ms: before.failure().map_or(now_ms, |it| it.since_ms),
        });
        after
    }
}

/// Returns why a lookup failed, if it did. Some load balancers never answer for an address family that they lack, so an
/// error counts only if that family is in use, or if the other family has no address either.
fn failure(answers: &Answers, is_in_use: impl Fn(Family) -> bool) -> Option<Message> {
    let is_empty = answers.values().flatten().all(|it| it.addresses.is_empty());
    let mut errors = answers.iter().filter(|it| is_empty || is_in_use(*it.0));
    let error = errors.find_map(|(_, answer)| answer.clone().err());
    error.or_else(|| is_empty.then(|| message!("dns-it-has-no-address", "it has no address")))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A sequence of lookups of a host name whose server fails all IPv6 queries.
    struct Story(Resolution, DetectedAddresses);

    impl Story {
        fn new() -> Self {
            let host = DomainName::parse("edge.cdn.test").unwrap();
            Self(Resolution::new(host), DetectedAddresses::default())
        }

        /// Simulates a lookup of the site's host name that returns `192.0.2.x` for each `x` in `octets`. Returns the
        /// `x` of each address that the site then has, the seconds until the next lookup, and whether a problem is
        /// reported.
        fn after(&mut self, octets: &[u8], ttl: u32) -> (Vec<u8>, u64, bool) {
            let address = |last: &u8| IpAddr::from([192, 0, 2, *last]);
            let answer = HostAnswer {
                addresses: octets.iter().map(address).collect(),
                ttl: Some(ttl),
                chain: vec![],
            };
            let answers = [(Family::Ipv4, Ok(answer)), (Family::Ipv6, Err("no".into()))];
            self.1 = self.0.take_in(&self.1, answers.into(), 1);
            let known = self.1.addresses(Family::Ipv4);
            let octets = (0..=u8::MAX).filter(|it| known.contains(&address(it)));
            let is_trouble = self.1.failure().is_some();
            (octets.collect(), self.0.pause().as_secs(), is_trouble)
        }
    }

    #[test]
    fn addresses_follow_the_ttl_overlap_and_outlast_failures() {
        let mut story = Story::new();
        assert_eq!(story.after(&[], 60), (vec![], 5, true));
        assert_eq!(story.after(&[1], 60), (vec![1], 60, false));
        assert_eq!(story.after(&[2], 60), (vec![1, 2], 10, false));
        assert_eq!(story.after(&[2], 86_400), (vec![2], 300, false));
        assert_eq!(story.after(&[], 60), (vec![2], 5, false));
        assert_eq!(story.after(&[], 60), (vec![2], 5, true));
        assert_eq!(story.after(&[2], 0), (vec![2], 5, false));
    }

    #[test]
    fn a_long_answer_is_cut_to_the_addresses_in_use() {
        let mut story = Story::new();
        let first = story.after(&Vec::from_iter(10..30), 60);
        assert_eq!(first.0, Vec::from_iter(10..18));
        assert_eq!(story.after(&Vec::from_iter(1..30), 60), first);
    }

    #[test]
    fn a_new_name_replaces_the_old_one_when_it_resolves() {
        let mut story = Story::new();
        story.after(&[1], 60);
        let (old, new) = (story.1.host.clone(), DomainName::parse("new.test").unwrap());
        story.0 = Resolution::new(new.clone());
        assert_eq!(story.after(&[], 60), (vec![1], 5, true));
        assert_eq!(story.1.host, old);
        assert_eq!(story.after(&[2], 60), (vec![2], 60, false));
        assert_eq!(story.1.host, Some(new));
    }
}
