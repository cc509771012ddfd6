//! The text of a file whose comments may be in any encoding.

use std::fs::File;
use std::io;
use std::path::Path;

use portolan_types::text::{Kind, UNDECODED, decode_with_comments, read_bytes};

use crate::StateFormat;
use crate::node::{Content, Node};

/// Reads the text of a configuration file in TOML.
///
/// # Errors
/// If the file cannot be read, is too large, or has a key or a value that cannot be decoded.
pub fn read_toml(path: &Path) -> io::Result<String> {
    decode(read_bytes(File::open(path)?, Kind::Configuration)?, Some(StateFormat::Toml))
}

/// Decodes a file in `format`, or else in the format that its text shows.
pub(crate) fn decode(bytes: Vec<u8>, format: Option<StateFormat>) -> io::Result<String> {
    decode_with_comments(bytes, |text| {
        let start = match format.unwrap_or_else(|| StateFormat::of_text(text)).parse(text, 0) {
            Ok(documents) => documents.iter().filter_map(first_undecoded).min()?,
            // Undecoded bytes on another line are not the cause, which the caller's parser names.
            Err(error) => {
                let line = text.lines().nth(error.line.checked_sub(1)?)?;
                return line.contains(UNDECODED).then_some(error.line);
            }
        };
        // A value can span several lines.
        let mut lines = (1..).zip(text.lines()).skip(start.saturating_sub(1));
        lines.find(|(_, line)| line.contains(UNDECODED)).map(|(number, _)| number)
    })
}

/// The line on which the first key or value with undecoded bytes begins.
fn first_undecoded(node: &Node) -> Option<usize> {
    match &node.content {
        Content::List(items) => items.iter().filter_map(first_undecoded).min(),
        Content::Map(fields) => {
            let each = fields.iter().filter_map(|(key, value)| {
                key.contains(UNDECODED).then_some(value.line).or_else(|| first_undecoded(value))
            });
            each.min()
        }
        Content::Plain(_) | Content::Typed(_) => {
            node.text()?.contains(UNDECODED).then_some(node.line)
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn comments_may_be_in_any_encoding() {
        for bytes in [&b"# \xb5\xe7\na = 'c:\\' # \xb5\n"[..], b"# caf\xe9\na: b # \xfc\n"] {
            assert_eq!(decode(bytes.to_vec(), None).unwrap().lines().count(), 2);
        }
    }

    #[test]
    fn a_key_or_a_value_that_cannot_be_decoded_is_refused_with_its_line() {
        for bytes in [
            &b"# \xe9\na = '#\xe9'"[..],
            b"a = '''\n# \xe9'''",
            b"[a]\n'\xe9' = 1",
            b"[a]\n\xe9 = 1",
            b"a:\n  - it's caf\xe9",
            b"a: |\n  # \xe9",
            b"a:\n  \xe9: 1",
            b"{\n\"a\": [\"\xe9\"]}",
        ] {
            let error = decode(bytes.to_vec(), None).unwrap_err().to_string();
            assert!(error.starts_with("line 2 is neither"), "{bytes:?}: {error}");
        }
    }
}
