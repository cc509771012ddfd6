//! Compares keys quickly, by treating the bytes after their common prefix as a number.

use std::iter::zip;
use std::sync::Arc;

/// The length in bytes of the common prefix of two strings.
pub(crate) fn shared(one: &str, other: &str) -> usize {
    zip(one.bytes(), other.bytes()).take_while(|(one, other)| one == other).count()
}

/// The first eight bytes of a text as a number. If two texts have different numbers, they sort like those numbers.
pub(crate) fn head(text: &[u8]) -> u64 {
    let numbered = zip(text, (0..8).rev());
    numbered.fold(0, |head, (byte, place)| head | u64::from(*byte) << (8 * place))
}

/// Sorts rows by their keys. Rows with the same key keep their order.
pub fn sort_rows<T>(rows: &mut [(Arc<str>, T)]) {
    let common = rows.iter().map(|(key, _)| shared(key, &rows[0].0)).min().unwrap_or(0);
    // First sort by the eight bytes that follow the keys' common prefix, which is fast. The full sort afterwards has
    // almost nothing to do, unless many keys are equal in those bytes.
    rows.sort_by_cached_key(|(key, _)| head(&key.as_bytes()[common..]));
    rows.sort_by(|one, other| one.0.cmp(&other.0));
}
