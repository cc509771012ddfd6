//! Rules for sites that stand for different internet uplinks of one member, and for sites whose routers report their
//! addresses. Pure.
//!
//! A live member does not prove that each of its uplinks works. So when a member has several sites, each site needs its
//! own evidence of health, and no two may be detected through the same uplink.

use std::collections::BTreeMap;

use portolan_dns::{Family, InvalidField};
use portolan_health::{ByPush, Detection};
use portolan_types::message;

use crate::service::Service;
use crate::site::Site;

/// The address families for which the site's router reports the addresses, using the dyndns2 protocol.
pub fn pushed_families(site: &Site) -> BTreeMap<Family, &ByPush> {
    let each = site.detections();
    each.filter_map(|(family, methods)| Some((family, Detection::pushed(methods)?))).collect()
}

/// The address families (IPv4, IPv6) in which the site's member detects the site's addresses itself, each with its
/// detection methods.
pub fn detected_by_member(site: &Site) -> impl Iterator<Item = (Family, &[Detection])> {
    site.detections().filter(|(_, methods)| Detection::pushed(methods).is_none())
}

/// Whether a site represents just one of its member's internet connections. That is so if its address detection names
/// an interface or source address (`via`), or if the same member has other sites.
pub fn is_uplink(site: &Site, sites: &[&Site]) -> bool {
    let mut methods = site.detections().flat_map(|(_, methods)| methods);
    methods.any(|it| it.via().is_some()) || siblings(site, sites).next().is_some()
}

/// The other sites that are assigned to the same Raft member as `site`.
fn siblings<'a>(site: &Site, sites: &[&'a Site]) -> impl Iterator<Item = &'a Site> {
    let is_sibling =
        |it: &&Site| it.code != site.code && it.member.is_some() && it.member == site.member;
    sites.iter().copied().filter(is_sibling)
}

/// Validates a new or changed site against the rules for members with several internet connections, which have one site
/// per connection. For example, each such site must detect its addresses through its own connection.
pub fn check_uplinks(
    site: &Site,
    sites: &[&Site],
    services: &[&Service],
) -> Result<(), InvalidField> {
    let mut group = vec![site];
    for other in siblings(site, sites) {
        let code = &other.code;
        check_evidence(site).map_err(|InvalidField { at, message }| {
            InvalidField::new(
                at,
                message!(
                    "line-member-also-site",
                    "the member also has the site {code}, so {message}"
                ),
            )
        })?;
        check_evidence(other).map_err(|error| {
            let sentence = message!(
                "line-member-already-site-change-one",
                "the member already has the site {code}; change that one first ({error})"
            );
            InvalidField::new("member", sentence)
        })?;
        check_apart(site, other)?;
        group.push(other);
    }
    let mut services = services.iter();
    services.try_for_each(|service| check_survivor(service, &group, "member"))
}

/// Refuses survivor mode (DNS failover without a Raft quorum) for a service that runs at an uplink site. Such a site
/// stands for one of a member's internet connections. Without a quorum, a member acts for one site only and does not
/// monitor its connections. `at` is the field that the error names.
pub fn check_survivor(service: &Service, sites: &[&Site], at: &str) -> Result<(), InvalidField> {
    let mut own = sites.iter().filter(|site| service.runs_at(&site.code));
    match own.find(|site| service.survivor.is_some() && is_uplink(site, sites)) {
        Some(site) => Err(InvalidField::new(
            at,
            message!(
                "line-survivor-mode-not-support-uplinks",
                "survivor mode does not support uplinks (`via`, or several sites of one member), and the service {name} \
                 would run in it at the site {code}; give the group a third voter instead",
                name = service.name,
                code = site.code
            ),
        )),
        None => Ok(()),
    }
}

