//! Checks the attributes of a request against those that the providers of its zone have.

use portolan_consensus::Consistency::Stale;
use portolan_dns::{
    AttributeSchema, AttributeSchemas, Attributes, Desired, DnsProvider, Observation, Refusal,
    ZoneName, fit_attributes, leave_out_refused_texts, normalize,
};
use portolan_steering_store::SteeringError;
use tokio::time::timeout;

use super::records::ASKS_WITHIN;
use crate::connections::Connections;

/// The attributes that any provider of a zone has.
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

/// Refuses an attribute of a set that no provider has, or whose value a plugin rejects, unless it is stored like that.
pub(super) async fn check_attributes(
    connections: &Connections,
    zone: &ZoneName,
    mut set: Desired,
    stored: Option<&Attributes>,
) -> Result<(), SteeringError> {
    set.attributes.0.retain(|name, value| stored.and_then(|it| it.0.get(name)) != Some(value));
    if set.attributes.is_empty() {
        return Ok(());
    }
    let schemas = schemas_of(connections, zone).await?;
    for (name, value) in &set.attributes.0 {
        let fitting = AttributeSchema::fit(&schemas, &set.key.rtype, name, value);
        fitting.map_err(|why| SteeringError::invalid(format!("attributes.{name}"), why))?;
    }
    for (name, binding) in connections.bindings_of(zone, Stale).await? {
        let provider = connections.connect(&name, &binding)?;
        if let Ok(Some(refusal)) = timeout(ASKS_WITHIN, refusal(&provider, zone, set.clone())).await
        {
            return Err(SteeringError::invalid("attributes", refusal.reason));
        }
    }
    Ok(())
}

/// Why a provider refuses the attributes of a set. None also if it cannot be asked.
async fn refusal(provider: &dyn DnsProvider, zone: &ZoneName, set: Desired) -> Option<Refusal> {
    let (caps, mut sets) = (provider.describe().await.ok()?, [set]);
    fit_attributes(&mut sets, &caps.attributes);
    let mut answers =
        normalize(provider, zone, &caps, &sets, &Observation::default()).await.ok()?;
    leave_out_refused_texts(provider, zone, &caps, &mut sets, &mut answers).await.ok()?.pop()
}
