//! Keeps a former leader from acting on a site's move plan.
//!
//! A member forwards its writes to the current leader. So a former leader that was paused in the middle of a step could
//! move a master long after its plan was rolled back. To prevent that, each new leader rewrites one key before its
//! first step. Every write of a step succeeds only if that key is unchanged since. This includes the writes to DNS
//! steering and clusters.

use std::sync::Arc;

use futures_util::future::BoxFuture;
use portolan_consensus::Consistency::Linearizable;
use portolan_consensus::documents::guarded_put;
use portolan_consensus::{Committer, Error, Revision, Txn, WriteHook};
use portolan_site_model::SitesError;
use portolan_types::{Document, MemberId};
use serde::{Deserialize, Serialize};

use crate::store::{RUNNER, SPACE, SiteStore};

/// The stored record of which member may carry out the plans that evacuate or return a site.
#[derive(Default, Serialize, Deserialize)]
struct Runner {
    member: MemberId,
}

impl Document for Runner {}

#[derive(Clone, Copy)]
pub(crate) struct Fence(Revision);

impl Fence {
    /// Stores this member as the one that runs site evacuations and returns. It reads the record's revision, confirms
    /// its leadership, and then writes with a compare-and-set. So the write fails if a newer leader has stored itself
    /// meanwhile.
    pub(crate) async fn claim(store: &SiteStore) -> Result<Self, SitesError> {
        let (read, _) = store.load_or_default::<Runner>(RUNNER, Linearizable).await?;
        store.member.confirm_leadership().await?;
        let runner = Runner { member: store.member.id() };
        store.commit(guarded_put(RUNNER, read, &runner)).await.map(Self)
    }
}

impl WriteHook for Fence {
    fn write<'a>(
        &'a self,
        txn: Txn,
        next: Committer<'a>,
    ) -> BoxFuture<'a, Result<Revision, Error>> {
        Box::pin(next.commit(Arc::new(txn.guard(SPACE, RUNNER, self.0))))
    }
}
