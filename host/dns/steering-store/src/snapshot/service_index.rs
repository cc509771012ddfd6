//! An index of the services by site and by domain name. Without it, every question about one site or name would take a
//! pass over all services.

use imbl::OrdSet;
use portolan_dns::{DomainName, SiteCode};
use portolan_lines::Service;

/// A heading under which services are indexed.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
enum Heading {
    /// The services that run at every site, with or without a health check.
    Everywhere { is_checked: bool },
    /// The services that name a site, with or without a health check.
    Site { code: SiteCode, is_checked: bool },
    /// The services that point to a database or follow one, which can be at any site.
    Database,
    /// The services that have a domain name.
    Domain(DomainName),
}

/// The names of the services, by the sites at which they may run and by their domain names. Cheap to clone.
#[derive(Clone, Default)]
pub(super) struct ServiceIndex(OrdSet<(Heading, String)>);

impl ServiceIndex {
    pub(super) fn insert(&mut self, name: &str, service: &Service) {
        self.0.extend(headings(service).into_iter().map(|it| (it, name.to_owned())));
    }

    pub(super) fn remove(&mut self, name: &str, service: &Service) {
        for heading in headings(service) {
            self.0.remove(&(heading, name.to_owned()));
        }
    }

    /// The services that run at every site or name this one, and that have a health check or have none.
    pub(super) fn at(
        &self,
        code: &SiteCode,
        is_checked: bool,
    ) -> impl Iterator<Item = &str> + use<'_> {
        let named = Heading::Site { code: code.clone(), is_checked };
        self.under(Heading::Everywhere { is_checked }).chain(self.under(named))
    }

    /// The services that run at every site or name this one, with or without a health check.
    pub(super) fn all_at(&self, code: &SiteCode) -> impl Iterator<Item = &str> + use<'_> {
        self.at(code, true).chain(self.at(code, false))
    }

    /// The services that point to a database or follow one.
    pub(super) fn of_databases(&self) -> impl Iterator<Item = &str> {
        self.under(Heading::Database)
    }

    /// The services that have this domain name.
    pub(super) fn named(&self, domain: &DomainName) -> impl Iterator<Item = &str> {
        self.under(Heading::Domain(domain.clone()))
    }

    fn under(&self, heading: Heading) -> impl Iterator<Item = &str> {
        let from = self.0.range((heading.clone(), String::new())..);
        from.take_while(move |entry| entry.0 == heading).map(|entry| entry.1.as_str())
    }
}

fn headings(service: &Service) -> Vec<Heading> {
    let is_checked = service.check.is_some();
    let of_site = |code: &SiteCode| Heading::Site { code: code.clone(), is_checked };
    let mut headings = match service.own_sites() {
        Some(codes) => codes.into_iter().map(of_site).collect(),
        None => vec![Heading::Everywhere { is_checked }],
    };
    let needs_database = service.target.is_of_nodes() || service.followed().is_some();
    headings.extend(needs_database.then_some(Heading::Database));
    headings.extend(service.domain().map(Heading::Domain));
    headings
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, from_value, json};

    use super::*;

    fn service(sites: Value) -> Service {
        let (target, check) = (json!({ "sites": sites }), json!({"type": "tcp", "port": 80}));
        let fields =
            json!({"name": "a", "zone": "a.test", "record": "@", "target": target, "check": check});
        from_value(fields).unwrap()
    }

    #[test]
    fn a_service_is_found_at_its_current_sites_only() {
        let mut index = ServiceIndex::default();
        let at = |index: &ServiceIndex, code: &str, is_checked| {
            Vec::from_iter(index.at(&SiteCode::parse(code).unwrap(), is_checked)).join(" ")
        };
        let [everywhere, first, moved] =
            [json!("all"), json!(["east", "west"]), json!(["west", "north"])].map(service);
        index.insert("any", &everywhere);
        index.insert("shop", &first);
        index.insert("unchecked", &Service { check: None, ..first.clone() });
        assert_eq!(["east", "north"].map(|it| at(&index, it, true)), ["any shop", "any"]);
        assert_eq!(["east", "north"].map(|it| at(&index, it, false)), ["unchecked", ""]);

        index.remove("shop", &first);
        index.insert("shop", &moved);
        index.remove("any", &everywhere);
        assert_eq!(["east", "west", "north"].map(|it| at(&index, it, true)), ["", "shop", "shop"]);
        let named = |name| Vec::from_iter(index.named(&DomainName::parse(name).unwrap())).join(" ");
        assert_eq!(["a.test", "www.a.test"].map(named), ["shop unchecked", ""]);
    }
}
