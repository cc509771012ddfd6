//! Two histories in one group, and which one to go on with.

use portolan_store::MemberId;
use portolan_types::{Message, ToMessage, message};
use serde::{Deserialize, Serialize};

use crate::directory::Group;

/// Members have committed different entries. It is kept in `member.json` until `portolan recover`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Divergence {
    /// The member with the writes that were forgotten.
    pub keep: Branch,
    /// A member that has gone on without them.
    pub other: MemberId,
    /// The last entry that it is known to have committed.
    pub other_entry: u64,
    /// Whether the summaries of both were compared. Otherwise `keep` is the member that has refused its leader.
    pub compared: bool,
}

/// A member and its data.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Branch {
    pub id: MemberId,
    pub addr: String,
    /// Its data directory.
    pub data: String,
    /// The last entry that it has applied.
    pub entry: u64,
}

impl Divergence {
    /// Of several findings, all members settle on the greatest: the one that keeps the most.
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

    /// Stops this member's service for good, or replaces the reason with a better one.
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
            // The next start finds it again, or hears of it.
            tracing::warn!(%error, "cannot record that the group has two histories");
        }
    }
}
