//! Records that a group has two diverged histories, and which one to continue with.

use portolan_store::MemberId;
use portolan_types::{Message, ToMessage, message};
use serde::{Deserialize, Serialize};

use crate::directory::Group;

/// The finding that members have committed different entries. It is kept in `member.json` until `portolan recover`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Divergence {
    /// The member whose history should be kept: it has the writes that the other history lacks.
    pub keep: Branch,
    /// The member whose Raft history has diverged from that of `keep`. It lacks writes that `keep` has committed.
    pub other: MemberId,
    /// The last entry that the member `other` is known to have committed.
    pub other_entry: u64,
    /// How the diverged Raft histories were found: `true` if two members compared summaries of their histories, `false`
    /// if a follower received entries that contradict its committed ones.
    pub compared: bool,
}

/// One side of a conflict in which members have committed different Raft entries: a member, its data directory and its
/// last applied entry.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Branch {
    pub id: MemberId,
    pub addr: String,
    /// The path of the member's data directory.
    pub data: String,
    /// The index of the last entry that the member has applied.
    pub entry: u64,
}

impl Divergence {
    /// A sort key for choosing between conflicting reports that the members' Raft logs have diverged. All members adopt
    /// the report with the greatest key, which is the one that preserves the most log entries.
    fn rank(&self) -> impl Ord {
        let Self { keep, other, .. } = self;
        (self.compared, keep.entry, keep.id, self.other_entry, *other)
    }
}

impl ToMessage for Divergence {
    fn to_message(&self) -> Message {
        let Branch { id, addr, data, entry } = &self.keep;
        let other = self.other;
        message!(
            "group-two-histories-stopped-serving-member",
            "the group has two histories, and has stopped serving. Member {id} has acknowledged writes, up to entry \
             {entry}, that member {other} has gone on without: an old copy of a data directory has voted. Recover \
             from the directory of member {id} at {addr}: stop all members, and run `portolan recover --data \
             {data}` there. That drops what member {other} has taken since; reads with ?consistency=stale show it"
        )
    }
}

portolan_types::display_message!(Divergence);

impl Group {
    pub(crate) fn divergence(&self) -> Option<Divergence> {
        self.history.divergence.read().clone()
    }

    /// Permanently stops this member from serving, because members have committed different Raft entries. If this
    /// divergence is reported several times, the report with the greatest `rank` is kept, so that all members end up
    /// with the same one.
    pub(super) fn halt(&self, found: Divergence) {
        {
            let mut known = self.history.divergence.write();
            if known.as_ref().is_some_and(|it| it.rank() >= found.rank()) {
                return;
            }
            tracing::error!("{found}");
            *known = Some(found);
        }
        self.history.eligibility_changed.notify_one();
        if let Err(error) = self.update(|file| file.divergence = self.divergence()) {
            // The members' Raft histories have diverged, and that could not be saved to disk. A warning is enough.
            // After a restart, this member detects the divergence again or learns of it from another member.
            tracing::warn!(%error, "cannot record that the group has two histories");
        }
    }
}
