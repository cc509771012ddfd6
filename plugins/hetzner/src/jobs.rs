//! Tracks changes in progress. Each write starts an action that takes seconds, so a call does not wait for it: an
//! unfinished change is returned as pending, and `poll` continues it.
//!
//! It is undocumented whether a zone is locked while an action runs. So all changes are sent at once, and a change that
//! the service refuses waits until the running actions have finished.

use portolan_plugin::{
    Host,
    dns::{self, Error, Outcome},
    records::half_made,
};
use serde::{Deserialize, Serialize};

use crate::{
    api::{Api, Step, ended},
    failure::Failure,
};

/// The maximum number of record changes in one plugin call. Hetzner usually takes four seconds for each. Even if they
/// run one by one, the last change starts within [`SENDS_FOR`].
pub(crate) const CHANGES_PER_CALL: u32 = 8;
/// A write is sent at most this many seconds after the zone was read. Hetzner needs up to 17 s to carry it out, and
/// must finish before the daemon stops polling after a minute.
const SENDS_FOR: u64 = 40;
/// The polling interval in milliseconds. It matches the rate limit, which refills by one request per second.
const POLL_MS: u32 = 1_000;

/// A change and its progress. Its JSON is the job id that the daemon passes to `poll`.
#[derive(Serialize, Deserialize)]
pub(crate) struct Job {
    /// Describes the change in messages: "creating www.example.com A".
    what: String,
    /// The id of the asynchronous action that Hetzner is running for this job, if there is one.
    action: Option<u64>,
    /// How many steps have ended.
    done: usize,
    /// Whether this job must wait for Hetzner's running asynchronous actions, because Hetzner refused a request while
    /// one of them ran.
    was_locked_out: bool,
    /// The deadline for sending the next API request (step) of this record set change, in seconds since 1970.
    until: u64,
    turn: Turn,
    steps: Vec<Step>,
}

/// A record set change's place in the sending order. The order covers all changes passed to one `apply` call of the
/// plugin.
#[derive(Serialize, Deserialize)]
pub(crate) struct Turn {
    /// Changes with a lower rank are sent first.
    pub(crate) rank: usize,
    pub(crate) name: String,
    /// Whether this change must wait until the earlier changes to the same name have succeeded.
    pub(crate) follows: bool,
}

impl Job {
    pub(crate) fn new(host: &dyn Host, what: String, turn: Turn, steps: Vec<Step>) -> Self {
        Self {
            what,
            action: None,
            done: 0,
            was_locked_out: false,
            until: host.now().seconds + SENDS_FOR,
            turn,
            steps,
        }
    }

    pub(crate) fn parse(id: &str) -> Result<Self, Error> {
        serde_json::from_slice(id.as_bytes())
            .map_err(|_| Error::Invalid(format!("`{id}` is not a job")))
    }

    /// Converts the failure of a step to the failure of the whole change, which is partly applied if earlier steps
    /// succeeded.
    fn failed(&self, failure: Failure) -> Failure {
        if self.done == 0 {
            return failure;
        }
        let (Failure::Overtaken(error) | Failure::Other(error)) = failure;
        half_made(error, &format!("after {} of {} steps", self.done, self.steps.len())).into()
    }
}

/// Advances each job (a change of a record set) as far as possible without waiting for Hetzner. Returns one result per
/// job.
pub(crate) fn advance(
    api: &Api,
    host: &dyn Host,
    zone: &str,
    mut jobs: Vec<Job>,
) -> Vec<Result<Outcome, Failure>> {
    let mut pass = Pass {
        api,
        host,
        zone,
        running: jobs.iter().filter(|job| job.action.is_some()).count(),
        is_busy: false,
        is_locked: false,
        stopped: None,
    };
    let mut order: Vec<usize> = (0..jobs.len()).collect();
    order.sort_unstable_by_key(|&index| jobs[index].turn.rank);
    let mut results = vec![Ok(Outcome::Applied); jobs.len()];
    // The domain names that have a failed change, and those that have a pending one.
    let (mut failed, mut pending) = (Vec::new(), Vec::new());
    for index in order {
        let job = &mut jobs[index];
        let name = job.turn.name.clone();
        let ended = if job.turn.follows && failed.contains(&name) {
            let text =
                format!("{}: not sent, because a related change of this name has failed", job.what);
            Some(Err(Error::Conflict(text).into()))
        } else if job.turn.follows && pending.contains(&name) {
            None
        } else {
            pass.advance(job)
        };
        match ended {
            Some(Ok(())) => {}
            Some(Err(failure)) => {
                failed.push(name);
                results[index] = Err(job.failed(failure));
            }
            None => {
                pending.push(name);
                results[index] = Ok(Outcome::Pending(dns::Job {
                    id: serde_json::to_string(job).unwrap_or_default(),
                    poll_after_ms: pass.pause_ms(),
                }));
            }
        }
    }
    results
}

