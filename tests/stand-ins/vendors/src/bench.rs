//! A provider that is bound to its service: what a provider's own tests start with.
//!
//! Here it runs natively, on the SDK's [`TestHost`]. The components that ship are for `tests/plugins/conformance`.

mod between;

use std::time::Duration;

use portolan_plugin::dns::{Change, Error, Outcome, RecordSet};
use portolan_plugin::sets::same;
use portolan_plugin::testing::{self, TestHost, create};
use portolan_plugin::{Host, Provider, settings};

pub use between::Between;

use crate::trouble::When;
use crate::vendor::{Binding, Vendor};

/// A service, a provider of one of its zones, and the host between them.
pub struct Bench<V, P> {
    /// The service.
    pub vendor: V,
    /// The provider, with the settings that the service asks for.
    pub provider: P,
    /// The host, with the right credentials.
    pub host: TestHost,
    zone: String,
}

impl<V, P: Provider> Bench<V, P> {
    /// Binds a provider to a service with this zone.
    pub fn bound(vendor: V, zone: &str, binding: &Binding) -> Self {
        Self { vendor, provider: provider(binding), host: host(binding), zone: zone.to_owned() }
    }

    /// The same service, otherwise bound.
    #[must_use]
    pub fn with(self, binding: &Binding) -> Self {
        Self::bound(self.vendor, &self.zone, binding)
    }

    /// Makes changes through the provider.
    pub fn apply(&self, changes: Vec<Change>) -> Vec<Result<Outcome, Error>> {
        self.apply_on(&self.host, changes)
    }

    /// The same through another host. Like the daemon, it polls pending changes for a minute of the host's clock.
    pub fn apply_on(&self, host: &dyn Host, changes: Vec<Change>) -> Vec<Result<Outcome, Error>> {
        let mut results = self.provider.apply(host, &self.zone, changes).unwrap();
        let job = |result: &Result<Outcome, Error>| match result {
            Ok(Outcome::Pending(job)) => Some(job.clone()),
            _ => None,
        };
        let end = host.now().seconds + 60;
        while let Some(first) = results.iter().find_map(job)
            && host.now().seconds < end
        {
            host.sleep(Duration::from_millis(first.poll_after_ms.into()));
            let ids = results.iter().filter_map(job).map(|job| job.id).collect();
            let polled = self.provider.poll(host, &self.zone, ids).unwrap();
            let pending = results.iter_mut().filter(|result| job(result).is_some());
            pending.zip(polled).for_each(|(result, new)| *result = new);
        }
        results
    }

    /// What the provider reads of the zone, or of one name; it must fit on one page.
    pub fn read(&self, name: Option<&str>) -> Vec<RecordSet> {
        let page = self.provider.read(&self.host, &self.zone, name, None);
        let page = page.unwrap();
        assert_eq!(page.next, None, "there is another page");
        page.sets
    }

    /// The one set of a name.
    pub fn only(&self, name: &str) -> RecordSet {
        let mut sets = self.read(Some(name));
        assert_eq!(sets.len(), 1, "{sets:?}");
        sets.remove(0)
    }

    /// The existing set with the key of another.
    pub fn standing(&self, like: &RecordSet) -> RecordSet {
        let mut sets = self.read(Some(&like.key.name)).into_iter();
        let standing = sets.find(|set| set.key == like.key);
        standing.unwrap_or_else(|| panic!("nothing stands under {:?}", like.key))
    }

    /// How a set will read back, or why the service cannot store it.
    pub fn normalize(&self, wanted: RecordSet) -> Result<RecordSet, Error> {
        let answers = self.provider.normalize(&self.host, &self.zone, vec![wanted]);
        answers.unwrap().remove(0)
    }

    /// How sets will read back, all of which the service can store.
    pub fn normal(&self, wanted: Vec<RecordSet>) -> Vec<RecordSet> {
        let answers = self.provider.normalize(&self.host, &self.zone, wanted);
        answers.unwrap().into_iter().map(Result::unwrap).collect()
    }

