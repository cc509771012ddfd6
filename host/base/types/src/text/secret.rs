//! Passwords, passphrases and tokens in files.

use std::fs::File;
use std::io::{self, Read};
use std::path::Path;

use zeroize::Zeroizing;

use crate::text::encoding::{BOM, refuse_nul, to_unicode};
use crate::text::{Kind, read_bytes};

const LINE_ENDS: [char; 2] = ['\r', '\n'];

/// A secret as a person saved it. It has no `Debug`, and is wiped when it is dropped.
pub struct SecretText {
    text: Zeroizing<String>,
    /// The bytes themselves, a mark included, if they are UTF-8.
    verbatim: Option<Zeroizing<String>>,
}

impl SecretText {
    /// Reads a file.
    ///
    /// # Errors
    /// The system's error, or why the file is too large or not text.
    pub fn read(path: &Path) -> io::Result<Self> {
        Self::read_from(File::open(path)?)
    }

    /// Reads a stream to its end.
    ///
    /// # Errors
    /// The system's error, or why the stream is too long or not text.
    pub fn read_from(stream: impl Read) -> io::Result<Self> {
        let bytes = read_bytes(stream, Kind::Secret)?;
        let verbatim = str::from_utf8(&bytes).ok();
        let verbatim = verbatim.map(|text| Zeroizing::new(text.to_owned()));
        let text = match (to_unicode(bytes, Kind::Secret), &verbatim) {
            (Ok(text), _) => Zeroizing::new(text),
            // It only began like UTF-16.
            (Err(_), Some(verbatim)) => verbatim.clone(),
            (Err(error), None) => return Err(error),
        };
        if verbatim.is_none() {
            refuse_nul(&text)?;
        }
        Ok(Self { text, verbatim })
    }

    /// The secret, without a byte order mark and without the line ends after it. Spaces are part of it.
    pub fn expose(&self) -> &str {
        let text = self.text.trim_start_matches(BOM);
        text.trim_end_matches(LINE_ENDS)
    }

    /// Whether white space stands before or after it, which is rarely meant.
    pub fn is_padded(&self) -> bool {
        self.expose() != self.expose().trim()
    }

    /// What to try where trying is harmless, each once: the secret, the secret without white space around it,
    /// and the bytes of the file, mark and all, with which data may have been encrypted.
    pub fn spellings(&self) -> Vec<&str> {
        let secret = self.expose();
        let mut spellings = vec![secret, secret.trim_end(), secret.trim()];
        let verbatim = self.verbatim.as_ref();
        let verbatim = verbatim.map(|text| text.trim_end_matches(LINE_ENDS));
        spellings.extend(verbatim.filter(|text| *text != secret));
        spellings.dedup();
        spellings
    }
}