/// Validates a site that represents one of a member's internet connections. Each address detection method that queries
/// the internet must name that connection in `via`. The site also needs a health check or such a method, so that an
/// outage of the connection is noticed.
fn check_evidence(site: &Site) -> Result<(), InvalidField> {
    let mut proven = 0;
    for (family, methods) in site.detections() {
        if let Some(index) = methods.iter().position(|it| it.goes_out() && it.via().is_none()) {
            let at = format!("addresses.{family}.detect[{index}].via");
            return Err(InvalidField::new(
                at,
                message!(
                    "line-via-must-name-site-interface",
                    "`via` must name the site's interface or source address"
                ),
            ));
        }
        proven += usize::from(!methods.is_empty() && methods.iter().all(Detection::goes_out));
    }
    if site.check.is_none() && proven < site.addresses.len().max(1) {
        let sentence = message!(
            "line-check-needed-notice-dead-uplink",
            "a check is needed to notice a dead uplink, unless all addresses are detected by `sources` or `dns`"
        );
        return Err(InvalidField::new("check", sentence));
    }
    Ok(())
}

fn check_apart(site: &Site, other: &Site) -> Result<(), InvalidField> {
    let uplinks = |site: &Site| {
        let each = site.detections();
        each.filter_map(|(family, methods)| {
            Some((family, methods.iter().find_map(Detection::via)?.clone()))
        })
        .collect::<Vec<_>>()
    };
    let taken = uplinks(other);
    match uplinks(site).into_iter().find(|it| taken.contains(it)) {
        Some((family, uplink)) => Err(InvalidField::new(
            format!("addresses.{family}.detect"),
            message!(
                "line-already-uplink-site",
                "{uplink} is already the uplink of the site {code}",
                code = other.code
            ),
        )),
        None => Ok(()),
    }
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, from_value, json};

    use super::*;

    fn site(code: &str, ipv4: Value) -> Site {
        from_value(json!({"code": code, "member": 1, "addresses": {"ipv4": ipv4}})).unwrap()
    }

    fn via(code: &str, uplink: Option<&str>) -> Site {
        site(code, json!({"detect": [{"method": "sources", "via": uplink}]}))
    }

    fn refused_at(site: &Site, other: &Site) -> Option<String> {
        check_uplinks(site, &[other], &[]).err().map(|it| it.at)
    }

    #[test]
    fn each_site_of_a_member_needs_its_own_uplink_and_evidence() {
        let (ct, plain) = (via("ct", Some("ppp0")), via("cu", None));
        assert_eq!(refused_at(&via("cu", Some("ppp1")), &ct), None);
        assert_eq!(refused_at(&via("ct", None), &ct), None, "it replaces itself");
        assert_eq!(refused_at(&plain, &ct).unwrap(), "addresses.ipv4.detect[0].via");
        assert_eq!(refused_at(&ct, &plain).unwrap(), "member");
        assert_eq!(refused_at(&via("cu", Some("ppp0")), &ct).unwrap(), "addresses.ipv4.detect");
        let interface = json!({"detect": [{"method": "interface", "name": "ppp1"}]});
        for addresses in [json!(["192.0.2.1"]), interface] {
            let mut cu = site("cu", addresses);
            assert_eq!(refused_at(&cu, &ct).unwrap(), "check");
            cu.check = from_value(json!({"type": "icmp"})).unwrap();
            assert_eq!(refused_at(&cu, &ct), None);
        }
    }

    #[test]
    fn survivor_mode_refuses_uplinks_by_name() {
        let service =
            json!({"name": "shop", "zone": "example.com", "record": "www", "survivor": {}});
        let mut service: Service = from_value(service).unwrap();
        assert!(check_uplinks(&via("ct", None), &[], &[&service]).is_ok());
        let ct = via("ct", Some("ppp0"));
        let error = check_uplinks(&ct, &[], &[&service]).unwrap_err();
        assert!(error.message.contains("survivor mode does not support uplinks"), "{error}");
        service.survivor = None;
        assert!(check_uplinks(&ct, &[], &[&service]).is_ok());
    }
}
