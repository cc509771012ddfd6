//! Finds all record sets in a list that a zone's providers do not support. A normal request stops at the first such
//! set.

use std::collections::{BTreeMap, BTreeSet};

use portolan_consensus::Consistency::Stale;
use portolan_dns::{Desired, DomainName, LineCode, RecordKey, ZoneName};
use portolan_steering_store::{DesiredSets, Scope, SteeringError};
use portolan_types::{Message, message};

use super::Records;
use super::refusals::refused_by_all;
use crate::catalogue::attributes::{changed, first_unfit, schemas_of};

impl Records {
    /// Returns the sets whose line, type, values or attributes no provider of the zone supports, each with the reason.
    pub async fn unheld(
        &self,
        zone: &ZoneName,
        sets: &[Desired],
    ) -> Result<BTreeMap<RecordKey, Message>, SteeringError> {
        let names: BTreeSet<&DomainName> = sets.iter().map(|set| &set.key.name).collect();
        let (types, refused) = refused_by_all(&self.connections, zone, sets, &names, true).await?;
        let mut reasons = BTreeMap::from_iter(refused.into_iter().map(|it| (it.key, it.reason)));
        let mut lines: BTreeMap<&LineCode, Vec<&RecordKey>> = BTreeMap::new();
        for Desired { key, .. } in sets {
            lines.entry(&key.line).or_default().push(key);
            if types.contains(&key.rtype) {
                let reason = message!(
                    "dns-no-provider-can-hold-records",
                    "no provider of {zone} can hold {rtype} records",
                    rtype = key.rtype
                );
                reasons.insert(key.clone(), reason);
            }
        }
        for (line, keys) in lines {
            let scope = Scope::Names(keys.iter().map(|key| key.name.clone()).collect());
            match self.check_lines(zone, "line", [line].into(), &scope).await {
                Err(SteeringError::Invalid { message, .. }) => {
                    reasons.extend(keys.into_iter().map(|key| (key.clone(), message.clone())));
                }
                checked => checked?,
            }
        }
        reasons.extend(self.with_unfit_attributes(zone, sets).await?);
        Ok(reasons)
    }

    /// Returns the sets that turn on an attribute which the zone's providers do not have in that form, each with the
    /// reason. They would be written without it. An attribute that is stored with that value already is not checked, and
    /// neither is any while a provider cannot be asked.
    pub(super) async fn with_unfit_attributes(
        &self,
        zone: &ZoneName,
        sets: &[Desired],
    ) -> Result<BTreeMap<RecordKey, Message>, SteeringError> {
        let sets = Vec::from_iter(sets.iter().filter(|it| !it.attributes.is_empty()));
        if sets.is_empty() {
            return Ok(BTreeMap::new());
        }
        let Ok(schemas) = schemas_of(&self.connections, zone).await else {
            return Ok(BTreeMap::new());
        };
        let scope = Scope::Names(sets.iter().map(|it| it.key.name.clone()).collect());
        let stored = self.store.at_names::<DesiredSets>(zone, &scope, Stale).await?;
        let stored = stored.into_documents().flat_map(|it| it.records);
        let stored = BTreeMap::from_iter(stored.map(|it| (it.key, it.attributes)));
        let unfit = sets.into_iter().filter_map(|Desired { key, attributes, .. }| {
            let mut new = changed(attributes, stored.get(key));
            // A file of another provider's zone may say that such an attribute is off.
            new.0.retain(|_, it| it.is_set());
            Some((key.clone(), first_unfit(&schemas, &key.rtype, &new)?.1))
        });
        Ok(unfit.collect())
    }
}
