//! Deliberate defects. The fault suite must find them, which proves that it can fail.
//!
//! The deliberate defects exist only with the feature `unsound`, which no daemon is built with. The package in
//! `tests/faults/group` compiles these sources a second time for its own member.

/// A guarantee that a deliberately defective member breaks.
#[derive(Clone, Copy)]
pub(crate) enum Defect {
    /// Log entries are acknowledged before they are fsynced.
    AcknowledgesBeforeFsync,
    /// A deliberate bug for tests: a leader serves reads without confirming its leadership with a quorum. It also never
    /// resigns, because resigning would leave tests too little time to observe a stale read.
    ReadsWithoutQuorum,
}

impl Defect {
    /// Whether this member has the defect.
    #[cfg(not(feature = "unsound"))]
    pub(crate) const fn is_present(self) -> bool {
        false
    }

    /// Whether this member has the defect: `PORTOLAN_DEFECT` names it.
    #[cfg(feature = "unsound")]
    pub(crate) fn is_present(self) -> bool {
        let name = match self {
            Self::AcknowledgesBeforeFsync => "acknowledges-before-fsync",
            Self::ReadsWithoutQuorum => "reads-without-quorum",
        };
        std::env::var("PORTOLAN_DEFECT").is_ok_and(|present| present == name)
    }
}
