//! When the lines of a service return to a site that has recovered.

use std::fmt;
use std::str::FromStr;

use chrono::{DateTime, NaiveTime};
use chrono_tz::Tz;
use portolan_dns::InvalidValue;
use portolan_types::{Message, message};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

const TIME_FORMAT: &str = "%H:%M";
/// The length limit of a `fail_back` value, in bytes. It exceeds the text of any daily time window, even with the
/// longest time zone name.
const MAX_LENGTH: usize = 64;

/// When a line returns to a site that has recovered: `automatic`, `manual`, or a window of each day with its time
/// zone, such as `02:00-04:00 Asia/Shanghai`.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(try_from = "String", into = "String")]
#[schemars(with = "String")]
pub enum FailBack {
    /// The ISP line moves back to the recovered site as soon as that site has been up for long enough.
    #[default]
    Automatic,
    /// The line returns only when an operator triggers the fail-back.
    Manual,
    /// The line returns within a daily time window, or when an operator triggers the fail-back.
    Window {
        /// The first minute of the daily window in which fail-back is allowed.
        from: NaiveTime,
        /// The first minute after the daily window in which fail-back is allowed. If it is before `from`, the window
        /// spans midnight.
        to: NaiveTime,
        /// The time zone of `from` and `to`.
        time_zone: Tz,
    },
}

impl FailBack {
    /// Whether lines fail back without an operator or a time window.
    pub fn is_automatic(&self) -> bool {
        *self == Self::Automatic
    }

    /// Whether automatic fail-back is allowed at `now_ms` (milliseconds since 1970). A scheduled fail-back is allowed
    /// only inside its daily time window.
    pub fn is_open(&self, now_ms: u64) -> bool {
        let Self::Window { from, to, time_zone } = *self else {
            return self.is_automatic();
        };
        let now = i64::try_from(now_ms).ok();
        let now = now.and_then(DateTime::from_timestamp_millis);
        now.is_some_and(|now| {
            let time = now.with_timezone(&time_zone).time();
            match from < to {
                true => (from..to).contains(&time),
                false => !(to..from).contains(&time),
            }
        })
    }
}

impl FromStr for FailBack {
    type Err = InvalidValue;

    fn from_str(text: &str) -> Result<Self, InvalidValue> {
        match text {
            "automatic" => Ok(Self::Automatic),
            "manual" => Ok(Self::Manual),
            _ if text.len() > MAX_LENGTH => Err(InvalidValue(message!(
                "line-longer-than-bytes",
                "is longer than {MAX_LENGTH} bytes"
            ))),
            _ => window(text),
        }
    }
}

fn window(text: &str) -> Result<FailBack, InvalidValue> {
    let wrong = |part: &str, what: &Message| {
        InvalidValue(message!("`{part}` {what}", part = part.escape_debug()))
    };
    let parts = text.split_once('-');
    let parts = parts.and_then(|(from, rest)| Some((from, rest.trim().split_once(' ')?)));
    let Some((from, (to, time_zone))) = parts else {
        let what = message!(
            "line-not-automatic-manual-window-time",
            "is not `automatic`, `manual`, or a window with its time zone, such as \
                    `02:00-04:00 Asia/Shanghai`"
        );
        return Err(wrong(text, &what));
    };
    let time = |text: &str| {
        NaiveTime::parse_from_str(text.trim(), TIME_FORMAT).map_err(|_| {
            wrong(
                text,
                &message!("line-not-time-day", "is not a time of the day; write 00:00 to 23:59"),
            )
        })
    };
    let (from, to) = (time(from)?, time(to)?);
    if from == to {
        let what = message!(
            "line-ends-when-begins",
            "ends when it begins; for the whole day, write `automatic`"
        );
        return Err(wrong(text, &what));
    }
    let time_zone = time_zone.trim().parse().map_err(|_| {
        let what = message!(
            "line-not-time-zone",
            "is not a time zone; write its IANA name, such as `Asia/Shanghai` or `UTC`"
        );
        wrong(time_zone, &what)
    })?;
    Ok(FailBack::Window { from, to, time_zone })
}

impl fmt::Display for FailBack {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Automatic => f.write_str("automatic"),
            Self::Manual => f.write_str("manual"),
            Self::Window { from, to, time_zone } => {
                let [from, to] = [from, to].map(|time| time.format(TIME_FORMAT));
                write!(f, "{from}-{to} {}", time_zone.name())
            }
        }
    }
}

impl TryFrom<String> for FailBack {
    type Error = InvalidValue;

    fn try_from(text: String) -> Result<Self, InvalidValue> {
        text.parse()
    }
}

impl From<FailBack> for String {
    fn from(fail_back: FailBack) -> Self {
        fail_back.to_string()
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    #[test]
    fn a_window_follows_the_clocks_of_its_time_zone() {
        let cases = [
            ("02:00-04:00 Asia/Shanghai", "2026-01-01T17:59:59Z", false),
            ("02:00-04:00 Asia/Shanghai", "2026-01-01T18:00:00Z", true),
            ("02:00-04:00 Asia/Shanghai", "2026-01-01T20:00:00Z", false),
            ("23:00-01:00 UTC", "2026-01-01T23:00:00Z", true),
            ("23:00-01:00 UTC", "2026-01-01T00:59:59Z", true),
            ("23:00-01:00 UTC", "2026-01-01T01:00:00Z", false),
            ("04:00-05:00 Europe/Berlin", "2026-01-01T02:30:00Z", false),
            ("04:00-05:00 Europe/Berlin", "2026-07-01T02:30:00Z", true),
            ("4:00-5:00 America/Port-au-Prince", "2026-01-01T09:30:00Z", true),
        ];
        for (window, at, is_open) in cases {
            let at_ms = DateTime::parse_from_rfc3339(at).unwrap().timestamp_millis();
            let window: FailBack = window.parse().unwrap();
            let found = window.is_open(at_ms.unsigned_abs());
            assert_eq!(found, is_open, "{window} at {at}");
        }
    }

    proptest! {
        #[test]
        fn parsed_fail_back_round_trips_through_display(
            text in "[0-2]?[0-9]:[0-6][0-9] ?- ?[0-2]?[0-9]:[0-6][0-9] {0,2}(UTC|Asia/Shanghai|\\PC{0,9})|\\PC{0,30}",
        ) {
            if let Ok(fail_back) = text.parse::<FailBack>() {
                prop_assert_eq!(fail_back.to_string().parse().ok(), Some(fail_back));
            }
        }
    }
}
