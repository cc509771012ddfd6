//! An index from each site to the services that have a health check there. Without it, finding the state of every site
//! would take a pass over all services for each site.

use imbl::OrdSet;
use portolan_dns::SiteCode;
use portolan_lines::Service;

/// The names of the services that have a health check, by the sites at which they may run. Cheap to clone.
#[derive(Clone, Default)]
pub(super) struct CheckedServices {
    /// Pairs of a site and a service's name. The site is `None` for a service that runs at every site.
    pairs: OrdSet<(Option<SiteCode>, String)>,
}

impl CheckedServices {
    /// Updates the index after the service `name` has changed. `None` means that the service does not exist.
    pub(super) fn replace(
        &mut self,
        name: &str,
        before: Option<&Service>,
        after: Option<&Service>,
    ) {
        for site in before.map(sites_of).unwrap_or_default() {
            self.pairs.remove(&(site, name.to_owned()));
        }
        for site in after.map(sites_of).unwrap_or_default() {
            self.pairs.insert((site, name.to_owned()));
        }
    }

    /// The names of the checked services that run at every site, or that name this site.
    pub(super) fn at(&self, code: &SiteCode) -> impl Iterator<Item = &str> {
        [None, Some(code.clone())].into_iter().flat_map(|site| {
            let from = self.pairs.range((site.clone(), String::new())..);
            from.take_while(move |pair| pair.0 == site).map(|pair| pair.1.as_str())
        })
    }
}

/// The sites under which a service is indexed.
fn sites_of(service: &Service) -> Vec<Option<SiteCode>> {
    match service.check {
        None => Vec::new(),
        Some(_) if service.runs_everywhere() => vec![None],
        Some(_) => service.named_sites().map(|(_, code)| Some(code.clone())).collect(),
    }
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
        let mut index = CheckedServices::default();
        let at = |index: &CheckedServices, code: &str| {
            Vec::from_iter(index.at(&SiteCode::parse(code).unwrap())).join(" ")
        };
        let [everywhere, first, moved] =
            [json!("all"), json!(["east", "west"]), json!(["west", "north"])].map(service);
        index.replace("any", None, Some(&everywhere));
        index.replace("shop", None, Some(&first));
        index.replace("unchecked", None, Some(&Service { check: None, ..first.clone() }));
        assert_eq!([at(&index, "east"), at(&index, "north")], ["any shop", "any"]);

        index.replace("shop", Some(&first), Some(&moved));
        index.replace("any", Some(&everywhere), None);
        assert_eq!(["east", "west", "north"].map(|it| at(&index, it)), ["", "shop", "shop"]);
    }
}
