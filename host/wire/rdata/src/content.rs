//! Converts the complete data (RDATA) of a DNS record between its text form and its wire format.

use crate::field::{Names, Size, wrong};
use crate::name;
use crate::radix;
use crate::text::Words;
use crate::types::{self, COMMON, Rtype};

/// The most octets of a record (RFC 1035 §3.2.1).
const MAX_DATA: usize = u16::MAX as usize;

/// The prefix that marks record data in the generic form, which is written as hexadecimal octets (RFC 3597 §5).
const OCTETS: &str = "\\#";

/// Returns a domain name unchanged, whether or not it ends in a dot.
pub fn as_written(name: &str) -> Result<String, String> {
    Ok(name.to_owned())
}

/// The canonical form of a content, or a sentence that says what is wrong with it. Contents of types that
/// are not known here are only trimmed, because their provider knows them.
pub fn canonical(rtype: &str, text: &str, names: &Names<'_>) -> Result<String, String> {
    if !types::is_known(rtype) {
        return Ok(text.trim_ascii().to_owned());
    }
    let data = encode(rtype, text, names)?;
    decode(rtype, &data).ok_or_else(|| format!("`{text}` is not what {rtype} records hold"))
}

/// Encodes a record's data from text to wire format. The error is a sentence that says what is wrong with the text.
pub fn encode(rtype: &str, text: &str, names: &Names<'_>) -> Result<Vec<u8>, String> {
    let text = text.trim_ascii();
    match (text.strip_prefix(OCTETS), types::known(rtype)) {
        (Some(octets), _) => raw(octets)
            .ok_or_else(|| wrong(text, "of the form `\\# 2 0a00`: a length and its octets")),
        (None, Some(known)) => fields(known, text, names),
        (None, None) => Err(wrong(text, &format!("{rtype} data in octets, as `\\# 2 0a00`"))),
    }
}

/// Encodes a content of a known type field by field.
fn fields(rtype: &Rtype, text: &str, names: &Names<'_>) -> Result<Vec<u8>, String> {
    let wrong = |called: &str, why: &str| {
        let (name, shape) = (rtype.name, rtype.shape);
        format!("`{text}` is not a content of type {name}, `{shape}`: the {called} {why}")
    };
    let mut words = Words::of(text);
    let mut data = Vec::new();
    for (field, called) in rtype.fields.iter().zip(rtype.shape.split([' ', '='])) {
        (field.encode)(&mut words, names, &mut data).map_err(|why| match rtype.fields {
            // If the record's content is a single word, return the field's own error. That error already quotes the
            // whole content.
            [_] if why.starts_with('`') && !text.contains(' ') => why,
            _ => wrong(called, &why),
        })?;
    }
    match words.remainder() {
        "" if data.len() <= MAX_DATA => Ok(data),
        "" => Err(wrong("whole", "is longer than a record")),
        more => Err(wrong("end", &format!("`{more}` is too much"))),
    }
}

/// Parses the generic form of RFC 3597 after its `\#`: a length, and that many octets in hexadecimal.
fn raw(octets: &str) -> Option<Vec<u8>> {
    let mut words = Words::of(octets);
    let length: usize = words.word().ok()??.parse().ok()?;
    let data = radix::from_hex(words.remainder())?;
    (data.len() == length).then_some(data)
}

/// Converts a record's data from wire format to canonical text. `None` if it is malformed, or if this is not a type
/// that users can write.
pub fn decode(rtype: &str, data: &[u8]) -> Option<String> {
    show(rtype, data, "")
}

/// Returns a record's content with a trailing dot on each host name, as many DNS APIs require.
pub fn with_dots(rtype: &str, content: &str) -> String {
    let data = encode(rtype, content, &as_written).ok();
    let shown = data.and_then(|data| show(rtype, &data, "."));
    shown.unwrap_or_else(|| content.to_owned())
}

