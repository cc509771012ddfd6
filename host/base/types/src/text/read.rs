//! Reads files and streams as text, within size limits.

use std::fs::File;
use std::io::{self, ErrorKind, Read};
use std::path::Path;

use encoding_rs::{Encoding, UTF_8};
use zeroize::Zeroizing;

use crate::text::Kind;
use crate::text::encoding::{BOM, UNDECODED, line_with, of_table, refuse_nul, refuse_undecoded};

/// Reads a file as [`decode`] does.
///
/// # Errors
/// Any I/O error, and the errors of [`read_bytes`] and [`decode`].
pub fn read(path: &Path, kind: Kind) -> io::Result<String> {
    decode(read_bytes(File::open(path)?, kind)?, kind)
}

/// Reads a stream to its end.
///
/// # Errors
/// Any I/O error, or [`ErrorKind::FileTooLarge`] as soon as the size limit of `kind` is exceeded.
pub fn read_bytes(stream: impl Read, kind: Kind) -> io::Result<Vec<u8>> {
    read_at_most(stream, kind.limit(), kind.name())
}

/// Reads the WebAssembly component of a plugin, up to 256 MiB.
///
/// # Errors
/// As [`read_bytes`].
pub fn read_component(path: &Path) -> io::Result<Vec<u8>> {
    read_at_most(File::open(path)?, 256 << 20, "a component")
}

/// Reads a stream of at most `limit` bytes. `name` describes the content in the error, with its article: `a zone file`.
///
/// # Errors
/// As [`read_bytes`].
pub fn read_at_most(stream: impl Read, limit: u64, name: &str) -> io::Result<Vec<u8>> {
    // Preallocate enough for secrets and keys, because a buffer that grows leaves copies in freed memory.
    let mut bytes = Vec::with_capacity(8192);
    stream.take(limit + 1).read_to_end(&mut bytes)?;
    if bytes.len() as u64 > limit {
        let limit = limit >> 20;
        let reason = format!("it is larger than {limit} MiB, the limit for {name}");
        return Err(io::Error::new(ErrorKind::FileTooLarge, reason));
    }
    Ok(bytes)
}

/// Decodes bytes to text without byte order marks, converting each CRLF and CR to a line feed. Line numbers are
/// preserved.
///
/// # Errors
/// [`ErrorKind::InvalidData`], with the first line that is not text.
pub fn decode(bytes: Vec<u8>, kind: Kind) -> io::Result<String> {
    match kind {
        Kind::Table => decode_as(of_table(&bytes), bytes, |_| None),
        Kind::Zone | Kind::Lines | Kind::Key => decode_as(UTF_8, bytes, |_| None),
        Kind::Configuration | Kind::Json | Kind::JsonLines | Kind::Secret => {
            decode_as(UTF_8, bytes, |text| line_with(text, UNDECODED))
        }
    }
}

/// Like [`decode`], for a format with comments. If some bytes cannot be decoded, `undecoded_value` gets the text, and
/// returns the first line with [`UNDECODED`] outside a comment.
///
/// # Errors
/// As [`decode`].
pub fn decode_with_comments(
    bytes: Vec<u8>,
    undecoded_value: impl FnOnce(&str) -> Option<usize>,
) -> io::Result<String> {
    decode_as(UTF_8, bytes, undecoded_value)
}

/// A byte order mark overrides `encoding`.
fn decode_as(
    encoding: &'static Encoding,
    bytes: Vec<u8>,
    undecoded_value: impl FnOnce(&str) -> Option<usize>,
) -> io::Result<String> {
    let (mut text, is_damaged) = {
        let bytes = Zeroizing::new(bytes);
        let (text, _, is_damaged) = encoding.decode(&bytes);
        (text.into_owned(), is_damaged)
    };
    if text.contains('\r') {
        text = text.replace("\r\n", "\n").replace('\r', "\n");
    }
    // Concatenated files have a byte order mark where each of them began.
    if text.contains(BOM) {
        let lines = text.split_inclusive('\n');
        text = lines.map(|line| line.trim_start_matches(BOM)).collect();
    }
    // Windows' `copy` appends Ctrl-Z when it concatenates files.
    text.truncate(text.trim_end_matches('\u{1a}').len());
    refuse_nul(&text)?;
    if is_damaged {
        refuse_undecoded(undecoded_value(&text))?;
    }
    Ok(text)
}
