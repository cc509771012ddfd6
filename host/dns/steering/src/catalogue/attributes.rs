//! Validates the record attributes in a request against the attributes that the zone's providers support.

use portolan_consensus::Consistency::Stale;
use portolan_dns::{
    AttributeSchema, AttributeSchemas, Attributes, Desired, DnsProvider as _, RecordType, ZoneName,
};
use portolan_steering_store::SteeringError;
use portolan_types::Message;
use tokio::time::timeout;

use super::ASKS_WITHIN;
use super::records::refused_by_all;
use crate::connections::Connections;

/// Collects the schemas of the record attributes that any provider of a zone supports.
pub(super) async fn schemas_of(
    connections: &Connections,
    zone: &ZoneName,
) -> Result<AttributeSchemas, SteeringError> {
    let mut all = AttributeSchemas::new();
    for (name, binding) in connections.bindings_of(zone, Stale).await? {
        let provider = connections.connect(&name, &binding)?;
        all.extend(
            provider.describe().await.map_err(|it| provider.failed("describe", it))?.attributes,
        );
    }
    Ok(all)
}

/// The attributes that are not stored with the same value already.
pub(super) fn changed(attributes: &Attributes, stored: Option<&Attributes>) -> Attributes {
    let mut changed = attributes.clone();
    changed.0.retain(|name, value| stored.and_then(|it| it.0.get(name)) != Some(value));
    changed
}

/// The name of the first attribute that no schema admits, and the reason.
pub(super) fn first_unfit<'a>(
    schemas: &AttributeSchemas,
    rtype: &RecordType,
    attributes: &'a Attributes,
) -> Option<(&'a String, Message)> {
    let mut all = attributes.0.iter();
    all.find_map(|(name, it)| Some((name, AttributeSchema::fit(schemas, rtype, name, it).err()?)))
}

/// Refuses a record set's attribute if no provider supports it, or if all providers reject its value. Attributes that
/// are already stored with the same value are not checked.
pub(super) async fn check_attributes(
    connections: &Connections,
    zone: &ZoneName,
    mut set: Desired,
    stored: Option<&Attributes>,
) -> Result<(), SteeringError> {
    set.attributes = changed(&set.attributes, stored);
    if set.attributes.is_empty() {
        return Ok(());
    }
    let schemas = schemas_of(connections, zone).await?;
    if let Some((name, why)) = first_unfit(&schemas, &set.key.rtype, &set.attributes) {
        return Err(SteeringError::invalid(format!("attributes.{name}"), why));
    }
    match refusal(connections, zone, &set).await {
        Some(why)
            if refusal(
                connections,
                zone,
                &Desired::new(set.key.clone(), set.ttl, set.values.clone()),
            )
            .await
            .is_none() =>
        {
            Err(SteeringError::invalid("attributes", why))
        }
        _ => Ok(()),
    }
}

/// Returns the reason if all providers of a zone refuse a record set. `None` if one accepts it or cannot be asked.
async fn refusal(connections: &Connections, zone: &ZoneName, set: &Desired) -> Option<Message> {
    let names = [&set.key.name].into();
    let asking = refused_by_all(connections, zone, std::slice::from_ref(set), &names, true);
    let (_, mut refused) = timeout(ASKS_WITHIN, asking).await.ok()?.ok()?;
    Some(refused.pop()?.reason)
}
