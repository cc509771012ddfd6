//! Troubles with free space in the store and on the disk.

use portolan_consensus::{DiskRoom, Quota};
use portolan_types::{MemberId, Trouble, TroubleKind, message};

/// The problem to report for a store that fills up, if there is one.
pub(super) fn trouble(room: Quota) -> Option<Trouble> {
    let (kind, effect) = if room.is_reserve_spent() {
        let effect = message!(
            "status-reserve-spent-too-failovers-audit",
            "The reserve is spent, too, so failovers and the audit stop"
        );
        (TroubleKind::StoreFull, effect)
    } else if room.is_full() {
        let effect = message!(
            "status-new-keys-leases-locks-refused",
            "New keys, leases and locks are refused; failovers and the audit go on"
        );
        (TroubleKind::StoreFull, effect)
    } else if room.is_nearly_full() {
        let effect = message!(
            "status-limit-new-keys-leases-locks",
            "At the limit, new keys, leases and locks are refused"
        );
        (TroubleKind::StoreNearlyFull, effect)
    } else {
        return None;
    };
    let text = message!(
        "status-store-holds-bytes-users-keys",
        "the store holds {used} of {limit} bytes, {users} of them in users' keys and leases. {effect}. Delete what is not \
         needed, or raise limits.max_live_bytes on every member",
        used = room.used(),
        limit = room.limit,
        users = room.users
    );
    Some(Trouble::new(kind, "store", text))
}

/// The problem to report for a member's disk that fills up, if there is one.
pub(super) fn disk(id: MemberId, room: DiskRoom, quota: Quota) -> Option<Trouble> {
    let [free, total, live, most] =
        [room.free, room.total, quota.used(), room.capacity()].map(|bytes| bytes >> 20);
    let text = message!(
        "status-disk-member-nearly-full",
        "the disk of member {id} is nearly full: {free} of {total} MiB are free. It has {live} MiB of live data, and \
         users' writes are refused at {most} MiB. Enlarge the disk, or remove the files of other programs. `backup.directory` \
         can put backups on another disk"
    );
    let text = match room.is_full() {
        true => message!(
            "status-disk-member-full",
            "the disk of member {id} is full, and the member works from its reserve of a few MiB; free space at once, and delete nothing in its data directory"
        ),
        false => text,
    };
    let is_nearly_full = room.is_nearly_full(quota.used());
    is_nearly_full.then(|| Trouble::new(TroubleKind::Disk, id, text))
}
