//! Sites that are given by a host name instead of addresses, such as a CDN, a WAF or a cloud load balancer. Does no
//! I/O.

use std::collections::BTreeSet;
use std::net::IpAddr;

use portolan_dns::{DomainName, InvalidField};
use portolan_health::{Check, CheckKind};
use portolan_types::{Message, message};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::service::Service;
use crate::site::Site;

/// The label that replaces the `*` when a health check needs a concrete host name for a wildcard name.
const ANY_LABEL: &str = "portolan";

/// The host name that a site has in place of addresses.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct SiteHost {
    /// The host name. The leader resolves it again whenever its TTL expires.
    pub name: DomainName,
    /// Whether the site's ISP lines always get the host name's addresses, even where they could get a CNAME to it.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub flatten: bool,
    /// Whether the host name may resolve to addresses that are not global. `checks.private_networks` applies too.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub allow_private: bool,
}

impl SiteHost {
    /// Validates the site's host name, and checks that nothing else gives the site its addresses.
    pub(crate) fn check(&self, site: &Site) -> Result<(), InvalidField> {
        let name = self.name.as_str();
        let (at, sentence) = if name.parse::<IpAddr>().is_ok() {
            ("host.name", message!("line-address-give", "is an address; give it in `addresses`"))
        } else if name.starts_with('*') {
            ("host.name", message!("line-wildcard-name", "is a wildcard; name one host"))
        } else if !self.name.is_plain() {
            (
                "host.name",
                message!("line-characters-no-host-name", "has characters that no host name has"),
            )
        } else if !name.contains('.') {
            (
                "host.name",
                message!("line-only-one-label", "has only one label; write the full name"),
            )
        } else if !site.addresses.is_empty() {
            (
                "addresses",
                message!(
                    "line-those-site-host-remove-either",
                    "are those of the site's `host`; remove either"
                ),
            )
        } else if site.member.is_some() {
            (
                "member",
                message!(
                    "line-not-site-host-remove-either",
                    "is not at a site with a `host`; remove either"
                ),
            )
        } else {
            return Ok(());
        };
        Err(InvalidField::new(at, sentence))
    }
}

/// A copy of a health check that sends `name` in its `Host` header and as SNI, unless the check names a host itself.
/// The servers of a CDN or a similar host are shared, and tell their customers apart by that name.
pub(crate) fn asking_for(check: &Check, name: &DomainName) -> Check {
    let name = host_for(name);
    let mut check = check.clone();
    match &mut check.kind {
        CheckKind::Http(http) => {
            let server_name = http.tls.as_ref().and_then(|tls| tls.server_name.clone());
            http.host.get_or_insert(server_name.unwrap_or(name));
        }
        CheckKind::Tls { tls, .. } => {
            tls.server_name.get_or_insert(name);
        }
        CheckKind::Tcp { .. } | CheckKind::Icmp | CheckKind::Command { .. } => {}
    }
    check
}

/// Whether an HTTP or TLS check sets no host name, so that it sends the probed address as `Host` and server name.
pub fn names_no_host(check: &Check) -> bool {
    match &check.kind {
        CheckKind::Http(http) => {
            http.host.is_none() && http.tls.as_ref().is_none_or(|it| it.server_name.is_none())
        }
        CheckKind::Tls { tls, .. } => tls.server_name.is_none(),
        CheckKind::Tcp { .. } | CheckKind::Icmp | CheckKind::Command { .. } => false,
    }
}

impl Service {
    /// Sets the host name of the service's HTTP or TLS health check to the service's domain. This happens before the
    /// service is stored. It is skipped if the check names a different host. It is also skipped if the stored version
    /// (`before`) has a check without a host name.
    #[must_use]
    pub fn with_named_check(mut self, before: Option<&Self>) -> Self {
        let (Ok(name), Some(check)) = (self.domain(), &mut self.check) else {
            return self;
        };
        if before.and_then(|it| it.check.as_ref()).is_some_and(names_no_host) {
            return self;
        }
        let named = match &mut check.kind {
            CheckKind::Http(http) => &mut http.host,
            CheckKind::Tls { tls, .. } => &mut tls.server_name,
            _ => return self,
        };
        // The health check's host name may have defaulted to the service's domain. If that domain changes, clear the
        // old host name, so that the new domain is filled in.
        let former = before.and_then(|it| it.domain().ok());
        named.take_if(|it| former.is_some_and(|former| former != name && *it == host_for(&former)));
        if names_no_host(check) {
            *check = asking_for(check, &name);
        }
        self
    }
}

/// The host name that a client of `name` would request. The `*` of a wildcard is replaced with a label.
pub fn host_for(name: &DomainName) -> String {
    name.as_str().replacen('*', ANY_LABEL, 1)
}

