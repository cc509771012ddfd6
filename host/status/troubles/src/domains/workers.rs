//! The leader's workers that keep failing.

use portolan_consensus::{MemberId, WorkerView};
use portolan_types::{Trouble, TroubleKind, age_ms, message};

/// How long a worker must keep failing before it is reported. Workers retry, and many errors are transient.
const LASTS_MS: u64 = 30_000;

/// Reports the workers of a member that have been failing for at least `LASTS_MS`.
pub(crate) fn failing(member: MemberId, workers: &[WorkerView], now_ms: u64) -> Vec<Trouble> {
    let failing = workers.iter().filter_map(|worker| {
        let (name, error) = (&worker.name, worker.error.as_ref()?);
        if age_ms(error.since_ms, now_ms) < LASTS_MS {
            return None;
        }
        let text = message!(
            "status-worker-leader-member-keeps-failing",
            "the worker {name} of the leader, member {member}, keeps failing: {reason}",
            reason = error.reason
        );
        Some(Trouble::new(TroubleKind::WorkerFailing, name, text).since(error.since_ms))
    });
    failing.collect()
}

#[cfg(test)]
mod tests {
    use portolan_consensus::WorkerFailure;
    use portolan_types::Message;

    use super::*;

    #[test]
    fn a_worker_is_in_trouble_once_it_has_failed_for_a_while() {
        let worker = |name: &str, error: Option<WorkerFailure>| WorkerView {
            name: name.into(),
            since_ms: 1,
            error,
            progress: None,
        };
        let error = WorkerFailure { reason: "no answer".into(), since_ms: 1_000 };
        let workers = [worker("steering/health", None), worker("steering/zones", Some(error))];
        assert_eq!(failing(2, &workers, 1_000 + LASTS_MS - 1), []);
        let text = "the worker steering/zones of the leader, member 2, keeps failing: no answer";
        let expected = Trouble {
            since_ms: Some(1_000),
            ..Trouble::new(TroubleKind::WorkerFailing, "steering/zones", Message::verbatim(text))
        };
        assert_eq!(failing(2, &workers, 1_000 + LASTS_MS), [expected]);
    }
}
