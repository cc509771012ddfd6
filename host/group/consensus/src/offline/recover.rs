//! Recovery of a group that has lost its majority for good: one stopped directory becomes a new group.
//!
//! Recovery applies the directory's whole log to its checkpoint, and makes this member the only one. The new group has
//! another id, so that a member of the old group that comes back is refused and does not interfere.

use std::fmt;
use std::path::Path;

use openraft::alias;
use openraft::storage::{RaftLogReader, RaftLogStorage};
use openraft::vote::{RaftLeaderId, RaftVote};
use portolan_store::log::LogStore;
use portolan_store::raft::{LogId, TypeConfig, Vote};
use portolan_store::{Checkpoint, ClusterId, MemberId, MemberNode, Revision, State};

use crate::directory::{DataDir, MemberFile};
use crate::error::StartError;
use crate::offline::refounding::{self, NewGroup};
use crate::upgrade::Versions;

/// The stopped directory of a member whose group has lost its majority. It stays locked until this is
/// dropped.
pub struct Recovery {
    dir: DataDir,
    file: MemberFile,
    log: LogStore,
    vote: Option<Vote>,
    last: LogId,
    committed: Option<LogId>,
    /// The state after applying every entry of the log, committed or not.
    state: State,
}

impl Recovery {
    /// Reads what the directory holds; changes nothing.
    ///
    /// # Errors
    /// If a daemon is using the directory, or the directory is damaged or holds no member.
    pub async fn examine(data: &Path) -> Result<Self, StartError> {
        let (dir, file) = DataDir::open_member(data)?;
        if let Some(features) = &file.features {
            features.check(&Versions::default(), data)?;
        }
        let mut log = dir.open_log_offline(&file)?;
        let (_, mut state) = Checkpoint::open(&dir.state())
            .map_err(|error| StartError::Raft(format!("the checkpoint cannot be read: {error}")))?;
        if let Some(purged) = log.purged().filter(|purged| Some(*purged) > state.applied) {
            return Err(StartError::LostCheckpoint {
                checkpoint: dir.state(),
                data: data.to_path_buf(),
                purged: purged.index,
                reason: "recovery asks none".into(),
            });
        }
        let applied = state.applied;
        let read = StartError::io("read the raft log in", dir.log());
        let (vote, committed) = async {
            replay(&mut log, &mut state).await?;
            std::io::Result::Ok((log.read_vote().await?, log.read_committed().await?))
        }
        .await
        .map_err(read)?;
        let last = state
            .applied
            .ok_or_else(|| StartError::NothingToRecover { path: data.to_path_buf() })?;
        Ok(Self { dir, file, log, vote, last, committed: committed.max(applied), state })
    }

    /// Makes the directory a group of one, reached at `advertise` or, without it, at the member's previous
    /// address.
    ///
    /// # Errors
    /// When the directory cannot be written. It is safe to try again.
    pub async fn carry_out(mut self, advertise: Option<String>) -> Result<NewGroup, StartError> {
        let id = self.file.id;
        let known = self.state.membership.membership().get_node(&id);
        let addr = advertise.or(known.map(|node| node.addr.clone())).ok_or_else(|| {
            StartError::Options(format!(
                "member {id} is not in the membership that it knows: say with --advertise where it is reached"
            ))
        })?;
        let cluster = ClusterId::random();
        let group = NewGroup::found(&self.dir, cluster, &self.dir.read_key()?)?;
        // Write the new group id first, so that the member is cut off from the old group. A crash after this is safe:
        // the member can do nothing until it has the checkpoint that is written below.
        self.file.cluster = Some(cluster);
        self.file.founding = false;
        self.file.alone = false;
        self.file.joining.clear();
        self.file.learner = false;
        self.file.peers.clear();
        self.file.moved.clear();
        let divergence = self.file.divergence.take();
        self.dir.write_member(&self.file)?;

        let term = 1 + self
            .last
            .committed_leader_id()
            .term
            .max(self.vote.map_or(0, |vote| vote.leader_id().term));
        let leader = alias::LeaderIdOf::<TypeConfig>::new(term, id);
        let vote = Vote::from_leader_id(leader, false);
        let saved = self.log.save_vote(&vote).await;
        saved.map_err(StartError::io("write the raft log in", self.dir.log()))?;
        let node = MemberNode::new(addr, self.file.incarnation);
        let elsewhere = divergence.map_or(0, |it| it.keep.entry.max(it.other_entry));
        let revision = Revision(self.last.index.max(elsewhere));
        refounding::write_state(&self.dir, self.state, (id, node), term, revision)?;
        Ok(group)
    }

    /// The index of the first entry from the last leader's term that is still in the Raft log.
    fn last_term_begins(&self) -> u64 {
        let leader = self.last.committed_leader_id();
        let is_of_leader = |index| {
            let entry = self.log.entry(index);
            entry.is_some_and(|entry| entry.log_id.committed_leader_id() == leader)
        };
        let (mut from, mut to) = (0, self.last.index);
        while from < to {
            let middle = from.midpoint(to);
            match is_of_leader(middle) {
                true => to = middle,
                false => from = middle + 1,
            }
        }
        to
    }

