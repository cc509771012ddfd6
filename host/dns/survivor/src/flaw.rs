//! Deliberate protocol mistakes that tests switch on, to show that the simulation finds them. They cannot be switched
//! on outside tests.

/// A deliberate mistake.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Flaw {
    /// Takes a line right after asking for it, without first reading the zone to see whether another site asked too.
    SkipsReadBack,
    /// Takes lines from a site whose service is down, even if the site still renews its heartbeat TXT record.
    TrustsChecksAlone,
    /// Takes lines from a site whose heartbeat TXT record is stale, even if this member's checks find its service up.
    TrustsValuesAlone,
    /// Judges the age of a heartbeat TXT record by the time that is written in it.
    TrustsClocks,
    /// Accepts heartbeat TXT records that are not signed.
    IgnoresSignatures,
    /// Takes any heartbeat TXT record other than the last one as a sign of life, even a replayed one.
    TakesReplaysForChanges,
    /// Takes a line although another site has asked for it too.
    IgnoresClaims,
    /// Keeps a line that it took over, although the line's regular site is back.
    NeverReleases,
    /// Keeps its lines although it can no longer renew its heartbeat TXT record.
    NeverLapses,
    /// Resets the sequence number of its heartbeat TXT records at each start.
    ForgetsSequence,
    /// Writes immediately after a start, or while an earlier write is in flight.
    WritesWithoutWaiting,
    /// Takes lines although other members have a quorum.
    IgnoresTheGroup,
}

/// The mistake that is switched on, if any.
#[derive(Debug, Clone, Copy, Default)]
pub(crate) struct Flaws {
    #[cfg(test)]
    pub(crate) on: Option<Flaw>,
}

impl Flaws {
    #[cfg(test)]
    pub(crate) fn has(self, flaw: Flaw) -> bool {
        self.on == Some(flaw)
    }

    #[cfg(not(test))]
    pub(crate) fn has(self, _: Flaw) -> bool {
        false
    }
}
