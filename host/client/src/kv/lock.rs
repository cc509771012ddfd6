//! `portolan kv lock`: a command that runs in one place at a time.
//!
//! The lock is a key with a lease. The command is killed before the lease can have ended. That fails if this process is
//! itself suspended or killed, so the command gets the key's revision as a fencing token.

use std::io::{IsTerminal as _, stdin};
use std::os::unix::process::ExitStatusExt as _;
use std::pin::pin;
use std::time::Duration;

use clap::Args;
use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;
use reqwest::Method;
use serde_json::json;
use tokio::process::Command;
use tokio::signal::unix::{SignalKind, signal};
use tokio::time::{Instant, sleep, timeout, timeout_at};

use super::item::Item;
use super::requests::{LEASES, TXN, grant, seconds, send};
use super::watch::Changes;
use crate::connection::Session;
use crate::error::ClientError;
use crate::run::Run;

/// The pause after a request has failed.
const AGAIN_AFTER: Duration = Duration::from_millis(250);

/// A lock and a command.
#[derive(Debug, Args)]
pub struct Lock {
    /// The key that stands for the lock
    key: String,
    /// How long the lock outlasts a holder that has died
    #[arg(long, value_name = "TIME", default_value = "15s", value_parser = seconds)]
    ttl: u64,
    /// Exit with 4 if the lock is held, instead of waiting
    #[arg(long)]
    no_wait: bool,
    /// The command. It gets PORTOLAN_LOCK_REVISION, which grows with each holder
    #[arg(last = true, required = true)]
    command: Vec<String>,
}

impl Run for Lock {
    async fn run(self, session: &Session) -> Result<(), ClientError> {
        let mut signals = Signals::new()?;
        let asked = Instant::now();
        let lease = grant(session, self.ttl).await?;
        let path = format!("{LEASES}/{lease}");
        let mut lost = pin!(keep_alive(
            session,
            &path,
            Duration::from_secs(self.ttl),
            asked
        ));
        let acquired = tokio::select! {
            biased;
            error = &mut lost => Err(error),
            signal = signals.next() => Err(ClientError::Failed(format!("ended by {signal}"))),
            acquired = self.acquire(session, &lease) => acquired,
        };
        let outcome = match acquired {
            Ok(revision) => self.execute(revision, lost, signals).await,
            Err(error) => Err(error),
        };
        if send(session, Method::DELETE, &path, None)
            .await
            .is_err_and(|it| it.is_transient())
        {
            session.note("cannot release the lock; it ends with its lease");
        }
        outcome
    }
}

impl Lock {
    /// Waits for the lock, and returns its revision.
    async fn acquire(&self, session: &Session, lease: &str) -> Result<u64, ClientError> {
        let key = &self.key;
        let txn = json!({
            "compare": [{"key": key, "exists": false}],
            "then": [{"put": {"key": key, "value": self.command[0], "lease": lease}}],
            "else": [{"get": {"key": key}}],
        });
        let refused = |message| {
            Err(ClientError::Refused {
                status: 409,
                message,
            })
        };
        let mut is_told = false;
        loop {
            let answer = match send(session, Method::POST, TXN, Some(&txn)).await {
                Err(error) if error.is_transient() => {
                    sleep(AGAIN_AFTER).await;
                    continue;
                }
                answer => answer?,
            };
            let revision = answer.read("revision")?;
            let Some(held) = answer.read::<Vec<Item>>("items")?.pop() else {
                return Ok(revision);
            };
            match held.lease {
                // An attempt whose answer was lost has got it.
                Some(holder) if holder == lease => return Ok(held.revision.unwrap_or(revision)),
                None => return refused(format!("the key {key:?} is no lock: it has no lease")),
                Some(holder) if self.no_wait => {
                    return refused(format!("the lease {holder} holds the lock {key:?}"));
                }
                Some(holder) if !is_told => {
                    session.note(&format!("waiting: the lease {holder} holds the lock"))
                }
                Some(_) => {}
            }
            is_told = true;
            // A role that only has this one key may not watch it as a prefix.
            if Changes::new(session, key, Some(revision))
                .next()
                .await
                .is_err()
            {
                sleep(AGAIN_AFTER).await;
            }
        }
    }

    async fn execute(
        &self,
        revision: u64,
        mut lost: impl Future<Output = ClientError> + Unpin,
        mut signals: Signals,
    ) -> Result<(), ClientError> {
        let program = &self.command[0];
        let failed = |error| ClientError::Failed(format!("cannot run {program}: {error}"));
        let mut command = Command::new(program);
        command
            .args(&self.command[1..])
            .env("PORTOLAN_LOCK_REVISION", revision.to_string());
        // In a group of its own, its children end with it. But only our group may read the terminal.
        let has_group = !stdin().is_terminal();
        if has_group {
            command.process_group(0);
        }
        let mut child = command.spawn().map_err(failed)?;
        let id = child.id().map(u32::cast_signed);
        let receiver = id.map(|id| Pid::from_raw(if has_group { -id } else { id }));
        let pass_on = |signal| receiver.map(|receiver| kill(receiver, signal));
        let status = loop {
            tokio::select! {
                biased;
                error = &mut lost => {
                    pass_on(Signal::SIGKILL);
                    child.wait().await.map_err(failed)?;
                    return Err(ClientError::Failed(format!("{error}; {program} was killed")));
                }
                status = child.wait() => break status.map_err(failed)?,
                // A terminal sends Ctrl-C to the whole group itself.
                signal = signals.next() => if has_group || signal != Signal::SIGINT {
                    pass_on(signal);
                },
            }
        };
        match status.code().or(status.signal().map(|signal| 128 + signal)) {
            Some(0) => Ok(()),
            code => Err(ClientError::Command(code.unwrap_or(1) as u8)),
        }
    }
}

/// Renews a lease, and returns shortly before it can end. `sent` is when its last acknowledged request was sent.
async fn keep_alive(
    session: &Session,
    lease: &str,
    ttl: Duration,
    mut sent: Instant,
) -> ClientError {
    let path = format!("{lease}/keep-alive");
    let renew = async || {
        sleep(ttl / 4).await;
        loop {
            let sent = Instant::now();
            match timeout(ttl / 3, send(session, Method::POST, &path, None)).await {
                Ok(Ok(_)) => return Ok(sent),
                Ok(Err(error)) if !error.is_transient() => return Err(error.to_string()),
                _ => sleep(AGAIN_AFTER).await,
            }
        }
    };
    loop {
        let renewed = timeout_at(sent + ttl * 9 / 10, renew()).await;
        match renewed.unwrap_or_else(|_| Err("its lease was not renewed in time".to_owned())) {
            Ok(at) => sent = at,
            Err(reason) => return ClientError::Failed(format!("the lock is lost: {reason}")),
        }
    }
}

/// The signals that would end this process and leave the command running.
struct Signals([tokio::signal::unix::Signal; 3]);

impl Signals {
    fn new() -> Result<Self, ClientError> {
        let handle = |kind| {
            signal(kind)
                .map_err(|error| ClientError::Failed(format!("cannot handle signals: {error}")))
        };
        Ok(Self([
            handle(SignalKind::interrupt())?,
            handle(SignalKind::terminate())?,
            handle(SignalKind::hangup())?,
        ]))
    }

    async fn next(&mut self) -> Signal {
        let [interrupt, terminate, hangup] = &mut self.0;
        tokio::select! {
            _ = interrupt.recv() => Signal::SIGINT,
            _ = terminate.recv() => Signal::SIGTERM,
            _ = hangup.recv() => Signal::SIGHUP,
        }
    }
}
