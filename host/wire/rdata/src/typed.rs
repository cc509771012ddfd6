//! Normalizes the full-width characters and unusual spaces that input methods and web pages put into plain text.

use std::borrow::Cow;

/// Replaces full-width letters, digits and hyphens with their ASCII forms.
pub fn narrow(text: &str) -> Cow<'_, str> {
    let plain = |wide: char| {
        let ascii = u8::try_from(u32::from(wide).checked_sub(0xfee0)?).ok()?;
        (ascii.is_ascii_alphanumeric() || ascii == b'-').then_some(char::from(ascii))
    };
    match text.chars().any(|it| plain(it).is_some()) {
        true => text.chars().map(|it| plain(it).unwrap_or(it)).collect(),
        false => Cow::Borrowed(text),
    }
}

/// The text with plain spaces in place of no-break and wide ones, except between quotation marks.
pub fn plain_spaces(text: &str) -> Cow<'_, str> {
    const SPACES: [char; 4] = ['\u{a0}', '\u{2007}', '\u{202f}', '\u{3000}'];
    if !text.contains(SPACES) {
        return Cow::Borrowed(text);
    }
    let (mut is_quoted, mut is_escaped) = (false, false);
    let plain = text.chars().map(|it| {
        let is_space = SPACES.contains(&it) && !is_quoted && !is_escaped;
        is_quoted = it != '\n' && is_quoted != (it == '"' && !is_escaped);
        is_escaped = it == '\\' && !is_escaped;
        if is_space { ' ' } else { it }
    });
    plain.collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_full_width_letters_and_unquoted_spaces_are_replaced() {
        assert_eq!(narrow("ＣＴ－ｇｄ１（华东）"), "CT-gd1（华东）");
        assert_eq!(plain_spaces("a\u{a0}\"b\\\"\u{a0}\"\u{3000}c"), "a \"b\\\"\u{a0}\" c");
        assert_eq!(plain_spaces("; 5\"\na\u{a0}b"), "; 5\"\na b");
    }
}
