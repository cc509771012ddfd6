//! `portolan plugin search`.

use std::fs::File;
use std::io::{self, ErrorKind};
use std::path::{self, Path, PathBuf};
use std::time::Duration;

use clap::Args;
use portolan_sandbox::{Package, PublicKey};
use portolan_types::text::Kind;
use serde_json::json;

use super::download::WebFile;
use super::facts;
use crate::ClientError;
use crate::plugin_index::{FILE_NAME, IndexEntry, Location, MAX_BYTES, PluginIndex, Timestamp};

/// The variable that names an index of plugins.
pub const INDEX_VARIABLE: &str = "PORTOLAN_PLUGIN_INDEX";
/// The environment variable with the public keys that are trusted to sign the plugin index.
pub const INDEX_KEY_VARIABLE: &str = "PORTOLAN_PLUGIN_INDEX_KEY";

/// What to search an index for.
#[derive(Debug, Args)]
pub struct SearchIndex {
    /// Words that must all be in the name, kind, description, licence or hosts [default: all plugins]
    words: Vec<String>,
    /// The plugin index, or its folder; there is no default
    #[arg(long, value_name = "URL|FILE", env = INDEX_VARIABLE, hide_env_values = true)]
    index: String,
    /// The public key of the index's publisher; give several, separated by commas, during a key rotation
    #[arg(long, value_name = "PUBLIC", env = INDEX_KEY_VARIABLE, value_delimiter = ',', required = true)]
    key: Vec<PublicKey>,
    /// Refuse an index that was written longer ago than this, such as 7d
    #[arg(long, value_name = "DURATION", value_parser = humantime::parse_duration)]
    max_age: Option<Duration>,
    /// Show every version, and not only the highest release of each plugin
    #[arg(long)]
    all_versions: bool,
}

impl SearchIndex {
    /// Returns the matches, each with the command that installs it.
    pub(crate) async fn run(self, as_json: bool) -> Result<String, ClientError> {
        let place = Place::of(&self.index)?;
        let (file, signature) = place.read().await?;
        let opened = PluginIndex::open(file, signature, &self.key, Timestamp::now(), self.max_age);
        let (index, signer) = opened.map_err(|error| {
            ClientError::Failed(format!("the index {} is refused: {error}", place.name()))
        })?;
        let mut found = index.search(&self.words);
        if !self.all_versions {
            found.dedup_by(|a, b| a.name == b.name);
        }
        let (created, expires) = (index.created, index.expires);
        if as_json {
            let plugins = Vec::from_iter(found.into_iter().map(|entry| {
                let mut shown = json!(entry);
                shown["url"] = json!(place.beside(&entry.url));
                shown["install"] = json!(place.install_command(entry));
                shown
            }));
            let signer = signer.to_string();
            let all = json!({"created": created, "expires": expires, "signed_by": signer, "plugins": plugins});
            return Ok(format!("{all:#}"));
        }
        let mut parts = Vec::from_iter(found.into_iter().map(|it| entry_text(it, &place)));
        if parts.is_empty() {
            parts.push("no plugin matches".to_owned());
        }
        let end = expires.map_or("never expires".to_owned(), |it| format!("expires at {it}"));
        parts.push(format!("the index was signed with the key {signer} at {created}, and {end}"));
        Ok(parts.join("\n\n"))
    }
}

fn entry_text(entry: &IndexEntry, place: &Place) -> String {
    let (name, version, kind) = (&entry.name, &entry.version, &entry.kind);
    let mut lines = facts::about(&entry.description, &entry.provenance);
    lines.push(facts::listed("requested hosts", &entry.hosts));
    lines.push(facts::listed("credentials", &entry.credentials));
    lines.push(place.install_command(entry));
    let size = entry.size.div_ceil(1024);
    facts::block(&format!("{name} {version} ({kind}, {size} KiB)"), lines)
}

/// The location of a plugin index: a URL or a local file.
enum Place {
    Web(WebFile),
    /// A local file. The path is absolute, so that a printed command works in any directory and the path cannot pass
    /// for a flag or a URL.
    File(PathBuf),
}

impl Place {
    fn of(text: &str) -> Result<Self, ClientError> {
        let text = match text.ends_with('/') {
            true => &format!("{text}{FILE_NAME}"),
            false => text,
        };
        if let Some(file) = WebFile::parse(text)? {
            return Ok(Self::Web(file));
        }
        let mut file = path::absolute(text).map_err(unreadable(Path::new(text)))?;
        if file.is_dir() {
            file.push(FILE_NAME);
        }
        Ok(Self::File(file))
    }

    fn name(&self) -> String {
        match self {
            Self::Web(file) => file.name(),
            Self::File(file) => file.display().to_string(),
        }
    }

    /// Reads the raw bytes of the plugin index from its URL or file, and the text of its signature if it has one.
    async fn read(&self) -> Result<(Vec<u8>, Option<String>), ClientError> {
        let file = match self {
            Self::Web(file) => return file.download(MAX_BYTES).await,
            Self::File(file) => file,
        };
        let bytes =
            File::open(file).and_then(|it| portolan_types::text::read_bytes(it, Kind::Json));
        let beside = Package::signature_file(file);
        let signature = match portolan_types::text::read(&beside, Kind::Key) {
            Err(error) if error.kind() == ErrorKind::NotFound => None,
            text => Some(text.map_err(unreadable(&beside))?),
        };
        Ok((bytes.map_err(unreadable(file))?, signature))
    }

    /// Resolves a component's `location`, which is relative to the plugin index, to a URL or a path.
    fn beside(&self, location: &Location) -> String {
        match self {
            Self::Web(file) => {
                let name = file.name();
                let folder = name.rsplit_once('/').map_or("", |it| it.0);
                format!("{folder}/{location}")
            }
            Self::File(file) => file.with_file_name(location.path()).display().to_string(),
        }
    }

    fn install_command(&self, entry: &IndexEntry) -> String {
        let (source, digest) = (quoted(&self.beside(&entry.url)), entry.digest);
        format!("portolan plugin install {source} --digest sha256:{digest}")
    }
}

fn unreadable(file: &Path) -> impl Fn(io::Error) -> ClientError {
    move |error| ClientError::Usage(format!("cannot read {}: {error}", file.display()))
}

/// Quotes `text` for a shell, if it has special characters.
fn quoted(text: &str) -> String {
    let is_plain = |c: char| c.is_ascii_alphanumeric() || "%:./_-".contains(c);
    match text.chars().all(is_plain) {
        true => text.to_owned(),
        false => format!("'{}'", text.replace('\'', r"'\''")),
    }
}
