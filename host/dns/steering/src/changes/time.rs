//! Parses times as people write them, such as `10m ago` or `yesterday 18:00`.

use chrono::{
    DateTime, FixedOffset, NaiveDate, NaiveDateTime, NaiveTime, SecondsFormat, TimeZone as _,
};
use chrono_tz::Tz;
use portolan_types::{InvalidValue, message};

/// The longest accepted text of a time or of a time zone. Bytes.
const MAX_TEXT: usize = 80;
/// The longest accepted text of a duration. A longer one could add up to a sum on which humantime panics. Bytes.
const MAX_DURATION: usize = 24;
/// The last moment of the year 9999, after which RFC 3339 ends. Milliseconds since 1970.
const LAST_MS: u64 = 253_402_300_799_999;

/// Chinese words in times, each with its replacement for parsing. A word must come before any word that is a part of
/// it.
const CHINESE: [(&str, &str); 12] = [
    ("（北京时间）", " Asia/Shanghai"),
    ("昨天", "yesterday "),
    ("今天", "today "),
    ("年", "-"),
    ("月", "-"),
    ("日", " "),
    ("天", "d"),
    ("小时", "h"),
    ("分钟", "m"),
    ("秒", "s"),
    ("前", " ago"),
    ("：", ":"),
];

/// Parses a time into milliseconds since 1970. `time_zone` applies if the text names no time zone, and defaults to UTC.
pub fn parse_time(text: &str, time_zone: Option<&str>, now_ms: u64) -> Result<u64, InvalidValue> {
    let time_zone = time_zone.filter(|it| !it.is_empty()).unwrap_or("UTC");
    if text.len().max(time_zone.len()) > MAX_TEXT {
        return Err(message!(
            "dns-time-time-zone-most-bytes",
            "a time, or a time zone, has at most {MAX_TEXT} bytes"
        )
        .into());
    }
    let not_a_time = || {
        InvalidValue(message!(
            "dns-not-time",
            "`{text}` is not a time; write one such as `10m ago`, `14:30`, `yesterday 18:00` or `2026-03-01 14:30:05 +08:00`"
        ))
    };
    let replace = |text: String, (word, meaning): &(&str, &str)| text.replace(word, meaning);
    let plain = CHINESE.iter().fold(text.to_owned(), replace);
    let plain = Vec::from_iter(plain.split_whitespace()).join(" ");
    if let Some(at_ms) = since_1970(&plain).or_else(|| ago(&plain, now_ms)) {
        return Ok(at_ms);
    }
    let (local, clock) = split_clock(&plain);
    let clock = clock.or_else(|| Clock::parse(time_zone)).ok_or_else(|| {
        message!("dns-time-zone-not-known", "the time zone `{time_zone}` is not known; add one such as `+08:00` or `Asia/Shanghai` to the time")
    })?;
    let today = clock.date_at(now_ms).ok_or_else(not_a_time)?;
    let local = date_and_time(&local.to_lowercase(), today).ok_or_else(not_a_time)?;
    let at_ms = clock.ms_of(local).ok_or_else(|| {
        message!(
            "dns-clocks-changed-around-add-offset",
            "the clocks were changed around `{text}`; add an offset such as `+01:00`"
        )
    })?;
    let at_ms = u64::try_from(at_ms).ok().filter(|it| *it <= LAST_MS);
    at_ms.ok_or_else(not_a_time)
}

/// Formats a time as in `2026-03-01T06:30:05.000Z`.
pub(crate) fn rfc3339(at_ms: u64) -> String {
    let time = DateTime::from_timestamp_millis(at_ms.min(LAST_MS) as i64).unwrap_or_default();
    time.to_rfc3339_opts(SecondsFormat::Millis, true)
}

/// Parses a Unix time: 10 digits are seconds, as `date +%s` prints them, and 13 digits are milliseconds, as in the API.
fn since_1970(text: &str) -> Option<u64> {
    let digits = text.strip_prefix('@').unwrap_or(text);
    let number: u64 = digits.parse().ok()?;
    match digits.len() {
        10 => Some(number * 1_000),
        13 => Some(number),
        _ => None,
    }
}

/// Parses a time in the past such as `10m`, `-10m` or `1 hour 30 minutes ago`.
fn ago(text: &str, now_ms: u64) -> Option<u64> {
    let span = text.strip_suffix("ago").or_else(|| text.strip_prefix('-'));
    let span = Some(span.unwrap_or(text).trim()).filter(|it| it.len() <= MAX_DURATION)?;
    let span = humantime::parse_duration(span).ok()?;
    Some(now_ms.saturating_sub(u64::try_from(span.as_millis()).ok()?))
}

/// Parses a date, a time of day, or both. A date alone means the beginning of that day.
fn date_and_time(text: &str, today: NaiveDate) -> Option<NaiveDateTime> {
    let (date, time) = if let Some(time) = text.strip_prefix("yesterday") {
        (today.pred_opt()?, time)
    } else if let Some(time) = text.strip_prefix("today") {
        (today, time)
    } else if text.contains(['-', '/']) {
        let (date, time) = text.split_once([' ', 't']).unwrap_or((text, ""));
        let date = NaiveDate::parse_from_str(&date.replace('/', "-"), "%Y-%m-%d");
        (date.ok()?, time)
    } else {
        (today, Some(text).filter(|it| !it.is_empty())?)
    };
    let time = match time.trim() {
        "" => NaiveTime::MIN,
        time => ["%H:%M:%S%.f", "%H:%M"]
            .iter()
            .find_map(|format| NaiveTime::parse_from_str(time, format).ok())?,
    };
    Some(date.and_time(time))
}

