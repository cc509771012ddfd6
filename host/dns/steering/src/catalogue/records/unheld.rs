//! Finds all record sets in a list that a zone's providers do not support. A normal request stops at the first such
//! set.

use std::collections::{BTreeMap, BTreeSet};

use portolan_dns::{Desired, DomainName, LineCode, RecordKey, ZoneName};
use portolan_steering_store::{Scope, SteeringError};
use portolan_types::{Message, message};

use super::Records;
use super::refusals::refused_by_all;

impl Records {
    /// Returns the sets whose line, type or values no provider of the zone supports, each with the reason.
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
        Ok(reasons)
    }
}