/// Why a service cannot run at one of its sites that is given by a host name (such as a CDN) instead of addresses.
/// `None` if there is no conflict. `sites_of` returns at least the sites of a service, and `named` the services that
/// have a domain name.
pub fn host_conflict<'a>(
    service: &'a Service,
    sites_of: impl Fn(&Service) -> Vec<&'a Site>,
    named: impl Fn(&DomainName) -> Vec<&'a Service>,
) -> Option<Message> {
    let own = service.domain().ok()?;
    let hosts_behind = |name: &DomainName| {
        // An earlier version of the service may have had another domain name.
        let others = named(name).into_iter().filter(|it| it.name != service.name);
        Vec::from_iter(others.flat_map(|it| hosts_of(it, sites_of(it))).map(|(_, host)| host))
    };
    hosts_of(service, sites_of(service)).find_map(|(site, host)| {
        let (name, code) = (&service.name, &site.code);
        let cause = if service.survivor.is_some() {
            message!("line-survivor-mode-not-support-sites", "is in survivor mode, which does not support sites with a `host`")
        } else if leads_to(host, &own, hosts_behind) {
            message!("line-point-itself", "would point to itself: {host} leads to its own name, {own}")
        } else {
            return None;
        };
        Some(message!("line-service-name-other-sites-target", "the service {name} {cause}; name its other sites in its `target`, so that it does not run at {code}"))
    })
}

fn hosts_of<'a>(
    service: &'a Service,
    sites: Vec<&'a Site>,
) -> impl Iterator<Item = (&'a Site, &'a DomainName)> {
    let runs = sites.into_iter().filter(|site| service.runs_at(&site.code));
    runs.filter_map(|site| Some((site, &site.host.as_ref()?.name)))
}

/// Whether the domain name `start` is `end`, or leads to it through services whose sites are given by host names. Used
/// to detect loops.
fn leads_to<'a>(
    start: &'a DomainName,
    end: &DomainName,
    hosts_behind: impl Fn(&DomainName) -> Vec<&'a DomainName>,
) -> bool {
    let (mut open, mut passed) = (vec![start], BTreeSet::new());
    while let Some(name) = open.pop() {
        if name == end {
            return true;
        }
        if passed.insert(name) {
            open.extend(hosts_behind(name));
        }
    }
    false
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, from_value, json};

    use super::*;
    use crate::targets::{self, Target};

    fn site(code: &str, host: &str) -> Site {
        from_value(json!({"code": code, "host": {"name": host}})).unwrap()
    }

    fn service(record: &str, sites: Value) -> Service {
        let target = json!({ "sites": sites });
        from_value(
            json!({"name": record, "zone": "example.com", "record": record, "target": target}),
        )
        .unwrap()
    }

    #[test]
    fn a_host_is_one_full_name_and_the_only_source_of_addresses() {
        for name in ["192.0.2.1", "*.cdn.test", "cdn"] {
            assert_eq!(site("cdn", name).check().unwrap_err().at, "host.name");
        }
        let mut cdn = site("cdn", "Edge.CDN.test.");
        assert_eq!(cdn.check(), Ok(()));
        cdn.member = Some(1);
        assert_eq!(cdn.check().unwrap_err().at, "member");
        cdn.addresses = from_value(json!({"ipv4": ["192.0.2.1"]})).unwrap();
        assert_eq!(cdn.check().unwrap_err().at, "addresses");
    }

    #[test]
    fn checks_ask_for_the_name_of_the_service_unless_they_name_another() {
        let cdn = site("cdn", "edge.cdn.test");
        for (record, given, field, name) in [
            ("www", json!({"type": "https"}), "host", "www.example.com"),
            ("*", json!({"type": "http"}), "host", "portolan.example.com"),
            ("@", json!({"type": "tls"}), "server_name", "example.com"),
            ("www", json!({"type": "http", "host": "a.test"}), "host", "a.test"),
        ] {
            let mut service = service(record, json!("all"));
            service.check = from_value(given).unwrap();
            let target = targets::of_service_at(&service, &cdn, [192, 0, 2, 1].into());
            let Some(Target::Server { check, .. }) = target else {
                panic!("{target:?}");
            };
            assert_eq!(json!(check)[field], name);
        }
    }

    #[test]
    fn loops_and_survivor_mode_are_conflicts() {
        let sites = [site("a", "www.example.com"), site("b", "api.example.com")];
        let conflict = |service: &Service, others: &[&Service]| {
            let named = |name: &DomainName| {
                Vec::from_iter(others.iter().copied().filter(|it| it.domain().unwrap() == *name))
            };
            host_conflict(service, |_| sites.iter().collect(), named).unwrap_or_default()
        };
        assert!(conflict(&service("www", json!("all")), &[]).contains("point to itself"));
        let (mut www, api) = (service("www", json!(["b"])), service("api", json!(["a"])));
        assert_eq!(conflict(&www, &[]), "");
        assert!(conflict(&www, &[&api]).contains("api.example.com leads to its own name"));
        // The services `www` and `api` point to each other in a loop. `img` has no conflict, because it only points
        // into that loop and is not part of it.
        assert_eq!(conflict(&service("img", json!("all")), &[&www, &api]), "");
        www.survivor = from_value(json!({})).unwrap();
        assert!(conflict(&www, &[]).contains("survivor mode"));
    }
}
