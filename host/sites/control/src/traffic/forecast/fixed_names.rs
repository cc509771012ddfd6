//! Keeps what forecasts need to know about fixed records, until one of those changes. Otherwise the forecast of each
//! site would take a pass over all records.

use std::collections::{HashMap, HashSet};
use std::sync::Arc;

use parking_lot::Mutex;
use portolan_consensus::Consistency::Stale;
use portolan_consensus::documents::decode;
use portolan_consensus::{Member, Space};
use portolan_steering::{SteeringError, holds_addresses};
use portolan_steering_store::{DesiredSets, NameDocument as _, ServicesAt, keys};
use portolan_types::Revision;
use tokio::sync::OnceCell;

use super::aliases::{Aliases, StoredNames};
use super::records::Names;
use crate::traffic::sites::PlaceValues;

/// The names whose fixed records point to sites, directly or through aliases.
pub(super) struct FixedNames {
    /// The addresses and host names of all sites.
    site_values: Arc<HashSet<String>>,
    /// The names that have a fixed record with each of `site_values`.
    by_value: HashMap<String, Names>,
    aliases: OnceCell<Aliases>,
}

/// The [`FixedNames`] that were read last, and a store revision at which they were still current.
#[derive(Default)]
pub(super) struct FixedNamesCache(Mutex<Option<(Revision, Arc<FixedNames>)>>);

impl FixedNamesCache {
    pub(super) async fn current(
        &self,
        member: &Member,
        values: &PlaceValues,
    ) -> Result<Arc<FixedNames>, SteeringError> {
        if member.own_draft().is_some() {
            return FixedNames::read(member, values).await.map(Arc::new);
        }
        let revision = member.state(Stale).await?.revision();
        let known = self.0.lock().clone().filter(|(at, names)| {
            let is_unchanged =
                |prefix| matches!(member.watch(Space::Steering, prefix, *at).try_next(), Ok(None));
            Arc::ptr_eq(&names.site_values, &values.anywhere)
                && [DesiredSets::PREFIX, ServicesAt::PREFIX].into_iter().all(is_unchanged)
        });
        let names = match known {
            Some((_, names)) => names,
            None => Arc::new(FixedNames::read(member, values).await?),
        };
        *self.0.lock() = Some((revision, Arc::clone(&names)));
        Ok(names)
    }
}

impl FixedNames {
    async fn read(member: &Member, values: &PlaceValues) -> Result<Self, SteeringError> {
        let (state, site_values) = (member.state(Stale).await?, Arc::clone(&values.anywhere));
        let of_a_site = |value: &str| site_values.get(value.trim_end_matches('.'));
        let mut by_value = HashMap::<_, Names>::new();
        for (key, record) in state.range(Space::Steering, DesiredSets::PREFIX, "") {
            // Decoding is slow, so first look for a site's value among the strings of the JSON text.
            let text = str::from_utf8(&record.value).unwrap_or_default();
            if !text.split('"').any(|it| of_a_site(it).is_some()) {
                continue;
            }
            let sets = decode::<DesiredSets>(&key, &record.value)?.records.into_iter();
            let values = sets.filter(|it| holds_addresses(&it.key)).flat_map(|it| it.values);
            for value in values.filter(|it| it.enabled).filter_map(|it| of_a_site(&it.content)) {
                let name = keys::parse_zone_and_name(DesiredSets::PREFIX, &key);
                by_value.entry(value.clone()).or_default().extend(name);
            }
        }
        Ok(Self { site_values, by_value, aliases: OnceCell::new() })
    }

    /// The names whose fixed records hold one of a site's values.
    pub(super) fn leading_to(&self, values: &PlaceValues) -> Names {
        values.here.iter().filter_map(|it| self.by_value.get(it)).flatten().cloned().collect()
    }

    /// All fixed aliases. They are read when they are first needed.
    pub(super) async fn aliases(&self, member: &Member) -> Result<&Aliases, SteeringError> {
        let read = || async { StoredNames::load(member).await.map(|it| it.aliases) };
        self.aliases.get_or_try_init(read).await
    }
}
