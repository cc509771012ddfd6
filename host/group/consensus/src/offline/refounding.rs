//! What `restore` and `recover` have in common: a new group of one that begins with the data of an old group.

use std::collections::BTreeMap;

use openraft::alias;
use openraft::vote::RaftLeaderId;
use portolan_seal::ClusterKey;
use portolan_store::raft::{LogId, Membership, StoredMembership, TypeConfig};
use portolan_store::{
    Checkpoint, CheckpointError, ClusterId, MemberId, MemberNode, Revision, State,
};
use portolan_tls::Fingerprint;

use crate::certificates::authorities::Authorities;
use crate::directory::DataDir;
use crate::error::StartError;

/// How far the revisions of a recovered or restored group are ahead of the old group's. The old group may have
/// continued beyond this data, and its revisions, which clients may remember, must not be reused.
pub(crate) const AHEAD: u64 = 1 << 24;

/// A group that replaces another after a recovery or a restore. Its member has not started yet.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct NewGroup {
    pub id: String,
    /// The fingerprint of the group's certificate authority, by which clients authenticate all its members.
    pub authority: Fingerprint,
}

impl NewGroup {
    /// Creates the new group's certificate authority, which stays in the directory until the group has a leader.
    pub(crate) fn found(
        dir: &DataDir,
        cluster: ClusterId,
        key: &ClusterKey,
    ) -> Result<Self, StartError> {
        let authorities = Authorities::found(cluster, key)?;
        dir.tls()?.write_founded(&authorities)?;
        Ok(Self { id: cluster.to_string(), authority: authorities.signing })
    }
}

/// Writes `state` as the checkpoint of a new one-member group. Its revision is set far above the old group's
/// `revision`, so that no revision that clients may have seen is reused. The member's log then continues from there, as
/// after a snapshot.
pub(crate) fn write_state(
    dir: &DataDir,
    mut state: State,
    (id, node): (MemberId, MemberNode),
    term: u64,
    revision: Revision,
) -> Result<(), StartError> {
    let alone = Membership::new(vec![[id].into()], BTreeMap::from([(id, node)]))
        .map_err(StartError::raft)?;
    let founder = alias::LeaderIdOf::<TypeConfig>::new(term, id);
    let applied = LogId::new(founder, revision.0 + AHEAD);
    state.applied = Some(applied);
    state.membership = StoredMembership::new(Some(applied), alone).into();

    let write = |error: CheckpointError| match error {
        CheckpointError::Io(error) => StartError::io("write the checkpoint in", dir.state())(error),
        error => StartError::Raft(format!("the checkpoint cannot be written: {error}")),
    };
    let (mut checkpoint, _) = Checkpoint::open(&dir.state()).map_err(write)?;
    checkpoint.rewrite(&state).map_err(write)
}
