//! Tracks which record sets of a cached provider zone Portolan owns. Each update decodes only the ownership documents
//! that have changed.

use std::collections::HashSet;

use portolan_consensus::Consistency::Stale;
use portolan_consensus::documents::decode;
use portolan_consensus::{Record, Space};
use portolan_dns::{Observation, RecordKey, at_name};
use portolan_steering_store::{
    BindingIdentity, NameDocument as _, OwnedSets, SteeringError, SteeringStore, ZoneCopy, keys,
};
use portolan_types::Revision;

/// A cache of which record sets Portolan owns in one zone at one provider.
#[derive(Default)]
pub(crate) struct ManagedSets {
    pub(crate) keys: HashSet<RecordKey>,
    /// The zone and provider that this cache belongs to. If either changes, the cache is rebuilt.
    source: Option<(ZoneCopy, BindingIdentity)>,
    /// The store revision at which this cache was last updated, and the number of ownership documents then. Those
    /// documents list the record sets that Portolan manages.
    seen: (Revision, usize),
}

impl ManagedSets {
    /// Updates `keys` from the ownership documents in this member's store.
    pub(crate) async fn update(
        &mut self,
        store: &SteeringStore,
        copy: &ZoneCopy,
        origin: &BindingIdentity,
        observed: &Observation,
    ) -> Result<(), SteeringError> {
        let state = store.member.state(Stale).await?;
        let prefix = keys::names_in(OwnedSets::PREFIX, copy);
        let documents = || state.range(Space::Steering, &prefix, "");
        let source = Some((copy.clone(), origin.clone()));
        let (revision, count) = self.seen;
        // Portolan lists the record sets that it owns in stored documents. Rebuild the cache if one of these was
        // deleted. To detect that, count the documents that are no newer than the last cache update. A deletion makes
        // this count smaller than it was then.
        let is_old = |record: &Record| record.created <= revision;
        if self.source != source || documents().filter(|it| is_old(&it.1)).count() != count {
            *self = Self { source, ..Self::default() };
        }
        let mut count = 0;
        for (key, record) in documents() {
            count += 1;
            if record.modified > self.seen.0
                && let Some(name) = keys::parse_name(&key[prefix.len()..])
            {
                let owned = decode::<OwnedSets>(&key, &record.value)?.at(origin);
                for (key, set) in at_name(&observed.sets, &name) {
                    match owned.get(key).is_some_and(|it| it.recognises(&set.data)) {
                        true => self.keys.insert(key.clone()),
                        false => self.keys.remove(key),
                    };
                }
            }
        }
        self.seen = (state.revision(), count);
        Ok(())
    }
}
