//! What a daemon runs in: a real process, or the test's own on virtual time.

use std::process::ExitStatus;

use crate::process::Process;
use crate::virtual_time::VirtualProcess;

/// Dropping it is `kill -9`.
#[derive(Debug)]
pub(crate) enum DaemonProcess {
    Real(Process),
    Virtual(VirtualProcess),
}

impl DaemonProcess {
    pub(crate) fn ended(&mut self) -> Option<ExitStatus> {
        match self {
            Self::Real(process) => process.ended(),
            Self::Virtual(process) => process.ended(),
        }
    }

    pub(crate) fn sigterm(&self) {
        match self {
            Self::Real(process) => process.sigterm(),
            Self::Virtual(process) => process.sigterm(),
        }
    }

    pub(crate) fn set_paused(&self, is_paused: bool) {
        match self {
            Self::Real(process) if is_paused => process.pause(),
            Self::Real(process) => process.resume(),
            Self::Virtual(process) => process.set_paused(is_paused),
        }
    }
}
