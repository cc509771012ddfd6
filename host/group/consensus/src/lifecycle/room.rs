//! Disk space: how much a member may use, and which writes the leader refuses before a disk is full.
//!
//! The checkpoint takes up to three times the live data while it is rewritten, and the log up to a quarter of the
//! space. The remainder is for the daemon's own writes, such as those of a failover.

use std::collections::BTreeMap;

use std::time::Duration;

use parking_lot::Mutex;
use portolan_store::{Checkpoint, MemberId, Op, Owner, Space, Txn, log, machine, reserve};
use tokio::time::{Instant, sleep};

use crate::directory::DataDir;
use crate::error::{Error, StartError};
use crate::member::Member;

const TOPIC: &str = "room";
/// How long another member's report of its disk space stays valid at the leader. Members repeat the report each second.
const BELIEVED_FOR: Duration = Duration::from_secs(4);
/// The disk space set aside for the log's newest files, the largest transaction, and the daemon's own writes.
const RESERVE: u64 = 16 << 20;
/// With more free space than this, a disk is not nearly full, however large it is.
pub(super) const PLENTY: u64 = 1 << 30;
/// The disk space check never refuses the daemon's internal writes of up to this many bytes.
const SMALL: u64 = 64 << 10;
/// How long a large write waits for an oversized Raft log to be purged.
const PURGED_WITHIN: Duration = Duration::from_secs(5);

/// The space on the file system of a member's data directory, in bytes.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct DiskRoom {
    /// The size of the file system.
    pub total: u64,
    /// The free space on the file system.
    pub free: u64,
    /// The space that the log, the checkpoint and the reserve file take.
    pub used: u64,
    /// The space taken by files that the member may remove when it needs room.
    pub expendable: u64,
}

impl DiskRoom {
    /// Whether the disk is full, apart from the emergency space that the member keeps in a reserve file.
    pub fn is_full(self) -> bool {
        self.free + self.expendable < reserve::BYTES / 4
    }

    /// The total space that the member can use, including what it already uses. Its own writes do not change this.
    pub(crate) fn space(self) -> u64 {
        if self.is_full() { 0 } else { self.free + self.used + self.expendable }
    }

    /// How many bytes of data the store can hold on this disk before it refuses users' writes.
    pub fn capacity(self) -> u64 {
        capacity(self.space())
    }

    /// Whether the disk is nearly full, which has two cases. In one, the free space is below both a fifth of the disk
    /// and `PLENTY`. In the other, the store's live data has reached 80 % of what the disk can hold.
    pub fn is_nearly_full(self, live: u64) -> bool {
        self.free + self.expendable < (self.total / 5).min(PLENTY)
            || live >= self.capacity() / 5 * 4
    }
}

fn capacity(space: u64) -> u64 {
    space.saturating_sub(RESERVE) / 5
}

/// The disk space needed for `live` bytes of live data, with a little room to grow.
pub(super) fn space_for(live: u64) -> u64 {
    RESERVE + 5 * (live + live / 16 + SMALL)
}

/// Whether the member's disk space is too small even for the data that it already stores, because other programs' files
/// have taken the space.
fn is_exhausted(space: u64, live: u64) -> bool {
    space < RESERVE + 4 * live
}

fn is_users_put(op: &Op) -> bool {
    matches!(op, Op::Put { space: Space::User, .. })
}

/// Whether a transaction may be refused when space is short: it writes users' keys, or is large. Deletes never count,
/// however many there are, because they free space.
fn is_bulk(txn: &Txn) -> bool {
    let put = |op: &Op| match op {
        Op::Put { key, value, .. } => (key.len() + value.len()) as u64,
        Op::Delete { .. } => 0,
    };
    txn.ops.iter().any(is_users_put) || txn.ops.iter().map(put).sum::<u64>() > SMALL
}

/// The disk space of this member, and of other members whose disks are small.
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

/// The voter whose disk space limits the size of the store, and that space.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Tightest {
    id: MemberId,
    pub(crate) space: u64,
}

/// Finds the voter with the least disk space. Its space limits the store's size, so that no voter's disk fills up.
/// Voters without room even for the existing data are ignored while they are a minority: the group tolerates that
/// fault. `spaces` has the voters that have reported their space.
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
        // Slow large writes down while the log is too big: writes can outpace the checkpoint that lets the log be
        // purged.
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

/// Records a new measurement of this member's disk, and reports it to the leader if this disk could limit the store.
pub(crate) async fn update(member: &Member, room: DiskRoom) {
    *member.0.lifecycle.rooms.own.lock() = room;
    let leader = member.core().leadership.borrow().leader;
    if let Some(leader) = leader.filter(|id| *id != member.id())
        && room.capacity() < member.0.limits.max_live_bytes
    {
        let told = postcard::to_vec(&(member.id(), room.space())).unwrap_or_default();
        // Ignore an error: the next update reports again.
        let _ = member.ask(leader, TOPIC, told, BELIEVED_FOR / 4).await;
    }
}

/// Registers the handler for the disk space reports that other members send with [`update`].
pub(crate) fn answer(member: &Member) {
    member.answer_with(TOPIC, |member, told| {
        if let Ok((id, space)) = postcard::from_bytes(told) {
            let mut others = member.0.lifecycle.rooms.others.lock();
            others.insert(id, (space, Instant::now()));
        }
        Vec::new()
    });
}

/// Checks that the disk has enough free space for the member to start. If it has not, removes the part of the log that
/// the checkpoint already covers.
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
    fn deletes_never_make_a_transaction_bulk() {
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
    fn the_smallest_voter_disk_limits_the_data_unless_a_minority_is_exhausted() {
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
