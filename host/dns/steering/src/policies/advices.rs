//! The latest advice from the steering policy of each service.

use std::collections::BTreeMap;
use std::sync::Arc;

use portolan_lines::Advice;

/// For each service, the latest proposal of its steering policy plugin on which sites should serve its ISP lines. Cheap
/// to clone.
#[derive(Clone, Default)]
pub struct Advices(pub(crate) Arc<BTreeMap<String, Arc<Advice>>>);

impl Advices {
    /// The steering policy's latest proposal of which sites serve a service's ISP lines.
    pub fn of(&self, service: &str) -> &Advice {
        self.0.get(service).map_or(&Advice::Pending, Arc::as_ref)
    }

    /// Whether `other` is the same shared value (pointer equality), which proves that no steering policy's advice has
    /// changed.
    pub fn is(&self, other: &Self) -> bool {
        Arc::ptr_eq(&self.0, &other.0)
    }
}
