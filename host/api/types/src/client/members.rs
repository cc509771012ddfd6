//! Chooses the member that gets a request, and decides when to retry the request at the next member.
//!
//! A write that was sent to a hanging member cannot be retried at another, because it may still take effect. So members
//! are first probed for readiness, which is always safe to repeat.

use std::time::Duration;

use parking_lot::Mutex;
use reqwest::{Method, Response};
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep_until, timeout};

use crate::client::error::CallError;
use crate::client::link::{Failure, Link, Outgoing};

/// How long a readiness probe of one member may take before the next member is probed too.
const HEAD_START: Duration = Duration::from_millis(500);
/// How long a member that was ready gets requests without another readiness probe.
const READY_FOR: Duration = Duration::from_secs(2);

/// The API error codes that mean a member has not started the request. Another member may still be able to serve it.
const NOT_BEGUN: [&str; 9] = [
    "no_leader",
    "not_initialised",
    "removed",
    "shutting_down",
    "starting",
    "tls_required",
    "too_many_bodies",
    "too_many_connections",
    "unknown_host",
];

/// The members that a client knows; at least one.
#[derive(Debug)]
pub(crate) struct Members {
    links: Vec<Link>,
    chosen: Mutex<Chosen>,
}

/// The member to which the client currently sends requests first.
#[derive(Debug, Clone, Copy)]
struct Chosen {
    index: usize,
    /// The client uses the chosen member until this time. After that, it probes the members again to find a ready one.
    until: Instant,
}

/// The indexes of the members that have failed, each with its error.
type Silent = Vec<(usize, CallError)>;

impl Members {
    pub(crate) fn new(links: Vec<Link>) -> Self {
        let (index, until) = (0, Instant::now());
        let chosen = Mutex::new(Chosen { index, until });
        Self { links, chosen }
    }

    pub(crate) fn link(&self, index: usize) -> &Link {
        &self.links[index]
    }

    /// The index of the member that answered last.
    pub(crate) fn current(&self) -> usize {
        self.chosen.lock().index
    }

    /// Tries the members in turn, until one answers or may have executed the request. Returns the index of that member
    /// and its response.
    pub(crate) async fn send(
        &self,
        request: &Outgoing,
    ) -> Result<(usize, Response, Vec<u8>), CallError> {
        if let [only] = &self.links[..] {
            let (response, body) = only.send(request).await.map_err(|it| it.error)?;
            return Ok((0, response, body));
        }
        let mut failed = Silent::new();
        while let Some(index) = self.choose(&mut failed).await {
            match self.links[index].send(request).await {
                Ok((response, body)) => {
                    self.chosen.lock().index = index;
                    return Ok((index, response, body));
                }
                Err(failure) => {
                    // Probe the members' readiness again before the next request, so that it avoids this failed member
                    // even if the current request is not retried.
                    if may_repeat(&Method::GET, &failure) {
                        self.chosen.lock().until = Instant::now();
                    }
                    if !may_repeat(&request.method, &failure) {
                        return Err(failure.error);
                    }
                    failed.push((index, failure.error));
                }
            }
        }
        failed.sort_by_key(|(index, _)| *index);
        let failed = failed.into_iter();
        Err(of_all(Vec::from_iter(
            failed.map(|(index, error)| (self.links[index].base.as_str(), error)),
        )))
    }

    /// Completes once the member at `index` is not ready and another member is.
    pub(crate) async fn until_replaced(&self, index: usize) {
        if self.links.len() == 1 {
            return std::future::pending().await;
        }
        loop {
            let until = self.chosen.lock().until;
            sleep_until(until).await;
            match self.find_ready(index, &mut Silent::new()).await {
                Ok(ready) if ready != index => return,
                Ok(_) => {}
                Err(_) => self.chosen.lock().until = Instant::now() + READY_FOR,
            }
        }
    }

    /// Chooses a member that has not failed yet: a ready one, or else any that answers, because the status and stale
    /// reads need no leader. Members that do not answer are added to `failed`.
    async fn choose(&self, failed: &mut Silent) -> Option<usize> {
        let Chosen { index, until } = *self.chosen.lock();
        if failed.is_empty() && Instant::now() < until {
            return Some(index);
        }
        self.find_ready(index, failed).await.map_or_else(|alive| alive, Some)
    }

