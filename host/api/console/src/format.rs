//! Formats times, sizes and JSON documents for display.

use std::time::{Duration, UNIX_EPOCH};

use minijinja::{Error, Value};
use portolan_translations::Language;

use crate::render::typed;

/// The end of the year 9999, the last time that RFC 3339 can write. Seconds since 1970.
const LAST_TIME: u64 = 253_402_300_799;

/// Formats milliseconds since 1970 as an RFC 3339 time.
pub(crate) fn utc(at_ms: u64) -> String {
    let time = UNIX_EPOCH + Duration::from_secs((at_ms / 1000).min(LAST_TIME));
    humantime::format_rfc3339_seconds(time).to_string()
}

/// Formats milliseconds since 1970 with a time zone: UTC in English, and China Standard Time (no daylight saving) in
/// Chinese.
pub(crate) fn clock(at_ms: u64, language: Language) -> String {
    if language == Language::English {
        return utc(at_ms).replace('T', " ");
    }
    let time = utc(at_ms.saturating_add(8 * 3_600_000));
    let [year, month, day] = [0..4, 5..7, 8..10].map(|it| time[it].trim_start_matches('0'));
    format!("{year}年{month}月{day}日 {}（北京时间）", &time[11..19])
}

/// Formats milliseconds in the largest unit that gives a count of at least two.
pub(crate) fn duration(ms: f64, language: Language) -> String {
    let (count, english, chinese) = match (ms / 1000.0) as u64 {
        seconds @ ..120 => (seconds, "s", "秒"),
        seconds @ 120..7_200 => (seconds / 60, "min", "分钟"),
        seconds @ 7_200..172_800 => (seconds / 3_600, "h", "小时"),
        seconds => (seconds / 86_400, "d", "天"),
    };
    match language {
        Language::English => format!("{count} {english}"),
        Language::Chinese => format!("{count} {chinese}"),
    }
}

/// Formats milliseconds without rounding, in the syntax that `duration` fields accept: `1h 30m`.
pub(crate) fn exact_duration(ms: Option<u64>) -> Option<String> {
    Some(humantime::format_duration(Duration::from_millis(ms?)).to_string())
}

/// The name of an HTTP status.
pub(crate) fn reason(status: String) -> Option<&'static str> {
    status.parse::<http::StatusCode>().ok()?.canonical_reason()
}

/// Formats `value` as indented JSON, without the top-level fields in `without`.
pub(crate) fn json(value: &Value, without: Option<Vec<String>>) -> Result<String, Error> {
    let mut document: serde_json::Value = typed(value)?;
    if let (Some(members), Some(without)) = (document.as_object_mut(), without) {
        members.retain(|name, _| !without.contains(name));
    }
    Ok(format!("{document:#}"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn extreme_times_durations_and_sizes_are_formatted() {
        assert_eq!(utc(u64::MAX), "9999-12-31T23:59:59Z");
        assert_eq!(
            [-5e3, 119e3, 120e3, 1728e5].map(|ms| duration(ms, Language::English)),
            ["0 s", "119 s", "2 min", "2 d"]
        );
        assert_eq!([1023, 1536].map(portolan_types::byte_size), ["1023 B", "1.5 KiB"]);
    }

    #[test]
    fn times_and_durations_are_formatted_in_chinese() {
        let at_ms = 1_767_297_845_000;
        assert_eq!(clock(at_ms, Language::English), "2026-01-01 20:04:05Z");
        assert_eq!(clock(at_ms, Language::Chinese), "2026年1月2日 04:04:05（北京时间）");
        assert_eq!(duration(180e3, Language::Chinese), "3 分钟");
    }
}
