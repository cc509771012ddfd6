//! The time to which a zone is reverted.

use portolan_steering::changes::parse_time;

pub(crate) const TIMES: [&str; 4] = [
    "2026-03-01T23:30:00.5+08:00",
    "yesterday 18:00 Europe/Berlin",
    "1 hour 30 minutes ago",
    "2026年3月1日 23:30（北京时间）",
];

/// Blanks around a time do not change it.
pub(crate) fn time(input: &[u8]) -> bool {
    let read = |text: &str| parse_time(text, Some("Asia/Shanghai"), 1_772_384_400_000).ok();
    let text = String::from_utf8_lossy(input);
    let Some(at_ms) = read(&text) else {
        return false;
    };
    assert_eq!(read(text.trim()), Some(at_ms));
    true
}
