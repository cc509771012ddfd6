//! Finds credentials in responses.

use std::collections::BTreeSet;
use std::ops::Range;

use aho_corasick::{AhoCorasick, AhoCorasickKind};
use base64::Engine;
use base64::engine::general_purpose::{STANDARD_NO_PAD, URL_SAFE, URL_SAFE_NO_PAD};

use crate::part::Encoding;

/// Replaces a credential.
pub(crate) const MASKED: &str = "[masked]";

/// Shorter values would match everywhere by chance, and cannot be secret anyway.
const SHORTEST: usize = 4;

/// From this length on, a value is also searched for in upper and in lower case. A shorter one may be a word.
const NO_WORD: usize = 12;

/// A longer secret is not searched for in two encodings at once, which takes two hundred times its length.
const LONG: usize = 512;

/// Up to this many bytes of patterns, the fastest automaton is used. It takes up to 512 bytes for each.
const FEW_BYTES: usize = 4 << 10;

/// Finds secrets in each encoding that a plugin can have them sent in, and as servers quote that.
///
/// This covers what servers do without malice. A server that returns pieces of a credential, or disguises it, passes
/// it to the plugin.
#[derive(Default)]
pub struct Mask {
    /// Applied one after the other.
    passes: Vec<AhoCorasick>,
}

impl Mask {
    /// The mask for these secrets.
    pub fn new<'a>(secrets: impl IntoIterator<Item = &'a [u8]>) -> Self {
        let secrets = secrets.into_iter().filter(|it| it.len() >= SHORTEST);
        let sent: BTreeSet<Vec<u8>> = secrets.flat_map(as_sent).collect();
        let mut forms: BTreeSet<Vec<u8>> = sent.iter().flat_map(|it| echoes(it)).collect();
        forms.retain(|form| form.len() >= SHORTEST);
        let kind = match forms.iter().map(Vec::len).sum() {
            0 => return Self::default(),
            1..=FEW_BYTES => AhoCorasickKind::DFA,
            _ => AhoCorasickKind::ContiguousNFA,
        };
        // It fails only for gigabytes of patterns.
        let patterns = AhoCorasick::builder().kind(Some(kind)).build(&forms);
        Self {
            passes: patterns.into_iter().collect(),
        }
    }

    /// A mask that applies another one to what this one leaves.
    pub(crate) fn then(mut self, other: Self) -> Self {
        self.passes.extend(other.passes);
        self
    }

    /// Returns the bytes with every secret masked.
    pub fn apply(&self, bytes: Vec<u8>) -> Vec<u8> {
        self.passes.iter().fold(bytes, masked)
    }

    /// The same for a text.
    pub fn text(&self, text: &str) -> String {
        String::from_utf8_lossy(&self.apply(text.into())).into_owned()
    }
}

/// Matches that overlap are masked together. Otherwise, a plugin could write most of a value that it knows before a
/// secret, have the first character of that complete the match, and read the rest.
fn masked(bytes: Vec<u8>, patterns: &AhoCorasick) -> Vec<u8> {
    let mut spans: Vec<Range<usize>> = Vec::new();
    // They come in the order of their ends.
    for found in patterns.find_overlapping_iter(&bytes) {
        let mut span = found.range();
        while let Some(before) = spans.pop_if(|before| before.end > span.start) {
            span.start = span.start.min(before.start);
        }
        spans.push(span);
    }
    if spans.is_empty() {
        return bytes;
    }
    let (mut masked, mut from) = (Vec::with_capacity(bytes.len()), 0);
    for span in spans {
        masked.extend_from_slice(&bytes[from..span.start]);
        masked.extend_from_slice(MASKED.as_bytes());
        from = span.end;
    }
    masked.extend_from_slice(&bytes[from..]);
    masked
}

/// What a plugin can make of a secret: an encoding of it, or a part of a pair in base64.
fn as_sent(secret: &[u8]) -> Vec<Vec<u8>> {
    match secret.len() {
        ..=LONG => encoded(secret)
            .chain(within_base64(secret, &STANDARD_NO_PAD))
            .collect(),
        _ => vec![secret.to_vec()],
    }
}

