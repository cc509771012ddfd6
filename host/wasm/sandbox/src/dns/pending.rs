//! Waits for changes that a DNS provider applies asynchronously.

use std::time::Duration;

use portolan_types::message;
use tokio::time::{Instant, sleep_until};

use super::results::{Each, Outcome};
use crate::log::quoted;
use crate::wit::exports::portolan::dns::provider::{Job, Outcome as Progress};
use crate::{CallError, ProviderError};

const SHORTEST_PAUSE: Duration = Duration::from_millis(100);
const LONGEST_PAUSE: Duration = Duration::from_secs(10);

/// Polls the pending DNS changes until all have finished or the time limit `patience` has passed.
pub(super) async fn settled<F: Future<Output = Result<Each<Progress>, CallError>>>(
    mut results: Each<Progress>,
    patience: Duration,
    poll: impl Fn(Vec<String>) -> F,
) -> Each<Outcome> {
    let end = Instant::now() + patience;
    let mut at_least = SHORTEST_PAUSE;
    let mut failure = String::new();
    while let Some(ms) = jobs(&results).map(|job| job.poll_after_ms).min() {
        let pause = Duration::from_millis(ms.into()).min(LONGEST_PAUSE);
        let next = Instant::now() + pause.max(at_least);
        if next > end {
            break;
        }
        sleep_until(next).await;
        let ids = jobs(&results).map(|job| job.id.clone()).collect();
        match poll(ids).await {
            Ok(polled) => {
                let pending = results.iter_mut().filter(|result| job(result).is_some());
                pending.zip(polled).for_each(|(result, new)| *result = new);
                (at_least, failure) = (SHORTEST_PAUSE, String::new());
            }
            // A failed poll says nothing about the changes, so back off and poll again.
            Err(error) => {
                at_least = match error.provider() {
                    Some(ProviderError::Throttled { retry_after: Some(wait), .. }) => {
                        at_least.max(*wait)
                    }
                    _ => 2 * at_least,
                };
                failure = format!("; {error}");
            }
        }
    }
    let outcome = |progress| match progress {
        Progress::Applied => Ok(Outcome::Applied),
        Progress::Already => Ok(Outcome::Already),
        Progress::Stale => Ok(Outcome::Stale),
        Progress::Pending(job) => Err(ProviderError::UnknownOutcome(message!(
            "plugin-job-not-ended-within-pending",
            "the job `{id}` has not ended within {patience:?} (`pending_ms`){failure}",
            id = quoted(&job.id)
        ))),
    };
    results.into_iter().map(|result| result.and_then(outcome)).collect()
}

fn jobs(results: &[Result<Progress, ProviderError>]) -> impl Iterator<Item = &Job> {
    results.iter().filter_map(job)
}

fn job(result: &Result<Progress, ProviderError>) -> Option<&Job> {
    match result {
        Ok(Progress::Pending(job)) => Some(job),
        _ => None,
    }
}
