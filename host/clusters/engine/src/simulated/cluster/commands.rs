//! The command `CLUSTER`.

use std::fmt::Write as _;
use std::hash::{BuildHasher as _, BuildHasherDefault, DefaultHasher};
use std::net::IpAddr;

use tokio::time::Instant;

use super::{KnownNode, NodeTable, OpenSlot, SlotChange};
use crate::simulated::commands::Request;
use crate::simulated::data::{Entry, HexId, Keys, keys_in};
use crate::simulated::resp::{Answer, OK, Reply, number};
use crate::simulated::server::{PORT, Server};
use crate::simulated::setup::Release;
use crate::simulated::state::State;
use crate::slots::{SlotRange, SlotSet};

/// The Unix time, in milliseconds, at which a simulated world begins.
const EPOCH_MS: u128 = 1_700_000_000_000;
const BUS_PORT: u16 = PORT + 10_000;

impl State {
    pub(in crate::simulated) fn cluster_command(
        &mut self,
        at: usize,
        request: &Request<'_>,
    ) -> Answer {
        let (now, server) = (self.now, &mut self.servers[at]);
        let (is_atomic, keys) = (server.setup.release == Release::Valkey9, &server.process.keys);
        match (&*request.sub, request.rest()) {
            ("myid", []) => Ok(Reply::text(server.table.me().id)),
            ("info", []) if server.table.is_ok => Ok(Reply::text("cluster_state:ok\r\n")),
            ("info", []) => Ok(Reply::text("cluster_state:fail\r\n")),
            ("nodes", []) => Ok(Reply::Text(server.list_nodes(self.began_at))),
            ("countkeysinslot", [slot]) => Ok(Reply::count(keys_in(keys, number(slot)?).count())),
            ("getkeysinslot", [slot, most]) => {
                Ok(Reply::texts(keys_in(keys, number(slot)?).take(number(most)?).map(|it| &it.1)))
            }
            ("meet", [ip, ..]) => {
                let ip = number(ip)?;
                if !server.table.meetings.iter().any(|(other, _)| *other == ip) {
                    server.table.meetings.push((ip, now));
                }
                OK
            }
            ("set-config-epoch", [epoch]) => server.table.set_first_epoch(number(epoch)?),
            ("addslotsrange", bounds) => server.table.add_slots(bounds),
            ("delslotsrange", [first, last]) => {
                let range = range(first, last)?;
                server.table.nodes.iter_mut().for_each(|node| node.slots.remove(range));
                OK
            }
            ("forget", [id]) => server.table.forget(id, now),
            ("replicate", [id]) => server.follow_node(id),
            ("reset", _) => server.reset_cluster(),
            ("setslot", [slot, how, rest @ ..]) => server.set_slot(number(slot)?, how, rest),
            ("failover", _) if server.is_master() => {
                Err("ERR You should send CLUSTER FAILOVER to a replica".into())
            }
            ("failover", [_]) if request.has("takeover") => {
                server.table.bump_epoch();
                server.replace_master();
                OK
            }
            ("failover", [_]) if request.has("force") => {
                self.ask_for_votes(at, true);
                OK
            }
            ("migrateslots", [_, first, last, _, id]) if is_atomic => {
                server.begin_export(range(first, last)?, server.table.known_master(id)?, now)
            }
            ("getslotmigrations", []) if is_atomic => Ok(server.list_exports()),
            ("cancelslotmigrations", []) if is_atomic => server.cancel_export(),
            _ => request.unknown_subcommand(),
        }
    }
}

/// The provisional node id that a simulated node gives a peer during their handshake, derived from the peer's address.
/// A real node picks this id at random.
fn handshake_id(ip: IpAddr) -> HexId {
    HexId(BuildHasherDefault::<DefaultHasher>::new().hash_one(ip))
}

fn range(first: &str, last: &str) -> Result<SlotRange, String> {
    SlotRange::new(number(first)?, number(last)?).ok_or("ERR Invalid or out of range slot".into())
}

impl NodeTable {
    fn known(&self, id: &str) -> Result<&KnownNode, String> {
        HexId::parse(id).and_then(|id| self.get(id)).ok_or(format!("ERR Unknown node {id}"))
    }

    fn known_master(&self, id: &str) -> Result<HexId, String> {
        match self.known(id)? {
            KnownNode { master: None, id, .. } => Ok(*id),
            _ => Err("ERR Target node is not a master".into()),
        }
    }

    fn set_first_epoch(&mut self, epoch: u64) -> Answer {
        if self.nodes.len() > 1 || self.me().epoch != 0 {
            return Err("ERR Node config epoch is already non-zero".into());
        }
        (self.nodes[0].epoch, self.current_epoch) = (epoch, self.current_epoch.max(epoch));
        OK
    }

    fn add_slots(&mut self, bounds: &[&str]) -> Answer {
        let mut slots = SlotSet::default();
        for [first, last] in bounds.as_chunks().0 {
            let range = range(first, last)?;
            if self.nodes.iter().any(|node| node.slots.overlaps(range)) {
                return Err(format!("ERR Slot {first} is already busy"));
            }
            slots.insert(range);
        }
        self.assign(&slots, self.me().id);
        OK
    }

    fn forget(&mut self, id: &str, now: Instant) -> Answer {
        if let Some(at) =
            self.meetings.iter().position(|(ip, _)| HexId::parse(id) == Some(handshake_id(*ip)))
        {
            self.meetings.remove(at);
            return OK;
        }
        let id = self.known(id)?.id;
        if id == self.me().id || Some(id) == self.me().master {
            return Err("ERR Can't forget myself or my master!".into());
        }
        self.nodes.retain(|node| node.id != id);
        self.open
            .retain(|_, (OpenSlot::Migrating(other) | OpenSlot::Importing(other))| *other != id);
        self.forgotten.insert(id, now);
        OK
    }
}