    /// Probes the members in turn, starting at `first`, and chooses the first that is ready. If none is, the error
    /// holds the first member that answered at all.
    async fn find_ready(&self, first: usize, failed: &mut Silent) -> Result<usize, Option<usize>> {
        let in_turn = (first..self.links.len()).chain(0..first);
        let in_turn = in_turn.filter(|index| failed.iter().all(|(it, _)| it != index));
        let mut waiting = Vec::from_iter(in_turn).into_iter();
        let (mut asked, mut alive) = (JoinSet::new(), None);
        loop {
            if let Some(index) = waiting.next() {
                let link = self.links[index].clone();
                asked.spawn(async move { (index, link.is_ready().await) });
            }
            match timeout(HEAD_START, asked.join_next()).await {
                Ok(Some(Ok((index, Ok(true))))) => {
                    let until = Instant::now() + READY_FOR;
                    *self.chosen.lock() = Chosen { index, until };
                    return Ok(index);
                }
                Ok(Some(Ok((index, Ok(false))))) => alive = alive.or(Some(index)),
                Ok(Some(Ok((index, Err(error))))) => failed.push((index, error)),
                Ok(None) => return Err(alive),
                Ok(Some(Err(_))) | Err(_) => {}
            }
        }
    }
}

/// Whether a failed request may be retried at another member: the retry could succeed, and cannot apply a change twice.
fn may_repeat(method: &Method, Failure { error, was_sent }: &Failure) -> bool {
    let is_not_begun = error.code().is_some_and(|code| NOT_BEGUN.contains(&code));
    // A 502 without an error code comes from a proxy in front of a member that is down.
    let is_of_proxy = error.status() == Some(502) && error.code().is_none();
    !was_sent || is_not_begun || method == Method::GET && (error.is_transient() || is_of_proxy)
}

/// Combines the members' errors into one that lists each address with its cause. If any member answered, the error has
/// that response's status.
fn of_all(failed: Vec<(&str, CallError)>) -> CallError {
    let causes = failed.iter().map(|(address, error)| match error {
        CallError::Unreachable { reason, .. } => format!("{address} ({reason})"),
        refusal => format!("{address} ({refusal})"),
    });
    let causes = Vec::from_iter(causes).join(", ");
    let answer = failed.into_iter().find(|(_, error)| error.status().is_some());
    match answer {
        Some((_, CallError::Refused { status, code, .. })) => {
            let message = format!("no member can answer: {causes}");
            CallError::Refused { status, code, message, original: None }
        }
        _ => CallError::Unreachable {
            server: "any member".to_owned(),
            reason: causes,
            is_port_closed: false,
        },
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn refused(status: u16, code: Option<&str>) -> CallError {
        let (code, message) = (code.map(str::to_owned), "no".to_owned());
        CallError::Refused { status, code, message, original: None }
    }

    fn broken() -> CallError {
        let (server, reason) = ("a".to_owned(), "reset".to_owned());
        CallError::Unreachable { server, reason, is_port_closed: false }
    }

    #[test]
    fn a_change_is_only_repeated_if_it_cannot_have_happened() {
        for (error, was_sent, read, change) in [
            (broken(), false, true, true),
            (broken(), true, true, false),
            (refused(503, Some("no_leader")), true, true, true),
            (refused(410, Some("removed")), true, true, true),
            (refused(503, Some("unavailable")), true, true, false),
            (refused(504, Some("unknown_outcome")), true, true, false),
            (refused(503, None), true, true, false),
            (refused(502, None), true, true, false),
            (refused(502, Some("provider")), true, false, false),
            (refused(401, Some("bad_token")), true, false, false),
            (refused(404, Some("not_found")), true, false, false),
        ] {
            let failure = Failure { error, was_sent };
            let repeated = [Method::GET, Method::PUT].map(|it| may_repeat(&it, &failure));
            assert_eq!(repeated, [read, change], "{:?}", failure.error);
        }
    }

    #[test]
    fn the_error_names_each_address_with_its_cause() {
        let silent = of_all(vec![("a", broken()), ("b", broken())]);
        let expected = "cannot reach any member: a (reset), b (reset)";
        assert_eq!(silent.to_string(), expected);
        let mixed = of_all(vec![("a", broken()), ("b", refused(503, None))]);
        assert_eq!(mixed.to_string(), "no member can answer: a (reset), b (no)");
        assert_eq!(mixed.status(), Some(503));
    }
}
