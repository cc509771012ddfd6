//! The atomic migration of Valkey 9. The target gets all keys and the slots in one instant, some time after the request.

use std::time::Duration;

use tokio::time::Instant;

use super::single;
use crate::simulated::data::{Entry, HexId};
use crate::simulated::resp::{Answer, OK, Reply};
use crate::simulated::server::Server;
use crate::simulated::state::State;
use crate::slots::{SlotRange, SlotSet};

/// How long an atomic migration takes (`TIME`), and how long it waits for a target that does not answer (`PATIENCE`).
const TIME: Duration = Duration::from_millis(600);
const PATIENCE: Duration = Duration::from_secs(60);

const RUNNING: &str = "replicating";

#[derive(Debug, Clone, Copy)]
pub(super) struct Export {
    slots: SlotRange,
    target: HexId,
    began_at: Instant,
    state: &'static str,
}

impl Server {
    pub(super) fn begin_export(&mut self, slots: SlotRange, target: HexId, now: Instant) -> Answer {
        let table = &mut self.table;
        if !table.me().slots.contains(slots) {
            return Err("ERR Slots are not served by this node.".into());
        }
        if !table.open.is_empty() {
            return Err("ERR Slots are being manually migrated or imported.".into());
        }
        if table.exports.iter().any(|it| it.state == RUNNING) {
            return Err("ERR I am already migrating slots.".into());
        }
        table.exports.insert(0, Export { slots, target, began_at: now, state: RUNNING });
        OK
    }

    pub(super) fn cancel_export(&mut self) -> Answer {
        let running = self.table.exports.first_mut().filter(|it| it.state == RUNNING);
        running.ok_or("ERR No migrations ongoing")?.state = "cancelled";
        OK
    }

    pub(super) fn list_exports(&self) -> Reply {
        let rows = self.table.exports.iter().map(|Export { slots, target, state, .. }| {
            Reply::fields(&[
                ("operation", &"EXPORT"),
                ("slot_ranges", &format_args!("{}-{}", slots.first(), slots.last())),
                ("target_node", target),
                ("state", state),
            ])
        });
        Reply::List(rows.collect())
    }
}

impl State {
    pub(super) fn advance_export(&mut self, at: usize) {
        let (now, source) = (self.now, &self.servers[at]);
        let Some(export) = source.table.exports.first().copied().filter(|it| it.state == RUNNING)
        else {
            return;
        };
        let is_target = |it: &Server| {
            let password = it.process.settings.text("requirepass");
            it.table.me().id == export.target
                && it.is_running
                && it.is_master()
                && password == source.process.settings.text("masterauth")
        };
        let is_possible =
            source.table.me().slots.contains(export.slots) && now - export.began_at < PATIENCE;
        let state = match self.servers.iter().position(is_target).filter(|_| is_possible) {
            None => "failed",
            Some(target) => {
                let is_paused = source.is_paused(now) || self.servers[target].is_paused(now);
                if now - export.began_at < TIME || is_paused || !self.answers(at, target) {
                    return;
                }
                self.hand_over_slots(at, target, &export.slots.into());
                "success"
            }
        };
        self.servers[at].table.exports[0].state = state;
    }

    fn hand_over_slots(&mut self, source: usize, target: usize, slots: &SlotSet) {
        let keys = self.servers[source].process.keys.iter();
        let moved = keys.filter(|(key, _)| slots.contains(single(key.0)));
        let moved =
            Vec::from_iter(moved.map(|(key, value)| Entry::Set(key.clone(), value.clone())));
        let epoch = self.servers[source].table.current_epoch;
        let server = &mut self.servers[target];
        moved.into_iter().for_each(|entry| server.originate(entry));
        let table = &mut server.table;
        table.current_epoch = table.current_epoch.max(epoch);
        table.assign(slots, table.me().id);
        table.bump_epoch();
        self.note(target, format_args!("takes the slots {slots}"));
        self.exchange(target, source);
    }
}
