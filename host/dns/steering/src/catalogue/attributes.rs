//! Checks the attributes of a request against those that the providers of its zone have.

use portolan_consensus::Consistency::Stale;
use portolan_dns::{
    AttributeSchema, AttributeSchemas, Attributes, DnsProvider as _, RecordType, ZoneName,
};
use portolan_steering_store::SteeringError;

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

/// Refuses an attribute that no provider has, unless it is stored like that.
pub(super) async fn check_attributes(
    connections: &Connections,
    (zone, rtype): (&ZoneName, &RecordType),
    wanted: &Attributes,
    stored: Option<&Attributes>,
) -> Result<(), SteeringError> {
    for (name, value) in &wanted.0 {
        if stored.and_then(|it| it.0.get(name)) != Some(value) {
            let fitting =
                AttributeSchema::fit(&schemas_of(connections, zone).await?, rtype, name, value);
            fitting.map_err(|why| SteeringError::invalid(format!("attributes.{name}"), why))?;
        }
    }
    Ok(())
}
