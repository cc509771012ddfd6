//! The formats of state files (YAML, JSON and TOML), and their detection.

use std::path::Path;
use std::str::FromStr;

use crate::node::{Node, SyntaxError};
use crate::{json, toml, yaml};

/// The most values in one file. This bounds memory, because each parsed value takes a hundred bytes or more, however
/// short its text.
const MAX_VALUES: usize = 5_000_000;

/// The format of a desired-state file.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum StateFormat {
    /// YAML 1.2, with the merge key `<<`.
    Yaml,
    /// JSON.
    Json,
    /// TOML.
    Toml,
}

impl FromStr for StateFormat {
    type Err = &'static str;

    fn from_str(word: &str) -> Result<Self, Self::Err> {
        match word.to_ascii_lowercase().as_str() {
            "yaml" | "yml" => Ok(Self::Yaml),
            "json" => Ok(Self::Json),
            "toml" => Ok(Self::Toml),
            _ => Err("write yaml, json or toml"),
        }
    }
}

impl StateFormat {
    /// The format that the extension of a file names.
    pub(crate) fn of_name(path: &Path) -> Option<Self> {
        path.extension()?.to_str()?.parse().ok()
    }

    /// Guesses the format of a text from its first line that is not a comment.
    pub(crate) fn of_text(text: &str) -> Self {
        let mut lines = text.lines().map(str::trim);
        let first = lines.find(|line| !line.is_empty() && !line.starts_with('#'));
        let first = first.unwrap_or_default();
        match first.matches(['{', '[', '=', ':']).next() {
            Some("{") if first.starts_with('{') => Self::Json,
            Some("[") if first.starts_with('[') => Self::Toml,
            Some("=") => Self::Toml,
            _ => Self::Yaml,
        }
    }

    /// The documents of a text. Only YAML can have several.
    pub(crate) fn parse(self, text: &str, file: usize) -> Result<Vec<Node>, SyntaxError> {
        let marks = text.bytes().filter(|byte| b",[{\n".contains(byte));
        if marks.count() > MAX_VALUES {
            let message =
                format!("it has more than {MAX_VALUES} lines and values, the limit for one file");
            return Err(SyntaxError::new(1, message));
        }
        match self {
            Self::Yaml => yaml::parse(text, file),
            Self::Json => Ok(vec![json::parse(text, file)?]),
            Self::Toml => Ok(vec![toml::parse(text, file)?]),
        }
    }
}
