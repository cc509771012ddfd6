//! The leader's workers: background tasks that run while this member leads, with their errors and progress.

use std::fmt::Display;
use std::sync::{Arc, Weak};

use parking_lot::Mutex;
use portolan_types::{Message, ToMessage, now_ms};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use tokio_util::sync::CancellationToken;

use crate::member::Member;

/// The status of one background worker of the leader.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct WorkerView {
    /// The name of the worker's job and of its part of that job, such as `steering/zones`.
    pub name: String,
    /// When the worker started, in milliseconds since 1970.
    pub since_ms: u64,
    /// Why the worker is failing. Null if its last attempt succeeded.
    pub error: Option<WorkerFailure>,
    /// The worker's progress, if it has several tasks.
    pub progress: Option<String>,
}

/// Why one of the leader's background tasks keeps failing, and since when.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct WorkerFailure {
    /// The last error.
    pub reason: Message,
    /// When the current run of failures began, in milliseconds since 1970.
    pub since_ms: u64,
}

impl WorkerView {
    /// Records a failure, and returns whether its reason is new.
    fn fail(&mut self, reason: &Message, now_ms: u64) -> bool {
        let before = self.error.take();
        let is_new = before.as_ref().is_none_or(|error| error.reason != *reason);
        self.error = Some(WorkerFailure {
            reason: reason.to_owned(),
            since_ms: before.map_or(now_ms, |error| error.since_ms),
        });
        is_new
    }
}

/// The handle through which a worker reports its status. The worker is listed until this is dropped.
pub struct Worker {
    view: Arc<Mutex<WorkerView>>,
    all: Workers,
}

impl Worker {
    /// Creates a status reporter for a background task that runs without a `Member`. It does not appear in any member's
    /// list of workers.
    pub fn unlisted(name: &str) -> Self {
        Workers::default().start(name.to_owned())
    }

    /// Starts a child worker for one part of this worker's job. The child reports its status separately from this
    /// worker.
    pub fn part(&self, name: impl Display) -> Self {
        let name = format!("{}/{name}", self.view.lock().name);
        self.all.start(name)
    }

    /// Reports the result of an attempt.
    pub fn report<T, E: ToMessage>(&self, result: &Result<T, E>) {
        match result {
            Ok(_) => self.succeeded(),
            Err(error) => self.failed(error),
        }
    }

    /// Reports that an attempt failed and will be retried. The failure is logged if its reason is new.
    pub fn failed(&self, reason: impl ToMessage) {
        let reason = reason.to_message();
        let mut view = self.view.lock();
        if view.fail(&reason, now_ms()) {
            tracing::warn!(what = %view.name, error = %reason, "work of the leader fails");
        }
    }

    /// Reports that an attempt succeeded.
    pub fn succeeded(&self) {
        let mut view = self.view.lock();
        if view.error.take().is_some() {
            tracing::info!(what = %view.name, "work of the leader succeeds again");
        }
    }

    /// Reports the worker's progress: `under_way` of its `all` tasks are running.
    pub fn progress(&self, under_way: usize, all: usize) {
        let text = (all > 0).then(|| format!("{under_way} of {all} under way"));
        self.view.lock().progress = text;
    }
}

/// The workers that run on this member. Clones share the list.
#[derive(Clone, Default)]
pub(crate) struct Workers(Arc<Mutex<Vec<Weak<Mutex<WorkerView>>>>>);

impl Workers {
    pub(crate) fn start(&self, name: String) -> Worker {
        let view = Arc::new(Mutex::new(WorkerView {
            name,
            since_ms: now_ms(),
            error: None,
            progress: None,
        }));
        let mut all = self.0.lock();
        all.retain(|worker| worker.strong_count() > 0);
        all.push(Arc::downgrade(&view));
        Worker { view, all: self.clone() }
    }

    fn views(&self) -> Vec<WorkerView> {
        let all = self.0.lock();
        let running = all.iter().filter_map(Weak::upgrade);
        running.map(|worker| worker.lock().clone()).collect()
    }
}

