//! Keeps the detected addresses of a site, and decides when a new detection replaces them.

use std::net::IpAddr;

use portolan_types::{Message, ToMessage as _};
use serde::{Deserialize, Serialize};

use super::error::DetectError;

/// The known addresses of a site in one family.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct KnownAddresses {
    /// The addresses, sorted. Empty until an address has been found.
    pub addresses: Vec<IpAddr>,
    /// Since when the site has had these addresses. Milliseconds since 1970, like the other times.
    pub since_ms: u64,
    /// When detection last ran, whatever its result.
    pub checked_ms: u64,
    /// The latest problem in detecting the site's addresses. The known addresses stay in use, but an operator should
    /// look into the problem.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub trouble: Option<Warning>,
    /// Since when the internet connection on which the site's addresses are detected has been down. `None` while it is
    /// up.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub uplink_down_ms: Option<u64>,
    /// When the site's router last reported its public addresses. While the addresses stay the same, this is accurate
    /// only to an hour.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub pushed_ms: Option<u64>,
    /// Different addresses that were detected, and must be detected again before they replace the known ones.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    candidate: Option<Candidate>,
}

/// Why address detection fails, and since when.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Warning {
    /// The latest error.
    pub message: Message,
    /// When detection first failed. No detection has succeeded since.
    pub since_ms: u64,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
struct Candidate {
    addresses: Vec<IpAddr>,
    /// How often this site's new, still unconfirmed public addresses were detected, with no other addresses detected in
    /// between.
    seen: u32,
}

impl KnownAddresses {
    /// Whether new addresses are waiting for confirmation. The next detection should then come soon, because the DNS
    /// records still show the old ones.
    pub fn is_changing(&self) -> bool {
        self.candidate.is_some()
    }
}

/// Decides which addresses are known after a detection.
///
/// If detection fails or gives contradictory results, the site keeps its known addresses, with a warning. New addresses
/// replace them only after being detected `confirmations` times in a row (0 counts as 1). Failed detections do not
/// break that run. So a site that alternates between two uplinks keeps its address. The price is that a real change
/// takes one more detection. A site's first addresses are accepted at once.
pub fn settle(
    old: Option<KnownAddresses>,
    found: Result<Vec<IpAddr>, DetectError>,
    confirmations: u32,
    now_ms: u64,
) -> KnownAddresses {
    let old = old.unwrap_or(KnownAddresses {
        addresses: Vec::new(),
        since_ms: now_ms,
        checked_ms: now_ms,
        trouble: None,
        uplink_down_ms: None,
        pushed_ms: None,
        candidate: None,
    });
    match found {
        Err(error) => KnownAddresses {
            checked_ms: now_ms,
            trouble: Some(Warning {
                message: error.to_message(),
                since_ms: old.trouble.map_or(now_ms, |trouble| trouble.since_ms),
            }),
            ..old
        },
        Ok(mut addresses) => {
            addresses.sort();
            addresses.dedup();
            take_in(old, addresses, confirmations, now_ms)
        }
    }
}

fn take_in(
    old: KnownAddresses,
    found: Vec<IpAddr>,
    confirmations: u32,
    now_ms: u64,
) -> KnownAddresses {
    let calm = KnownAddresses { checked_ms: now_ms, trouble: None, candidate: None, ..old };
    if found == calm.addresses || found.is_empty() {
        return calm;
    }
    let before = old.candidate.filter(|it| it.addresses == found);
    let seen = before.map_or(0, |it| it.seen).saturating_add(1);
    if calm.addresses.is_empty() || seen >= confirmations {
        return KnownAddresses { addresses: found, since_ms: now_ms, ..calm };
    }
    KnownAddresses { candidate: Some(Candidate { addresses: found, seen }), ..calm }
}

#[cfg(test)]
mod tests {
    use portolan_dns::Family;

    use super::*;

    /// Applies a series of detections at the times 1, 2, 3 …. A number is the last octet of the detected address, and
    /// `None` is a failure. Returns the known addresses after each.
    fn story(confirmations: u32, found: &[Option<u8>]) -> Vec<KnownAddresses> {
        let mut known = None;
        let mut story = Vec::new();
        for (time, found) in (1..).zip(found) {
            let found = found.map(|last| vec![IpAddr::from([8, 8, 8, last])]);
            let found = found.ok_or(DetectError { family: Family::Ipv4, tried: Vec::new() });
            let after = settle(known.take(), found, confirmations, time);
            story.push(after.clone());
            known = Some(after);
        }
        story
    }

    fn addresses(story: &[KnownAddresses]) -> Vec<Option<u8>> {
        let last = |address: &IpAddr| match address {
            IpAddr::V4(address) => address.octets()[3],
            IpAddr::V6(_) => unreachable!(),
        };
        story.iter().map(|known| known.addresses.first().map(last)).collect()
    }

    #[test]
    fn failure_keeps_the_address_and_warning_dates_from_the_first_failure() {
        let story = story(1, &[Some(1), None, None, Some(1)]);
        assert_eq!(addresses(&story), [Some(1); 4]);
        let warned =
            |known: &KnownAddresses| known.trouble.as_ref().map(|trouble| trouble.since_ms);
        let warned: Vec<_> = story.iter().map(warned).collect();
        assert_eq!(warned, [None, Some(2), Some(2), None]);
        assert_eq!(story[2].checked_ms, 3);
        assert_eq!(story[3].since_ms, 1);
    }

    #[test]
    fn first_address_counts_at_once_and_a_new_one_after_confirmation() {
        let story = story(2, &[None, Some(1), Some(2), Some(2), Some(3)]);
        assert_eq!(addresses(&story), [None, Some(1), Some(1), Some(2), Some(2)]);
        assert_eq!(story[3].since_ms, 4);
        assert!(story[2].is_changing() && !story[3].is_changing());
    }

    #[test]
    fn alternating_addresses_change_nothing() {
        let story = story(2, &[Some(1), Some(2), Some(1), Some(2), Some(1), Some(2)]);
        assert_eq!(addresses(&story), [Some(1); 6]);
        let others = [Some(1), Some(2), Some(3), Some(2), Some(3)];
        assert_eq!(addresses(&self::story(2, &others)), [Some(1); 5]);
    }

    #[test]
    fn a_failure_between_does_not_delay_a_change() {
        let story = story(2, &[Some(1), Some(2), None, Some(2)]);
        assert_eq!(addresses(&story), [Some(1), Some(1), Some(1), Some(2)]);
    }

    #[test]
    fn one_confirmation_or_none_changes_at_once() {
        for confirmations in [0, 1] {
            let story = story(confirmations, &[Some(1), Some(2)]);
            assert_eq!(addresses(&story), [Some(1), Some(2)]);
        }
    }

    #[test]
    fn addresses_are_sorted_and_a_pending_change_survives_serialization() {
        let (one, two): (IpAddr, IpAddr) = ("8.8.8.1".parse().unwrap(), "8.8.8.2".parse().unwrap());
        let known = settle(None, Ok(vec![two, one, two]), 2, 1);
        assert_eq!(known.addresses, [one, two]);
        let changing = settle(Some(known), Ok(vec![two]), 2, 2);
        let stored = serde_json::to_string(&changing).unwrap();
        let read: KnownAddresses = serde_json::from_str(&stored).unwrap();
        let changed = settle(Some(read), Ok(vec![two]), 2, 3);
        assert_eq!(changed.addresses, [two]);
    }
}
