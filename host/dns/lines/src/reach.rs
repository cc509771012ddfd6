//! Finds the settings of a service that have effects outside the records of its DNS zone. A user whose rights cover
//! only that zone must not set them. Does no I/O.

use portolan_dns::{Family, InvalidField, is_global};
use portolan_health::CheckKind;
use portolan_types::{Message, message};

use crate::service::Service;
use crate::site::{Site, SiteAddresses};
use crate::targets::addresses;

/// The HTTP and HTTPS ports. A user who is limited to one zone may point health checks at them, because anyone can
/// connect to these ports of a public site anyway.
const WEB_PORTS: [u16; 2] = [80, 443];

/// The existing services, sites and addresses against which a changed service is checked.
pub struct Surroundings<'a> {
    /// The stored services of the changed service's zone that are checked at its sites, and its own earlier version.
    pub services: &'a [&'a Service],
    /// The sites of the changed service.
    pub sites: &'a [Site],
    /// The known addresses of the sites.
    pub addresses: &'a SiteAddresses,
}

/// Returns the first changed field of a service that has an effect outside the service's DNS zone. Such a field might
/// make members probe another port or run a command. A user with rights on only that zone must not set it.
pub fn beyond_its_zone(service: &Service, around: &Surroundings<'_>) -> Option<InvalidField> {
    let before = around.services.iter().find(|it| it.name == service.name);
    if service.survivor.is_some() && before.is_none_or(|it| it.survivor != service.survivor) {
        let why = message!(
            "line-survivor-mode-members-call-provider",
            "survivor mode has members call the provider without the group"
        );
        return Some(InvalidField::new("survivor", why));
    }
    // A service with `follow` points to the masters of a database cluster. Its health check and its sites also decide
    // where those masters go. So any change to it has effects outside its DNS zone.
    if service.follow.is_some() && before != Some(&service) {
        let why = message!(
            "line-masters-cluster-move-when-service",
            "the masters of a cluster move when a service that follows them fails"
        );
        return Some(InvalidField::new("follow", why));
    }
    // A user whose rights cover only one zone may not add or change a health check that uses credentials. This holds
    // even if the service has no site to probe yet. A site added later would receive the credentials.
    if let Some(check) = &service.check
        && !check.kind.credentials().is_empty()
        && before.is_none_or(|it| it.check != service.check)
    {
        return Some(InvalidField::new(
            "check.credentials",
            message!("line-credentials-of-all-zones", "credentials belong to no zone"),
        ));
    }
    let mut sites = around.sites.iter();
    let why = sites.find_map(|site| new_probe(check_of(service, site)?, site, around))?;
    Some(InvalidField::new("check", why))
}

fn check_of<'a>(service: &'a Service, site: &Site) -> Option<&'a CheckKind> {
    let check = service.check_at(&site.code).filter(|_| service.runs_at(&site.code));
    check.map(|check| &check.kind)
}

/// Decides whether a user whose rights cover only one zone may add this health check at a site. Returns the reason for
/// a refusal, or `None`. Such a user must not make members run commands or probe private endpoints. A check that
/// already runs at the site is always allowed.
fn new_probe(kind: &CheckKind, site: &Site, around: &Surroundings<'_>) -> Option<Message> {
    let of_services = around.services.iter().filter_map(|it| check_of(it, site));
    let running: Vec<&CheckKind> =
        site.check.iter().map(|it| &it.kind).chain(of_services).collect();
    if running.contains(&kind) {
        return None;
    }
    let code = &site.code;
    if matches!(kind, CheckKind::Command { .. }) {
        return Some(message!(
            "line-members-run-command-site",
            "members would run a command for the site {code}"
        ));
    }
    if kind.has_headers() {
        return Some(message!(
            "line-check-sends-headers",
            "members would send headers or credentials to the site {code}"
        ));
    }
    if site.check_address.is_some() {
        return Some(message!(
            "line-site-checked-address-not-records",
            "the site {code} is checked at an address that is not in its records; leave it out of `target`"
        ));
    }
    let mut known = Family::ALL.into_iter().flat_map(|it| addresses(site, it, around.addresses));
    let port = kind.port().filter(|_| known.any(|address| !is_global(*address)))?;
    let is_in_use = WEB_PORTS.contains(&port) || running.iter().any(|it| it.port() == Some(port));
    (!is_in_use).then(|| {
        message!("line-site-address-not-public-where", "the site {code} has an address that is not public, where nothing checks the port {port} yet")
    })
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, from_value, json};

    use super::*;

    fn service(site: &str, check: &Value) -> Service {
        let target = json!({"sites": [site]});
        from_value(json!({"name": "shop", "zone": "example.com", "record": "www", "target": target, "check": check}))
            .unwrap()
    }

    /// Changes a service from `before` to `service`, as a user with rights on only one DNS zone. Returns the name of
    /// the field that is refused, or `None` if the change is allowed.
    fn refused(service: &Service, before: Option<&Service>) -> Option<String> {
        let tcp = json!({"type": "tcp", "port": 8080});
        let sites: Vec<Site> = from_value(json!([
            {"code": "public", "addresses": {"ipv4": ["8.8.8.8"]}},
            {"code": "private", "addresses": {"ipv4": ["10.0.0.1"]}, "check": tcp},
            {"code": "hidden", "addresses": {"ipv4": ["8.8.4.4"]}, "check": tcp, "check_address": "10.0.0.2"},
        ]))
        .unwrap();
        let known =
            |site: &Site| ((site.code.clone(), Family::Ipv4), site.fixed(Family::Ipv4).to_vec());
        let around = Surroundings {
            services: before.as_slice(),
            sites: &sites,
            addresses: &sites.iter().map(known).collect(),
        };
        beyond_its_zone(service, &around).map(|it| it.at)
    }

    #[test]
    fn a_check_reaches_only_what_is_public_or_checked_already() {
        let http = |port: u16| json!({"type": "http", "port": port});
        for (site, check, is_allowed) in [
            ("public", http(9000), true),
            ("public", json!({"type": "command", "command": "lag"}), false),
            ("private", http(80), true),
            ("private", http(8080), true),
            ("private", http(9000), false),
            ("hidden", json!({"type": "tcp", "port": 8080, "down_after": 9}), true),
            ("hidden", http(8080), false),
            ("hidden", Value::Null, true),
        ] {
            let service = service(site, &check);
            let expected = (!is_allowed).then(|| "check".to_owned());
            assert_eq!(refused(&service, None), expected, "{site} {check}");
            assert_eq!(refused(&service, Some(&service)), None, "it was set before");
        }
        let (here, there) = (service("public", &http(9000)), service("private", &http(9000)));
        assert!(refused(&there, Some(&here)).is_some(), "a check moves to a site");
    }

    #[test]
    fn zone_user_may_keep_or_disable_survivor_mode_but_not_enable_it() {
        let without = service("public", &Value::Null);
        let with = Service { survivor: from_value(json!({})).unwrap(), ..without.clone() };
        assert_eq!(refused(&with, Some(&without)).unwrap(), "survivor");
        assert_eq!(refused(&with, Some(&with)), None);
        assert_eq!(refused(&without, Some(&with)), None);
    }
}
