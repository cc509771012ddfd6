//! Changes of desired records by compare-and-set, so that no change of another writer is lost.

use std::time::Duration;

use http::StatusCode;
use portolan_api_types::record_sets::SetPatch;
use portolan_dns::{RecordKey, ZoneName};
use tokio::sync::Mutex;
use tokio::time::timeout;

use crate::gateways::backoff::Backoff;
use crate::gateways::daemon::Daemon;
use crate::gateways::error::GatewayError;
use crate::gateways::records::Records;

/// How often to retry after transient errors. The retries take 3 to 6 s: enough for an election, yet a wrong `--server`
/// is reported soon.
const RETRIES: usize = 7;

/// Changes the desired records of a daemon.
pub(crate) struct Editor<D> {
    pub(crate) daemon: D,
    /// Locked from each read of the records until the following write, so that the gateway's concurrent requests do not
    /// fail each other's compare-and-set.
    turn: Mutex<()>,
}

impl<D: Daemon> Editor<D> {
    pub(crate) fn new(daemon: D) -> Self {
        Self { daemon, turn: Mutex::new(()) }
    }

    /// Applies `change` to a zone's current records by compare-and-set. `change` must be idempotent, because a write
    /// whose answer is lost is repeated. Conflicts are retried without limit, so wrap the call in [`within`].
    pub(crate) async fn edit<T>(
        &self,
        zone: &ZoneName,
        change: impl Fn(&mut Records) -> T,
    ) -> Result<T, GatewayError> {
        retrying(|| self.attempt(zone, &change)).await
    }

    /// Patches the record sets `keys` one by one, which cannot conflict with other writers.
    pub(crate) async fn patch(
        &self,
        zone: &ZoneName,
        keys: &[RecordKey],
        patch: &SetPatch,
    ) -> Result<(), GatewayError> {
        for key in keys {
            retrying(|| self.daemon.patch(zone, key, patch)).await?;
        }
        Ok(())
    }

    async fn attempt<T>(
        &self,
        zone: &ZoneName,
        change: &impl Fn(&mut Records) -> T,
    ) -> Result<T, GatewayError> {
        let _turn = self.turn.lock().await;
        let (before, tag) = self.daemon.records(zone).await?;
        let mut after = before.clone();
        let outcome = change(&mut after);
        if after != before {
            self.daemon.replace(zone, &after, &tag).await?;
        }
        Ok(outcome)
    }
}

async fn retrying<T, A>(attempt: impl Fn() -> A) -> Result<T, GatewayError>
where
    A: Future<Output = Result<T, GatewayError>>,
{
    let mut backoff = Backoff::new();
    let mut retries = 0;
    loop {
        match attempt().await {
            // Another writer changed the zone first. Retry without a limit.
            Err(error) if error.is_refusal(StatusCode::PRECONDITION_FAILED) => {}
            Err(error) if error.is_transient() && retries < RETRIES => retries += 1,
            outcome => return outcome,
        }
        backoff.pause().await;
    }
}

/// Limits the time of requests to the daemon.
pub(crate) async fn within<T>(
    limit: Duration,
    work: impl Future<Output = Result<T, GatewayError>>,
) -> Result<T, GatewayError> {
    match timeout(limit, work).await {
        Ok(outcome) => outcome,
        Err(_) => Err(GatewayError::TimedOut {
            after: limit,
            reason: "the daemon does not answer, or other writers keep changing the zone"
                .to_owned(),
        }),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::gateways::twin::{Fault, Twin, add, zone};

    async fn add_www(twin: &Twin) -> Result<(), GatewayError> {
        let change = |records: &mut Records| add(records, "www A 192.0.2.1");
        Editor::new(twin.clone()).edit(&zone(), change).await
    }

    #[tokio::test(start_paused = true)]
    async fn a_change_between_the_read_and_the_write_is_kept() {
        let twin = Twin::default();
        twin.suffer([Fault::Overtaken("mail A 192.0.2.25")]);
        add_www(&twin).await.unwrap();
        assert_eq!(twin.values(), ["mail A 192.0.2.25", "www A 192.0.2.1"]);
    }

    #[tokio::test(start_paused = true)]
    async fn a_write_whose_answer_is_lost_is_made_once() {
        let twin = Twin::default();
        twin.suffer([Fault::Status(503), Fault::AnswerLost]);
        add_www(&twin).await.unwrap();
        assert_eq!(twin.values(), ["www A 192.0.2.1"]);
        assert_eq!(twin.revision(), 1);
    }

    #[tokio::test(start_paused = true)]
    async fn a_refusal_and_a_long_outage_are_reported() {
        for faults in [vec![Fault::Status(403)], vec![Fault::Status(503); RETRIES + 1]] {
            let twin = Twin::default();
            twin.suffer(faults);
            assert!(add_www(&twin).await.is_err());
        }
    }
}
