//! The ways in which texts spell single characters: `%2f`, `\u0026`, `&amp;`.
//!
//! Servers differ in which characters they escape, and how, so the spellings of a secret cannot be listed. Instead, the
//! mask undoes the escapes in a response, searches the result, and maps each match back to its position in the
//! response.

use std::io::BufRead as _;
use std::iter;
use std::ops::Range;

/// A scheme for escaping characters in text, such as percent-encoding.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Escaping {
    /// The percent-encoding of URLs and forms (RFC 3986, 2.1).
    Percent,
    /// The backslash escapes of JSON (RFC 8259, 7), and of string literals in most languages.
    Backslash,
    /// The character entities of XML and HTML.
    Entity,
}

/// The byte or character that an escape sequence, such as `%2f` or `&amp;`, stands for.
#[derive(Clone, Copy)]
enum Meaning {
    Byte(u8),
    Char(char),
}

const ENTITIES: [(&str, u8); 8] = [
    ("amp", b'&'),
    ("lt", b'<'),
    ("gt", b'>'),
    ("quot", b'"'),
    ("apos", b'\''),
    ("plus", b'+'),
    ("sol", b'/'),
    ("equals", b'='),
];

/// The most bytes of an entity after its `&`.
const LONGEST_ENTITY: usize = 11;

impl Escaping {
    pub(crate) const ALL: [Self; 3] = [Self::Percent, Self::Backslash, Self::Entity];

    /// The text with one layer of these escapes undone; none if it has none.
    pub(crate) fn undo(self, text: &[u8]) -> Option<Vec<u8>> {
        let mut escapes = self.escapes(text).peekable();
        escapes.peek()?;
        let (mut plain, mut from) = (Vec::with_capacity(text.len()), 0);
        for (place, meaning) in escapes {
            plain.extend_from_slice(&text[from..place.start]);
            match meaning {
                Meaning::Byte(byte) => plain.push(byte),
                Meaning::Char(c) => plain.extend_from_slice(c.encode_utf8(&mut [0; 4]).as_bytes()),
            }
            from = place.end;
        }
        plain.extend_from_slice(&text[from..]);
        Some(plain)
    }

    /// Maps byte ranges in the output of [`Self::undo`] back to ranges in the original `text`. The ranges must be in
    /// order, and must not overlap.
    pub(crate) fn trace_back(self, text: &[u8], spans: &mut [Range<usize>]) {
        let mut escapes = self.escapes(text).peekable();
        // How many bytes longer the original text is than the unescaped text, up to the current position.
        let mut shift = 0;
        for span in spans {
            for at in [&mut span.start, &mut span.end] {
                while let Some((place, meaning)) = escapes.next_if(|(it, _)| it.start < *at + shift)
                {
                    shift += place.len() - meaning.bytes();
                }
                *at += shift;
            }
        }
    }

    fn escapes(self, text: &[u8]) -> impl Iterator<Item = (Range<usize>, Meaning)> {
        let marker = match self {
            Self::Percent => b'%',
            Self::Backslash => b'\\',
            Self::Entity => b'&',
        };
        let mut rest = text;
        iter::from_fn(move || {
            while rest.skip_until(marker).is_ok() && !rest.is_empty() {
                let Some((length, meaning)) = self.read(rest) else {
                    continue;
                };
                let after_marker = text.len() - rest.len();
                rest = &rest[length..];
                return Some((after_marker - 1..after_marker + length, meaning));
            }
            None
        })
    }

    /// Parses the bytes after an escape character (`%`, `\` or `&`). Returns how many of them belong to the escape, and
    /// the character that it stands for.
    fn read(self, rest: &[u8]) -> Option<(usize, Meaning)> {
        match self {
            Self::Percent => Some((2, hex_byte(rest)?)),
            Self::Backslash => backslash(rest),
            Self::Entity => entity(rest),
        }
    }
}

impl Meaning {
    fn bytes(self) -> usize {
        match self {
            Self::Byte(_) => 1,
            Self::Char(c) => c.len_utf8(),
        }
    }
}

/// Whether a text ends within an escape, so that a reader would take the following bytes for the rest of that escape.
pub(crate) fn ends_within_escape(text: &[u8]) -> bool {
    // Returns the text without its last `count` bytes, provided that those bytes are hexadecimal digits.
    let before_digits = |count: usize| {
        let (before, digits) = text.split_at(text.len().checked_sub(count)?);
        digits.iter().all(u8::is_ascii_hexdigit).then_some(before)
    };
    let opens = |text: &[u8]| text.iter().rev().take_while(|it| **it == b'\\').count() % 2 == 1;
    let in_percent = |before: &[u8]| before.ends_with(b"%");
    let in_unicode = |before: &[u8]| before.strip_suffix(b"u").is_some_and(opens);
    opens(text)
        || (0..2).filter_map(before_digits).any(in_percent)
        || (0..4).filter_map(before_digits).any(in_unicode)
}

