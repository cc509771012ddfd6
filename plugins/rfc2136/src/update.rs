//! Builds the DNS UPDATE messages for changes. Pure: no I/O.
//!
//! A message is carried out completely or not at all, and only if all of its prerequisites are met: each
//! set to change must consist of exactly the records that were read, and each set to create must not
//! exist. So a change is a true compare-and-set, except for TTLs, which prerequisites cannot check.
//!
//! A server silently ignores additions that would put a CNAME beside other records (RFC 2136, 3.4.2.2). Extra
//! prerequisites turn that case into an error.

use portolan_plugin::{
    dns::Change,
    rdata::{code, types},
    sets::grouped,
};

use crate::{
    message::{ANY_TYPE, Update},
    rdata::{self, CNAME, NS},
    view::Stood,
};

/// The numbers of unmanaged types that also conflict with a new CNAME: SOA, KEY, APL and IPSECKEY.
const OTHER_CODES: [u16; 4] = [rdata::SOA, 25, 42, 45];

/// A placeholder NS value that is added and deleted within one update, so that no answer ever contains it. Some servers
/// change the TTL of an NS set only when a new record is added.
const PASSING: &[u8] = b"\x07passing\x08portolan\x07invalid\x00";

/// A change of one record set, with the data needed to write it in a DNS update.
#[derive(Debug)]
pub(crate) struct Write<'a> {
    /// The index of the change.
    pub(crate) index: usize,
    pub(crate) change: &'a Change,
    pub(crate) code: u16,
    /// The existing set, which matches `change.before`.
    pub(crate) standing: Option<Stood>,
    /// The data of the desired set, or `None` to delete the set.
    pub(crate) wanted: Option<Vec<Vec<u8>>>,
}

impl Write<'_> {
    pub(crate) fn name(&self) -> &str {
        &self.change.key.name
    }

    fn creates(&self) -> bool {
        self.standing.is_none()
    }

    fn deletes(&self) -> bool {
        self.wanted.is_none()
    }
}

/// Builds the DNS UPDATE message for these writes. `None` if the message would be too long.
pub(crate) fn message(zone: &str, writes: &[&Write]) -> Option<Vec<u8>> {
    let mut update = Update::of(zone);
    for write in writes {
        require_standing(&mut update, write);
        if write.creates() {
            require_room(&mut update, write, writes);
        }
    }
    // Updates are carried out in order, so records are deleted before others replace them.
    for write in writes.iter().filter(|write| write.deletes()) {
        // If the update creates a CNAME, first delete all record types at that name at once. In a signed zone, deleting
        // sets one by one leaves their signatures. The Knot DNS server adds no CNAME beside those. Nothing else is
        // lost, because the update's prerequisites rule out all other types.
        let makes_room =
            |it: &&Write| it.code == CNAME && it.creates() && it.name() == write.name();
        let clears_name = writes.iter().any(makes_room);
        update.delete_set(write.name(), if clears_name { ANY_TYPE } else { write.code });
    }
    for write in writes {
        let (Some(wanted), Some(after)) = (&write.wanted, &write.change.after) else {
            continue;
        };
        match &write.standing {
            Some(standing) if write.name() == zone && write.code == NS => {
                replace_nameservers(&mut update, standing, after.ttl, wanted);
            }
            standing => {
                if standing.is_some() {
                    update.delete_set(write.name(), write.code);
                }
                for data in wanted {
                    update.add(write.name(), write.code, after.ttl, data);
                }
            }
        }
    }
    update.finish()
}

/// Replaces the NS records at the zone's apex. Servers never delete all of them at once (RFC 2136, 3.4.2.4). So the new
/// records are added first, and the unwanted ones are deleted one by one. Some servers change the set's TTL only when a
/// new record is added. To change the TTL, a placeholder record is therefore added and deleted again.
fn replace_nameservers(update: &mut Update, standing: &Stood, ttl: u32, wanted: &[Vec<u8>]) {
    let name = &standing.set.key.name;
    let passing = (standing.set.ttl != ttl).then_some(PASSING);
    for data in wanted.iter().map(Vec::as_slice).chain(passing) {
        update.add(name, NS, ttl, data);
    }
    let unwanted = standing.data.iter().filter(|data| !wanted.contains(data));
    for data in unwanted.map(Vec::as_slice).chain(passing) {
        update.delete(name, NS, data);
    }
}

fn require_standing(update: &mut Update, write: &Write) {
    match &write.standing {
        None => update.require_none(write.name(), write.code),
        Some(standing) => {
            for data in &standing.data {
                update.require(write.name(), standing.code, data);
            }
        }
    }
}

/// Adds prerequisites to a DNS update, so that it fails if the name has records that cannot coexist with the record set
/// to create. A CNAME cannot share its name with other types.
fn require_room(update: &mut Update, write: &Write, writes: &[&Write]) {
    let here = writes.iter().filter(|other| other.name() == write.name());
    let leaving: Vec<u16> = here.filter(|it| it.deletes()).map(|it| it.code).collect();
    let goes = |code: u16| leaving.contains(&code);
    if write.code != CNAME {
        if !goes(CNAME) {
            update.require_none(write.name(), CNAME);
        }
        return;
    }
    if leaving.is_empty() {
        return update.require_free(write.name());
    }
    // A new CNAME must be the only record at its name. DNS UPDATE cannot require that "nothing remains after these
    // deletions". So for each record type that is not being deleted, require that it is absent.
    let others = types().filter_map(code).chain(OTHER_CODES);
    for code in others.filter(|code| *code != CNAME && !goes(*code)) {
        update.require_none(write.name(), code);
    }
}

/// Groups the writes by domain name, in the order in which the names first appear. The writes within a group may depend
/// on each other.
pub(crate) fn by_name<'a>(writes: &[&'a Write<'a>]) -> Vec<Vec<&'a Write<'a>>> {
    grouped(writes.iter().copied(), |one, other| one.name() == other.name())
}

/// Whether a CNAME replaces other records of its name, or they replace it.
pub(crate) fn is_swap(writes: &[&Write]) -> bool {
    let mut pairs = writes.iter().flat_map(|one| writes.iter().map(move |other| (one, other)));
    pairs.any(|(one, other)| {
        one.name() == other.name()
            && (one.code == CNAME) != (other.code == CNAME)
            && one.deletes() != other.deletes()
    })
}
