//! A binding: a plugin together with the settings and grants that an operator gave it.

use std::sync::Arc;

use serde_json::Value;

use crate::{
    BindingError, Grants, Plugin, expiring::Expiring, guard::Guard, zone_handles::ZoneHandles,
};

/// The state shared by all calls of one binding (a plugin with its settings and credentials).
pub(crate) struct Binding {
    pub(crate) grants: Arc<Grants>,
    /// The settings as the JSON text that the plugin receives.
    pub(crate) settings: String,
    /// Whether the configured settings and credentials match what the plugin's manifest requires. This is checked only
    /// once.
    pub(crate) fits: Result<(), BindingError>,
    pub(crate) guard: Guard,
    /// The storage behind the plugin interface `portolan:plugin/cache`. It is kept in memory and never written to disk.
    pub(crate) cache: Expiring<256, 4096>,
    pub(crate) zones: ZoneHandles,
    /// Limits this configured account to three quarters of the plugin's concurrent calls. An account whose service
    /// hangs then cannot block the plugin's other accounts.
    pub(crate) slots: Arc<tokio::sync::Semaphore>,
}

impl Plugin {
    /// Fills in the schema's defaults for the operator's settings, validates them, and returns the JSON text that the
    /// plugin receives. Null counts as `{}`.
    pub(crate) fn settings(&self, given: &Value) -> Result<String, BindingError> {
        Ok(self.inspected().schema.complete(given)?.to_string())
    }
}
