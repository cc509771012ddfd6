//! From a file or a stream to text.

use std::fs::File;
use std::io::{self, ErrorKind, Read};
use std::path::Path;

use crate::text::Kind;
use crate::text::encoding::{BOM, refuse_nul, to_unicode};

/// Reads a file as [`decode`] does.
///
/// # Errors
/// The system's error, or those of [`read_bytes`] and [`decode`].
pub fn read(path: &Path, kind: Kind) -> io::Result<String> {
    decode(read_bytes(File::open(path)?, kind)?, kind)
}

/// Reads a stream to its end.
///
/// # Errors
/// The system's error, or [`ErrorKind::FileTooLarge`] as soon as the limit of the kind is passed.
pub fn read_bytes(stream: impl Read, kind: Kind) -> io::Result<Vec<u8>> {
    read_at_most(stream, kind.limit(), kind.name())
}

/// Reads the component of a plugin, up to 256 MiB.
///
/// # Errors
/// As [`read_bytes`].
pub fn read_component(path: &Path) -> io::Result<Vec<u8>> {
    read_at_most(File::open(path)?, 256 << 20, "a component")
}

/// Reads at most `limit` bytes of anything. `name` says what it is, with its article.
///
/// # Errors
/// As [`read_bytes`].
pub fn read_at_most(stream: impl Read, limit: u64, name: &str) -> io::Result<Vec<u8>> {
    // A buffer that grows leaves copies behind. Secrets and keys fit into this one.
    let mut bytes = Vec::with_capacity(8192);
    stream.take(limit + 1).read_to_end(&mut bytes)?;
    if bytes.len() as u64 > limit {
        let limit = limit >> 20;
        let reason = format!("it is larger than {limit} MiB, the limit for {name}");
        return Err(io::Error::new(ErrorKind::FileTooLarge, reason));
    }
    Ok(bytes)
}

/// The text, without byte order marks, and with a line feed for each CRLF and CR. Lines keep their numbers.
///
/// # Errors
/// [`ErrorKind::InvalidData`], with the first line that is not text.
pub fn decode(bytes: Vec<u8>, kind: Kind) -> io::Result<String> {
    let mut text = to_unicode(bytes, kind)?;
    refuse_nul(&text)?;
    if text.contains('\r') {
        text = text.replace("\r\n", "\n").replace('\r', "\n");
    }
    // Files that were joined have a mark where each of them began.
    if text.contains(BOM) {
        let lines = text.split_inclusive('\n');
        text = lines.map(|line| line.trim_start_matches(BOM)).collect();
    }
    // Windows' `copy` ends joined files with Ctrl-Z.
    text.truncate(text.trim_end_matches('\u{1a}').len());
    Ok(text)
}
