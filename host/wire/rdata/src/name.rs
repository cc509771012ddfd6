//! Domain names in wire format (RFC 1035 §3.1).

use crate::octets::string;
use crate::text::{push_escaped, unescaped};

/// The longest name in wire format.
const MAX_NAME: usize = 255;
const MAX_LABEL: usize = 63;
/// The two bits that mark a length octet as a compression pointer.
const POINTER: u8 = 0xc0;
/// The characters that have a special meaning in names or in zone files.
const SPECIAL: &[u8] = b".\\\"();@$";

/// A name in wire format and in lower case; none if it is too long or malformed. A name without the
/// trailing dot is absolute, too.
pub fn encode(name: &str) -> Option<Vec<u8>> {
    let mut wire = Vec::with_capacity(name.len() + 2);
    if name != "." {
        push_labels(&mut wire, name)?;
    }
    wire.push(0);
    (wire.len() <= MAX_NAME).then_some(wire)
}

/// Appends a domain name in DNS wire format, without the root label.
pub fn push_labels(wire: &mut Vec<u8>, name: &str) -> Option<()> {
    let mut rest = name.as_bytes();
    let mut start = wire.len();
    wire.push(0);
    loop {
        let (octet, after) = match rest {
            // The name ends here, with or without a trailing dot.
            [b'.'] | [] => return end_label(wire, start),
            [b'.', after @ ..] => {
                end_label(wire, start)?;
                start = wire.len();
                (0, after)
            }
            [b'\\', ..] => unescaped(rest).ok()?,
            [plain, after @ ..] if plain.is_ascii_graphic() => (*plain, after),
            _ => return None,
        };
        wire.push(octet.to_ascii_lowercase());
        rest = after;
    }
}

/// Writes the length of the label that begins at `start`.
fn end_label(wire: &mut [u8], start: usize) -> Option<()> {
    let length = wire.len() - start - 1;
    *wire.get_mut(start)? = u8::try_from(length).ok()?;
    (1..=MAX_LABEL).contains(&length).then_some(())
}

/// A name in a message, with its pointers followed and its case unchanged, and the offset of what follows
/// it.
pub fn decode(message: &[u8], start: usize) -> Option<(Vec<u8>, usize)> {
    let mut name = Vec::new();
    let (mut at, mut begin, mut after) = (start, start, None);
    loop {
        let length = *message.get(at)?;
        if length & POINTER == POINTER {
            let low = *message.get(at + 1)?;
            let target = usize::from(length & !POINTER) << 8 | usize::from(low);
            // A DNS name compression pointer may only point backwards, so that pointers cannot form a loop.
            if target >= begin {
                return None;
            }
            after.get_or_insert(at + 2);
            (at, begin) = (target, target);
            continue;
        }
        let label = message.get(at..=at + usize::from(length))?;
        if length & POINTER != 0 || name.len() + label.len() > MAX_NAME {
            return None;
        }
        name.extend_from_slice(label);
        at += label.len();
        if length == 0 {
            return Some((name, after.unwrap_or(at)));
        }
    }
}

/// The labels of a name in wire format, without the root.
pub fn labels(mut wire: &[u8]) -> impl Iterator<Item = &[u8]> {
    std::iter::from_fn(move || string(&mut wire).filter(|label| !label.is_empty()))
}

/// A name in wire format as text, in lower case and without the trailing dot; `.` is the root.
pub fn text(wire: &[u8]) -> Option<String> {
    let mut text = String::new();
    take(&mut &*wire, &mut text, "")?;
    Some(text)
}

/// Consumes a domain name in wire format from the front of `data`, and appends it to `text`. `dot` is appended too,
/// unless the name is the root. A compression pointer is an error, because its target is not in `data`.
pub(crate) fn take(data: &mut &[u8], text: &mut String, dot: &str) -> Option<()> {
    let begin = text.len();
    loop {
        let label = string(data).filter(|label| label.len() <= MAX_LABEL)?;
        if label.is_empty() {
            text.push_str(if text.len() == begin { "." } else { dot });
            return Some(());
        }
        if text.len() > begin {
            text.push('.');
        }
        for &octet in label {
            match octet {
                b' ' => text.push_str("\\032"),
                _ => push_escaped(text, octet.to_ascii_lowercase(), SPECIAL),
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_round_trip_through_wire_format() {
        for (name, wire) in [
            (".", &b"\0"[..]),
            ("a.bc", b"\x01a\x02bc\0"),
            (r"first\.last.a", b"\x0afirst.last\x01a\0"),
            (r"a\032b\000", b"\x04a b\0\0"),
        ] {
            assert_eq!(encode(name).unwrap(), wire, "{name}");
            assert_eq!(text(wire).unwrap(), name);
        }
        assert_eq!(encode("A.bC."), encode("a.bc"));
        assert_eq!(encode(r"\065"), encode("a"));
        let long = "a".repeat(64);
        for wrong in ["", "..", "a..b", ".a", "a b", r"a\", r"\30", r"\300", "é", &long] {
            assert_eq!(encode(wrong), None, "{wrong}");
        }
    }
}
