//! `portolan kv lock`: a command that runs in one place at a time.
//!
//! The lock is a key with a lease. The command and its descendants are killed before the lease can expire, or when the
//! key is deleted or overwritten. If `portolan kv lock` itself is suspended, it cannot kill them, so the command gets
//! the key's revision as a fencing token.

mod claim;
mod supervisor;

use std::pin::pin;
use std::time::Duration;

use clap::Args;
use nix::sys::signal::kill;
use nix::unistd::Pid;
use portolan_api_types::kv;
use portolan_kv::LeaseId;
use tokio::time::{Instant, sleep, timeout, timeout_at};

use self::claim::Claim;
pub(crate) use self::supervisor::Supervisor;
use self::supervisor::{LOST, code_of, has_own_groups};
use super::requests::{grant, seconds};
use crate::signals::{Signals, is_from_keyboard};
use crate::{ClientError, Run, Session};

/// The pause before `portolan kv lock` retries a failed API request.
const AGAIN_AFTER: Duration = Duration::from_millis(250);

/// The arguments of `portolan kv lock`: the lock to take, and the command to run while holding it.
#[derive(Debug, Args)]
pub struct Lock {
    /// The key that stands for the lock
    key: String,
    /// How long the lock stays held after its holder has died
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
        let lease = grant(session, &self.key, self.ttl).await?;
        let ttl = Duration::from_secs(self.ttl);
        let mut expired = pin!(keep_alive(session, lease, ttl, asked));
        let claim = Claim::new(session, &self.key, lease, &self.command[0]);
        let acquired = tokio::select! {
            biased;
            error = &mut expired => Err(error),
            signal = signals.next() => Err(ClientError::Failed(format!("ended by {signal}"))),
            acquired = claim.acquire(!self.no_wait) => acquired,
        };
        let outcome = match acquired {
            Ok(revision) => {
                let lost = async {
                    tokio::select! {
                        error = expired => error,
                        error = claim.taken_away(revision) => error,
                    }
                };
                self.execute(revision.0, pin!(lost), signals).await
            }
            Err(error) => Err(error),
        };
        let revoked = session.api.call(kv::revoke(lease)).await;
        if revoked.is_err_and(|it| it.is_transient()) {
            session.note("cannot release the lock; it ends with its lease");
        }
        outcome
    }
}

impl Lock {
    /// Runs the command under the lock, and returns when it and all its descendants have ended.
    async fn execute(
        &self,
        revision: u64,
        mut lost: impl Future<Output = ClientError> + Unpin,
        mut signals: Signals,
    ) -> Result<(), ClientError> {
        let program = &self.command[0];
        let failed = |error| ClientError::Failed(format!("cannot run {program}: {error}"));
        let mut child = Supervisor::start(&self.command, revision).map_err(failed)?;
        let receiver = child.id().map(|id| Pid::from_raw(id.cast_signed()));
        let pass_on = |signal| receiver.map(|receiver| kill(receiver, signal));
        let status = loop {
            tokio::select! {
                biased;
                error = &mut lost => {
                    pass_on(LOST);
                    child.wait().await.map_err(failed)?;
                    return Err(ClientError::Failed(format!("{error}; {program} was killed")));
                }
                status = child.wait() => break status.map_err(failed)?,
                signal = signals.next() => if has_own_groups() || !is_from_keyboard(signal) {
                    pass_on(signal);
                },
            }
        };
        match code_of(status) {
            0 => Ok(()),
            code => Err(ClientError::Command(code as u8)),
        }
    }
}

/// Keeps renewing a lease. Returns an error shortly before the lease could expire, or when a renewal is refused. `sent`
/// is when the last acknowledged request was sent.
async fn keep_alive(
    session: &Session,
    lease: LeaseId,
    ttl: Duration,
    mut sent: Instant,
) -> ClientError {
    let renew = async || {
        sleep(ttl / 4).await;
        loop {
            let sent = Instant::now();
            match timeout(ttl / 3, session.api.call(kv::keep_alive(lease))).await {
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
