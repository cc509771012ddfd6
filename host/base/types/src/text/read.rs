//! Reads files and streams as text, within size limits.

use std::fs::File;
use std::io::{self, ErrorKind, Read};
use std::path::Path;

use crate::text::Kind;
use crate::text::encoding::{BOM, refuse_nul, to_unicode};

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
    let mut text = to_unicode(bytes, kind)?;
    refuse_nul(&text)?;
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
    Ok(text)
}
