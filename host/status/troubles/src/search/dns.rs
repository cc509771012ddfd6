//! Searches zones, record sets, services and sites.

use futures_util::future::join_all;
use portolan_access::Scope;
use portolan_consensus::Consistency::Stale;
use portolan_dns::{DomainName, RecordKey, ZoneName, unicode_name};
use portolan_steering::{RecordSetView, SetFilter, SetSource};
use portolan_types::ToMessage as _;

use crate::search::results::{Hit, HitGroup, HitKind};
use crate::search::searcher::{Searcher, Unreadable};

/// How many zones are read concurrently, so that they share one read confirmation by the leader.
const ZONES_AT_ONCE: usize = 64;
/// The maximum number of a DNS record set's values that one search result shows.
const SHOWN_VALUES: usize = 4;

impl Searcher<'_> {
    /// Lists the zones that the client may read, including provider zones that have no desired records yet.
    pub(crate) async fn zones(&self) -> Result<Vec<Hit>, Unreadable> {
        let store = &self.steering.store;
        let mut zones = store.desired_zones(Stale).await?;
        let bindings = store.load_bindings(Stale).await?.into_values();
        zones.extend(bindings.flat_map(|it| it.document.zones));
        zones.retain(|zone| self.may_read(Scope::Dns, zone.as_str()));
        let hit = |zone: &ZoneName| Hit::new(zone, unicode_name(zone.as_str()));
        Ok(zones.iter().map(hit).collect())
    }

    pub(crate) fn services(&self) -> Vec<Hit> {
        let snapshot = self.steering.store.snapshot();
        let services = snapshot.services.values().map(|it| &it.document);
        let readable = services.filter(|it| self.may_read(Scope::Dns, it.zone.as_str()));
        let hits = readable.map(|service| {
            let domain = service.domain().map(String::from).unwrap_or_default();
            let unicode = unicode_name(&domain).unwrap_or_default();
            Hit::new(&service.name, [domain, unicode])
        });
        hits.collect()
    }

    pub(crate) fn sites(&self) -> Vec<Hit> {
        let snapshot = self.steering.store.snapshot();
        let hits = snapshot.sites.values().map(|it| &it.document).map(|site| {
            let host = site.host.iter().map(|host| host.name.to_string());
            let addresses = snapshot.addresses_at([site]).into_values().flatten();
            let addresses = addresses.map(|address| address.to_string());
            let details = [site.name.clone()].into_iter().chain(host).chain(addresses);
            Hit::new(&site.code, details)
        });
        hits.collect()
    }

    /// Searches record sets by name or value. Record sets generated for services are skipped, because the search finds
    /// the service or site itself.
    pub(crate) async fn record_sets(&self) -> Result<HitGroup, Unreadable> {
        let mut zones = self.steering.store.desired_zones(Stale).await?;
        zones.retain(|zone| self.may_read(Scope::Dns, zone.as_str()));
        let filter = SetFilter {
            find: Some(self.text.to_owned()),
            source: Some(SetSource::Fixed),
            limit: Some(self.limit),
            ..SetFilter::default()
        };
        let (records, zones) = (&self.steering.catalogue.records, Vec::from_iter(zones));
        let (mut total, mut hits, mut incomplete) = (0, Vec::new(), None);
        for some in zones.chunks(ZONES_AT_ONCE) {
            let mut lists = Vec::new();
            for zone in some {
                lists.push(records.list(zone.as_str(), &filter));
            }
            for (zone, page) in some.iter().zip(join_all(lists).await) {
                match page {
                    Ok(page) => {
                        total += page.total;
                        hits.extend(page.sets.iter().filter_map(|set| hit_of(zone, set)));
                    }
                    Err(error) => incomplete = incomplete.or(Some(error.to_message())),
                }
            }
            hits = self.first_of(HitKind::Record, total, hits).hits;
        }
        Ok(HitGroup { incomplete, ..self.first_of(HitKind::Record, total, hits) })
    }
}

fn hit_of(zone: &ZoneName, set: &RecordSetView) -> Option<Hit> {
    let key = RecordKey {
        name: DomainName::in_zone(&set.name, zone).ok()?,
        rtype: set.rtype.clone(),
        line: set.line.clone(),
        set_id: set.set_id.clone(),
    };
    let head = format!("{} [{}]", set.rtype, set.line);
    let values = set.values.iter().take(SHOWN_VALUES);
    let values = values.map(|value| value.0.content.clone());
    let rest = (set.values.len() > SHOWN_VALUES).then(|| "…".to_owned());
    let hit = Hit::new(&key.name, [head].into_iter().chain(values).chain(rest));
    Some(Hit { set: Some(key), ..hit.within(zone) })
}
