//! Room on the disks: how much a member may use, and which writes the leader refuses before a disk is full.
//!
//! The checkpoint takes up to three times the live data while it is rewritten, and the log up to a quarter of the
//! space. What is left is for the daemon's own writes, such as a failover.

use std::collections::BTreeMap;

use std::time::Duration;

use parking_lot::Mutex;
use portolan_store::{Checkpoint, MemberId, Op, Owner, Space, Txn, log, machine, reserve};
use tokio::time::{Instant, sleep};

use crate::directory::DataDir;
use crate::error::{Error, StartError};
use crate::member::Member;

const TOPIC: &str = "room";
/// How long the leader believes what another member has said. Members repeat it each second.
const BELIEVED_FOR: Duration = Duration::from_secs(4);
/// For the log's newest files, the largest transaction, and the daemon's own writes.
const RESERVE: u64 = 16 << 20;
/// With more free space than this, a disk is not nearly full, however large it is.
pub(super) const PLENTY: u64 = 1 << 30;
/// The daemon's own writes of at most this size are never refused.
const SMALL: u64 = 64 << 10;
/// How long a write waits for the log to be purged.
const PURGED_WITHIN: Duration = Duration::from_secs(5);

/// A member's file system, in bytes.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct DiskRoom {
    /// Its size.
    pub total: u64,
    /// What is free.
    pub free: u64,
    /// What the log, the checkpoint and the reserve file take.
    pub used: u64,
    /// What the files take that the member removes when it needs their room.
    pub expendable: u64,
}

impl DiskRoom {
    /// Whether nothing but the reserve file is left to write to.
    pub fn is_full(self) -> bool {
        self.free + self.expendable < reserve::BYTES / 4
    }

    /// What the member can use. Its own writes do not change this.
    pub(crate) fn space(self) -> u64 {
        if self.is_full() { 0 } else { self.free + self.used + self.expendable }
    }

    /// The live data up to which users' data may grow.
    pub fn capacity(self) -> u64 {
        capacity(self.space())
    }

    /// Whether less than a fifth is free, or the live data has reached 80 % of the capacity.
    pub fn is_nearly_full(self, live: u64) -> bool {
        self.free + self.expendable < (self.total / 5).min(PLENTY)
            || live >= self.capacity() / 5 * 4
    }
}

fn capacity(space: u64) -> u64 {
    space.saturating_sub(RESERVE) / 5
}

/// The space in which so much live data can still grow a little.
pub(super) fn space_for(live: u64) -> u64 {
    RESERVE + 5 * (live + live / 16 + SMALL)
}

/// Whether something else has taken the room that the live data needs.
fn is_exhausted(space: u64, live: u64) -> bool {
    space < RESERVE + 4 * live
}

fn is_users_put(op: &Op) -> bool {
    matches!(op, Op::Put { space: Space::User, .. })
}

/// Whether a transaction has to leave the last room to others. Deletes do not count, however many there are: they are
/// the way out.
fn is_bulk(txn: &Txn) -> bool {
    let put = |op: &Op| match op {
        Op::Put { key, value, .. } => (key.len() + value.len()) as u64,
        Op::Delete { .. } => 0,
    };
    txn.ops.iter().any(is_users_put) || txn.ops.iter().map(put).sum::<u64>() > SMALL
}

/// This member's room, and the space of other members whose disks are small.
pub(crate) struct Rooms {
    own: Mutex<DiskRoom>,
    others: Mutex<BTreeMap<MemberId, (u64, Instant)>>,
}

impl Rooms {
    pub(crate) fn new(own: DiskRoom) -> Self {
        Self { own: Mutex::new(own), others: Mutex::default() }
    }

    pub(crate) fn own(&self) -> DiskRoom {
        *self.own.lock()
    }
}

/// The voter whose disk sets the limit.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Tightest {
    id: MemberId,
    pub(crate) space: u64,
}

/// Each voter counts, so that no workload fills its disk. But exhausted disks of a minority are a fault like any other,
/// which the group outlasts. `spaces` has the voters that have told theirs.
fn tightest(spaces: &[(MemberId, u64)], voters: usize, live: u64) -> Tightest {
    let exhausted = spaces.iter().filter(|it| is_exhausted(it.1, live)).count();
    let is_minority = 2 * exhausted < voters;
    let counted = spaces.iter().filter(|it| !is_minority || !is_exhausted(it.1, live));
    let (id, space) = counted.min_by_key(|it| it.1).copied().unwrap_or((0, u64::MAX));
    Tightest { id, space }
}

impl Member {
    pub(crate) fn tightest_disk(&self) -> Tightest {
        let (rooms, live) = (&self.0.lifecycle.rooms, self.core().store.live_bytes());
        let (id, space) = (self.id(), rooms.own().space());
        let mut others = rooms.others.lock();
        others.retain(|_, (_, at)| at.elapsed() < BELIEVED_FOR);
        if others.is_empty() && !is_exhausted(space, live) {
            return Tightest { id, space };
        }
        let mut spaces = Vec::from_iter(others.iter().map(|(id, (space, _))| (*id, *space)));
        drop(others);
        let voters = Vec::from_iter(self.core().effective_membership().voter_ids());
        spaces.push((id, space));
        spaces.retain(|(id, _)| voters.contains(id));
        tightest(&spaces, voters.len(), live)
    }

