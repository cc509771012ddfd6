//! Checks Raft messages against this member's history before the Raft core gets them. The core assumes that no member
//! ever loses what it has acknowledged.

use openraft::raft::{AppendEntriesRequest, VoteRequest, VoteResponse};
use portolan_store::State;
use portolan_store::raft::{LogId, TypeConfig, Vote};

use super::divergence::Divergence;
use super::summary::{HistoryChecker, StateSummary};
use crate::error::Error;
use crate::member::Core;

impl HistoryChecker {
    /// Returns a rejected vote if a Raft candidate's log lacks an entry that is known to be committed. `None` for other
    /// candidates.
    pub(crate) fn refuse_candidate(
        &self,
        core: &Core,
        request: &VoteRequest<TypeConfig>,
    ) -> Result<Option<VoteResponse<TypeConfig>>, Error> {
        core.check_history()?;
        let lacks = request.last_log_id < self.group.history.committed();
        Ok(lacks.then(|| {
            let vote = self.log.vote().unwrap_or(request.vote);
            VoteResponse::new(vote, self.last(), false)
        }))
    }

    /// Fails if the log entries from the leader contradict entries that this member has already applied. Without this
    /// check, the Raft core would overwrite the applied entries.
    pub(crate) fn check_entries(
        &self,
        core: &Core,
        request: &AppendEntriesRequest<TypeConfig>,
    ) -> Result<(), Error> {
        if let Some(applied) = self.store.last_applied() {
            // Look for conflicts with committed history in just two of the request's entries: the last one up to this
            // member's applied index, and the first one after it. By Raft's log matching property, the other entries
            // need no check.
            let entries = &request.entries;
            let (up_to, after) =
                entries.split_at(entries.partition_point(|it| it.log_id.index <= applied.index));
            let nearest = [up_to.last(), after.first()].map(|it| it.map(|entry| entry.log_id));
            let named = [request.prev_log_id, request.leader_commit];
            let mut ids = named.into_iter().chain(nearest).flatten();
            if ids.any(|id| self.contradicts(applied, id)) {
                self.contradicted_by(&request.vote, applied, request.leader_commit);
            }
        }
        core.check_history()?;
        let leader = request.vote.leader_id().node_id;
        let history = &self.group.history;
        history.learn_committed(request.leader_commit, leader);
        Ok(())
    }

    /// Fails if the leader's snapshot contradicts what this member has applied.
    pub(crate) fn check_snapshot(
        &self,
        core: &Core,
        leader: &Vote,
        theirs: &State,
    ) -> Result<(), Error> {
        let ours = self.store.state();
        if let Some(applied) = ours.applied
            && self.differs(&StateSummary::of(&ours), &StateSummary::of(theirs))
        {
            self.contradicted_by(leader, applied, theirs.applied);
        }
        core.check_history()
    }

    fn contradicted_by(&self, vote: &Vote, applied: LogId, committed: Option<LogId>) {
        // Do not report diverged histories if the conflicting entries come from a deposed Raft leader. They may never
        // have been committed, and Raft rejects them anyway. This member's stored vote shows whether that leader was
        // deposed. It is read after `applied`, so it is recent enough.
        let leader = vote.leader_id();
        let is_replaced = self.log.vote().is_some_and(|it| it.leader_id() > leader);
        if is_replaced || leader < applied.committed_leader_id() {
            return;
        }
        self.group.halt(Divergence {
            keep: self.branch(Some(applied)),
            other: leader.node_id,
            other_entry: committed.map_or(0, |id| id.index),
            compared: false,
        });
    }
}
