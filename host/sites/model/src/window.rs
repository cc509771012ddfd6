//! Scheduled windows, in which a site is taken out of service automatically.

use std::iter::successors;

use chrono::{DateTime, NaiveDateTime, TimeZone as _};
use chrono_tz::Tz;
use croner::Cron;
use portolan_types::{Message, message};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::error::SitesError;
use crate::names::{check_line, check_name, check_range};
use crate::plan::{Direction, Order, PlanRequest};

const MAX_TEXT_BYTES: usize = 100;
const MAX_DURATION_MS: u64 = 31 * 86_400_000;
const MOST_REPEATED_MINUTES: usize = 180;
const TIME_FORMATS: [&str; 2] = ["%Y-%m-%d %H:%M", "%Y-%m-%d %H:%M:%S"];

/// What a maintenance window does to its site.
#[derive(
    Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, JsonSchema,
)]
#[serde(rename_all = "kebab-case")]
pub enum WindowAction {
    /// Moves the site's DNS lines, database masters and Raft leadership to other sites.
    Evacuate,
    /// Moves only the site's DNS lines to other sites.
    Drain,
    /// Evacuates the site and returns it. If a step fails, the site returns at once.
    Drill,
}

/// A maintenance window: a scheduled evacuation of a site, a drain of only its DNS traffic, or a drill.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
#[schemars(rename = "SiteWindow")]
pub struct Window {
    /// The name of the maintenance window.
    pub name: String,
    /// The site that the maintenance window takes out of service.
    pub site: String,
    /// What the maintenance window does to the site.
    pub action: WindowAction,
    /// The site that takes over. If left out, the next by priority.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub to: Option<String>,
    /// Whether the site's DNS lines or the masters move first. If left out, `traffic-first`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub order: Option<Order>,
    /// The time of a maintenance window that opens once, such as `2031-03-09 02:00`. Give this or `cron`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub at: Option<String>,
    /// The schedule of a maintenance window that repeats, in cron's five fields, such as `0 2 * * SUN`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub cron: Option<String>,
    /// The IANA name of the time zone of `at` or `cron`, such as `Asia/Shanghai`.
    pub time_zone: String,
    /// How long after the maintenance window opens the site returns to service: a second to 31 days. If left out, a
    /// drill returns at once, and an evacuation or a drain waits for an operator.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub duration_ms: Option<u64>,
}

impl Window {
    /// Validates the maintenance window's fields.
    pub fn check(&self) -> Result<(), SitesError> {
        check_name("name", &self.name)?;
        self.request().check(&self.site, Direction::Evacuate)?;
        if self.next_after(0)?.is_none() && self.cron.is_some() {
            return Err(SitesError::invalid(
                "cron",
                message!("site-names-no-day-exists", "names no day that exists"),
            ));
        }
        if self.cron.is_some() && self.duration_ms.is_none() && self.action != WindowAction::Drill {
            return Err(SitesError::invalid(
                "duration_ms",
                message!("site-missing-window", "is missing: a window that repeats has to close"),
            ));
        }
        check_range("duration_ms", self.duration_ms, 1_000..=MAX_DURATION_MS)
    }

    /// The request for the evacuation that the maintenance window starts.
    pub fn request(&self) -> PlanRequest {
        PlanRequest {
            to: self.to.clone(),
            order: self.order,
            traffic_only: self.action == WindowAction::Drain,
            apply: true,
            ..PlanRequest::default()
        }
    }

    /// When the maintenance window first opens after `after_ms`, if ever. Both times are in milliseconds since 1970.
    pub fn next_after(&self, after_ms: u64) -> Result<Option<u64>, SitesError> {
        let zone: Tz = self.time_zone.parse().map_err(|_| {
            SitesError::invalid(
                "time_zone",
                message!(
                    "line-not-time-zone",
                    "is not a time zone; write its IANA name, such as `Asia/Shanghai` or `UTC`"
                ),
            )
        })?;
        let next = match (&self.at, &self.cron) {
            (Some(at), None) => Some(local_time(at, zone)?),
            (None, Some(cron)) => {
                let cron = parse_cron(cron)?;
                let after = DateTime::from_timestamp((after_ms / 1_000).cast_signed(), 0);
                let next = |time: &DateTime<Tz>| cron.find_next_occurrence(time, false).ok();
                // In the hour that repeats when clocks go back, the next match may lie in the first pass and so in the
                // past. Skip such matches.
                let times = successors(after.map(|it| it.with_timezone(&zone)), next);
                times.take(MOST_REPEATED_MINUTES).find(|it| Some(it.to_utc()) > after)
            }
            _ => {
                return Err(SitesError::invalid(
                    "at",
                    message!("site-give-either-cron", "give either `at` or `cron`"),
                ));
            }
        };
        let next_ms = next.and_then(|it| u64::try_from(it.timestamp_millis()).ok());
        Ok(next_ms.filter(|it| *it > after_ms))
    }
}

/// Parses a local time in a time zone. Of a time that occurs twice when clocks go back, the first is taken.
fn local_time(text: &str, zone: Tz) -> Result<DateTime<Tz>, SitesError> {
    check_line("at", text, MAX_TEXT_BYTES)?;
    let text = text.trim().replace('T', " ");
    let time = TIME_FORMATS.iter().find_map(|it| NaiveDateTime::parse_from_str(&text, it).ok());
    let time = time.ok_or_else(|| {
        SitesError::invalid(
            "at",
            message!(
                "site-not-date-time-such",
                "is not a date with a time, such as `2031-03-09 02:00`"
            ),
        )
    })?;
    let local = zone.from_local_datetime(&time).earliest();
    local.ok_or_else(|| {
        SitesError::invalid(
            "at",
            message!("site-clocks-skip-time", "the clocks in {zone} skip this time"),
        )
    })
}

fn parse_cron(text: &str) -> Result<Cron, SitesError> {
    check_line("cron", text, MAX_TEXT_BYTES)?;
    if text.split_whitespace().count() != 5 || !text.is_ascii() {
        return Err(SitesError::invalid(
            "cron",
            message!(
                "site-must-five-fields",
                "must have five fields: minute, hour, day, month and weekday"
            ),
        ));
    }
    text.parse::<Cron>().map_err(|error| SitesError::invalid("cron", Message::verbatim(error)))
}
