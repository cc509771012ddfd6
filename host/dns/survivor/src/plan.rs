//! The configuration of sites and lines that a member follows while there is no quorum: the last one that the group
//! agreed on.

use std::collections::BTreeSet;
use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use portolan_dns::{DomainName, Family, InvalidValue, LineCode, ZoneName};
use portolan_types::{Message, ToMessage, message};
use serde::{Deserialize, Serialize};

use crate::value::fits;

/// The fastest rate of a member's clock, as a fraction. The protocol assumes that clocks run at between 4/5 and 6/5 of
/// true time.
const FASTEST: (u64, u64) = (6, 5);

/// A site's name: one label of a DNS name.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(try_from = "String", into = "String")]
pub struct SiteName(Arc<str>);

impl SiteName {
    /// Parses a site's name. The error is a message for the user.
    pub fn parse(text: &str) -> Result<Self, InvalidValue> {
        let allowed = |c: char| c.is_ascii_lowercase() || c.is_ascii_digit() || c == '-';
        if text.is_empty() || text.len() > 63 || !text.chars().all(allowed) {
            return Err(InvalidValue(message!(
                "survivor-cannot-name-site",
                "`{text}` cannot name a site: use a-z, 0-9 and `-`, at most 63 characters",
                text = text.escape_debug()
            )));
        }
        // Parse the site name as a domain name to check the remaining rule for DNS labels: no hyphen at either end.
        DomainName::parse(text).map(|_| Self(text.into()))
    }

    /// The site's name as a string.
    pub fn as_str(&self) -> &str {
        &self.0
    }
}

impl TryFrom<String> for SiteName {
    type Error = InvalidValue;
    fn try_from(text: String) -> Result<Self, InvalidValue> {
        Self::parse(&text)
    }
}

impl From<SiteName> for String {
    fn from(site: SiteName) -> String {
        site.0.as_ref().to_owned()
    }
}

impl fmt::Display for SiteName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

/// One record set of a service: its addresses of one family on one ISP line. This is what moves between sites.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct LineKey {
    /// The service's name.
    pub service: Arc<str>,
    pub line: LineCode,
    /// The address family of the record set.
    pub family: Family,
}

impl fmt::Display for LineKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}: {} ({})", self.service, self.line, self.family)
    }
}

/// Which sites serve a DNS line: its regular site, and those that take it over.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct LineRule {
    /// The DNS line that the rule is for: a service's record set of one address family on one ISP line.
    pub key: LineKey,
    /// The site that serves the DNS line as long as all sites are healthy.
    pub home: SiteName,
    /// The sites that take the DNS line over when its regular site is gone, in order. The regular site is not among
    /// them.
    pub takers: Vec<SiteName>,
}

impl LineRule {
    /// All sites that may serve the DNS line: its regular site first, then the sites that can take over.
    pub fn sites(&self) -> impl Iterator<Item = &SiteName> {
        std::iter::once(&self.home).chain(&self.takers)
    }

    /// A site's rank for this DNS line: 0 for its regular site, then the sites that can take over, in order. `None` for
    /// a site that never serves the line.
    pub(crate) fn rank(&self, site: &SiteName) -> Option<usize> {
        if *site == self.home {
            return Some(0);
        }
        let place = self.takers.iter().position(|taker| taker == site)?;
        Some(place + 1)
    }
}

/// The durations that the protocol for DNS failover without a quorum relies on. They are the same for all sites of a
/// zone.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Timing {
    /// How often a site renews its heartbeat TXT record in the zone.
    pub interval: Duration,
    /// How long the group must have had no quorum before any DNS line is taken over.
    pub quorum_delay: Duration,
    /// How long after a change the provider may still return the old state ([`portolan_dns::Caps::settle`]).
    pub settle: Duration,
    /// How long after it was sent a DNS record change may still take effect, even if the call reported a failure. It is
    /// the call's deadline plus the time for which the provider may queue the change.
    pub flight: Duration,
}

