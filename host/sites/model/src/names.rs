//! Validates the names, texts and numbers that operators give for site moves, and defines their limits.

use std::ops::RangeInclusive;

use portolan_types::message;

use crate::error::SitesError;

const MAX_NAME_BYTES: usize = 64;

/// Whether two names denote the same site, ignoring case. DNS steering allows no two sites whose names differ only in
/// case.
pub fn is_same_site(one: &str, other: &str) -> bool {
    one.eq_ignore_ascii_case(other)
}

/// Validates the name of a site, a hook, a credential or a maintenance window. `at` is the request field, for the
/// error.
pub fn check_name(at: &str, name: &str) -> Result<(), SitesError> {
    let is_plain = name.bytes().all(|it| it.is_ascii_alphanumeric() || b"-_.".contains(&it));
    if is_plain && name.len() <= MAX_NAME_BYTES && name.bytes().any(|it| it != b'.') {
        return Ok(());
    }
    Err(SitesError::invalid(
        at,
        message!(
            "site-must-letters-digits",
            "must have 1 to {MAX_NAME_BYTES} letters, digits, `-`, `_` or `.`"
        ),
    ))
}

/// Validates that a text is one non-empty line of at most `max_bytes`.
pub(crate) fn check_line(at: &str, text: &str, max_bytes: usize) -> Result<(), SitesError> {
    if text.trim().is_empty() || text.len() > max_bytes || text.contains(char::is_control) {
        return Err(SitesError::invalid(
            at,
            message!("site-must-one-line-bytes", "must be one line of 1 to {max_bytes} bytes"),
        ));
    }
    Ok(())
}

pub(crate) fn check_range(
    at: &str,
    value: Option<u64>,
    range: RangeInclusive<u64>,
) -> Result<(), SitesError> {
    let (least, most) = (range.start(), range.end());
    match value.filter(|it| !range.contains(it)) {
        Some(value) => Err(SitesError::invalid(
            at,
            message!("site-is-not-between-and", "{value} is not between {least} and {most}"),
        )),
        None => Ok(()),
    }
}
