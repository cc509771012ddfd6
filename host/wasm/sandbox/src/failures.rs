//! The last failure of each function of a plugin, for its operator.

use std::borrow::Cow;
use std::collections::BTreeMap;

use parking_lot::Mutex;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::CallSite;

/// The failed calls of one version of a plugin. A new version starts without any.
#[derive(Default)]
pub(crate) struct Failures(Mutex<BTreeMap<&'static str, LastFailure>>);

/// The last failed call of one plugin function. A call counts as failed if the sandbox had to end it or reject its
/// result. Errors that the provider returns do not count.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct LastFailure {
    /// The name of the plugin function whose call failed.
    pub function: Cow<'static, str>,
    /// The name of the binding (the plugin's configured use, such as a DNS account) that the call was for.
    pub binding: String,
    /// When the call failed, in milliseconds since 1970-01-01T00:00:00Z.
    pub at_ms: u64,
    /// Why the call failed.
    pub error: String,
    /// The number of failed calls of this function since the plugin was loaded, for all bindings.
    pub failures: u64,
}

impl Failures {
    pub(crate) fn add(&self, at: &CallSite, error: String) {
        let mut functions = self.0.lock();
        let before = functions.get(at.function).map_or(0, |last| last.failures);
        let last = LastFailure {
            function: at.function.into(),
            binding: at.binding.clone(),
            at_ms: portolan_types::now_ms(),
            error,
            failures: before + 1,
        };
        functions.insert(at.function, last);
    }

    /// The last failure of each function, in the order of their names.
    pub(crate) fn last(&self) -> Vec<LastFailure> {
        self.0.lock().values().cloned().collect()
    }

    /// The number of failed calls of all functions.
    pub(crate) fn count(&self) -> u64 {
        self.0.lock().values().map(|last| last.failures).sum()
    }
}
