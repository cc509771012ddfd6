//! Groups keys into folders: all keys that share a prefix up to a delimiter are listed as one.

/// The folder below `prefix` that a key is in, with the delimiter at its end. `None` if `delimiter` is empty or not in
/// the rest of the key.
pub(crate) fn folder_of<'a>(key: &'a str, prefix: &str, delimiter: &str) -> Option<&'a str> {
    if delimiter.is_empty() {
        return None;
    }
    let at = key.strip_prefix(prefix)?.find(delimiter)?;
    key.get(..prefix.len() + at + delimiter.len())
}

/// The smallest string that sorts after every string that begins with `prefix`; `None` if there is none.
pub(crate) fn after_all(prefix: &str) -> Option<String> {
    let mut text = prefix.trim_end_matches(char::MAX).to_owned();
    // Replace the last character with the next valid one; the range skips surrogates. The result also sorts later as
    // bytes, because UTF-8 preserves the order of characters.
    let next = (text.pop()?..=char::MAX).nth(1)?;
    text.push(next);
    Some(text)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_folder_ends_at_the_first_delimiter_after_the_prefix() {
        assert_eq!(folder_of("a/b/c/d", "a/", "/"), Some("a/b/"));
        assert_eq!(folder_of("店::货::1", "店::", "::"), Some("店::货::"));
        assert_eq!(folder_of("a/b", "a/", "/"), None);
        assert_eq!(folder_of("a/b", "", ""), None);
    }

    #[test]
    fn a_folder_is_skipped_whatever_ends_it() {
        assert_eq!(after_all("a/").as_deref(), Some("a0"));
        assert_eq!(after_all("a\u{d7ff}").as_deref(), Some("a\u{e000}"));
        assert_eq!(after_all("a\u{10ffff}").as_deref(), Some("b"));
        assert_eq!(after_all("\u{10ffff}"), None);
    }
}
