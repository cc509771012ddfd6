//! Checks that the sites named in hooks and maintenance windows exist once the desired state is applied. `Sites` cannot
//! check this, because it knows only the current sites, not those that the same apply adds.

use portolan_consensus::Consistency::Stale;
use portolan_dns::InvalidField;
use portolan_site_model::is_same_site;
use portolan_types::message;
use serde_json::Value;

use super::clusters::Clusters;
use crate::error::DesiredError;
use crate::section::{EntryChange, Section as _};
use crate::state::Context;

/// Finds the changes whose `site` or `to` names neither a DNS site nor the site of a node. Returns each error with the
/// index of its change.
pub(super) async fn unknown_sites(
    context: &Context<'_>,
    changes: &[&EntryChange],
) -> Result<Vec<(usize, InvalidField)>, DesiredError> {
    let steered = context.state.steering.store.load_sites(Stale).await?;
    let clusters = Clusters.load(context).await?;
    let placements =
        clusters.values().filter_map(|it| it.fields.get("placement").and_then(Value::as_object));
    let of_nodes = placements.flatten().filter_map(|(_, it)| it["site"].as_str());
    let known = Vec::from_iter(steered.iter().map(|it| it.document.code.as_str()).chain(of_nodes));
    let mut unknown = Vec::new();
    for (index, change) in changes.iter().enumerate() {
        for field in ["site", "to"] {
            if let Some(site) = change.after.as_ref().and_then(|it| it.text(field))
                && !known.iter().any(|it| is_same_site(it, site))
            {
                let message = message!(
                    "apply-no-site-code-add-sites",
                    "no site has the code {site}; add it to `sites`, or to the `placement` of a node"
                );
                unknown.push((index, InvalidField::new(field, message)));
            }
        }
    }
    Ok(unknown)
}
