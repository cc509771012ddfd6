//! The location of a plugin's `.wasm` file, relative to the plugin index that lists it.

use std::fmt;
use std::path::Path;

use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, percent_decode_str, utf8_percent_encode};
use serde::{Deserialize, Serialize};

const MAX_BYTES: usize = 512;

/// The characters to percent-encode: all except `/` and the unreserved characters of RFC 3986.
const ESCAPED: &AsciiSet =
    &NON_ALPHANUMERIC.remove(b'/').remove(b'-').remove(b'.').remove(b'_').remove(b'~');

/// A file in the folder of a plugin index, or below it. As text, it is a relative URL: `acme/1.0.0%2Bcn.wasm`.
///
/// A plugin's location in a plugin index cannot name another server or a parent folder, so a copy of the index's folder
/// is a complete mirror.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(try_from = "String", into = "String")]
pub struct Location(String);

impl Location {
    /// Validates a component's path, which is relative to the plugin index and must stay within the index's folder.
    pub(crate) fn of(path: &str) -> Result<Self, String> {
        let is_name = |name: &str| !["", ".", ".."].contains(&name);
        let is_odd = |c: char| c.is_control() || c == '\\';
        if path.len() > MAX_BYTES || !path.split('/').all(is_name) || path.contains(is_odd) {
            return Err(format!(
                "a component must be in the folder of the index or below it, at a path of at most {MAX_BYTES} bytes \
                 without control characters and backslashes"
            ));
        }
        Ok(Self(path.to_owned()))
    }

    /// The plugin file's location as a file path, relative to the folder of the plugin index.
    pub fn path(&self) -> &Path {
        Path::new(&self.0)
    }
}

impl fmt::Display for Location {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        utf8_percent_encode(&self.0, ESCAPED).fmt(f)
    }
}

impl TryFrom<String> for Location {
    type Error = String;

    fn try_from(url: String) -> Result<Self, String> {
        match percent_decode_str(&url).decode_utf8() {
            Ok(path) if !url.contains([':', '?', '#']) => Self::of(&path),
            _ => Err("`url` must be a relative URL with nothing but a path".to_owned()),
        }
    }
}

impl From<Location> for String {
    fn from(location: Location) -> Self {
        location.to_string()
    }
}
