//! Parses the cells of a table, as vendors write them and as spreadsheets save them again.

use portolan_dns::RecordType;
use portolan_rdata::narrow;
use portolan_types::text::UNDECODED;
use portolan_types::{Message, message};

use crate::tables::Cell;

/// Whether a spreadsheet would take this text for a formula or a number, judging by its first character.
fn needs_guard(text: &str) -> bool {
    text.starts_with(|it: char| {
        "=+-@'＝＋－＠".contains(it) || it.is_ascii_digit() || it.is_whitespace()
    })
}

/// Prefixes a cell's text with an apostrophe if a spreadsheet would otherwise run it as a formula or convert it. Other
/// text is returned unchanged.
pub(super) fn guarded(text: &str) -> String {
    match needs_guard(text) {
        true => format!("'{text}"),
        false => text.to_owned(),
    }
}

/// A cell's text without the leading apostrophe or the surrounding `="…"`. Both are added to keep a spreadsheet from
/// converting the text to a number or a date.
pub(super) fn unguarded(text: &str) -> &str {
    let as_formula = || text.strip_prefix("=\"")?.strip_suffix('"');
    let guarded = text.strip_prefix('\'').filter(|rest| needs_guard(rest));
    guarded.or_else(as_formula).unwrap_or(text)
}

/// Refuses a cell with bytes that could not be decoded.
pub(super) fn check_decoded(text: &str) -> Result<(), Message> {
    (!text.contains(UNDECODED)).ok_or_else(|| {
        message!(
            "import-character-neither-utf-nor-gbk",
            "has a character that is neither UTF-8 nor GBK"
        )
    })
}

/// Refuses a name or a value that a spreadsheet has probably converted: `1.10` becomes 1.1, and `1-2` a date.
pub(super) fn check_unconverted(cell: &Cell) -> Result<(), Message> {
    let text = cell.text.as_str();
    // A spreadsheet stores dates as numbers (days since 1900), and keeps only 15 digits. So trust a numeric cell only
    // if it is unlikely to be a date and has at most 15 digits.
    let is_exact = matches!(text.parse::<u64>(), Ok(..30_000 | 60_000..1_000_000_000_000_000));
    let is_scientific = text.contains("E+") && text.parse::<f64>().is_ok();
    let is_date = text.replace(|it: char| it.is_ascii_digit(), "") == "月日";
    let is_error = text == "#N/A"
        || text.starts_with('#') && text.ends_with(['?', '!']) && !text.contains(' ');
    match cell.is_number && !is_exact || is_scientific || is_date || is_error {
        true => Err(message!(
            "import-spreadsheet-made-what",
            "a spreadsheet has made `{text}` of what was there; format the column as text, and type it again"
        )),
        false => Ok(()),
    }
}

/// Parses a record type such as `A`, also as the vendors' consoles show it: `A记录`.
pub(super) fn record_type(text: &str) -> Result<RecordType, Message> {
    Ok(RecordType::parse(text.trim_end_matches("记录").trim_end())?)
}

/// Whether a type is a vendor's URL forwarding. The recorded names are `显性URL`, `隐性URL`, `REDIRECT_URL` and
/// `FORWARD_URL`; no real DNS type contains `URL`.
pub(super) fn is_forwarding(rtype: &str) -> bool {
    rtype.to_ascii_uppercase().contains("URL")
}

/// Parses a status or a yes/no cell. `正常`, `启用` and `暂停` were seen in real exports; the other words are guessed.
pub(super) fn is_on(text: &str) -> Result<bool, Message> {
    const ON: &str =
        "正常 启用 已启用 开启 已开启 啟用 是 enable enabled normal active on yes true 1";
    const OFF: &str = "暂停 已暂停 停用 已停用 禁用 已禁用 关闭 暫停 否 disable disabled pause paused suspended inactive off no false 0";
    let is_in = |words: &str| words.split(' ').any(|word| word.eq_ignore_ascii_case(text));
    match (is_in(ON), is_in(OFF)) {
        (false, false) => Err(message!(
            "import-neither-enabled-nor-paused",
            "`{text}` is neither `enabled` (启用) nor `paused` (暂停)"
        )),
        (is_on, _) => Ok(is_on),
    }
}

/// Parses scientific notation such as `6.00E+02`. Values from 100,000 on are refused, because they have usually lost
/// digits: a week becomes `6.05E+05`.
fn scientific(text: &str) -> Option<u32> {
    let number: f64 = text.contains("E+").then(|| text.replace(',', ".").parse().ok())??;
    (number.fract() == 0.0 && (0.0..1e5).contains(&number)).then_some(number as u32)
}

/// Parses a whole number, also written as `600.0`, `600,00` or `86,400`. `3.000` is refused: it is 3 in one country and
/// 3000 in another.
pub(crate) fn whole_number(text: &str) -> Result<u32, Message> {
    let narrow = narrow(text);
    if let Some(number) = scientific(&narrow) {
        return Ok(number);
    }
    let whole = match narrow.rsplit_once(['.', ',']) {
        Some((whole, zeros)) if zeros.len() != 3 && zeros.bytes().all(|it| it == b'0') => whole,
        _ => &narrow,
    };
    let groups = whole.split([',', ' ', '\'', '\u{a0}', '\u{202f}']);
    let is_grouped = groups.clone().skip(1).all(|group| group.len() == 3);
    let number = String::from_iter(groups).parse().ok().filter(|_| is_grouped);
    number.ok_or_else(|| message!("import-not-whole-number", "`{text}` is not a whole number"))
}

/// Parses a number of seconds, or a duration as DNS vendors' web consoles show it: `10分钟`, `1 hour`.
pub(super) fn seconds(text: &str) -> Result<i64, Message> {
    if let Some(number) = scientific(text) {
        return Ok(number.into());
    }
    let (number, unit) = text.split_at(text.find(char::is_alphabetic).unwrap_or(text.len()));
    let factor = match unit.to_lowercase().trim_end_matches("(s)") {
        "" | "秒" | "s" | "sec" | "second" | "seconds" => Some(1),
        "分" | "分钟" | "m" | "min" | "minute" | "minutes" => Some(60),
        "小时" | "h" | "hour" | "hours" => Some(3_600),
        "天" | "d" | "day" | "days" => Some(86_400),
        _ => None,
    };
    match (whole_number(number.trim_end()), factor) {
        (Ok(number), Some(factor)) => Ok(i64::from(number) * factor),
        _ => Err(message!("import-not-number-seconds", "`{text}` is not a number of seconds")),
    }
}
