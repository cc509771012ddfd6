//! How long a site, a service, a DNS line or a shard was up. Only changes of state are stored. No I/O.

use std::fmt::Write as _;

use portolan_types::Document;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::{DAY_MS, KEPT_DAYS};

/// How many changes of state are kept for one site, service, line or shard. Its state before the oldest kept change is
/// unknown.
const MAX_CHANGES: usize = 250;
/// How many periods without monitoring, such as times without a leader, are kept. Beyond that, the two closest periods
/// are merged.
const MAX_GAPS: usize = 500;
/// An outage counts as continuing through a break in monitoring, such as an election, of up to this many milliseconds.
pub const SHORT_GAP_MS: u64 = 30_000;
/// The maximum number of outages that an availability report lists.
const LISTED: usize = 20;

/// The kinds of thing whose availability is tracked.
#[derive(
    Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, JsonSchema,
)]
#[serde(rename_all = "lowercase")]
#[schemars(rename = "AvailabilityKind")]
pub enum SubjectKind {
    /// A DNS service. It counts as down while name servers or resolver caches can give clients the address of a dead
    /// server.
    Service,
    /// A site is down while its health check fails.
    Site,
    /// An ISP line in DNS is down while its clients can get the address of a site that is down for them.
    Line,
    /// A shard is down while it takes no writes.
    Shard,
}

impl SubjectKind {
    pub const ALL: [Self; 4] = [Self::Service, Self::Site, Self::Line, Self::Shard];

    pub fn name(self) -> &'static str {
        ["service", "site", "line", "shard"][self as usize]
    }
}

/// Something whose availability is tracked: its kind and a stable name. A shard's name is `namespace/cluster/id`.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct Subject(pub SubjectKind, pub String);

/// The state of a service, a site, a line or a shard at a time.
#[derive(
    Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, JsonSchema,
)]
#[serde(rename_all = "lowercase")]
#[schemars(rename = "AvailabilityState")]
pub enum Condition {
    /// The site, service, line or shard was not observed: nothing checks it, it did not exist, or the group had no
    /// leader.
    Unknown,
    /// The site, service, line or shard serves its clients.
    Up,
    /// The site, service, line or shard fails its clients.
    Down,
    /// Planned downtime: an operator has evacuated or drained the site, service, line or shard.
    Planned,
}

impl Condition {
    const ALL: [Self; 4] = [Self::Unknown, Self::Up, Self::Down, Self::Planned];
}

/// The changes of availability of one service, site, line or shard.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct History {
    /// The display name of the site, service, line or shard, if it differs from the name under which this history is
    /// stored.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) label: Option<String>,
    /// The changes of availability, as space-separated numbers. The newest comes first, so that the last days can be
    /// read without the rest. Each number is `4 * ms + condition`. For the newest change, `ms` is the time since 1970;
    /// for the others, it is the time until the next change. The newest change may be in the future, because an outage
    /// ends only when cached DNS answers expire.
    changes: String,
}

impl Document for History {}

impl History {
    /// The changes as pairs of time and condition, newest first.
    pub(crate) fn changes(&self) -> impl Iterator<Item = (u64, Condition)> {
        let numbers = self.changes.split_ascii_whitespace().map_while(|it| it.parse::<u64>().ok());
        numbers.scan(None, |next_ms: &mut Option<u64>, change| {
            let at_ms = next_ms.map_or(change / 4, |it| it.saturating_sub(change / 4));
            Some((*next_ms.insert(at_ms), Condition::ALL[(change % 4) as usize]))
        })
    }

    /// When the present outage will end, if that is already known.
    pub(crate) fn recovers_ms(&self, now_ms: u64) -> Option<u64> {
        self.changes().next().filter(|it| it.0 > now_ms && it.1 != Condition::Down).map(|it| it.0)
    }

    /// Records that the site, service, line or shard is in the state `condition` from `at_ms` on, and drops all later
    /// changes.
    pub(crate) fn set(&mut self, at_ms: u64, condition: Condition) {
        let mut changes = Vec::from_iter(self.changes().skip_while(|it| it.0 >= at_ms));
        if changes.first().is_none_or(|it| it.1 != condition) {
            changes.insert(0, (at_ms, condition));
        }
        changes.truncate(MAX_CHANGES);
        self.changes.clear();
        for (index, (at_ms, condition)) in changes.iter().enumerate() {
            let (space, count) = match index.checked_sub(1) {
                Some(next) => (" ", changes[next].0 - at_ms),
                None => ("", *at_ms),
            };
            // Writing to a `String` cannot fail.
            let _ = write!(self.changes, "{space}{}", count * 4 + *condition as u64);
        }
    }