/// Separates the time zone at the end of a text, if it has one.
fn split_clock(text: &str) -> (&str, Option<Clock>) {
    let word = text.rfind(' ');
    let sign = text.rfind(['+', '-']).filter(|at| text[..*at].contains(':'));
    let letter = text.strip_suffix(['Z', 'z']).map(str::len);
    let mut places = [word, sign, letter].into_iter().flatten();
    let found = places.find_map(|at| Some((at, Clock::parse(text[at..].trim())?)));
    found.map_or((text, None), |(at, clock)| (text[..at].trim(), Some(clock)))
}

/// A time zone.
#[derive(Clone, Copy)]
enum Clock {
    Offset(FixedOffset),
    Named(Tz),
}

impl Clock {
    /// Parses a time zone such as `Z`, `+08`, `+0800`, `+08:00`, `UTC` or `Asia/Shanghai`.
    fn parse(text: &str) -> Option<Self> {
        if text.eq_ignore_ascii_case("z") || text.eq_ignore_ascii_case("utc") {
            return Some(Self::Named(Tz::UTC));
        }
        let Some(digits) = text.strip_prefix(['+', '-']) else {
            return text.parse().ok().map(Self::Named);
        };
        let digits = digits.replacen(':', "", 1);
        let number = i32::from(digits.parse::<u16>().ok()?);
        let minutes = match digits.len() {
            1 | 2 => number * 60,
            3 | 4 if number % 100 < 60 => number / 100 * 60 + number % 100,
            _ => return None,
        };
        let sign = if text.starts_with('-') { -1 } else { 1 };
        FixedOffset::east_opt(sign * minutes * 60).map(Self::Offset)
    }

    fn date_at(self, at_ms: u64) -> Option<NaiveDate> {
        let time = DateTime::from_timestamp_millis(i64::try_from(at_ms).ok()?)?;
        Some(match self {
            Self::Offset(offset) => time.with_timezone(&offset).date_naive(),
            Self::Named(zone) => time.with_timezone(&zone).date_naive(),
        })
    }

    /// Converts a local time to milliseconds since 1970. `None` if a clock change makes the time ambiguous or skips it.
    fn ms_of(self, local: NaiveDateTime) -> Option<i64> {
        Some(match self {
            Self::Offset(offset) => offset.from_local_datetime(&local).single()?.timestamp_millis(),
            Self::Named(zone) => zone.from_local_datetime(&local).single()?.timestamp_millis(),
        })
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;
    use proptest::test_runner::RngSeed;

    use super::*;

    /// 2026-03-01T17:00:00Z. In Shanghai it is already the next day.
    const NOW_MS: u64 = 1_772_384_400_000;

    fn read(text: &str, time_zone: &str) -> String {
        parse_time(text, Some(time_zone), NOW_MS).map_or_else(|why| why.0.to_string(), rfc3339)
    }

    #[test]
    fn one_time_has_many_spellings() {
        for text in [
            "2026-03-01T15:30:00Z",
            "2026-03-01t15:30:00.000z",
            "2026-03-01 15:30 UTC",
            "2026-03-01T23:30:00+08:00",
            "2026-03-01 10:30:00 -0500",
            "2026-03-01 16:30 Europe/Berlin",
            " 2026/3/1  23:30 ",
            "2026-03-01T23:30",
            "2026年3月1日 23:30:00（北京时间）",
            "yesterday 23:30",
            "昨天23：30",
            "15:30Z",
            "90m",
            "-90m",
            "1 hour 30 minutes ago",
            "1小时30分钟前",
            "@1772379000",
            "1772379000000",
        ] {
            assert_eq!(read(text, "Asia/Shanghai"), "2026-03-01T15:30:00.000Z", "{text}");
        }
        assert_eq!(read("0:30", "Asia/Shanghai"), "2026-03-01T16:30:00.000Z");
        assert_eq!(read("2026-03-01", ""), "2026-03-01T00:00:00.000Z");
    }

    #[test]
    fn invalid_or_ambiguous_times_are_refused() {
        for (text, time_zone, words) in [
            ("", "", "is not a time"),
            ("17", "", "is not a time"),
            ("2026-02-30 10:00", "", "is not a time"),
            ("2026-03-01 10:00 CST", "", "is not a time"),
            ("2026-03-01T10:00:00 08:00", "", "is not a time"),
            ("18446744073709551615s1000ms", "", "is not a time"),
            ("14:30", "CST-8", "`CST-8` is not known"),
            ("2025-10-26 02:30", "Europe/Berlin", "clocks were changed"),
        ] {
            let answer = read(text, time_zone);
            assert!(answer.contains(words), "{text}: {answer}");
        }
    }

    proptest! {
        #![proptest_config(ProptestConfig { rng_seed: RngSeed::Fixed(1), ..ProptestConfig::default() })]

        #[test]
        fn printed_time_parses_back_to_the_same_instant(at_ms in 0..=LAST_MS) {
            prop_assert_eq!(parse_time(&rfc3339(at_ms), Some("Asia/Shanghai"), NOW_MS), Ok(at_ms));
        }

        #[test]
        fn any_text_is_refused_or_can_be_printed(text in "[0-9]{0,4}([-+:/ TZ.年前hm][0-9]{0,2}){0,6}") {
            if let Ok(at_ms) = parse_time(&text, None, NOW_MS) {
                prop_assert_eq!(parse_time(&rfc3339(at_ms), None, NOW_MS), Ok(at_ms));
            }
        }
    }
}
