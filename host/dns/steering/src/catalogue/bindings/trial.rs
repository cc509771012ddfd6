//! Validates existing provider bindings against a new version of their plugin before it is activated.

use std::collections::BTreeMap;

use portolan_consensus::Consistency;
use portolan_dns::{BindingName, UnsealedBinding};
use portolan_sandbox::Plugin;
use portolan_steering_store::SteeringError;
use portolan_types::{Message, ToMessage as _};

use super::Bindings;
use crate::connections::connect_to;

impl Bindings {
    /// Checks whether this version of a plugin works with each DNS provider that is configured to use the plugin. Sends
    /// no network request. Returns the providers that fail, each with the reason.
    pub async fn try_plugin(
        &self,
        version: &Plugin,
    ) -> Result<BTreeMap<BindingName, Message>, SteeringError> {
        let mut broken = BTreeMap::new();
        for (name, binding) in self.store.load_bindings(Consistency::Stale).await? {
            if binding.document.plugin != version.manifest().name {
                continue;
            }
            let tried = match self.store.unseal(&name, &binding.document) {
                Ok(unsealed) => try_binding(version, unsealed).await,
                Err(error) => Err(error.to_message()),
            };
            if let Err(reason) = tried {
                broken.insert(name, reason);
            }
        }
        Ok(broken)
    }
}

async fn try_binding(version: &Plugin, binding: UnsealedBinding) -> Result<(), Message> {
    let provider = connect_to(version, binding).map_err(|error| error.to_message())?;
    let valid = provider.validate().await;
    valid.map_err(|error| error.to_message())
}