impl Member {
    /// Runs `work` whenever this member leads, until `shutdown`. When leadership or the daemon ends, this
    /// cancels the token that `work` was given, and waits for `work` to return. Meanwhile `work` reports its
    /// errors and its progress to the [`Worker`], and [`Member::workers`] lists them. No work starts while the
    /// group's [upgrade is unfinished](Member::unfinished_upgrade).
    pub async fn while_leading<F>(
        &self,
        what: &str,
        shutdown: CancellationToken,
        work: impl Fn(CancellationToken, Worker) -> F + Send + Sync,
    ) where
        F: Future<Output = ()> + Send,
    {
        let mut leadership = self.leadership();
        shutdown.run_until_cancelled(self.gate_opened()).await;
        loop {
            let led = tokio::select! {
                biased;
                () = shutdown.cancelled() => return,
                led = leadership.wait_for(|now| now.is_self) => led.map(|now| now.term),
            };
            // Return on an error: the channel that reports leadership closes only when the member was dropped.
            let Ok(led) = led else { return };
            tracing::info!(what, term = led, "work of the leader starts");
            let term = shutdown.child_token();
            let worker = self.0.workers.start(what.to_owned());
            let work = work(term.clone(), worker);
            let lost = async {
                let _ = leadership.wait_for(|now| !now.is_self || now.term != led).await;
            };
            tokio::pin!(work);
            tokio::select! {
                () = &mut work => {}
                () = lost => {
                    term.cancel();
                    work.await;
                }
            }
            tracing::info!(what, term = led, "work of the leader ends");
        }
    }

    /// The leader's workers that run on this member, in the order of their start. Empty if this member does not lead.
    pub fn workers(&self) -> Vec<WorkerView> {
        self.0.workers.views()
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;
    use crate::testing::start_ready;

    #[test]
    fn a_failure_keeps_its_first_time_and_each_reason_is_new_once() {
        let mut view =
            WorkerView { name: "zones".into(), since_ms: 1, error: None, progress: None };
        assert!(view.fail(&"no answer".into(), 10));
        assert!(!view.fail(&"no answer".into(), 20));
        assert!(view.fail(&"no space".into(), 30));
        let expected = WorkerFailure { reason: "no space".into(), since_ms: 10 };
        assert_eq!(view.error, Some(expected));
    }

    #[test]
    fn each_part_reports_for_itself_until_it_ends() {
        let workers = Workers::default();
        let steering = workers.start("steering".into());
        let (zones, health) = (steering.part("zones"), steering.part("health"));
        drop(steering);
        let errors = || -> Vec<(String, Option<String>)> {
            let views = workers.views().into_iter();
            views
                .map(|view| (view.name, view.error.map(|error| error.reason.to_string())))
                .collect()
        };
        let (zones_name, health_name) = ("steering/zones".to_owned(), "steering/health".to_owned());
        zones.report(&Err::<(), _>(Message::from("no answer")));
        health.report(&Ok::<_, Message>(()));
        let failing = (zones_name.clone(), Some("no answer".to_owned()));
        assert_eq!(errors(), [failing, (health_name.clone(), None)]);
        zones.succeeded();
        assert_eq!(errors(), [(zones_name, None), (health_name.clone(), None)]);
        drop(zones);
        assert_eq!(errors(), [(health_name, None)]);
    }

    #[test]
    fn progress_is_shown_while_there_are_tasks() {
        let workers = Workers::default();
        let worker = workers.start("zones".into());
        let progress = || workers.views().remove(0).progress;
        worker.progress(1, 3);
        assert_eq!(progress().as_deref(), Some("1 of 3 under way"));
        worker.progress(0, 0);
        assert_eq!(progress(), None);
    }

    #[tokio::test(flavor = "multi_thread")]
    async fn a_member_lists_its_workers_while_it_leads() {
        let data = tempfile::tempdir().unwrap();
        let member = start_ready(data.path()).await;
        let stop = CancellationToken::new();
        let work = |term: CancellationToken, worker: Worker| async move {
            worker.failed(Message::from("no answer"));
            term.cancelled().await;
        };
        let listed = async {
            while member.workers().iter().all(|view| view.error.is_none()) {
                tokio::time::sleep(Duration::from_millis(5)).await;
            }
            assert_eq!(member.workers()[0].name, "steering");
            stop.cancel();
        };
        tokio::join!(member.while_leading("steering", stop.clone(), work), listed);
        assert_eq!(member.workers(), []);
        member.lifecycle().shutdown().await.unwrap();
    }
}
