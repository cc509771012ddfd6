//! Adds the attributes that record sets have at their DNS provider to an export or a diff of the desired state, beside
//! the attributes that an operator has set.

use std::collections::BTreeMap;

use portolan_consensus::Consistency::Stale;
use portolan_dns::{Attributes, Desired, RecordKey, ServiceName, ZoneName};
use portolan_steering::SteeringError;
use portolan_steering_store::SteeringStore;
use serde_json::Value;

use crate::section::{Entries, SectionEntry};
use crate::wanted::WantedEntry;

/// A copy of the record sets' attributes as they are in Portolan's store. The copy is made before the attributes
/// reported by the DNS provider are merged into the sets for display.
pub(crate) type OwnAttributes = BTreeMap<RecordKey, Attributes>;

/// Merges the attributes that the DNS providers report into `sets`, for display. For each record set that this
/// modifies, returns the attributes that it had before.
pub(crate) async fn show(
    store: &SteeringStore,
    zone: &ZoneName,
    sets: &mut [Desired],
) -> Result<OwnAttributes, SteeringError> {
    let stored = Vec::from_iter(sets.iter_mut().map(|it| std::mem::take(&mut it.attributes)));
    store.add_provider_attributes(zone, sets).await?;
    let mut replaced = OwnAttributes::new();
    for (set, own) in sets.iter_mut().zip(stored) {
        for (name, value) in &own.0 {
            if set.attributes.0.get(name) != Some(&value.to_list()) {
                set.attributes.0.insert(name.clone(), value.clone());
            }
        }
        if set.attributes != own {
            replaced.insert(set.key.clone(), own);
        }
    }
    Ok(replaced)
}

/// Hides unmanaged attributes of the stored services before they are compared with a request, because they would
/// otherwise show as a difference after every apply. An attribute is unmanaged if the request sets it to `null` and
/// only the DNS provider has a value for it.
pub(crate) async fn hide_unmanaged(
    store: &SteeringStore,
    wanted: &BTreeMap<String, WantedEntry>,
    stored: &mut Entries,
) -> Result<(), SteeringError> {
    const FIELD: &str = "attributes";
    for (name, SectionEntry { fields, .. }) in stored {
        if let Some(asked) = wanted.get(name).and_then(|it| it.entry.as_ref()?.fields.get(FIELD))
            && let Some(Value::Object(shown)) = fields.get_mut(FIELD)
            && let Ok(name) = ServiceName::parse(name)
            && let Some(own) = store.load_service(&name, Stale).await?
        {
            shown.retain(|it, _| {
                asked.get(it) != Some(&Value::Null) || own.document.attributes.0.contains_key(it)
            });
            if shown.is_empty() {
                fields.remove(FIELD);
            }
        }
    }
    Ok(())
}
