//! The choice of an encoding, and the errors for bytes that are not text.

use std::io::{self, ErrorKind};

use chardetng::{EncodingDetector, Iso2022JpDetection, Utf8Detection};
use encoding_rs::{Encoding, GBK, UTF_8};

use crate::{Message, message};

/// The byte order mark.
pub(crate) const BOM: char = '\u{feff}';
/// What stands in a decoded text for bytes that could not be decoded.
pub const UNDECODED: char = char::REPLACEMENT_CHARACTER;

/// How many bytes of a table decide its encoding, from the first that is not ASCII. The detector is slow.
const SAMPLE_BYTES: usize = 64 << 10;

/// The encoding of a vendor's table that has no byte order mark. Only GBK is accepted besides UTF-8: an encoding of
/// single bytes decodes anything, so damaged UTF-8 would be imported as other letters.
pub(crate) fn of_table(bytes: &[u8]) -> &'static Encoding {
    let sample = &bytes[..bytes.len().min(Encoding::ascii_valid_up_to(bytes) + SAMPLE_BYTES)];
    let mut detector = EncodingDetector::new(Iso2022JpDetection::Deny);
    detector.feed(sample, sample.len() == bytes.len());
    // With the domain `cn` as a hint, the detector would take Latin-1 and damaged UTF-8 for GBK.
    if detector.guess(None, Utf8Detection::Allow) == GBK { GBK } else { UTF_8 }
}

/// The number of the first line that has `character`.
pub(crate) fn line_with(text: &str, character: char) -> Option<usize> {
    Some(1 + text.split_once(character)?.0.matches('\n').count())
}

/// Refuses a text with a NUL character, which comes from a binary file or from UTF-16 without a byte order mark.
pub(crate) fn refuse_nul(text: &str) -> io::Result<()> {
    let Some(line) = line_with(text, '\0') else { return Ok(()) };
    Err(not_text(
        line,
        &message!("text-nul-byte", "has a NUL byte: the file is not text, or mixes encodings"),
    ))
}

/// Refuses a text if it has a line with a value that could not be decoded.
pub(crate) fn refuse_undecoded(line: Option<usize>) -> io::Result<()> {
    let Some(line) = line else { return Ok(()) };
    Err(not_text(line, &message!("text-neither-utf-nor-utf", "is neither UTF-8 nor UTF-16")))
}

fn not_text(line: usize, cause: &Message) -> io::Error {
    let reason = message!("text-line-save-utf", "line {line} {cause}; save it as UTF-8");
    io::Error::new(ErrorKind::InvalidData, reason)
}
