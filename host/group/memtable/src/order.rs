//! Compares keys as numbers, by the bytes that follow what they share.

use std::iter::zip;
use std::sync::Arc;

/// How many bytes both begin with.
pub(crate) fn shared(one: &str, other: &str) -> usize {
    zip(one.bytes(), other.bytes()).take_while(|(one, other)| one == other).count()
}

/// The first eight bytes as a number. If those of two texts differ, they are in the order of the texts.
pub(crate) fn head(text: &[u8]) -> u64 {
    let numbered = zip(text, (0..8).rev());
    numbered.fold(0, |head, (byte, place)| head | u64::from(*byte) << (8 * place))
}

/// Sorts rows by their keys. Those with the same key keep their order.
pub fn sort_rows<T>(rows: &mut [(Arc<str>, T)]) {
    let common = rows.iter().map(|(key, _)| shared(key, &rows[0].0)).min().unwrap_or(0);
    // Unless many heads are alike, this leaves the second sort nothing to do.
    rows.sort_by_cached_key(|(key, _)| head(&key.as_bytes()[common..]));
    rows.sort_by(|one, other| one.0.cmp(&other.0));
}