    /// Refuses a transaction for which a disk has no room. Deletes and renewals of leases always pass.
    pub(crate) async fn check_room(&self, txn: &Txn) -> Result<(), Error> {
        let (Tightest { id, space }, core) = (self.tightest_disk(), self.core());
        let (live, refusal) = (core.store.live_bytes(), Error::DiskFull { id });
        let waiting = || self.0.write_gate.waiting_bytes();
        if live + waiting() >= capacity(space) {
            let is_refused = match core.store.grown_by(txn) {
                Some(Owner::Users) => true,
                Some(Owner::Daemon) => is_exhausted(space, live + waiting()) && is_bulk(txn),
                None => is_exhausted(space, live) && txn.ops.iter().any(is_users_put),
            };
            if is_refused {
                return Err(refusal);
            }
        }
        // Writes can be faster than the checkpoint that lets the log be purged.
        let mut deadline = None;
        let is_paced = is_bulk(txn) || txn.bytes() > SMALL;
        while is_paced && core.log.disk_bytes() + waiting() > (space / 4).max(RESERVE / 2) {
            if *deadline.get_or_insert(Instant::now() + PURGED_WITHIN) < Instant::now() {
                return if is_bulk(txn) { Err(refusal) } else { Ok(()) };
            }
            sleep(Duration::from_millis(10)).await;
        }
        Ok(())
    }
}

/// Notes a new measurement, and tells the leader if this disk could set the limit.
pub(crate) async fn update(member: &Member, room: DiskRoom) {
    *member.0.lifecycle.rooms.own.lock() = room;
    let leader = member.core().leadership.borrow().leader;
    if let Some(leader) = leader.filter(|id| *id != member.id())
        && room.capacity() < member.0.limits.max_live_bytes
    {
        let told = postcard::to_stdvec(&(member.id(), room.space())).unwrap_or_default();
        // A leader of an older release does not know the topic, and does without.
        let _ = member.ask(leader, TOPIC, told, BELIEVED_FOR / 4).await;
    }
}

/// Hears what [`update`] tells from now on.
pub(crate) fn answer(member: &Member) {
    member.answer_with(TOPIC, |member, told| {
        if let Ok((id, space)) = postcard::from_bytes(told) {
            let mut others = member.0.lifecycle.rooms.others.lock();
            others.insert(id, (space, Instant::now()));
        }
        Vec::new()
    });
}

/// Checks that a member has room to start. If not, it removes the part of the log that its checkpoint covers.
pub(crate) fn make_room(dir: &DataDir) -> Result<(), StartError> {
    let probe = || machine::probe(dir.path(), machine::MIN_FREE_BYTES);
    let mut probed = probe();
    if probed.as_ref().is_err_and(reserve::is_full)
        && let Some(covered) = Checkpoint::peek(&dir.state())
    {
        let freed = log::reclaim(&dir.log(), covered);
        let bytes = freed.map_err(StartError::io("free the log in", dir.log()))?;
        if bytes > 0 {
            tracing::warn!(bytes, "the disk is full; the oldest part of the log was removed");
        }
        probed = probe();
    }
    if probed.as_ref().is_err_and(reserve::is_full)
        && reserve::draw(dir.path(), 2 * machine::MIN_FREE_BYTES as u64)
    {
        probed = probe();
    }
    probed.map_err(StartError::io("write files in", dir.path()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn deletes_are_never_too_many() {
        let txn = |ops| Txn { ops, ..Txn::default() };
        let put = |space, bytes| Op::Put { space, key: "k".into(), value: vec![0; bytes].into() };
        let deletes = (0..1_000)
            .map(|it| Op::Delete { space: Space::User, key: format!("{it:0200}").into() });
        let mut ops = Vec::from_iter(deletes);
        assert!(txn(ops.clone()).bytes() > SMALL);
        ops.push(put(Space::System, 100));
        assert!(!is_bulk(&txn(ops)));
        assert!(is_bulk(&txn(vec![put(Space::User, 1)])));
        assert!(is_bulk(&txn(vec![put(Space::System, 100 << 10)])));
    }

    #[test]
    fn every_voter_limits_the_data_unless_a_minority_has_lost_its_room_to_others() {
        const MIB: u64 = 1 << 20;
        let limit = |mebibytes: &[u64], voters| {
            let spaces = Vec::from_iter((1..).zip(mebibytes.iter().map(|it| it * MIB)));
            tightest(&spaces, voters, 10 * MIB).id
        };
        assert_eq!(limit(&[900, 70, 900], 3), 2);
        assert_eq!(limit(&[900, 55, 800], 3), 3);
        assert_eq!(limit(&[900, 55, 50], 3), 3);
        assert_eq!(limit(&[900, 55], 2), 2);
        assert_eq!(limit(&[55], 1), 1);
        assert_eq!(limit(&[55], 3), 0, "the others have said nothing");
    }
}
