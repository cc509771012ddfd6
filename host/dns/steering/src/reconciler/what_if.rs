//! Compares what happens in a watched zone with what Portolan would have done. Pure: times are arguments.

use std::collections::BTreeMap;

use portolan_dns::{Observation, Plan, RecordData, RecordKey};
use portolan_steering_store::Scope;
use portolan_types::mode::seconds;
use portolan_types::{Message, message};
use tokio::time::Instant;

/// The most record sets for which one reconcile round reports events in a zone that Portolan only watches.
const NAMED: usize = 10;

/// The record changes that a watch-only zone currently needs. Portolan would make them if it managed the zone.
#[derive(Default, Clone)]
pub(crate) struct WhatIf(BTreeMap<RecordKey, Unmade>);

#[derive(Clone)]
struct Unmade {
    /// The record set's data at the provider when the zone was last read.
    found: Option<RecordData>,
    wanted: Option<RecordData>,
    since: Instant,
}

impl WhatIf {
    /// Reports what Portolan would do in a zone that it only watches. Compares the record changes that it would make
    /// now within `scope` with those of the previous check. Returns event texts that describe the differences.
    pub(crate) fn compare(
        &mut self,
        scope: &Scope,
        plan: &Plan,
        observed: &Observation,
        now: Instant,
    ) -> Vec<Message> {
        let found = |key: &RecordKey| observed.sets.get(key).map(|set| &set.data);
        let mut due = BTreeMap::from_iter(
            plan.changes().map(|it| (&it.key, it.after.as_ref().map(|set| &set.data))),
        );
        let mut texts = Vec::new();
        self.0.retain(|key, unmade| {
            if !scope.has(&key.name) {
                return true;
            }
            let (ours, after) = (|| shown(unmade.wanted.as_ref()), || seconds(now - unmade.since));
            if found(key) != unmade.found.as_ref() {
                texts.push(message!(
                    "dns-what-if-others",
                    "somebody else has set {key} to {theirs}. Portolan would have set it to {ours} up to {after} s earlier.",
                    theirs = shown(found(key)),
                    ours = ours(),
                    after = after()
                ));
                unmade.found = found(key).cloned();
            } else if !due.contains_key(key) {
                texts.push(message!(
                    "dns-what-if-unneeded",
                    "{key} needs no change any more. Portolan would have set it to {ours} for {after} s.",
                    ours = ours(),
                    after = after()
                ));
            }
            due.get(key) == Some(&unmade.wanted.as_ref())
        });
        due.retain(|key, _| !self.0.contains_key(key));
        for (key, wanted) in due {
            texts.push(message!(
                "dns-what-if-change",
                "Portolan would have changed {key} from {theirs} to {ours}.",
                theirs = shown(found(key)),
                ours = shown(wanted)
            ));
            self.0.insert(
                key.clone(),
                Unmade { found: found(key).cloned(), wanted: wanted.cloned(), since: now },
            );
        }
        if texts.len() > NAMED {
            let (more, zone) = (texts.split_off(NAMED).len(), &plan.zone);
            texts.push(message!(
                "dns-what-if-more",
                "{more} more such events in {zone} are left out; see `portolan dns preview`"
            ));
        }
        texts
    }
}

fn shown(data: Option<&RecordData>) -> Message {
    data.map_or_else(|| message!("dns-what-if-nothing", "nothing"), Message::verbatim)
}
