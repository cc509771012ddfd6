//! Durations on the command line.

/// Parses a duration such as `90s` into milliseconds, the unit of the API.
pub(crate) fn milliseconds(text: &str) -> Result<u64, &'static str> {
    let duration = humantime::parse_duration(text).ok();
    let ms = duration.and_then(|it| it.as_millis().try_into().ok());
    ms.ok_or("write a time such as 90s, 10m or 2h")
}