fn backslash(rest: &[u8]) -> Option<(usize, Meaning)> {
    let (first, rest) = rest.split_first()?;
    let byte = match first {
        b'u' => return unicode(rest).map(|(length, c)| (1 + length, Meaning::Char(c))),
        b'x' => return Some((3, hex_byte(rest)?)),
        b'b' => 8,
        b'f' => 12,
        b'n' => b'\n',
        b'r' => b'\r',
        b't' => b'\t',
        other if other.is_ascii_punctuation() => *other,
        _ => return None,
    };
    Some((1, Meaning::Byte(byte)))
}

/// Reads what follows `\u`: one unit of UTF-16, or a pair of two.
fn unicode(rest: &[u8]) -> Option<(usize, char)> {
    let unit = |text: &[u8]| u16::try_from(number(text.get(..4)?, 16)?).ok();
    let first = unit(rest)?;
    if let Some(c) = char::from_u32(first.into()) {
        return Some((4, c));
    }
    let second = unit(rest[4..].strip_prefix(b"\\u")?)?;
    Some((10, char::decode_utf16([first, second]).next()?.ok()?))
}

fn entity(rest: &[u8]) -> Option<(usize, Meaning)> {
    let end = rest.iter().take(LONGEST_ENTITY).position(|it| *it == b';')?;
    let meaning = match &rest[..end] {
        [b'#', b'x' | b'X', digits @ ..] => Meaning::Char(char::from_u32(number(digits, 16)?)?),
        [b'#', digits @ ..] => Meaning::Char(char::from_u32(number(digits, 10)?)?),
        name => Meaning::Byte(ENTITIES.iter().find(|it| it.0.as_bytes() == name)?.1),
    };
    Some((end + 1, meaning))
}

fn hex_byte(rest: &[u8]) -> Option<Meaning> {
    let byte = number(rest.get(..2)?, 16)?;
    byte.try_into().ok().map(Meaning::Byte)
}

/// Parses digits in the given radix. Unlike `from_str_radix`, it accepts no sign.
fn number(digits: &[u8], radix: u32) -> Option<u32> {
    digits.first()?;
    digits.iter().try_fold(0_u32, |sum, digit| {
        sum.checked_mul(radix)?.checked_add(char::from(*digit).to_digit(radix)?)
    })
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    #[test]
    fn escapes_are_undone_and_what_only_looks_like_one_stays() {
        for (escaping, text, plain) in [
            (Escaping::Percent, "%2f%2F%252f %+1 %z %4", "//%2f %+1 %z %4"),
            (
                Escaping::Backslash,
                r"\u0026\x26\/\\n\n\ud83d\ude00 \ud83d \q \",
                "&&/\\n\n😀 \\ud83d \\q \\",
            ),
            (Escaping::Entity, "&amp;lt;&#47;&#x2F;&#233; &; &#; &no; &", "&lt;//é &; &#; &no; &"),
        ] {
            assert_eq!(escaping.undo(text.as_bytes()).unwrap(), plain.as_bytes());
            assert_eq!(escaping.undo(b"plain"), None);
        }
    }

    #[test]
    fn a_text_can_end_within_an_escape() {
        for open in ["%", "a%4", "\\", r"\\\", r"\u", r"\u00a"] {
            assert!(ends_within_escape(open.as_bytes()), "{open}");
        }
        for closed in ["", "Bearer ", "%3D", "%z", r"\\", r"\\u", r"\u003d", "menu"] {
            assert!(!ends_within_escape(closed.as_bytes()), "{closed}");
        }
    }

    proptest! {
        #[test]
        fn range_is_traced_back_through_any_text(
            before in r"([%\\&#;ux0-9a-fé]|\\u00e9|&amp;|&#233;){0,30}",
            after in r"[%\\&#;ux0-9a-f]{0,30}",
        ) {
            for (escaping, spelled) in Escaping::ALL.into_iter().zip(["%5a", r"\u005a", "&#90;"]) {
                let text = format!("{before} Z{spelled}{after}").into_bytes();
                let plain = escaping.undo(&text).unwrap();
                let at = plain.windows(3).position(|it| it == b" ZZ").unwrap();
                let mut spans = [at + 1..at + 2, at + 2..at + 3];
                escaping.trace_back(&text, &mut spans);
                prop_assert_eq!(spans.map(|it| &text[it]), [b"Z", spelled.as_bytes()]);
            }
        }
    }
}