fn encoded(value: &[u8]) -> impl Iterator<Item = Vec<u8>> {
    Encoding::ALL
        .into_iter()
        .map(|encoding| encoding.apply(value))
}

/// How servers return what they were sent.
fn echoes(sent: &[u8]) -> Vec<Vec<u8>> {
    let mut forms: Vec<Vec<u8>> = encoded(sent).collect();
    forms.extend(within_base64(sent, &STANDARD_NO_PAD));
    forms.extend(within_base64(sent, &URL_SAFE_NO_PAD));
    if sent.len() >= NO_WORD {
        forms.extend([sent.to_ascii_lowercase(), sent.to_ascii_uppercase()]);
    }
    let text = |encoding: Encoding| String::from_utf8_lossy(&encoding.apply(sent)).into_owned();
    let (raw, json, form) = (
        text(Encoding::Raw),
        text(Encoding::Json),
        text(Encoding::Form),
    );
    let html = raw
        .replace('&', "&amp;")
        .replace('<', "&lt;")
        .replace('>', "&gt;");
    let escaped = [
        hex::encode_upper(sent),
        URL_SAFE.encode(sent),
        // Read as a form, written as a form, and written as a path.
        raw.replace('+', " "),
        form.replace("%20", "+")
            .replace('~', "%7E")
            .replace("%2A", "*"),
        form.replace("%2F", "/"),
        // JSON as PHP, .NET and Gson write it.
        json.replace('/', "\\/"),
        json.replace('+', "\\u002B"),
        json.replace('=', "\\u003d"),
        html.replace('"', "&quot;"),
        html,
    ];
    forms.extend(escaped.map(String::into_bytes));
    forms
}

/// The base64 characters that depend only on `value`, for each of the three ways in which it can lie in a longer text.
fn within_base64(value: &[u8], engine: &impl Engine) -> [Vec<u8>; 3] {
    [(0, 0), (1, 2), (2, 3)].map(|(offset, shared_with_before)| {
        let bytes = [&[0; 2][..offset], value].concat();
        let wholly_known = bytes.len() * 8 / 6;
        engine.encode(bytes)[shared_with_before..wholly_known].into()
    })
}

#[cfg(test)]
mod tests {
    use base64::engine::general_purpose::STANDARD;

    use super::*;

    const SECRET: &str = "s3cret/\"v+lue";

    #[test]
    fn every_usual_form_of_a_credential_is_masked() {
        let mask = Mask::new([SECRET.as_bytes()]);
        for echo in [
            SECRET,
            "s3cret%2F%22v%2Blue",
            "s3cret%252F%2522v%252Blue",
            r#"s3cret/\"v+lue"#,
            r#"s3cret\/\"v+lue"#,
            r#"s3cret/\"v\u002Blue"#,
            "s3cret/&quot;v+lue",
            "S3CRET/\"V+LUE",
            &hex::encode(SECRET),
            &STANDARD.encode(SECRET),
            &STANDARD.encode(hex::encode(SECRET)),
        ] {
            assert_eq!(mask.text(&format!("<{echo}>")), "<[masked]>");
        }
        for user in ["a", "ab", "abc"] {
            let echo = STANDARD.encode(format!("{user}:{SECRET}:tail"));
            assert!(mask.text(&echo).contains(MASKED), "{echo}");
        }
    }

    #[test]
    fn a_known_value_that_overlaps_a_secret_does_not_uncover_it() {
        let mask = Mask::new([SECRET.as_bytes(), b"james"]);
        assert_eq!(
            mask.text(&format!("jame{SECRET}, james")),
            "[masked], [masked]"
        );
    }

    #[test]
    fn what_is_no_credential_stays() {
        let mask = Mask::new([SECRET.as_bytes(), b"ab"]);
        assert_eq!(mask.text("nothing about s3cret"), "nothing about s3cret");
    }
}
