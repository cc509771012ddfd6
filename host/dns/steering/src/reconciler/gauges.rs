//! The per-zone metrics. Their only label is the zone, so they sum up the zone's copies at all providers.

use std::collections::BTreeMap;
use std::sync::Arc;

use parking_lot::Mutex;
use portolan_steering_store::ZoneCopy;

use crate::meter::Meter;

/// The latest results of reconciling each zone at each of its DNS providers, for one term of this member as leader.
pub(super) struct ZoneGauges {
    meter: Arc<Meter>,
    copies: Mutex<BTreeMap<ZoneCopy, Figures>>,
}

#[derive(Default)]
struct Figures {
    changes: usize,
    refused: usize,
    /// When the zone's records at this provider last matched the desired state. Milliseconds since 1970.
    good_ms: Option<u64>,
}

impl ZoneGauges {
    pub(super) fn new(meter: &Arc<Meter>) -> Arc<Self> {
        Arc::new(Self { meter: Arc::clone(meter), copies: Mutex::default() })
    }

    /// Starts tracking the metrics of a zone at one DNS provider. The zone counts as in sync only if its records match
    /// the desired state at every tracked provider.
    pub(super) fn add(&self, copy: &ZoneCopy) {
        self.copies.lock().insert(copy.clone(), Figures::default());
    }

    pub(super) fn remove(&self, copy: &ZoneCopy) {
        self.copies.lock().remove(copy);
    }

    pub(super) fn planned(&self, copy: &ZoneCopy, changes: usize, refused: usize) {
        self.update(copy, |it| (it.changes, it.refused) = (changes, refused));
    }

    pub(super) fn good(&self, copy: &ZoneCopy, at_ms: u64) {
        self.update(copy, |it| it.good_ms = Some(at_ms));
    }

    fn update(&self, copy: &ZoneCopy, change: impl FnOnce(&mut Figures)) {
        let mut copies = self.copies.lock();
        let Some(figures) = copies.get_mut(copy) else {
            return;
        };
        change(figures);
        let all = || ZoneCopy::all(&copy.zone).filter_map(|it| copies.get(&it));
        let changes = all().map(|it| it.changes).sum();
        let refused = all().map(|it| it.refused).sum();
        self.meter.planned(&copy.zone, changes, refused);
        if let Some(at_ms) = all().map(|it| it.good_ms).min().flatten() {
            self.meter.good(&copy.zone, at_ms);
        }
    }
}