/// The state of one pass over the pending record changes (jobs), within a single `apply` or `poll` call.
struct Pass<'a> {
    api: &'a Api,
    host: &'a dyn Host,
    zone: &'a str,
    /// How many of the asynchronous actions that these jobs started at Hetzner may still be running.
    running: usize,
    /// Hetzner applies changes through asynchronous actions. This says whether the current polling pass has found one
    /// still running. If so, later actions are not polled, because they rarely finish sooner.
    is_busy: bool,
    /// Whether Hetzner has refused a request in this pass because another asynchronous action was running in the zone.
    is_locked: bool,
    /// The error after which no more requests are sent, such as throttling or a rejected token.
    stopped: Option<Error>,
}

impl Pass<'_> {
    /// Runs the API requests of one record change (`job`) as far as possible. Returns the result, or `None` while the
    /// change has to wait.
    fn advance(&mut self, job: &mut Job) -> Option<Result<(), Failure>> {
        loop {
            let result = match job.action {
                Some(id) => self.check(id, job)?,
                None if job.done >= job.steps.len() => return Some(Ok(())),
                None => self.send(job)?,
            };
            if result.is_err() {
                return Some(result);
            }
        }
    }

    fn check(&mut self, id: u64, job: &mut Job) -> Option<Result<(), Failure>> {
        if self.is_busy {
            return None;
        }
        let result = match self.api.action(self.host, id, &job.what) {
            Ok(action) => ended(&action, &job.what),
            Err(Error::Transient(_)) => None,
            Err(error @ Error::Throttled(_)) => {
                self.stopped = Some(error);
                None
            }
            // Hetzner has already accepted the change, so a failure to poll its progress makes the outcome unknown,
            // whatever the error is.
            Err(error) => {
                let text =
                    format!("{}: its action could not be followed: {}", job.what, error.text());
                Some(Err(Error::UnknownOutcome(text).into()))
            }
        };
        self.is_busy = result.is_none();
        if let Some(result) = &result {
            self.running -= 1;
            job.action = None;
            job.done += usize::from(result.is_ok());
        }
        result
    }

    fn send(&mut self, job: &mut Job) -> Option<Result<(), Failure>> {
        if let Some(error) = &self.stopped {
            return Some(Err(error.clone().into()));
        }
        if self.host.now().seconds > job.until {
            let text =
                format!("{}: the zone was busy with other changes for {SENDS_FOR} s", job.what);
            return Some(Err(Error::Transient(text).into()));
        }
        if self.running > 0 && (self.is_locked || job.was_locked_out) {
            job.was_locked_out = true;
            return None;
        }
        match self.api.begin(self.host, self.zone, &job.steps[job.done], &job.what) {
            Ok(action) => {
                let result = ended(&action, &job.what);
                match result {
                    None => {
                        job.action = Some(action.id);
                        self.running += 1;
                    }
                    Some(Ok(())) => job.done += 1,
                    Some(Err(_)) => {}
                }
                result.or(Some(Ok(())))
            }
            Err(Failure::Other(Error::Transient(_))) if self.running > 0 => {
                self.is_locked = true;
                job.was_locked_out = true;
                None
            }
            Err(failure) => {
                if let Failure::Other(
                    error @ (Error::Throttled(_) | Error::Auth(_) | Error::Denied(_)),
                ) = &failure
                {
                    self.stopped = Some(error.clone());
                }
                Some(Err(failure))
            }
        }
    }

    fn pause_ms(&self) -> u32 {
        match &self.stopped {
            Some(Error::Throttled(throttle)) => throttle.retry_after_ms.unwrap_or(POLL_MS),
            _ => POLL_MS,
        }
    }
}
