//! Access checks for changing the hosts that a provider's plugin may contact. These hosts, the proxy and the other
//! [`GRANT_FIELDS`] decide where the plugin may send credentials, so changing them needs more than the right to manage
//! DNS.

use portolan_access::{Scope, Target, Verb};
use portolan_api_types::dns::ProviderResource;
use portolan_consensus::Revision;
use portolan_steering::{GRANT_FIELDS, changed_grant};
use portolan_types::ErrorKind;
use serde_json::{Value, json};

use crate::ApiError;
use crate::resource::{Rights, WriteKind, WriteRequest};

pub(super) struct Grants;

impl Rights<ProviderResource> for Grants {
    async fn check(
        write: WriteRequest<'_>,
        change: WriteKind<'_>,
    ) -> Result<Option<Revision>, ApiError> {
        match change {
            WriteKind::Put(body) => check(write, body, false).await,
            WriteKind::Patch(patch) => check(write, patch, true).await,
            WriteKind::Delete | WriteKind::Order => Ok(write.revision),
        }
    }
}

/// Checks a change to a DNS provider's configuration. The change may give the provider's plugin more hosts, or alter
/// how it connects to them. Only a client with write permission for plugins may do that. Returns the revision that the
/// write must expect, so that the provider cannot change after this check.
async fn check(
    write: WriteRequest<'_>,
    change: &Value,
    is_patch: bool,
) -> Result<Option<Revision>, ApiError> {
    let (state, client, revision) = (write.state, write.client, write.revision);
    let Err(refusal) = client.may(Scope::Plugins, Verb::Write, Target::All) else {
        return Ok(revision);
    };
    let mut fields = ["hosts", "plugin"].into_iter().chain(GRANT_FIELDS);
    if fields.all(|field| change.get(field).is_none()) {
        return Ok(revision);
    }
    let (before, after, found) = match state.steering.catalogue.bindings.get(write.name).await {
        Ok(binding) if is_patch => (json!(binding), binding.patched(change)?, binding.revision),
        Ok(binding) => (json!(binding), change.clone(), binding.revision),
        Err(error) if error.kind() == ErrorKind::NotFound => {
            (Value::Null, change.clone(), Revision::ZERO)
        }
        Err(error) => return Err(error.into()),
    };
    let granted = before["hosts"].as_array();
    let mut hosts = after["hosts"].as_array().into_iter().flatten();
    let has_new_host = hosts.any(|host| !granted.is_some_and(|all| all.contains(host)));
    let field = has_new_host.then_some("hosts");
    match field.or_else(|| changed_grant(&before, &after)) {
        None => Ok(revision.or(Some(found))),
        Some(field) => Err(refusal.at(field)),
    }
}
