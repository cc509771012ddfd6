//! Remembers the zones whose former answers have all expired, so that the forecast of each site need not read their
//! histories again.

use std::collections::BTreeMap;

use parking_lot::Mutex;
use portolan_consensus::Consistency::Stale;
use portolan_consensus::Space;
use portolan_dns::ZoneName;
use portolan_steering::{Steering, SteeringError};
use portolan_steering_store::keys;
use portolan_types::{Revision, now_ms};

use crate::traffic::sites::PlaceValues;

/// The zones of which resolvers can no longer have a former answer, each with the revision of its history.
#[derive(Default)]
pub(super) struct SettledZones(Mutex<BTreeMap<ZoneName, Revision>>);

impl SettledZones {
    /// How many more milliseconds resolvers may cache this zone's former answers that point to a site.
    pub(super) async fn lingering_ms(
        &self,
        steering: &Steering,
        zone: &ZoneName,
        values: &PlaceValues,
    ) -> Result<u64, SteeringError> {
        let (member, key) = (steering.member(), keys::history(zone));
        let revision = member.state(Stale).await?.modified(Space::Steering, &key);
        if self.0.lock().get(zone) == Some(&revision) {
            return Ok(0);
        }
        let former = steering.store.histories().former_answers(zone).await?;
        if former.until_ms(|_, _| true) <= now_ms() && member.own_draft().is_none() {
            self.0.lock().insert(zone.clone(), revision);
        }
        Ok(values.lingering_ms(&former))
    }
}
