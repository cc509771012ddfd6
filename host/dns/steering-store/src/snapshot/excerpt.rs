//! Cuts out of a large snapshot the part that the loss of one site can affect. Forecasting every site's loss on the
//! whole snapshot would take a time that grows with the square of the sites.

use std::collections::BTreeSet;

use portolan_lines::Site;

use super::{DocumentMap, SteeringSnapshot};

/// With fewer sites than this, the whole snapshot is cheap enough.
const MANY_SITES: usize = 20;
/// An excerpt is worth making only if it has at most this share of the services: one in so many.
const SHARE: usize = 10;

impl SteeringSnapshot {
    /// A snapshot with only the services that the loss of `site` can affect, their sites, and their verdicts. `None` if
    /// that would not be much smaller than this snapshot.
    pub fn excerpt_around(&self, site: &Site) -> Option<Self> {
        if self.sites.len() < MANY_SITES {
            return None;
        }
        // Sites that share an address may fail together.
        let mut codes = self.sites_at(self.checked_addresses(site));
        codes.insert(site.code.clone());
        let here = codes.iter().flat_map(|code| self.index.all_at(code));
        let mut names = BTreeSet::new();
        for name in here.chain(self.index.of_databases()) {
            if names.insert(name) && names.len() * SHARE > self.services.len() {
                return None;
            }
        }
        let services = pick(&self.services, names);
        let mut keys = BTreeSet::from_iter(codes.iter().map(|it| it.as_str().to_ascii_lowercase()));
        for stored in services.values() {
            keys.extend(self.site_keys(&stored.document)?);
        }
        let sites = pick(&self.sites, keys.iter().map(String::as_str));
        let mut excerpt = Self { sites, services, derived: Default::default(), ..self.clone() };
        let targets = excerpt.purposes();
        let ids = || targets.keys().map(|it| it.0.as_str());
        excerpt.verdicts = pick(&self.verdicts, ids());
        excerpt.line_verdicts = pick(&self.line_verdicts, ids());
        Some(excerpt)
    }
}

fn pick<'a, D: Clone>(
    documents: &DocumentMap<D>,
    keys: impl IntoIterator<Item = &'a str>,
) -> DocumentMap<D> {
    keys.into_iter().filter_map(|key| Some((key.to_owned(), documents.get(key)?.clone()))).collect()
}

#[cfg(test)]
pub(super) mod tests {
    use serde_json::{Value, json};

    use super::*;

    pub(crate) fn put(snapshot: &mut SteeringSnapshot, key: String, document: Value) {
        let stored = json!({"version": 1, "written_by": "", "document": document});
        snapshot.assume(&key, Some(stored.to_string().into()));
        assert_eq!(snapshot.unreadable.values().next(), None);
    }

    pub(crate) fn add_site(snapshot: &mut SteeringSnapshot, code: &str, address: String) {
        let site = json!({"code": code, "lines": ["default"], "addresses": {"ipv4": [address]}});
        put(snapshot, format!("{}{code}", crate::keys::SITES), site);
    }

    pub(crate) fn add_service(snapshot: &mut SteeringSnapshot, name: &str, sites: Value) {
        let service = json!({
            "name": name, "zone": "a.test", "record": name, "types": ["A"],
            "target": {"sites": sites}, "check": {"type": "tcp", "port": 80},
        });
        put(snapshot, format!("{}{name}", crate::keys::SERVICES), service);
    }

    #[test]
    fn an_excerpt_has_the_services_at_the_sites_addresses_and_their_spares() {
        let mut snapshot = SteeringSnapshot::default();
        for number in 0..30 {
            let codes = [format!("a{number}"), format!("b{number}")];
            add_site(&mut snapshot, &codes[0], format!("192.0.2.{number}"));
            add_site(&mut snapshot, &codes[1], format!("198.51.100.{number}"));
            add_service(&mut snapshot, &format!("s{number}"), json!(codes));
        }
        let around = |snapshot: &SteeringSnapshot| {
            let excerpt = snapshot.excerpt_around(snapshot.site("a1").unwrap())?;
            let keys = excerpt.services.keys().chain(excerpt.sites.keys());
            Some((Vec::from_iter(keys.cloned()).join(" "), excerpt.purposes().len()))
        };
        assert_eq!(around(&snapshot), Some(("s1 a1 b1".to_owned(), 2)));
        assert_eq!(snapshot.purposes().len(), 60);

        add_site(&mut snapshot, "a2", "192.0.2.1".to_owned());
        assert_eq!(around(&snapshot), Some(("s1 s2 a1 a2 b1 b2".to_owned(), 3)));
        assert_eq!(snapshot.purposes().len(), 59);

        add_service(&mut snapshot, "everywhere", json!("all"));
        assert_eq!(around(&snapshot), None);
    }
}
