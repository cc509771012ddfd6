//! Supervises a request that changes or downloads data, from its authorization to its response. Each write succeeds
//! only if the client still has its rights, and is recorded for the audit log.

use std::future::poll_fn;
use std::pin::pin;
use std::sync::Arc;
use std::task::Poll;

use futures_util::future::BoxFuture;
use http::StatusCode;
use parking_lot::Mutex;
use portolan_access::{Access, Clearance};
use portolan_api_types::Via;
use portolan_consensus::{
    Author, Committer, Error as StoreError, Member, Revision, Txn, WriteHook,
};
use tokio::time::Instant;

use crate::ApiError;
use crate::audited::{Audited, changes_rows, summarise};

/// Rechecks the client's rights on each write of one request, and collects the request's audit entry.
pub(crate) struct Supervisor {
    access: Arc<Access>,
    /// The stored token and role of the API client. Each write commits only if they are unchanged. `None` if the
    /// client's rights do not come from the store.
    clearance: Option<Clearance>,
    /// If set, the client's permissions are confirmed with the Raft leader through this handle before the handler runs.
    /// This is needed for handlers that act outside a transaction: they change the membership, or call database nodes
    /// or DNS providers. `None` for KV writes, whose transactions check the permissions.
    confirms: Option<Member>,
    record: Mutex<Option<Audited>>,
}

impl Supervisor {
    pub(crate) fn new(
        access: &Arc<Access>,
        clearance: Option<Clearance>,
        confirms: Option<&Member>,
        record: Option<Audited>,
    ) -> Arc<Self> {
        Arc::new(Self {
            access: Arc::clone(access),
            confirms: confirms.filter(|_| clearance.is_some()).cloned(),
            clearance,
            record: Mutex::new(record),
        })
    }

    /// Returns a handle to `member` on which each write rechecks the client's rights and is recorded for the audit log.
    pub(crate) fn handle(self: &Arc<Self>, member: &Member) -> Member {
        member.with_hook(Arc::<Self>::clone(self))
    }

    /// Runs a handler, and aborts it as soon as a write shows that the client has lost its rights.
    pub(crate) async fn run<T>(
        self: &Arc<Self>,
        handler: impl Future<Output = T>,
    ) -> Result<T, ApiError> {
        let work = async {
            if let Some(clearance) = &self.clearance {
                clearance.wait_for_leader().await?;
            }
            self.confirm().await?;
            Ok::<_, ApiError>(handler.await)
        };
        let mut work = pin!(work);
        poll_fn(|cx| {
            let polled = work.as_mut().poll(cx);
            // Abort the handler as soon as a write is refused because the client has lost its rights. To the handler,
            // that refusal looks like a write conflict, which it would retry.
            match self.clearance.as_ref().and_then(Clearance::lost) {
                Some(error) => Poll::Ready(Err(error.into())),
                None => polled,
            }
        })
        .await
    }

    /// Has the leader confirm that the client's token and role are still valid. This commits an empty transaction whose
    /// conditions check the token and the role.
    pub(crate) async fn confirm(self: &Arc<Self>) -> Result<(), ApiError> {
        let Some(member) = &self.confirms else {
            return Ok(());
        };
        let began = Instant::now();
        match self.handle(member).txn(Txn::new()).await {
            // An empty transaction checks the client's rights. If its outcome is unknown, report "no leader" instead of
            // "unknown outcome". The check writes nothing, so the request has certainly changed nothing.
            Err(StoreError::UnknownOutcome { .. } | StoreError::Interrupted { .. }) => {
                let waited_ms = began.elapsed().as_millis() as u64;
                Err(StoreError::NoLeader { waited_ms }.into())
            }
            confirmed => Ok(confirmed.map(drop)?),
        }
    }

    /// Modifies the request's pending audit entry, if it has one.
    pub(crate) fn edit(&self, change: impl FnOnce(&mut Audited)) {
        if let Some(record) = self.record.lock().as_mut() {
            change(record);
        }
    }

    /// Takes the pending audit entry, to be recorded with the response's status.
    pub(crate) fn finish(&self) -> Option<Audited> {
        self.record.lock().take()
    }
}

impl WriteHook for Supervisor {
    fn author(&self) -> Option<Author> {
        self.record.lock().as_ref().map(|record| Author {
            name: record.entry.who.clone(),
            via: record.via.map(Via::as_str),
        })
    }

    fn write<'a>(
        &'a self,
        txn: Txn,
        next: Committer<'a>,
    ) -> BoxFuture<'a, Result<Revision, StoreError>> {
        Box::pin(async move {
            // Update the audit entry before the commit, because the commit goes ahead even if the client disconnects
            // meanwhile.
            let mut earlier = None;
            self.edit(|record| {
                earlier = Some(Box::new(record.entry.clone()));
                record.has_effect = record.has_effect || changes_rows(&txn, next.member());
                summarise(&mut record.entry, &txn, next.member());
            });
            let committed = match &self.clearance {
                Some(clearance) => clearance.commit(txn, next).await,
                None => next.commit(Arc::new(txn)).await,
            };
            let may_have_happened = matches!(
                committed,
                Ok(_) | Err(StoreError::UnknownOutcome { .. } | StoreError::Interrupted { .. })
            );
            if let Some(earlier) = earlier.filter(|_| !may_have_happened) {
                self.edit(|record| record.entry = *earlier);
            }
            committed
        })
    }
}

/// Records a pending audit entry on drop, so that a client cannot keep its change out of the audit by disconnecting.
impl Drop for Supervisor {
    fn drop(&mut self) {
        if let Some(mut record) = self.finish().filter(|record| !record.is_export) {
            record.entry.note = Some("the client hung up before the answer".to_owned());
            let status = StatusCode::GATEWAY_TIMEOUT;
            record.close(&self.access, status, Some("unknown_outcome"));
        }
    }
}