    /// The periods up to now in which the state of the site, service, line or shard was known, oldest first. Covers at
    /// least the last `days` days.
    pub(crate) fn spans(&self, gaps: &Gaps, days: u64, now_ms: u64) -> Vec<Span> {
        let (oldest_ms, mut recent) = (now_ms.saturating_sub(days * DAY_MS), Vec::new());
        for change in self.changes() {
            recent.push(change);
            if change.0 < oldest_ms {
                break;
            }
        }
        let (mut spans, mut changes) =
            (Vec::with_capacity(recent.len()), recent.into_iter().rev().peekable());
        let mut gaps = &gaps.spans[..];
        while let Some((mut from_ms, condition)) = changes.next() {
            let until_ms = changes.peek().map_or(now_ms, |next| next.0.min(now_ms));
            while from_ms < until_ms && condition != Condition::Unknown {
                gaps = &gaps[gaps.partition_point(|gap| gap.1 <= from_ms)..];
                let ahead = gaps.iter().take_while(|gap| gap.0 < until_ms);
                let mut cutting = ahead
                    .filter(|gap| condition != Condition::Down || gap.1 - gap.0 > SHORT_GAP_MS);
                let (gap_ms, after_ms) = cutting.next().copied().unwrap_or((u64::MAX, u64::MAX));
                if from_ms < gap_ms {
                    spans.push(Span { from_ms, until_ms: until_ms.min(gap_ms), condition });
                }
                from_ms = after_ms;
            }
        }
        spans
    }
}

#[derive(Debug, Clone, Copy)]
pub(crate) struct Span {
    from_ms: u64,
    until_ms: u64,
    condition: Condition,
}

/// The periods in which nothing was monitored because the group had no leader, sorted and without overlaps.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Gaps {
    spans: Vec<(u64, u64)>,
}

impl Document for Gaps {}

impl Gaps {
    pub(crate) fn around(&self, at_ms: u64) -> Option<(u64, u64)> {
        self.spans.iter().copied().find(|it| (it.0..it.1).contains(&at_ms))
    }

    /// Returns the start of the period that ends at `now_ms` and contains `length_ms` of monitored time. Gaps in
    /// monitoring do not count towards that length.
    pub(crate) fn observed_before(&self, now_ms: u64, length_ms: u64) -> u64 {
        self.spans.iter().rev().fold(now_ms.saturating_sub(length_ms), |at_ms, gap| {
            if gap.1 > at_ms { at_ms.saturating_sub(gap.1 - gap.0) } else { at_ms }
        })
    }

    pub(crate) fn moved(&self, moved: impl Fn(u64) -> u64) -> Self {
        let mut gaps = Self::default();
        let spans = self.spans.iter().map(|it| (moved(it.0), moved(it.1)));
        spans.filter(|it| it.0 < it.1).for_each(|it| gaps.add(it.0, it.1));
        gaps
    }

    pub(crate) fn add(&mut self, mut from_ms: u64, mut until_ms: u64) {
        let spans = &mut self.spans;
        while let Some(last) = spans.pop_if(|last| last.1 >= from_ms) {
            (from_ms, until_ms) = (from_ms.min(last.0), until_ms.max(last.1));
        }
        spans.push((from_ms, until_ms));

        if spans.len() > MAX_GAPS
            && let Some(at) = (1..spans.len()).min_by_key(|at| spans[*at].0 - spans[at - 1].1)
        {
            spans[at - 1].1 = spans.remove(at).1;
        }
    }
}

/// How long a service, site, ISP line or shard was up, down or in another state during a period.
#[derive(Debug, Clone, Copy, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "AvailabilityShares")]
pub struct Shares {
    /// The uptime as a percentage of the time up or down, rounded down to three decimals. Null if no time in the period
    /// counts as up or down.
    pub percent: Option<f64>,
    /// The time up, in milliseconds.
    pub up_ms: u64,
    /// The time down, in milliseconds.
    pub down_ms: u64,
    /// The time evacuated or drained, in milliseconds.
    pub planned_ms: u64,
    /// The time for which the availability is unknown because it was not observed, in milliseconds.
    pub unknown_ms: u64,
    /// Whether the period has barely begun, so that `percent` says nothing about it: the subject was observed for no
    /// longer than the next shorter period, or than an hour in the case of a day.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_early: bool,
}

impl Shares {
    pub(crate) fn of(spans: &[Span], from_ms: u64, until_ms: u64) -> Self {
        let mut times = [0; 4];
        let later = &spans[spans.partition_point(|it| it.until_ms <= from_ms)..];
        for span in later.iter().take_while(|it| it.from_ms < until_ms) {
            times[span.condition as usize] +=
                span.until_ms.min(until_ms) - span.from_ms.max(from_ms);
        }
        let [_, up_ms, down_ms, planned_ms] = times;
        Self {
            percent: (up_ms * 100_000).checked_div(up_ms + down_ms).map(|it| it as f64 / 1_000.0),
            up_ms,
            down_ms,
            planned_ms,
            unknown_ms: until_ms - from_ms - up_ms - down_ms - planned_ms,
            is_early: false,
        }
    }

