//! Detects old copies of a data directory that were put back.
//!
//! Such a copy lacks what its member promised since: votes, and entries that it acknowledged. It looks just
//! like a member that was down for a while. So each start of a member is a *run* with its own number and
//! token. The run is written into the directory before anything else happens, and the group remembers the
//! last run of every member. A directory that is behind that run was copied before it.

use std::time::Duration;

use portolan_store::{Consistency, Incarnation, MemberId, Revision, Run, Space, Txn};
use serde::{Deserialize, Serialize};

use crate::documents::{Document, DocumentError, Documents, decode, encode};
use crate::error::StartError;
use crate::member::{Member, WeakMember};

/// The pause before the group is asked again.
const RETRY: Duration = Duration::from_secs(1);

/// What the group remembers of a member.
#[derive(Debug, Serialize, Deserialize)]
struct LastRun {
    /// The data directory of the run: an emptied directory starts to count again.
    incarnation: Incarnation,
    run: Run,
}

impl Document for LastRun {}

/// Reports this run to the group, and stops the member if the group knows a later one.
pub(crate) async fn report(member: WeakMember, run: Run) {
    while let Some(member) = member.upgrade().filter(|member| !member.is_stopping()) {
        match tell(&member, run).await {
            Ok(true) => return,
            Ok(false) => {
                let old = StartError::OldCopy {
                    id: member.id(),
                    data: member.group().dir.path().to_path_buf(),
                };
                member.fail(old.to_string());
                return;
            }
            // Without a leader the question stays open.
            Err(_) => {}
        }
        drop(member);
        tokio::time::sleep(RETRY).await;
    }
}

/// Returns whether this run is the latest that the group knows.
async fn tell(member: &Member, run: Run) -> Result<bool, DocumentError> {
    let documents = Documents::new(member.clone(), Space::System);
    let key = format!("runs/{}", member.id());
    let incarnation = member.group().incarnation();
    let known = documents
        .load::<LastRun>(&key, Consistency::Linearizable)
        .await?;
    let guard = known.as_ref().map_or(Revision::ZERO, |it| it.modified);
    let last = known
        .map(|it| it.document)
        .filter(|last| last.incarnation == incarnation);
    if last.is_some_and(|last| run.has_forgotten(last.run)) {
        return Ok(false);
    }
    let document = encode(&LastRun { incarnation, run });
    let txn =
        Txn::new()
            .guard(Space::System, key.as_str(), guard)
            .put(Space::System, key, document);
    documents.commit(txn).await.map(|_| true)
}

/// The last run of a member with this data directory, as of what `member` has applied.
pub(crate) fn last_of(member: &Member, id: MemberId, incarnation: Incarnation) -> Option<Run> {
    let key = format!("runs/{id}");
    let last: LastRun = decode(&key, &member.peek(Space::System, &key)?.value).ok()?;
    (last.incarnation == incarnation).then_some(last.run)
}