    /// The advice for the operator on which directory to recover from.
    fn advice(&self) -> String {
        let Some(divergence) = &self.file.divergence else {
            return "Run this without --yes on each directory that is left, and take the one whose log ends last: \
                    compare the term first, then the entry. But if one with a lower term knows an entry to be \
                    committed at or after which the higher term begins, take that one: an old copy of a directory \
                    has voted, and the higher term lacks acknowledged writes."
                .to_owned();
        };
        let (keep, other) = (&divergence.keep, divergence.other);
        match keep.id == self.file.id {
            true => format!(
                "The group has two histories. TAKE THIS DIRECTORY: it has acknowledged writes that member {other} \
                 has gone on without. What member {other} has taken since is lost."
            ),
            false => format!(
                "The group has two histories. DO NOT TAKE THIS DIRECTORY, but {} of member {} at {}: it has \
                 acknowledged writes, up to entry {}, that member {other} has gone on without. Take member \
                 {other}'s only if what it has taken since matters more.",
                keep.data, keep.id, keep.addr, keep.entry
            ),
        }
    }

    fn others(&self) -> impl Iterator<Item = (&MemberId, &MemberNode)> {
        let nodes = self.state.membership.membership().nodes();
        nodes.filter(|(id, _)| **id != self.file.id)
    }
}

/// Applies all remaining log entries to `state`. That includes entries not known to be committed, because the lost
/// majority may have committed them.
pub(super) async fn replay(log: &mut LogStore, state: &mut State) -> std::io::Result<()> {
    while let Some(last) = log.last().filter(|last| Some(*last) > state.applied) {
        let next = state.applied.map_or(0, |id| id.index + 1);
        let entries = log.limited_get_log_entries(next, next.max(last.index + 1));
        let entries = entries.await?;
        if entries.first().map(|entry| entry.log_id.index) != Some(next) {
            return Err(std::io::Error::other(format!("entry {next} is missing")));
        }
        for entry in &entries {
            state.apply_entry(entry, drop);
        }
    }
    Ok(())
}

/// Describes what the directory holds, what recovery does, and what may be lost by it.
impl fmt::Display for Recovery {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (id, data) = (self.file.id, self.dir.path().display());
        let (last, term) = (self.last.index, self.last.committed_leader_id().term);
        let committed = self.committed.map_or(0, |id| id.index);
        let group = self.file.cluster.map(|id| id.to_string());
        writeln!(f, "{data} is member {id} of group {}.", group.unwrap_or_default())?;
        writeln!(
            f,
            "Its log ends with entry {last} of term {term}; it knows that entry {committed} is committed. That term \
             begins no later than entry {}.",
            self.last_term_begins()
        )?;
        for (id, node) in self.others() {
            writeln!(f, "Member {id} at {} is in that group, too.", node.addr)?;
        }
        writeln!(f, "\n{}", self.advice())?;
        writeln!(
            f,
            "\nRecovery makes this directory a NEW GROUP with member {id} as its only member:"
        )?;
        writeln!(
            f,
            "- WRITES MAY BE LOST: what the others acknowledged and this directory never got is gone, and \
             nothing here can tell how much that is."
        )?;
        if last > committed {
            writeln!(
                f,
                "- Entries {} to {last} become part of the data, although the clients may have been told \
                 that they failed.",
                committed + 1
            )?;
        }
        writeln!(
            f,
            "- Revisions jump ahead by {}, so that none is given out twice. Watches must list their keys again.",
            refounding::AHEAD
        )?;
        write!(
            f,
            "- The other members never belong to it: if one of them still runs, or comes back, there are two \
             groups that know nothing of each other. Stop them first, empty their directories, and start \
             them with --join."
        )
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use openraft::storage::IOFlushed;
    use portolan_store::raft::{Entry, Membership, Payload};
    use portolan_store::{Consistency, Incarnation, Space, Txn};

    use super::*;
    use crate::testing::{start, start_ready};

    #[tokio::test(flavor = "multi_thread")]
    async fn recovery_takes_back_a_voter_change_that_was_never_confirmed() {
        let data = tempfile::tempdir().unwrap();
        let member = start_ready(data.path()).await;
        member.txn(Txn::new().put(Space::User, "kept", "yes")).await.unwrap();
        member.lifecycle().shutdown().await.unwrap();
        drop(member);
        // Append a last entry that makes member 2 a voter, which that member never confirmed.
        let mut stuck = Recovery::examine(data.path()).await.unwrap();
        let mut nodes: BTreeMap<_, _> =
            stuck.state.membership.membership().nodes().map(|(id, it)| (*id, it.clone())).collect();
        nodes.insert(2, MemberNode::new("127.0.0.1:21002", Incarnation::random()));
        let joint = Membership::new(vec![[1].into(), [1, 2].into()], nodes).unwrap();
        let entry = Entry {
            log_id: LogId::new(*stuck.last.committed_leader_id(), stuck.last.index + 1),
            payload: Payload::Membership(joint),
        };
        stuck.log.append([entry], IOFlushed::noop()).await.unwrap();
        // Save the vote to flush the log, because saving a vote waits for the disk.
        let vote = stuck.log.vote().unwrap();
        stuck.log.save_vote(&vote).await.unwrap();
        drop(stuck);
        let member = start(data.path()).await;
        member.lifecycle().ready().await.unwrap_err();
        member.lifecycle().shutdown().await.unwrap();
        drop(member);

        let recovery = Recovery::examine(data.path()).await.unwrap();
        recovery.carry_out(None).await.unwrap();
        let member = start_ready(data.path()).await;
        let kept = member.get(Space::User, "kept", Consistency::Linearizable);
        assert!(kept.await.unwrap().is_some());
        assert_eq!(member.addresses().len(), 1);
        member.lifecycle().shutdown().await.unwrap();
    }
}
