//! Passwords, passphrases and tokens in files.

use std::fs::File;
use std::io::{self, Read};
use std::path::Path;

use encoding_rs::UTF_8;
use zeroize::Zeroizing;

use crate::text::encoding::{BOM, UNDECODED, line_with, refuse_nul, refuse_undecoded};
use crate::text::{Kind, read_bytes};

const LINE_ENDS: [char; 2] = ['\r', '\n'];

/// A secret read from a file. It does not implement `Debug`, and is wiped when it is dropped.
pub struct SecretText {
    text: Zeroizing<String>,
    /// The file's exact content, including any byte order mark, if it is valid UTF-8.
    verbatim: Option<Zeroizing<String>>,
}

impl SecretText {
    /// Reads a file.
    ///
    /// # Errors
    /// If the file cannot be read, is too large or is not text.
    pub fn read(path: &Path) -> io::Result<Self> {
        Self::read_from(File::open(path)?)
    }

    /// Reads a stream to its end.
    ///
    /// # Errors
    /// If the stream cannot be read, is too long or is not text.
    pub fn read_from(stream: impl Read) -> io::Result<Self> {
        let secret = Self::decode(stream)?;
        refuse_nul(&secret.text)?;
        Ok(secret)
    }

    /// Reads a file with the passphrase of existing data, which may have been encrypted with NUL characters in it.
    ///
    /// # Errors
    /// If the file cannot be read, is too large or cannot be decoded.
    pub fn read_existing(path: &Path) -> io::Result<Self> {
        Self::decode(File::open(path)?)
    }

    fn decode(stream: impl Read) -> io::Result<Self> {
        let bytes = Zeroizing::new(read_bytes(stream, Kind::Secret)?);
        let (text, _, is_damaged) = UTF_8.decode(&bytes);
        let text = Zeroizing::new(text.into_owned());
        refuse_undecoded(line_with(&text, UNDECODED).filter(|_| is_damaged))?;
        let verbatim = str::from_utf8(&bytes).ok().map(|text| Zeroizing::new(text.to_owned()));
        Ok(Self { text, verbatim })
    }

    /// The secret, without a byte order mark and without trailing line endings. Spaces are kept.
    pub fn expose(&self) -> &str {
        let text = self.text.trim_start_matches(BOM);
        text.trim_end_matches(LINE_ENDS)
    }

    /// Whether the secret has leading or trailing white space, which is rarely intended.
    pub fn is_padded(&self) -> bool {
        self.expose() != self.expose().trim()
    }

    /// The distinct variants of the secret, to be tried in turn where a wrong attempt is harmless. They are the secret
    /// itself, the secret without surrounding white space, and the content of the secret's file with its byte order
    /// mark. Existing data may have been encrypted with that last variant.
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