/// Why a configuration for DNS failover without a quorum is invalid.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error, ToMessage)]
pub enum PlanError {
    /// The heartbeat interval is too short compared with the DNS provider's latency.
    #[error(
        "survivor mode in {zone}: the {what} of {found:?} is too long for an interval of {interval:?}; \
         set the interval to {needed:?} or more"
    )]
    #[message("survivor-mode-too-long-interval-set")]
    Timing {
        zone: ZoneName,
        /// Which delay of the DNS provider is too long: `flight time` (until a write is applied) or `settle time`
        /// (until reads show it).
        what: Message,
        /// The configured delay of the DNS provider that is too long for the heartbeat interval.
        found: Duration,
        interval: Duration,
        /// The shortest heartbeat interval that the DNS provider's delay allows.
        needed: Duration,
    },
    /// There are two failover rules for one DNS line, or a rule names a site twice.
    #[error("survivor mode in {zone}: {line} is listed with {site} twice")]
    #[message("survivor-mode-listed-twice")]
    Twice { zone: ZoneName, line: LineKey, site: SiteName },
    /// A signed heartbeat TXT record would not fit into one TXT string.
    #[error(
        "survivor mode in {zone}: {lines} lines do not fit into the value of site {site}, which is at \
         most 255 bytes; enable it for fewer services of this zone"
    )]
    #[message("survivor-mode-lines-not-fit-into")]
    TooManyLines {
        zone: ZoneName,
        /// The site whose heartbeat TXT record would be too long.
        site: SiteName,
        /// The number of DNS lines that the heartbeat TXT record would have to cover.
        lines: usize,
    },
    /// `_portolan.<site>.<zone>` is not a valid name.
    #[error("survivor mode in {zone}: site {site}: {message}")]
    #[message("survivor-mode-in")]
    Name { zone: ZoneName, site: SiteName, message: Message },
}

/// The sites and lines of one zone that can fail over without a quorum, as the group last agreed on them.
#[derive(Debug, Clone)]
pub struct ProtocolPlan {
    pub zone: ZoneName,
    /// The revision of the configuration that these rules for failover without a quorum were made from.
    pub revision: u64,
    /// Sites number the DNS failover actions that they take without a quorum ([`crate::SurvivorAction::seq`]). This is
    /// the highest number that the Raft group has recorded so far. Later actions get higher numbers.
    pub floor: u64,
    /// The failover rule of each line, sorted by key. Heartbeats refer to a line by its position in this list.
    pub(crate) lines: Vec<LineRule>,
    pub(crate) sites: BTreeSet<SiteName>,
    pub(crate) timing: Times,
}

impl ProtocolPlan {
    /// Validates and sorts the failover rules. `lines` has one rule for each DNS line that may fail over without a
    /// quorum.
    ///
    /// # Errors
    /// [`PlanError`], whose text is a message for the operator.
    pub fn new(
        zone: ZoneName,
        revision: u64,
        floor: u64,
        mut lines: Vec<LineRule>,
        timing: Timing,
    ) -> Result<Self, PlanError> {
        let times = Times::new(&zone, timing)?;
        lines.sort_by(|one, other| one.key.cmp(&other.key));
        let mut sites = BTreeSet::new();
        for (at, rule) in lines.iter().enumerate() {
            let mut of_line = BTreeSet::new();
            let twice = |site: &SiteName| PlanError::Twice {
                zone: zone.clone(),
                line: rule.key.clone(),
                site: site.clone(),
            };
            for site in rule.sites() {
                if !of_line.insert(site) {
                    return Err(twice(site));
                }
            }
            if at > 0 && lines[at - 1].key == rule.key {
                return Err(twice(&rule.home));
            }
            sites.extend(of_line.into_iter().cloned());
        }
        for site in &sites {
            value_name(&zone, site).map_err(|message| PlanError::Name {
                zone: zone.clone(),
                site: site.clone(),
                message,
            })?;
            if !fits(site, sites.len(), lines.len()) {
                return Err(PlanError::TooManyLines {
                    zone: zone.clone(),
                    site: site.clone(),
                    lines: lines.len(),
                });
            }
        }
        Ok(Self { zone, revision, floor, lines, sites, timing: times })
    }

