//! What a command prints.

use clap::Args;
use serde_json::Value;

/// The flag that all commands have.
#[derive(Debug, Args)]
pub(crate) struct Output {
    /// Print JSON
    #[arg(long, global = true)]
    json: bool,
}

impl Output {
    /// One of the two forms of a result.
    pub(crate) fn choose(&self, text: String, json: &Value) -> String {
        match self.json {
            true => format!("{json:#}"),
            false => text,
        }
    }
}
