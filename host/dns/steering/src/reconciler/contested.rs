//! Notices record sets that somebody else keeps changing, and slows their repair. Pure: times are arguments.
//!
//! Two writers that undo each other's changes make the DNS answer flap, and use up the vendor's quota. Only an operator
//! can stop the other writer.

use std::collections::BTreeMap;
use std::time::Duration;

use portolan_dns::{Action, ActionKind, Plan, RecordData, RecordKey};
use portolan_steering_store::Scope;
use portolan_types::{Message, message};
use tokio::time::Instant;

/// Portolan restores a record set that another writer has changed. After this many such repairs, the set counts as
/// contested: the other writer keeps changing it.
const REPAIRS: u32 = 3;
/// The repair count of a record set is reset after this long without a repair.
const FORGOTTEN: Duration = Duration::from_secs(3_600);
const LONGEST_PAUSE: Duration = Duration::from_secs(300);

/// The record sets of one zone that Portolan has recently had to restore because another writer changed them.
#[derive(Default)]
pub(crate) struct ContestedSets(BTreeMap<RecordKey, Repairs>);

struct Repairs {
    count: u32,
    last: Instant,
    /// The minimum time between two repairs of a record set that another writer keeps changing.
    pause: Duration,
    /// Portolan restores record sets that another writer changes. If no such repair was needed for this long, the other
    /// writer is assumed to have stopped.
    quiet: Duration,
    /// The data that Portolan last wrote to undo an outside change of the record set.
    ours: Option<RecordData>,
    /// Whether a read of the zone has ever shown the record set exactly as Portolan had repaired it. If so, the
    /// unwanted changes do not come from the DNS provider itself.
    has_held: bool,
}

fn reason() -> Message {
    message!(
        "dns-record-contested",
        "somebody else keeps changing it, so Portolan repairs it less often; stop the other writer, such as a DDNS client or \
         a second group"
    )
}

impl ContestedSets {
    /// Records that Portolan has rewritten a record set after an outside change. `interval` is the time between two
    /// reads of the zone.
    pub(crate) fn record_repair(&mut self, action: &Action, interval: Duration, now: Instant) {
        let before = self.recent(&action.key, now);
        let (count, gap) = before.map_or((1, Duration::ZERO), |it| (it.count + 1, now - it.last));
        let pause = count.checked_sub(REPAIRS).map_or(Duration::ZERO, |more| {
            interval.saturating_mul(4 << more.min(16)).min(LONGEST_PAUSE)
        });
        let has_held = before.is_some_and(|it| it.has_held);
        let ours = action.after.as_ref().map(|it| it.data.clone());
        self.0.insert(
            action.key.clone(),
            Repairs { count, last: now, pause, quiet: 2 * gap.max(pause), ours, has_held },
        );
    }

    fn recent(&self, key: &RecordKey, now: Instant) -> Option<&Repairs> {
        self.0.get(key).filter(|it| now < it.last + FORGOTTEN)
    }

    /// Records which of Portolan's repairs have lasted. A repair rewrites a record set that someone else has changed.
    /// `has_held` is set if the latest read of the zone still shows the set as Portolan wrote it.
    pub(crate) fn record_read(&mut self, plan: &Plan) {
        for action in plan.actions.iter().filter(|it| it.kind == ActionKind::None) {
            if let Some(repairs) = self.0.get_mut(&action.key)
                && action.reason != Action::waiting()
            {
                repairs.has_held = true;
            }
        }
    }

    /// Whether this repair of a record set proves that another writer keeps changing it. The provider might instead
    /// just normalise a TTL or a text. So the set must have been repaired often enough recently. Also, either an
    /// earlier repair was read back intact, or the set points to a server that Portolan did not write.
    pub(crate) fn proves_rival(&self, action: &Action, now: Instant) -> bool {
        let sets = action.before.as_ref().zip(action.after.as_ref());
        let leads_elsewhere = action.key.leads_to_servers()
            && sets.is_some_and(|(theirs, ours)| {
                !theirs.data.contents().is_subset(&ours.data.contents())
            });
        let repairs = self.recent(&action.key, now).filter(|it| it.has_held || leads_elsewhere);
        action.drift && repairs.is_some_and(|it| it.count + 1 >= REPAIRS)
    }

    /// Returns a reason to delay this change, if another writer keeps overwriting the record set. A change is delayed
    /// only if it restores the same data as Portolan's last repair. It is never delayed if the set gives clients no
    /// answer.
    pub(crate) fn delay(&self, action: &Action, now: Instant) -> Option<Message> {
        action.before.as_ref().filter(|set| set.data.values.iter().any(|it| it.enabled))?;
        let repairs =
            self.0.get(&action.key).filter(|it| action.drift && now < it.last + it.pause)?;
        (repairs.ours.as_ref() == action.after.as_ref().map(|it| &it.data)).then(reason)
    }

    /// The record sets in a part of the zone that another writer keeps changing, even those that currently have
    /// Portolan's data.
    pub(crate) fn troubles(&mut self, scope: &Scope, now: Instant) -> Vec<(RecordKey, Message)> {
        self.0.retain(|_, it| now < it.last + FORGOTTEN);
        let open = scope
            .entries(&self.0)
            .filter(|(_, it)| it.count >= REPAIRS && now < it.last + it.quiet);
        open.map(|(key, _)| (key.clone(), reason())).collect()
    }
}
