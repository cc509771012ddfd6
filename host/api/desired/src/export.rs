//! Exports the stored desired state as one JSON document.

use std::collections::BTreeSet;

use portolan_access::{Scope, Target, Verb};
use portolan_api_types::desired::StateExport;
use portolan_consensus::Consistency::Stale;
use portolan_dns::ZoneName;
use serde_json::{Value, json};

use crate::error::DesiredError;
use crate::fields::Fields;
use crate::gateways::GatewaySets;
use crate::records::record_fields;
use crate::sections::{SECTIONS, ZONES};
use crate::state::Context;

/// Exports everything that the client may read. Empty sections are included, so that a later diff of the export covers
/// them.
pub(crate) async fn export(context: &Context<'_>) -> Result<StateExport, DesiredError> {
    let (mut state, mut left_out, mut unserved) = (Fields::new(), Vec::new(), Vec::new());
    for &section in SECTIONS.iter() {
        let info = section.info();
        if !context.may(info.scope, Verb::Read, info.any_target()) {
            left_out.push(info.key.to_owned());
            continue;
        }
        let mut entries = Fields::new();
        for (name, entry) in section.load(context).await? {
            if context.may(info.scope, Verb::Read, info.target(&name, &entry)) {
                entries.insert(name, entry.fields.into());
            }
        }
        if info.key == ZONES {
            unserved = add_records(context, &mut entries).await?;
        }
        state.insert(info.key.to_owned(), entries.into());
    }
    Ok(StateExport { state, left_out, unserved })
}

/// Adds each zone's record sets to its entry in the exported desired state, if a DNS provider serves the zone. Returns
/// the zones that have record sets but no provider.
async fn add_records(
    context: &Context<'_>,
    zones: &mut Fields,
) -> Result<Vec<String>, DesiredError> {
    let store = &context.state.steering.store;
    let bindings = store.load_bindings(Stale).await?.into_values();
    let served = BTreeSet::from_iter(bindings.flat_map(|it| it.document.zones));
    let desired = store.desired_zones(Stale).await?;
    let may_read =
        |zone: &&ZoneName| context.may(Scope::Dns, Verb::Read, Target::One(zone.as_str()));
    let mut unserved = Vec::new();
    for zone in served.union(&desired).filter(may_read) {
        let (sets, _) = context.stored_sets(zone).await?;
        if !served.contains(zone) {
            unserved.extend((!sets.is_empty()).then(|| zone.to_string()));
            continue;
        }
        let gateways = GatewaySets::among(&sets);
        let own = sets.into_iter().filter(|set| !gateways.has(set));
        let entry = zones.entry(zone.as_str());
        entry.or_insert_with(|| json!({"dnssec": false}))["records"] =
            own.map(|set| Value::from(record_fields(set, zone))).collect();
    }
    Ok(unserved)
}
