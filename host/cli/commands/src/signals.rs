//! Handles the signals that would otherwise end this process and leave its child command running.

use nix::sys::signal::Signal;
use tokio::signal::unix::{self, SignalKind};

use crate::ClientError;

pub(crate) struct Signals([unix::Signal; 4]);

impl Signals {
    pub(crate) fn new() -> Result<Self, ClientError> {
        Ok(Self([
            handle(Signal::SIGINT)?,
            handle(Signal::SIGQUIT)?,
            handle(Signal::SIGTERM)?,
            handle(Signal::SIGHUP)?,
        ]))
    }

    pub(crate) async fn next(&mut self) -> Signal {
        let [interrupt, quit, terminate, hangup] = &mut self.0;
        tokio::select! {
            _ = interrupt.recv() => Signal::SIGINT,
            _ = quit.recv() => Signal::SIGQUIT,
            _ = terminate.recv() => Signal::SIGTERM,
            _ = hangup.recv() => Signal::SIGHUP,
        }
    }
}

/// Installs a handler for `signal` in place of its default action.
pub(crate) fn handle(signal: Signal) -> Result<unix::Signal, ClientError> {
    unix::signal(SignalKind::from_raw(signal as i32))
        .map_err(|error| ClientError::Failed(format!("cannot handle {signal}: {error}")))
}

/// Whether a terminal sends this signal to all processes of its foreground group itself.
pub(crate) fn is_from_keyboard(signal: Signal) -> bool {
    matches!(signal, Signal::SIGINT | Signal::SIGQUIT)
}