fn show(rtype: &str, data: &[u8], dot: &str) -> Option<String> {
    if let Some(known) = types::known(rtype) {
        return told(known, data, dot);
    }
    types::code(rtype)?;
    let mut text = format!("{OCTETS} {}", data.len());
    if !data.is_empty() {
        text.push(' ');
    }
    radix::push_hex(&mut text, data);
    Some(text)
}

/// Converts the wire-format data (RDATA) of a record of a known type to text. `None` if the data cannot be decoded.
fn told(rtype: &Rtype, mut data: &[u8], dot: &str) -> Option<String> {
    let mut text = String::new();
    for field in rtype.fields {
        let end = text.len();
        if end > 0 {
            text.push(' ');
        }
        let begin = text.len();
        (field.decode)(&mut data, &mut text, dot)?;
        // Remove the separating space if the field was empty, as with an SVCB record without parameters.
        if text.len() == begin {
            text.truncate(end);
        }
    }
    data.is_empty().then_some(text)
}

/// The content functions for only the types that all providers have (A, AAAA, CAA, CNAME, MX, NS, PTR, SRV, TXT). They
/// need a fifth of the code, which keeps plugins small.
pub mod common {
    use super::{COMMON, Names, Rtype, as_written, fields, told};

    fn known(name: &str) -> Option<&'static Rtype> {
        COMMON.iter().find(|rtype| rtype.name == name)
    }

    /// As [`canonical`](super::canonical); contents of other types are only trimmed.
    pub fn canonical(rtype: &str, text: &str, names: &Names<'_>) -> Result<String, String> {
        let text = text.trim_ascii();
        match known(rtype) {
            // The data has just been encoded, so it is well-formed.
            Some(known) => Ok(told(known, &fields(known, text, names)?, "").unwrap_or_default()),
            None => Ok(text.to_owned()),
        }
    }

    /// Like [`with_dots`](super::with_dots), but only for the common record types. The content of any other type is
    /// returned unchanged.
    pub fn with_dots(rtype: &str, content: &str) -> String {
        let shown = known(rtype).and_then(|known| {
            let data = fields(known, content, &as_written).ok()?;
            told(known, &data, ".")
        });
        shown.unwrap_or_else(|| content.to_owned())
    }
}

/// Extracts a record's data from `start` to `end` of a DNS message, with compressed names expanded.
pub fn expand(rtype: &str, message: &[u8], start: usize, end: usize) -> Option<Vec<u8>> {
    let mut data = Vec::new();
    let mut at = start;
    for field in types::known(rtype).map_or(&[][..], |known| known.fields) {
        let length = match field.size {
            Size::Octets(length) => length,
            Size::String => 1 + usize::from(*message.get(at)?),
            Size::Name => {
                let (host, after) = name::decode(message, at)?;
                data.extend(host);
                at = after;
                continue;
            }
            Size::Rest => break,
        };
        data.extend_from_slice(message.get(at..at + length)?);
        at += length;
    }
    data.extend_from_slice(message.get(at..end)?);
    Some(data)
}

/// Reports a digest of the wrong length in otherwise well-formed record data. A truncated digest matches nothing, and
/// nobody would notice until it is needed.
pub fn flaw(rtype: &str, data: &[u8]) -> Option<String> {
    let (place, lengths): (usize, &[(u8, usize)]) = match rtype {
        "SSHFP" => (1, &[(1, 20), (2, 32)]),
        "DS" | "CDS" => (3, &[(1, 20), (2, 32), (4, 48)]),
        "TLSA" | "SMIMEA" => (2, &[(1, 32), (2, 64)]),
        _ => return None,
    };
    let kind = data.get(place)?;
    let (_, wanted) = lengths.iter().find(|(known, _)| known == kind)?;
    let found = data.len().checked_sub(place + 1)?;
    (found != *wanted).then(|| {
        format!("has a digest of {found} octets, and one of type {kind} has {wanted}: is it whole?")
    })
}

#[cfg(test)]
mod tests;