    /// The host, with a change by somebody else: `act` runs once, right before a request, after `others`
    /// requests of the same kind.
    pub fn before<'a>(&'a self, when: When, others: usize, act: impl FnOnce() + 'a) -> Between<'a> {
        Between::new(&self.host, (when, others), true, act)
    }

    /// The same, but `act` runs right after that request was answered.
    pub fn after<'a>(&'a self, when: When, others: usize, act: impl FnOnce() + 'a) -> Between<'a> {
        Between::new(&self.host, (when, others), false, act)
    }
}

impl<V: Vendor, P: Provider> Bench<V, P> {
    /// Binds a provider to a service with the settings that the service needs.
    pub fn new(vendor: V) -> Self {
        let (zone, binding) = (vendor.zone().to_owned(), vendor.binding());
        Self::bound(vendor, &zone, &binding)
    }

    /// How many requests the service has seen so far.
    pub fn now(&self) -> usize {
        self.vendor.seen().len()
    }

    /// The requests since then that changed something or tried to, as the service names them.
    pub fn writes(&self, since: usize) -> Vec<String> {
        let seen = self.vendor.seen().split_off(since);
        let writes = seen.into_iter().filter(|seen| seen.is_write);
        writes.map(|seen| seen.name).collect()
    }

    /// How many requests since then only read.
    pub fn reads(&self, since: usize) -> usize {
        let seen = self.vendor.seen().split_off(since);
        seen.iter().filter(|seen| !seen.is_write).count()
    }

    /// Creates these sets, and panics unless each reads back as `normalize` says and a second attempt finds
    /// nothing to do. Returns them as they read back.
    pub fn holds(&self, wanted: Vec<RecordSet>) -> Vec<RecordSet> {
        let wanted = self.normal(wanted);
        assert_eq!(self.normal(wanted.clone()), wanted, "it is normal already");

        let others = self.read(None).len();
        let changes = || wanted.iter().cloned().map(create).collect::<Vec<_>>();
        let results = self.apply(changes());
        assert_eq!(results, vec![Ok(Outcome::Applied); wanted.len()]);
        let mut standing = self.read(None);
        assert_eq!(standing.len(), others + wanted.len(), "{standing:?}");
        for set in &wanted {
            let found = standing.iter().find(|other| other.key == set.key);
            assert_same(found, set);
        }

        let since = self.now();
        let results = self.apply(changes());
        assert_eq!(results, vec![Ok(Outcome::Already); wanted.len()]);
        assert_eq!(self.writes(since), [""; 0], "nothing is written twice");
        standing.retain(|set| wanted.iter().any(|wanted| wanted.key == set.key));
        standing
    }
}

fn provider<P: Provider>(binding: &Binding) -> P {
    settings(&binding.settings.to_string()).unwrap()
}

/// A host with the credentials of a binding. It sends to loopback.
pub fn host(binding: &Binding) -> TestHost {
    let credentials = binding.credentials.iter();
    credentials.fold(TestHost::on_loopback(), |host, (name, value)| host.credential(name, value))
}

/// A record set on a line. A `-` before a content means that the value is disabled.
pub fn set(name: &str, rtype: &str, line: &str, contents: &[&str]) -> RecordSet {
    let mut set = testing::set(name, rtype, contents);
    line.clone_into(&mut set.key.line);
    set
}

/// One address of a name, for everyone.
pub fn address(name: &str, address: &str) -> RecordSet {
    testing::set(name, "A", &[address])
}

/// Addresses of `www.example.com`, for everyone. A `-` means the same as for [`set`].
pub fn www(addresses: &[&str]) -> RecordSet {
    testing::set("www.example.com", "A", addresses)
}

/// Panics unless a set exists as it is wanted.
pub fn assert_same(standing: Option<&RecordSet>, wanted: &RecordSet) {
    let is_same = standing.is_some_and(|standing| same(standing, wanted));
    assert!(is_same, "{standing:?}\nis not\n{wanted:?}");
}
