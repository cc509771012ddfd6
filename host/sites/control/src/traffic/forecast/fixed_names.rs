//! Keeps what forecasts need to know about fixed records, until one of those changes. Otherwise the forecast of each
//! site would take a pass over all records.

use std::collections::{HashMap, HashSet};
use std::sync::Arc;

use parking_lot::Mutex;
use portolan_consensus::Consistency::Stale;
use portolan_consensus::documents::decode;
use portolan_consensus::{Key, Member, Record, Space};
use portolan_steering::{SteeringError, holds_addresses};
use portolan_steering_store::{DesiredSets, NameDocument as _, ServicesAt, keys};
use portolan_types::Revision;
use tokio::sync::OnceCell;

use super::aliases::StoredNames;
use super::records::Names;
use crate::traffic::sites::PlaceValues;

/// The names whose fixed records point to sites, directly or through aliases.
pub(super) struct FixedNames {
    /// The addresses and host names of all sites.
    site_values: Arc<HashSet<String>>,
    /// The names that have a fixed record with each of `site_values`.
    by_value: HashMap<String, Names>,
    /// The documents that mention a site but cannot be read. Each fails only the forecasts of the sites that it mentions.
    damaged: Vec<(Key, Record)>,
    stored_names: OnceCell<StoredNames>,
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
        let (mut by_value, mut damaged) = (HashMap::<_, Names>::new(), Vec::new());
        for (key, record) in state.range(Space::Steering, DesiredSets::PREFIX, "") {
            // Decoding is slow, so first look for a site's value among the strings of the JSON text.
            let text = str::from_utf8(&record.value).unwrap_or_default();
            if !text.split('"').any(|it| of_a_site(it).is_some()) {
                continue;
            }
            let Ok(document) = decode::<DesiredSets>(&key, &record.value) else {
                damaged.push((key, record));
                continue;
            };
            let sets = document.records.into_iter();
            let values = sets.filter(|it| holds_addresses(&it.key)).flat_map(|it| it.values);
            for value in values.filter(|it| it.enabled).filter_map(|it| of_a_site(&it.content)) {
                let name = keys::parse_zone_and_name(DesiredSets::PREFIX, &key);
                by_value.entry(value.clone()).or_default().extend(name);
            }
        }
        Ok(Self { site_values, by_value, damaged, stored_names: OnceCell::new() })
    }

    /// The names whose fixed records hold one of a site's values.
    pub(super) fn leading_to(&self, values: &PlaceValues) -> Result<Names, SteeringError> {
        for (key, record) in &self.damaged {
            if String::from_utf8_lossy(&record.value).split('"').any(|it| values.is_here(it)) {
                decode::<DesiredSets>(key, &record.value)?;
            }
        }
        Ok(values.here.iter().filter_map(|it| self.by_value.get(it)).flatten().cloned().collect())
    }

    /// All stored names, and the fixed aliases among them. They are read when they are first needed.
    pub(super) async fn stored_names(
        &self,
        member: &Member,
    ) -> Result<&StoredNames, SteeringError> {
        self.stored_names.get_or_try_init(|| StoredNames::load(member)).await
    }
}

#[cfg(test)]
mod tests {
    use portolan_consensus::Txn;
    use portolan_consensus::testing::start_ready;

    use super::*;

    #[tokio::test(flavor = "multi_thread")]
    async fn a_damaged_document_fails_only_the_site_that_it_mentions() {
        let data = tempfile::tempdir().unwrap();
        let member = start_ready(data.path()).await;
        let key = format!("{}example.test/www", DesiredSets::PREFIX);
        member.txn(Txn::new().put(Space::Steering, key, r#"["192.0.2.1", "#)).await.unwrap();
        let addresses = ["192.0.2.1", "192.0.2.2"].map(String::from);
        let anywhere = Arc::new(HashSet::from(addresses.clone()));
        let [east, west] =
            addresses.map(|it| PlaceValues { here: [it].into(), anywhere: Arc::clone(&anywhere) });

        let fixed = FixedNames::read(&member, &west).await.unwrap();
        assert!(fixed.leading_to(&east).is_err());
        assert_eq!(fixed.leading_to(&west).unwrap(), Names::new());
        member.lifecycle().shutdown().await.unwrap();
    }
}