impl Server {
    fn list_nodes(&self, began_at: Instant) -> String {
        let (table, settings, mut text) = (&self.table, &self.process.settings, String::new());
        let ms = |at: Option<Instant>| at.map_or(0, |at| EPOCH_MS + (at - began_at).as_millis());
        for (index, node) in table.nodes.iter().enumerate() {
            let (contact, is_me) = (&node.contact, index == 0);
            let (addr, abstains) = match is_me {
                true => (
                    node.ip.map_or(format!(":{PORT}"), |_| format!("{}:{PORT}", self.ip)),
                    settings.is_on("cluster-replica-no-failover"),
                ),
                false => (node.addr(), node.abstains),
            };
            let flags = [
                (is_me, "myself"),
                (node.master.is_none(), "master"),
                (node.master.is_some(), "slave"),
                (contact.is_suspected && contact.failed_at.is_none(), "fail?"),
                (contact.failed_at.is_some(), "fail"),
                (!is_me && node.ip.is_none(), "noaddr"),
                (abstains, "nofailover"),
            ];
            // Writing to a string cannot fail.
            let _ = write!(
                text,
                "{} {addr}@{BUS_PORT} {} {} {} {} {} {}",
                node.id,
                Vec::from_iter(flags.iter().filter(|it| it.0).map(|it| it.1)).join(","),
                node.master.map_or("-".into(), |id| id.to_string()),
                ms(contact.pinged_at),
                ms(contact.answered_at),
                table.head_of(node).epoch,
                if is_me || contact.link.is_some() { "connected" } else { "disconnected" },
            );
            text.extend(node.slots.ranges().iter().map(|range| format!(" {range}")));
            text.extend(table.open.iter().filter(|_| is_me).map(|(slot, mark)| match mark {
                OpenSlot::Migrating(to) => format!(" [{slot}->-{to}]"),
                OpenSlot::Importing(from) => format!(" [{slot}-<-{from}]"),
            }));
            text.push('\n');
        }
        text.extend(table.meetings.iter().map(|(ip, _)| {
            format!("{} {ip}:{PORT}@{BUS_PORT} handshake - 0 0 0 disconnected\n", handshake_id(*ip))
        }));
        text
    }

    fn follow_node(&mut self, id: &str) -> Answer {
        let (master, me) = (self.table.known_master(id)?, self.table.me());
        if master == me.id {
            return Err("ERR Can't replicate myself".into());
        }
        if self.is_master() && !(me.slots.is_empty() && self.process.keys.is_empty()) {
            return Err(
                "ERR To set a master the node must be empty and without assigned slots.".into()
            );
        }
        self.replicate(master);
        OK
    }

    /// A soft reset: the node keeps its id and its epochs. A replica loses its keys.
    fn reset_cluster(&mut self) -> Answer {
        if self.is_master() && !self.process.keys.is_empty() {
            return Err(
                "ERR CLUSTER RESET can't be called with master nodes containing keys".into()
            );
        }
        self.unset_master();
        self.replace_keys(Keys::new());
        let (shard, table) = (self.new_id(), &mut self.table);
        let me = KnownNode {
            shard,
            epoch: table.me().epoch,
            ..KnownNode::new(table.me().id, table.me().ip)
        };
        *table =
            NodeTable { nodes: vec![me], current_epoch: table.current_epoch, ..Default::default() };
        OK
    }

    /// Implements `CLUSTER SETSLOT`. Valkey replicates the command; the simulation does not wait for the replicas.
    fn set_slot(&mut self, slot: u16, how: &str, rest: &[&str]) -> Answer {
        let (table, me) = (&self.table, self.table.me().id);
        let is_own = table.owner(slot).is_some_and(|owner| owner.id == me);
        let change = match (&*how.to_ascii_lowercase(), rest) {
            _ if !self.is_master() => {
                return Err("ERR Please use SETSLOT only with masters.".into());
            }
            ("migrating", _) if !is_own => {
                return Err(format!("ERR I'm not the owner of hash slot {slot}"));
            }
            ("importing", _) if is_own => {
                return Err(format!("ERR I'm already the owner of hash slot {slot}"));
            }
            ("migrating", [id]) => SlotChange::Open(OpenSlot::Migrating(table.known_master(id)?)),
            ("importing", [id]) => SlotChange::Open(OpenSlot::Importing(table.known_master(id)?)),
            ("node", [id]) => SlotChange::Assign(table.known_master(id)?),
            ("stable", []) => SlotChange::Stable,
            _ => return Err("ERR Invalid CLUSTER SETSLOT action or number of arguments.".into()),
        };
        let owner = if let SlotChange::Assign(owner) = change { Some(owner) } else { None };
        let heir = owner.filter(|owner| is_own && *owner != me);
        if heir.is_some() && self.has_keys_in(slot) {
            return Err(format!(
                "ERR Can't assign hashslot {slot} to a different node while I still hold keys for this hash slot."
            ));
        }
        if owner == Some(me) && matches!(table.open.get(&slot), Some(OpenSlot::Importing(_))) {
            self.table.bump_epoch();
        }
        match self.setup.release.is_valkey() {
            true => self.originate(Entry::SetSlot(slot, change)),
            false => self.table.change_slot(slot, change),
        }
        let migrates = self.process.settings.is_on("cluster-allow-replica-migration");
        if let Some(heir) = heir.filter(|_| migrates && self.table.me().slots.is_empty()) {
            self.replicate(heir);
        }
        OK
    }
}