    /// How long the state was known, in milliseconds.
    pub fn observed_ms(&self) -> u64 {
        self.up_ms + self.down_ms + self.planned_ms
    }

    pub(crate) fn of_last(spans: &[Span], days: u64, now_ms: u64) -> Self {
        Self::of(spans, now_ms.saturating_sub(days * DAY_MS), now_ms)
    }
}

/// A time in which a site, service, line or shard was down, or out of service as planned.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "AvailabilityOutage")]
pub struct Outage {
    /// When the outage began, in milliseconds since 1970.
    pub from_ms: u64,
    /// When the outage ended, in milliseconds since 1970. Left out while it lasts.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub until_ms: Option<u64>,
    /// Whether the outage was an evacuation or a drain by an operator.
    pub is_planned: bool,
}

/// A failover that has happened, while resolvers still have the address of the dead server in their caches.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "AvailabilityRecovery")]
pub struct Recovery {
    /// When the last cached answer expires, in milliseconds since 1970.
    pub expires_ms: u64,
    /// The sites to which the service points now. Empty for a line, and for a service that follows a database.
    pub sites: Vec<String>,
}

/// The availability of a service, a site, a line or a shard.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct Availability {
    /// Whether this is the availability of a service, a site, a line or a shard.
    pub kind: SubjectKind,
    /// The name of the service, site, line or shard. For a shard, it has the form `shop/cart shard 0`.
    pub name: String,
    /// The domain name of a service.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub domain: Option<String>,
    /// The current state of the service, site, line or shard.
    pub state: Condition,
    /// Set while the state is `down` only for clients with a cached answer.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub recovery: Option<Recovery>,
    /// Whether the service or the shard is now in watch-only mode, in which Portolan observes it but changes nothing.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub watched: bool,
    /// The last 24 hours.
    pub day: Shares,
    /// The last 7 days.
    pub week: Shares,
    /// The last 30 days.
    pub month: Shares,
    /// The last 90 days.
    pub quarter: Shares,
    /// One letter for each of the last 90 days, today last. Days begin at midnight UTC. `D`: down for five minutes or
    /// more. `d`: down for less. `p`: only a planned outage. `u`: up throughout. `o`: up as far as observed. `?`: not
    /// observed.
    pub days: String,
    /// The last 20 outages of the service, site, line or shard, the newest first.
    pub outages: Vec<Outage>,
}

pub(crate) fn condition_at(spans: &[Span], now_ms: u64) -> Condition {
    spans.last().filter(|it| it.until_ms == now_ms).map_or(Condition::Unknown, |it| it.condition)
}

impl Availability {
    pub(crate) fn new(kind: SubjectKind, name: String, spans: &[Span], now_ms: u64) -> Self {
        let day = |ago: u64| {
            let from_ms = (now_ms / DAY_MS).saturating_sub(ago) * DAY_MS;
            match Shares::of(spans, from_ms, now_ms.min(from_ms + DAY_MS)) {
                Shares { down_ms: 300_000.., .. } => 'D',
                Shares { down_ms: 1.., .. } => 'd',
                Shares { planned_ms: 1.., .. } => 'p',
                Shares { up_ms: 0, .. } => '?',
                Shares { unknown_ms: 0, .. } => 'u',
                _ => 'o',
            }
        };
        let outages = spans.iter().rev().filter(|it| it.condition != Condition::Up);
        let outages = outages.take(LISTED).map(|it| Outage {
            from_ms: it.from_ms,
            until_ms: (it.until_ms < now_ms).then_some(it.until_ms),
            is_planned: it.condition == Condition::Planned,
        });
        let periods = [(1, DAY_MS / 24), (7, DAY_MS), (30, 7 * DAY_MS), (KEPT_DAYS, 30 * DAY_MS)];
        let [day_shares, week, month, quarter] = periods.map(|(days, shorter_ms)| {
            let shares = Shares::of_last(spans, days, now_ms);
            Shares { is_early: shares.observed_ms() <= shorter_ms, ..shares }
        });
        Self {
            kind,
            name,
            state: condition_at(spans, now_ms),
            recovery: None,
            watched: false,
            domain: None,
            day: day_shares,
            week,
            month,
            quarter,
            days: (0..KEPT_DAYS).rev().map(day).collect(),
            outages: outages.collect(),
        }
    }
}
