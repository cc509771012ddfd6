//! Explains which clients of a service get no healthy address, what they get instead, why, and what to do.

use std::collections::BTreeMap;

use portolan_dns::{Family, LineCode, SiteCode};
use portolan_types::{Joined as _, Message, message};

use crate::assign::{assign, service_families, service_lines};
use crate::health::{Health, HealthView};
use crate::owners::{Owner, Owners};
use crate::service::{Service, Tier};
use crate::site::{Intent, Site};

fn see_checks() -> Message {
    message!("line-get-api-v1-dns-checks", "`portolan dns check` says why")
}

/// A message about the clients of a service that get no healthy address. `None` if all lines are served, or are about
/// to be.
pub fn why_unserved(
    service: &Service,
    owners: &Owners,
    sites: &[Site],
    view: &impl HealthView,
) -> Option<Message> {
    if service.target.is_of_nodes() {
        return None;
    }
    let runs = sites.iter().filter(|it| service.runs_at(&it.code));
    let runs: Vec<&Site> = runs.collect();
    if runs.is_empty() {
        let gets = match owners.lines.is_empty() {
            true => message!("line-no-address", "no address"),
            false => message!(
                "line-last-addresses-nothing-checks",
                "its last addresses, which nothing checks"
            ),
        };
        return Some(message!(
            "line-all-clients-get-none-sites",
            "all clients get {gets}: none of its sites exists; create one, or delete the service"
        ));
    }
    let report = |owners: &Owners| {
        let outage = Outage { service, owners, runs: &runs, view };
        outage.report(sites)
    };
    // Do not report an outage that the leader will fix when it next assigns ISP lines to sites.
    report(owners).and_then(|_| report(&assign(service, sites, view, owners, 0)))
}

struct Outage<'a, S> {
    service: &'a Service,
    owners: &'a Owners,
    runs: &'a [&'a Site],
    view: &'a S,
}

