//! Percent-encoding and query strings, as signatures want them, and names as vendors call them.

use std::collections::BTreeMap;

/// The parameters of a query string or a form; a repeated name keeps its last value.
pub(crate) type Parameters = BTreeMap<String, String>;

/// The pairs of a query string, in their order.
pub(crate) fn pairs(query: &str) -> Vec<(String, String)> {
    let pairs = query.split('&').filter(|pair| !pair.is_empty());
    pairs
        .map(|pair| pair.split_once('=').unwrap_or((pair, "")))
        .map(|(name, value)| (unescape(name), unescape(value)))
        .collect()
}

/// The parameters of a query string.
pub(crate) fn parameters(query: &str) -> Parameters {
    pairs(query).into_iter().collect()
}

/// Decodes `%41`, and `+` as a space.
pub(crate) fn unescape(text: &str) -> String {
    let mut bytes = Vec::new();
    let mut rest = text.as_bytes();
    while let [first, after @ ..] = rest {
        rest = after;
        match (first, after) {
            (b'%', [high, low, after @ ..]) => {
                let digits = [*high, *low];
                let digits =
                    std::str::from_utf8(&digits).ok().and_then(|d| u8::from_str_radix(d, 16).ok());
                bytes.push(digits.unwrap_or(b'%'));
                rest = after;
            }
            (b'+', _) => bytes.push(b' '),
            _ => bytes.push(*first),
        }
    }
    String::from_utf8_lossy(&bytes).into_owned()
}

/// Encodes everything but the unreserved characters of RFC 3986.
pub(crate) fn escape(text: &str) -> String {
    let unreserved =
        |byte: u8| byte.is_ascii_alphanumeric() || matches!(byte, b'-' | b'_' | b'.' | b'~');
    text.bytes()
        .map(
            |byte| {
                if unreserved(byte) { char::from(byte).to_string() } else { format!("%{byte:02X}") }
            },
        )
        .collect()
}

/// What most vendors call a name of a zone: `www`, `@`.
pub(crate) fn relative<'a>(name: &'a str, zone: &str) -> &'a str {
    match name.strip_suffix(zone) {
        Some("") => "@",
        Some(below) => below.trim_end_matches('.'),
        None => panic!("{name} is not in {zone}"),
    }
}

/// Texts in order.
pub(crate) fn sorted(texts: impl IntoIterator<Item = String>) -> Vec<String> {
    let mut texts: Vec<String> = texts.into_iter().collect();
    texts.sort();
    texts
}

/// A name, or a content that ends in one, with its A-labels in Unicode.
pub(crate) fn in_unicode(text: &str) -> String {
    let label = |part: &str| {
        let label = part.trim_end_matches(['.', ' ']);
        let decoded = label.strip_prefix("xn--").and_then(idna::punycode::decode_to_string);
        decoded.map_or_else(|| part.to_owned(), |decoded| decoded + &part[label.len()..])
    };
    text.split_inclusive(['.', ' ']).map(label).collect()
}
