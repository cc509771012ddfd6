//! Accepts the DynDNS updates with which a site's router reports its public addresses.

use std::collections::BTreeMap;
use std::net::IpAddr;

use portolan_consensus::Consistency::{Linearizable, Stale};
use portolan_consensus::Space;
use portolan_consensus::documents::until_settled;
use portolan_dns::{DomainName, Family, SiteCode};
use portolan_health::{DyndnsUpdate, settle};
use portolan_lines::Site;
use portolan_lines::uplinks::pushed_families;
use portolan_steering_store::{DetectedAddresses, SteeringError, keys, put_if, revision_of};
use portolan_types::{age_ms, now_ms};

use super::{AddressTracker, change_events};

/// How often the stored time of a router's last DynDNS update is refreshed while the router repeats the same addresses.
/// Milliseconds.
const PUSH_NOTED_MS: u64 = 3_600_000;

/// The result of a DynDNS update from a site's router.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct PushOutcome {
    /// The host names in the DynDNS update that refer to the site. If there are none, nothing was changed.
    pub hostnames: Vec<DomainName>,
    /// The site's addresses before the DynDNS update, in the address families that the update covers.
    pub before: BTreeMap<Family, Vec<IpAddr>>,
    /// The site's addresses after the DynDNS update, in the address families that the update covers.
    pub after: BTreeMap<Family, Vec<IpAddr>>,
}

impl AddressTracker {
    /// Sets a site's addresses to those that its router pushed. They take effect without confirmation, because a router
    /// reports a change only once.
    ///
    /// # Errors
    /// If the site may not have these addresses, or the store does not answer.
    pub async fn push(
        &self,
        code: &SiteCode,
        update: &DyndnsUpdate,
    ) -> Result<PushOutcome, SteeringError> {
        let (site_key, key) = (keys::site(code), keys::detected_addresses(code));
        until_settled(|| async {
            let Some(stored_site) = self.store.load::<Site>(&site_key, Linearizable).await? else {
                return Ok(PushOutcome::default());
            };
            let site = &stored_site.document;
            let hostnames = self.names_of(&site.code, update).await?;
            if hostnames.is_empty() {
                return Ok(PushOutcome::default());
            }
            let pushed = update.admitted(&pushed_families(site))?;
            let stored = self.store.load::<DetectedAddresses>(&key, Stale).await?;
            let before = stored.as_ref().map(|it| it.document.clone());
            let before = before.unwrap_or_default();
            let after = with_pushed(&before, &pushed, now_ms());
            if after.timeless() != before.timeless() {
                let txn = put_if(key.clone(), revision_of(&stored), &after);
                let txn = txn.guard(Space::Steering, site_key.as_str(), stored_site.modified);
                let events = change_events(&site.code, &before, &after);
                self.store.events().commit(txn, &events).await?;
            }
            let before = pushed.keys().map(|it| (*it, before.addresses(*it).to_vec()));
            Ok(PushOutcome { hostnames, before: before.collect(), after: pushed })
        })
        .await
    }

    /// The host names in a DynDNS update that begin with the site's code, or belong to a service that runs at the site.
    async fn names_of(
        &self,
        code: &SiteCode,
        update: &DyndnsUpdate,
    ) -> Result<Vec<DomainName>, SteeringError> {
        let names = update.hostnames.iter().flatten().cloned();
        let (mut own, others): (Vec<_>, Vec<_>) = names.partition(|it| begins_with(it, code));
        if !others.is_empty() {
            let snapshot = self.store.current_snapshot().await?;
            let here = snapshot.services_at(code)?.into_iter();
            own.extend(here.filter_map(|it| it.domain().ok()).filter(|it| others.contains(it)));
        }
        Ok(own)
    }
}

/// Whether the first label of a domain name equals the site's code. The code may contain non-ASCII characters, so it is
/// parsed as a domain name before the comparison.
fn begins_with(name: &DomainName, code: &SiteCode) -> bool {
    let label = DomainName::parse(code.as_str());
    label.is_ok_and(|label| name.as_str().split('.').next() == Some(label.as_str()))
}

fn with_pushed(
    before: &DetectedAddresses,
    pushed: &BTreeMap<Family, Vec<IpAddr>>,
    now_ms: u64,
) -> DetectedAddresses {
    let mut after = before.clone();
    for (family, addresses) in pushed {
        let mut known = settle(after.known.remove(family), Ok(addresses.clone()), 1, now_ms);
        let is_recent = |at_ms: &u64| age_ms(*at_ms, now_ms) < PUSH_NOTED_MS;
        let noted_ms = known.pushed_ms.filter(is_recent);
        let noted_ms = noted_ms.filter(|_| before.addresses(*family) == addresses);
        known.pushed_ms = noted_ms.or(Some(now_ms));
        known.uplink_down_ms = None;
        after.known.insert(*family, known);
    }
    after
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_name_begins_with_the_code_in_any_case_and_language() {
        let begins = |name: &str, code: &str| {
            begins_with(&DomainName::parse(name).unwrap(), &SiteCode::parse(code).unwrap())
        };
        assert!(begins("home.example.com", "Home") && begins("上海.example.com", "上海"));
        assert!(!begins("home2.example.com", "home"));
    }

    #[test]
    fn repeated_push_updates_its_time_only_once_an_hour() {
        let push = |before: &DetectedAddresses, last, now_ms| {
            let pushed = [(Family::Ipv4, vec![IpAddr::from([192, 0, 2, last])])];
            with_pushed(before, &pushed.into(), now_ms)
        };
        let noted = |it: DetectedAddresses| it.known[&Family::Ipv4].pushed_ms;
        let first = push(&DetectedAddresses::default(), 1, 1);
        assert_eq!(push(&first, 1, PUSH_NOTED_MS).timeless(), first.timeless());
        assert_eq!(noted(push(&first, 1, PUSH_NOTED_MS + 1)), Some(PUSH_NOTED_MS + 1));
        assert_eq!(noted(push(&first, 2, 2)), Some(2));
    }
}
