//! Decides which addresses of the site that serves a line are left out of the line's DNS record. Pure.

use std::collections::BTreeSet;
use std::net::IpAddr;

use crate::health::Health;
use crate::site::{Intent, Site};

/// The addresses of a site to leave out of an ISP line's DNS record; never all of them. `before` are the addresses that
/// were left out so far, or `None` if the site did not serve the line before.
///
/// A dead address is removed from the DNS record at once. It returns when it has been up for long enough, or when too
/// few of the site's other addresses are healthy.
pub(crate) fn left_out(
    site: &Site,
    each: &[(IpAddr, Health)],
    before: Option<&BTreeSet<IpAddr>>,
) -> BTreeSet<IpAddr> {
    let was_out = |address: &IpAddr| before.is_none_or(|before| before.contains(address));
    let those = |is_out: &dyn Fn(&IpAddr, Health) -> bool| -> BTreeSet<IpAddr> {
        let out = each.iter().filter(|(address, it)| is_out(address, *it));
        out.map(|(address, _)| *address).collect()
    };
    let unproven = those(&|address, health| match health {
        Health::Up | Health::Unknown => false,
        Health::Returning { .. } | Health::Pending => was_out(address),
        Health::Down => true,
    });
    if each.len() - unproven.len() >= site.needs_healthy() {
        return unproven;
    }
    let dead = those(&|_, health| health == Health::Down);
    // If all of the site's addresses are down, keep the same addresses in the DNS record as before. The exception is a
    // site that an operator has forced up: all of its addresses are then used.
    let as_before = those(&|address, _| site.intent != Intent::ForcedUp && was_out(address));
    let mut choices = [dead, as_before].into_iter();
    choices.find(|out| out.len() < each.len()).unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use Health::{Down, Pending, Up};
    use serde_json::json;

    use super::*;

    #[test]
    fn dead_addresses_leave_and_the_last_one_stays() {
        let site: Site = serde_json::from_value(json!({"code": "sh"})).unwrap();
        let [one, two] = [1, 2].map(|host| IpAddr::from([192, 0, 2, host]));
        let back = Health::Returning { at_ms: 9 };
        let story = [
            ([Up, Pending], Some(two)),
            ([Up, Up], None),
            ([Down, Up], Some(one)),
            ([back, Up], Some(one)),
            ([back, Down], Some(two)),
            ([Down, Down], Some(two)),
            ([Up, Up], None),
            ([Down, Down], None),
        ];
        let mut before = None;
        for ([first, second], expected) in story {
            let out = left_out(&site, &[(one, first), (two, second)], before.as_ref());
            assert_eq!(out, expected.into_iter().collect(), "{first:?} {second:?}");
            before = Some(out);
        }
    }
}
