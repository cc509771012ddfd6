//! `portolan plugin index`.

use std::fmt::Display;
use std::path::{Path, PathBuf};
use std::time::Duration;
use std::{fs, io};

use clap::Args;
use portolan_sandbox::{Package, SecretKey};
use portolan_types::text::Kind;
use secrecy::zeroize::Zeroizing;
use serde_json::json;

use crate::ClientError;
use crate::plugin_index::{FILE_NAME, PluginIndex, Timestamp, entries_in};
use crate::table::count;

/// The arguments of `portolan plugin index`, which writes an index of the plugins in a directory.
#[derive(Debug, Args)]
pub struct Index {
    /// The directory with the components (.wasm), also in folders below it; it gets index.json and its signature
    #[arg(value_name = "DIR")]
    directory: PathBuf,
    /// The secret key, from `portolan plugin keygen` or from minisign without a password
    #[arg(long, value_name = "KEYFILE")]
    key: PathBuf,
    /// Make the index expire after this time, such as 30d; write it again before then [default: never]
    #[arg(long, value_name = "DURATION", value_parser = humantime::parse_duration)]
    expires_in: Option<Duration>,
}

impl Index {
    /// Writes and signs the index, and returns a summary to print.
    pub(crate) fn run(self, as_json: bool) -> Result<String, ClientError> {
        let key = self.secret_key()?;
        let failed =
            |error: &dyn Display| ClientError::Failed(format!("cannot write the index: {error}"));
        let created = Timestamp::now();
        let expires = self.expires_in.map(|time| created.after(time));
        let entries = entries_in(&self.directory).map_err(|it| failed(&it))?;
        let index = PluginIndex::new(entries, created, expires).map_err(|it| failed(&it))?;
        let content = index.to_bytes().map_err(|it| failed(&it))?;
        let signature = key.sign(&content, &format!("index of plugins, {created}"));
        let file = self.directory.join(FILE_NAME);
        let name = file.display().to_string();
        replace(&file, &content)
            .and_then(|()| replace(&Package::signature_file(&file), signature.as_bytes()))
            .map_err(|error| failed(&format!("{name}: {error}")))?;

        let (components, public) = (index.plugins.len(), key.public());
        if as_json {
            let written = json!({
                "file": name, "components": components, "created": created, "expires": expires, "public_key": public,
            });
            return Ok(format!("{written:#}"));
        }
        let end = expires.map_or("never expires".to_owned(), |it| format!("expires at {it}"));
        let components = count(components, "component");
        Ok(format!(
            "{name} lists {components}, and {end}\nits readers need the public key {public}"
        ))
    }

    fn secret_key(&self) -> Result<SecretKey, ClientError> {
        let wrong = |error: &dyn Display| {
            ClientError::Usage(format!("cannot use {}: {error}", self.key.display()))
        };
        let text = portolan_types::text::read(&self.key, Kind::Key).map(Zeroizing::new);
        SecretKey::parse(&text.map_err(|it| wrong(&it))?).map_err(|it| wrong(&it))
    }
}

/// Replaces a file atomically, because a web server may be reading it.
fn replace(file: &Path, content: &[u8]) -> io::Result<()> {
    let part = file.with_added_extension("part");
    fs::write(&part, content)?;
    fs::rename(part, file)
}
