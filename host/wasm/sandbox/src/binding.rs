//! A plugin together with the grants of one operator.

use std::sync::Arc;

use serde_json::Value;

use crate::{
    BindingError, Grants, Plugin, expiring::Expiring, guard::Guard, zone_handles::ZoneHandles,
};

/// The state that all calls of one binding share.
pub(crate) struct Binding {
    pub(crate) grants: Arc<Grants>,
    /// The settings as the JSON text that the plugin receives.
    pub(crate) settings: String,
    /// Whether the binding fits the manifest. Checked once.
    pub(crate) fits: Result<(), BindingError>,
    pub(crate) guard: Guard,
    /// `portolan:plugin/cache`. Like tokens, it is never written to a disk.
    pub(crate) cache: Expiring<256, 4096>,
    pub(crate) zones: ZoneHandles,
    /// Three quarters of the plugin's slots, so that an account whose service hangs leaves room for the others.
    pub(crate) slots: Arc<tokio::sync::Semaphore>,
}

impl Plugin {
    /// The JSON text that a plugin of any kind receives for the settings that an operator has given: with the defaults
    /// of its schema, and checked against it. Null stands for `{}`.
    pub(crate) fn settings(&self, given: &Value) -> Result<String, BindingError> {
        Ok(self.inspected().schema.complete(given)?.to_string())
    }
}
