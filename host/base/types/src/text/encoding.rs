//! Decodes bytes to Unicode. An encoding is guessed only where a wrong guess could not be mistaken for valid data.

use std::io::{self, ErrorKind};

use encoding_rs::GB18030;
use zeroize::Zeroizing;

use crate::text::Kind;
use crate::{Message, message};

/// The byte order mark.
pub(crate) const BOM: char = '\u{feff}';

/// Decodes bytes to a string. Byte order marks and line endings are left as they are.
pub(crate) fn to_unicode(bytes: Vec<u8>, kind: Kind) -> io::Result<String> {
    match bytes[..] {
        // Without a byte order mark, UTF-16 is recognized by the zero bytes in its first two characters.
        [0xff, 0xfe, ..] | [1..=0x7f, 0, 1..=0x7f, 0, ..] => from_utf16(bytes, u16::from_le_bytes),
        [0xfe, 0xff, ..] | [0, 1..=0x7f, 0, 1..=0x7f, ..] => from_utf16(bytes, u16::from_be_bytes),
        // Detect UTF-16 even in a table file that begins with Chinese text. In UTF-16, each delimiter and digit has a
        // zero byte. These bytes are all at odd offsets, or all at even ones.
        _ if kind == Kind::Table && zeros(&bytes, 1) > 2 * zeros(&bytes, 0) + 2 => {
            from_utf16(bytes, u16::from_le_bytes)
        }
        _ if kind == Kind::Table && zeros(&bytes, 0) > 2 * zeros(&bytes, 1) + 2 => {
            from_utf16(bytes, u16::from_be_bytes)
        }
        _ => String::from_utf8(bytes)
            .or_else(|error| from_legacy(&Zeroizing::new(error.into_bytes()), kind)),
    }
}

/// Counts the zero bytes among the first 1,024 bytes, at even offsets (`side` 0) or at odd offsets (`side` 1).
fn zeros(bytes: &[u8], side: usize) -> usize {
    let units = bytes.as_chunks::<2>().0.iter().take(512);
    units.filter(|unit| unit[side] == 0).count()
}

/// Refuses a text with a NUL character, which comes from a binary file or from UTF-16 that was appended to UTF-8.
pub(crate) fn refuse_nul(text: &str) -> io::Result<()> {
    match text.split_once('\0') {
        Some((before, _)) => Err(not_text(
            before,
            &message!("text-nul-byte", "has a NUL byte: the file is not text, or mixes encodings"),
        )),
        None => Ok(()),
    }
}

fn from_utf16(bytes: Vec<u8>, unit: fn([u8; 2]) -> u16) -> io::Result<String> {
    let bytes = Zeroizing::new(bytes);
    let (pairs, rest) = bytes.as_chunks();
    let mut text = String::with_capacity(bytes.len());
    for character in char::decode_utf16(pairs.iter().copied().map(unit)) {
        let character = character
            .map_err(|_| not_text(&text, &message!("text-is-damaged-utf", "is damaged UTF-16")))?;
        text.push(character);
    }
    match rest {
        [] => Ok(text),
        _ => Err(not_text(
            &text,
            &message!("text-ends-within-character-utf", "ends within a character of UTF-16"),
        )),
    }
}

/// Decodes text that is not entirely UTF-8. GBK and Latin-1 use the bytes of line endings, quotation marks, `#` and `;`
/// for nothing else, so lines and comments can be found before the encoding is known.
fn from_legacy(bytes: &[u8], kind: Kind) -> io::Result<String> {
    let gbk = |bytes| GB18030.decode_without_bom_handling(bytes).0;
    let mut comments = match kind {
        Kind::Key => return Ok(String::from_utf8_lossy(bytes).into_owned()),
        Kind::Table => return Ok(gbk(bytes).into_owned()),
        Kind::Configuration => Comments::new(b"#", &["\"\"\"", "'''", "\"", "'"]),
        Kind::Zone => Comments::new(b";", &["\""]),
        Kind::Lines => Comments::new(b"#;", &[]),
        Kind::Json | Kind::JsonLines | Kind::Secret => Comments::new(b"", &[]),
    };
    let mut text = String::with_capacity(bytes.len());
    for line in bytes.split_inclusive(|byte| b"\r\n".contains(byte)) {
        let (data, comment) = line.split_at(comments.start(line));
        match str::from_utf8(data) {
            Ok(data) => text.push_str(data),
            Err(_) if kind == Kind::Lines => text.push_str(&gbk(data)),
            Err(_) => {
                return Err(not_text(
                    &text,
                    &message!("text-neither-utf-nor-utf", "is neither UTF-8 nor UTF-16"),
                ));
            }
        }
        text.push_str(&String::from_utf8_lossy(comment));
    }
    Ok(text)
}

/// Finds comments line by line. A comment marker inside quotation marks does not start one.
struct Comments {
    markers: &'static [u8],
    /// The quotation marks that the file's format uses, longest first. Triple quotes can span lines.
    quotes: &'static [&'static str],
    open: Option<&'static str>,
}

impl Comments {
    fn new(markers: &'static [u8], quotes: &'static [&'static str]) -> Self {
        Self { markers, quotes, open: None }
    }

    /// The offset at which the line's comment starts, or the line's length if it has none.
    fn start(&mut self, line: &[u8]) -> usize {
        self.open = self.open.filter(|quote| quote.len() > 1);
        let mut at = 0;
        while let Some(byte) = line.get(at) {
            let is_here = |quote: &&str| line[at..].starts_with(quote.as_bytes());
            let is_literal = self.open.is_some_and(|quote| quote.starts_with('\''));
            at += match self.open {
                _ if *byte == b'\\' && !is_literal => 2,
                Some(_) => self.open.take_if(|quote| is_here(quote)).map_or(1, str::len),
                None if self.markers.contains(byte) => return at,
                None => {
                    self.open = self.quotes.iter().copied().find(is_here);
                    self.open.map_or(1, str::len)
                }
            };
        }
        line.len()
    }
}

/// Builds an encoding error for the line at which the text `before` ends.
fn not_text(before: &str, cause: &Message) -> io::Error {
    let line = 1 + before.matches(['\r', '\n']).count() - before.matches("\r\n").count();
    let reason = message!("text-line-save-utf", "line {line} {cause}; save it as UTF-8");
    io::Error::new(ErrorKind::InvalidData, reason)
}
