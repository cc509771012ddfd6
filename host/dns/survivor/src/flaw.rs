//! Deliberate protocol mistakes that tests switch on, to show that the simulation finds them. They cannot be switched
//! on outside tests.

/// A deliberate bug that tests can switch on in the protocol for failover without a quorum.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Flaw {
    /// A deliberate mistake: a member takes a DNS line over right after asking for it, without first reading the zone
    /// to see whether another site asked too.
    SkipsReadBack,
    /// A deliberate mistake: a member takes DNS lines from a site whose service is down, even if the site still renews
    /// its heartbeat TXT record.
    TrustsChecksAlone,
    /// A deliberate bug that the simulation must catch. A member takes DNS lines from any site whose heartbeat TXT
    /// record is stale. It does so even if its own health checks find that site's service up.
    TrustsValuesAlone,
    /// A deliberate bug that the simulation must catch: a member trusts the timestamp in another site's heartbeat
    /// instead of its own clock.
    TrustsClocks,
    /// Accepts heartbeat TXT records that are not signed.
    IgnoresSignatures,
    /// A deliberate bug that the simulation must catch: a member treats any change of another site's heartbeat as proof
    /// of life, even the replay of an old heartbeat.
    TakesReplaysForChanges,
    /// A deliberate mistake: a member takes a DNS line over although another site has asked for it too.
    IgnoresClaims,
    /// A deliberate mistake: a member keeps a DNS line that it took over, although the line's regular site is back.
    NeverReleases,
    /// A deliberate mistake: a member keeps serving its DNS lines although it can no longer renew its heartbeat TXT
    /// record.
    NeverLapses,
    /// Resets the sequence number of its heartbeat TXT records at each start.
    ForgetsSequence,
    /// A deliberate mistake: a member writes to the zone immediately after its start, or while an earlier write is in
    /// flight.
    WritesWithoutWaiting,
    /// A bug that tests inject on purpose: a member takes over ISP lines on its own, although other members have a
    /// quorum.
    IgnoresTheGroup,
}

/// The deliberate protocol mistake that a test has switched on, if any.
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