    /// The name of a site's heartbeat TXT record: `_portolan.<site>.<zone>`.
    pub fn value_name(&self, site: &SiteName) -> DomainName {
        // The fallback is never used, because `new` has already validated this name for each site.
        value_name(&self.zone, site).unwrap_or_else(|_| DomainName::apex(&self.zone))
    }

    /// The sites whose heartbeat TXT records must be read from the zone.
    pub fn sites(&self) -> impl Iterator<Item = &SiteName> {
        self.sites.iter()
    }

    /// The DNS lines whose records must be read from the zone.
    pub fn lines(&self) -> impl Iterator<Item = &LineRule> {
        self.lines.iter()
    }

    pub(crate) fn position(&self, line: &LineKey) -> Option<usize> {
        self.lines.binary_search_by(|rule| rule.key.cmp(line)).ok()
    }

    /// A text that identifies the DNS lines of this failover configuration and the sites of each line. It is needed
    /// because heartbeats refer to lines only by their positions in the configuration.
    pub(crate) fn fingerprint(&self) -> String {
        let mut text = String::new();
        for rule in &self.lines {
            text.push_str(&format!("{:?} {} {}", rule.key, rule.home, rule.takers.len()));
            for taker in &rule.takers {
                text.push_str(&format!(" {taker}"));
            }
            text.push('\n');
        }
        text
    }
}

fn value_name(zone: &ZoneName, site: &SiteName) -> Result<DomainName, Message> {
    Ok(DomainName::parse(&format!("_portolan.{site}.{zone}"))?)
}

/// The durations of [`Timing`] and those derived from them, in milliseconds of a member's own clock.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Times {
    pub(crate) interval: u64,
    pub(crate) quorum_delay: u64,
    /// How long to wait after a change until the provider's reads surely show it, even if this member's clock runs
    /// fast.
    pub(crate) settle: u64,
    /// The maximum time from sending a request until the DNS provider applies it, in milliseconds, with a margin for
    /// clock drift.
    pub(crate) flight: u64,
    /// The time limit for sending a request to the DNS provider, in milliseconds, counted from when the state machine
    /// ordered the request.
    pub(crate) send_window: u64,
    /// How long one heartbeat TXT record entitles this member to keep serving its DNS lines without a quorum. The time
    /// counts from when the member requested the write of that record. See the crate's documentation.
    pub(crate) lease: u64,
}

impl Times {
    fn new(zone: &ZoneName, timing: Timing) -> Result<Self, PlanError> {
        let check = |what: Message, found: Duration, times: u32| {
            let needed = (found * times).max(Duration::from_secs(1));
            if timing.interval >= needed {
                return Ok(());
            }
            Err(PlanError::Timing {
                zone: zone.clone(),
                what,
                found,
                interval: timing.interval,
                needed,
            })
        };
        check(message!("survivor-flight-time", "flight time"), timing.flight, 8)?;
        check(message!("survivor-settle-time", "settle time"), timing.settle, 4)?;
        let ms = |duration: Duration| u64::try_from(duration.as_millis()).unwrap_or(u64::MAX >> 8);
        let (interval, flight, settle) =
            (ms(timing.interval), ms(timing.flight).max(1), ms(timing.settle));
        Ok(Self {
            interval,
            quorum_delay: ms(timing.quorum_delay),
            settle: padded(settle),
            flight: padded(flight),
            send_window: flight,
            lease: 2 * interval - 2 * flight - settle,
        })
    }

    /// How long a site's heartbeat TXT record must be unchanged before the site counts as gone.
    pub(crate) fn patience(&self) -> u64 {
        3 * self.interval
    }

    /// How long after losing the quorum a member starts to publish its heartbeat TXT records. This never exceeds the
    /// delay after which sites may take over each other's ISP lines. Otherwise other sites could mistake a live member
    /// that has not published yet for a dead one.
    pub(crate) fn announce_delay(&self) -> u64 {
        self.quorum_delay.min(self.interval)
    }
}

fn padded(ms: u64) -> u64 {
    ms * FASTEST.0 / FASTEST.1 + 1
}
