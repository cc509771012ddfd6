//! What a command prints.

use std::path::Path;

use clap::Args;
use portolan_sandbox::Inspected;
use serde_json::{Value, json};

/// The `--json` flag, which all author commands share.
#[derive(Debug, Args)]
pub struct Output {
    /// Print JSON
    #[arg(long, global = true)]
    json: bool,
}

impl Output {
    /// Formats a plugin file's name, plugin name and version, as text or JSON.
    pub(crate) fn plugin(&self, file: &Path, plugin: &Inspected) -> String {
        let (name, version) = (&plugin.manifest.name, &plugin.manifest.version);
        let file = file.display().to_string();
        let json = json!({"file": file, "name": name, "version": version, "digest": plugin.digest});
        self.choose(format!("{file} is the plugin {name} {version}"), &json)
    }

    /// Returns `json` if `--json` is set, and otherwise `text`.
    pub fn choose(&self, text: String, json: &Value) -> String {
        match self.json {
            true => format!("{json:#}"),
            false => text,
        }
    }
}