impl<S: HealthView> Outage<'_, S> {
    fn report(&self, sites: &[Site]) -> Option<Message> {
        let lines = service_lines(self.service, sites);
        // Group the ISP lines by problem, because many lines usually have the same one.
        let mut findings: BTreeMap<Message, Vec<&str>> = BTreeMap::new();
        for family in service_families(self.service, sites, self.view) {
            for line in &lines {
                let finding = match self.owners.of(line, family) {
                    Some(owner) => self
                        .of_owner(owner, line, family)
                        .or_else(|| self.unchecked(owner, line, family)),
                    None => self.without_owner(line, family),
                };
                if let Some(finding) = finding {
                    findings.entry(finding).or_default().push(line.as_str());
                }
            }
        }
        let has_one_line = lines.len() == 1;
        let sentences = findings.into_iter().map(|(finding, lines)| {
            if has_one_line && lines == ["default"] {
                return message!("line-clients-get", "clients get {finding}");
            }
            message!(
                "line-clients-of-get",
                "clients of {lines} get {finding}",
                lines = lines.join(", ")
            )
        });
        let sentences: Vec<Message> = sentences.collect();
        (!sentences.is_empty()).then(|| sentences.joined(". "))
    }

    /// Describes what the clients of an ISP line get when none of the sites assigned to the line is fit to serve them.
    fn of_owner(&self, owner: &Owner, line: &LineCode, family: Family) -> Option<Message> {
        let flaws = owner.sites.iter().map(|code| {
            let flaw = self.flaw(code, line, family)?;
            Some(message!("line-which", "{code}, which {flaw}"))
        });
        let flaws: Vec<Message> = flaws.collect::<Option<_>>()?;
        Some(message!(
            "line-record-no-other-site-can",
            "the {record_type} record of {flaws}: no other site can take over; bring a site back, or {message}",
            record_type = family.record_type(),
            flaws = flaws.joined(", and of "),
            message = match self.service.primary {
                Some(_) => message!("line-add-one-spares", "add one to its `spares`"),
                None => message!(
                    "line-give-another-one-fallback",
                    "give another one the line or a `fallback`"
                ),
            }
        ))
    }

    /// Describes what clients get when too few voters can check the site that serves their ISP line. The site's health
    /// is then unknown, so it keeps the line even if it is dead.
    fn unchecked(&self, owner: &Owner, line: &LineCode, family: Family) -> Option<Message> {
        let site = self.runs.iter().find(|site| {
            owner.sites.contains(&site.code)
                && site.intent == Intent::Auto
                && self.view.health_on(line, self.service, site, family) == Health::Unknown
        })?;
        Some(message!(
            "line-record-may-down",
            "the {record_type} record of {code}, which may be down: too few voters can check it; {see_checks}",
            see_checks = see_checks(),
            record_type = family.record_type(),
            code = site.code
        ))
    }

    /// Why a site is unfit to serve an ISP line. `None` if it is fit.
    fn flaw(&self, code: &SiteCode, line: &LineCode, family: Family) -> Option<Message> {
        let Some(site) = self.runs.iter().find(|site| site.code == *code) else {
            return Some(message!("line-no-longer-one-sites", "is no longer one of its sites"));
        };
        let has_one = || {
            let each = self.view.addresses_on(line, self.service, site, family);
            each.iter().any(|(_, health)| health.is_alive())
        };
        let health = self.view.health_on(line, self.service, site, family);
        let fails_for_all = || self.view.health(self.service, site, family) == Health::Down;
        let is_last_resort = self.service.is_last_resort(code);
        match (site.intent, health) {
            _ if !self.view.has_address(site, family) => {
                Some(message!("line-no-longer-such-address", "no longer has such an address"))
            }
            (_, Health::Down) if is_last_resort => {
                Some(message!("line-last-resort-down-too", "is its last resort, and is down too"))
            }
            _ if is_last_resort => Some(message!("line-is-its-last-resort", "is its last resort")),
            (Intent::ForcedUp, _) => None,
            (Intent::ForcedDown, _) => Some(message!("line-is-forced-down", "is forced down")),
            (_, Health::Down) if !fails_for_all() => Some(message!(
                "line-observers-cannot-reach",
                "the observers of their line cannot reach"
            )),
            (_, Health::Down) if has_one() => Some(message!(
                "line-fewer-addresses-left-than-min",
                "has fewer addresses left than `min_healthy`"
            )),
            (_, Health::Down) => Some(message!("cluster-is-down", "is down")),
            (Intent::Draining, _) => Some(message!("line-is-draining", "is draining")),
            (Intent::Auto, _) => None,
        }
    }

    /// Describes what the clients of an ISP line get when no site is assigned to the line.
    fn without_owner(&self, line: &LineCode, family: Family) -> Option<Message> {
        let rtype = family.record_type();
        let mut above = line.ancestors();
        let gets = match above.find(|it| self.owners.of(it, family).is_some()) {
            // Nothing to report. A site serves this ISP line in the other address family (IPv4 or IPv6). In this
            // family, clients get the records of a parent line that includes this one.
            Some(_) if self.owners.lines.contains_key(line) => return None,
            Some(above) => message!("line-record-of", "the {rtype} record of {above}"),
            None => message!("line-no-record", "no {rtype} record"),
        };
        Some(message!("{gets}: {why_no_owner}", why_no_owner = self.why_no_owner(line, family)?))
    }

    /// Why no site serves an ISP line, and what to do. `None` while a site's first health check result is expected.
    fn why_no_owner(&self, line: &LineCode, family: Family) -> Option<Message> {
        let health = |site: &Site| self.view.health_on(line, self.service, site, family);
        let has_address = |site: &Site| self.view.has_address(site, family);
        let tier = |site: &Site| Some(self.service.rank(line, site)?.tier);
        let is_able = |site: &Site| has_address(site) && tier(site).is_some();
        let is_awaited = |site: &Site| {
            let has_other = Family::ALL.iter().any(|it| self.view.has_address(site, *it));
            matches!(tier(site), Some(Tier::Lists(_)))
                && !has_address(site)
                && (site.detects(family) || !has_other)
        };
        let those = |is_one: &dyn Fn(&Site) -> bool| {
            let sites = self.runs.iter().filter(|site| is_one(site));
            let codes: Vec<&str> = sites.map(|site| site.code.as_str()).collect();
            (!codes.is_empty()).then(|| codes.join(", "))
        };
        if those(&|site| is_able(site) && health(site) == Health::Pending).is_some() {
            return None;
        }
        let reason = if let Some(codes) = those(&is_awaited) {
            message!(
                "line-waits-first-address-set-address",
                "it waits for the first address of {codes}; set the address, or let it be detected"
            )
        } else if those(&has_address).is_none() {
            message!(
                "line-none-sites-address",
                "none of its sites has an {family} address; give them one, or change `types`"
            )
        } else if let Some(codes) = those(&|site| is_able(site) && health(site) == Health::Unknown)
        {
            message!(
                "line-voters-cannot-check",
                "the voters cannot check {codes}; {see_checks}",
                see_checks = see_checks()
            )
        } else if let Some(codes) = those(&is_able) {
            message!(
                "line-down-all-sites",
                "it is down at all of its sites: {codes}; bring one back"
            )
        } else {
            message!(
                "line-no-site-address-lists-fallback",
                "no site with an {family} address lists the line or has a `fallback`; give one either"
            )
        };
        Some(reason)
    }
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;

    /// All sites are up except the named ones.
    struct Down(&'static [&'static str]);

    impl HealthView for Down {
        fn health(&self, _: &Service, site: &Site, _: Family) -> Health {
            match self.0.contains(&site.code.as_str()) {
                true => Health::Down,
                false => Health::Up,
            }
        }

        fn has_address(&self, site: &Site, family: Family) -> bool {
            !site.fixed(family).is_empty()
        }
    }

    fn site(code: &str, lines: Value, addresses: Value) -> Site {
        let site = json!({"code": code, "lines": lines, "addresses": {"ipv4": addresses}});
        serde_json::from_value(site).unwrap()
    }

    fn service(change: Value) -> Service {
        let mut body = json!({"name": "s", "zone": "example.com", "record": "@"});
        for (field, value) in change.as_object().unwrap() {
            body[field] = value.clone();
        }
        serde_json::from_value(body).unwrap()
    }

    #[test]
    fn outage_is_reported_at_once_with_its_reason() {
        let sh = || site("sh", json!(["default"]), json!(["192.0.2.1"]));
        let bj = || site("bj", json!(["CT"]), json!([]));
        let service_of = service;
        let given = |service: Value, sites: &[Site], down: &'static [&'static str]| {
            let (service, down) = (service_of(service), Down(down));
            let owners = assign(&service, sites, &down, &Owners::default(), 7);
            why_unserved(&service, &owners, sites, &down)
        };
        assert_eq!(given(json!({}), &[sh()], &[]), None, "it has no IPv6, and needs none");
        let never = |site| Site { fallback: None, ..site };
        let with_ipv6 = |mut site: Site| {
            let v6 = serde_json::from_value(json!(["2001:db8::1"])).unwrap();
            site.addresses.insert(Family::Ipv6, v6);
            site
        };
        let cases = [
            (json!({}), vec![], "none of its sites exists"),
            (
                json!({"types": ["AAAA"]}),
                vec![sh()],
                "clients get no AAAA record: none of its sites has an ipv6 address",
            ),
            (
                json!({}),
                vec![sh(), bj()],
                "CT get the A record of default: it waits for the first address of bj",
            ),
            (
                json!({}),
                vec![never(site("x", json!(["CT"]), json!(["192.0.2.1"])))],
                "default get no A record: no site with an ipv4 address lists the line",
            ),
            (
                json!({}),
                vec![sh(), never(with_ipv6(bj()))],
                "default get no AAAA record: no site with an ipv6 address lists the line",
            ),
            (
                json!({}),
                vec![Site { intent: Intent::Draining, ..sh() }],
                "clients get the A record of sh, which is draining",
            ),
        ];
        for (service, sites, words) in cases {
            let reason = given(service, &sites, &[]).unwrap();
            assert!(reason.contains(words), "{reason}");
        }
        let reason = given(json!({}), &[sh()], &["sh"]).unwrap();
        assert!(reason.contains("down at all of its sites: sh"), "{reason}");
        // Second case: the ISP line is first assigned to the healthy site `sh`, which then goes down. This outage must
        // be reported too.
        let (service, sites) = (service_of(json!({})), [sh()]);
        let owners = assign(&service, &sites, &Down(&[]), &Owners::default(), 7);
        let reason = why_unserved(&service, &owners, &sites, &Down(&["sh"])).unwrap();
        assert!(reason.contains("the A record of sh, which is down"), "{reason}");
    }
}
