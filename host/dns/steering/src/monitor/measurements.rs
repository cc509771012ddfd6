//! The response times and certificate expiry that this member's probes have measured for each target. They are not
//! shared with other members, and no decision depends on them.

use std::collections::HashMap;

use parking_lot::Mutex;
use portolan_health::Probed;
use portolan_lines::targets::TargetId;
use portolan_types::Series;

#[derive(Clone, Default)]
pub(crate) struct Measured {
    pub(crate) response_ms: Series,
    /// When the last certificate that has passed the check expires.
    pub(crate) expires_ms: Option<u64>,
    /// Since when all probes have passed.
    pub(crate) passes_since_ms: Option<u64>,
}

#[derive(Default)]
pub(crate) struct Measurements(Mutex<HashMap<TargetId, Measured>>);

impl Measurements {
    /// Records the result of a probe. `passed` is `None` if the probe failed.
    pub(crate) fn record(&self, id: &TargetId, passed: Option<&Probed>, at_ms: u64) {
        let mut all = self.0.lock();
        let known = match all.get_mut(id) {
            Some(known) => known,
            None => all.entry(id.clone()).or_default(),
        };
        known.passes_since_ms = passed.map(|_| known.passes_since_ms.unwrap_or(at_ms));
        if let Some(Probed { took, expires_ms }) = passed {
            known.response_ms.add(at_ms, took.as_micros() as f32 / 1_000.0);
            known.expires_ms = *expires_ms;
        }
    }

    pub(crate) fn of(&self, id: &TargetId) -> Measured {
        self.0.lock().get(id).cloned().unwrap_or_default()
    }

    pub(crate) fn forget(&self, id: &TargetId) {
        self.0.lock().remove(id);
    }
}
