//! Contexts: named connection settings for groups, stored in a file in the user's configuration directory.

mod browser;
mod command;
mod login;

use std::collections::BTreeMap;
use std::env;
use std::fs::{self, File};
use std::io::{self, Write as _};
use std::path::{Path, PathBuf};

use portolan_api_types::client::TokenSource;
use serde::{Deserialize, Serialize};
use tempfile::NamedTempFile;

pub use self::command::ContextCommand;
use crate::session::error::ClientError;
use crate::session::group::Group;
use crate::session::input::unreadable;

/// The prefix of a CA fingerprint. Any other value of `ca` is a file path.
const FINGERPRINT: &str = "sha256:";

/// The content of `contexts.toml`.
#[derive(Debug, Default, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub(crate) struct Contexts {
    /// The name of the saved connection profile (context) that is used unless another is named.
    current: Option<String>,
    contexts: BTreeMap<String, Context>,
    /// The directory of `contexts.toml`, against which relative paths in the file are resolved.
    #[serde(skip)]
    directory: PathBuf,
}

/// The connection settings for one group. They name the token's file, and never contain the token itself.
#[derive(Debug, Default, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
struct Context {
    servers: Vec<String>,
    ca: Option<String>,
    token_file: Option<PathBuf>,
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    token_in_clear: bool,
}

/// The path of `contexts.toml`. None if the user has no home or configuration directory.
fn file() -> Option<PathBuf> {
    let named = env::var_os("XDG_CONFIG_HOME").map(PathBuf::from);
    let usual = env::home_dir().map(|home| home.join(".config"));
    let directory = named.into_iter().chain(usual).find(|it| it.is_absolute())?;
    Some(directory.join("portolan/contexts.toml"))
}

impl Contexts {
    /// Reads `contexts.toml`. A missing file means that there are no contexts.
    pub(crate) fn read() -> Result<Self, ClientError> {
        let Some(file) = file().filter(|file| file.exists()) else {
            return Ok(Self::default());
        };
        let text = portolan_state_files::read_toml(&file).map_err(unreadable(&file))?;
        let mut contexts = Self::parse(&text)
            .map_err(|reason| ClientError::Usage(format!("{}:{reason}", file.display())))?;
        contexts.directory = file.parent().map(Path::to_owned).unwrap_or_default();
        Ok(contexts)
    }

    /// Parses `contexts.toml`. An error gives the line number but not the line's text, which may contain a token.
    fn parse(text: &str) -> Result<Self, String> {
        toml::from_str(text).map_err(|error: toml::de::Error| {
            let before = text.bytes().take(error.span().map_or(0, |span| span.start));
            let line = before.filter(|byte| *byte == b'\n').count() + 1;
            format!("{line}: {}", error.message())
        })
    }

    /// Applies `change` to `contexts.toml` under a lock, and replaces the file atomically.
    fn change(
        change: impl FnOnce(&mut Self) -> Result<(), ClientError>,
    ) -> Result<(), ClientError> {
        let homeless = "there is no directory for contexts: set HOME or XDG_CONFIG_HOME";
        let file = file().ok_or_else(|| ClientError::Usage(homeless.to_owned()))?;
        // Write to the target of a symbolic link, such as one into a dotfiles repository, so that the link is kept.
        let file = fs::canonicalize(&file).unwrap_or(file);
        let failed = |error: io::Error| {
            ClientError::Failed(format!("cannot write {}: {error}", file.display()))
        };
        let directory = file.parent().unwrap_or(&file);
        let lock = fs::create_dir_all(directory).and_then(|()| File::open(directory));
        let lock = lock.map_err(failed)?;
        lock.lock().map_err(failed)?;

        let mut contexts = Self::read()?;
        change(&mut contexts)?;
        let text = toml::to_string(&contexts).map_err(io::Error::other).map_err(failed)?;
        let mut new = NamedTempFile::new_in(directory).map_err(failed)?;
        new.write_all(text.as_bytes()).map_err(failed)?;
        new.as_file().sync_all().map_err(failed)?;
        new.persist(&file).map_err(|it| failed(it.error))?;
        Ok(())
    }

    /// The connection settings of the named context, or else of the current context, if there is one.
    pub(crate) fn group(&self, name: Option<&str>) -> Result<Option<Group>, ClientError> {
        let Some(name) = name.or(self.current.as_deref()) else {
            return Ok(None);
        };
        let context = self.contexts.get(name);
        let context = context.ok_or_else(|| ClientError::Usage(unknown(name)))?;
        if context.servers.is_empty() {
            return Err(ClientError::Usage(format!(
                "the context {name} needs an address: `portolan context set {name} --server HOST:PORT`"
            )));
        }
        let ca = context.ca.as_ref().map(|ca| match ca.starts_with(FINGERPRINT) {
            true => ca.clone(),
            false => self.path(Path::new(ca)).display().to_string(),
        });
        let token_file = context.token_file.as_deref();
        Ok(Some(Group {
            servers: Group::servers(context.servers.iter().map(String::as_str))?,
            token: token_file.map(|file| TokenSource::File(self.path(file))),
            ca,
            in_clear: context.token_in_clear,
        }))
    }

    /// Resolves a path from `contexts.toml`: expands `~`, and makes a relative path relative to the file's directory.
    fn path(&self, path: &Path) -> PathBuf {
        match (path.strip_prefix("~"), env::home_dir()) {
            (Ok(below), Some(home)) => home.join(below),
            _ => self.directory.join(path),
        }
    }
}

fn unknown(name: &str) -> String {
    format!("there is no context {name:?}; `portolan context list` shows all")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn paths_are_relative_to_the_file() {
        let text = "current = 'a'\n[contexts.a]\nservers = ['m1:1']\nca = 'ca.pem'\ntoken_file = '/token'\n[contexts.b]";
        let mut contexts = Contexts::parse(text).unwrap();
        contexts.directory = "/etc".into();
        let group = contexts.group(None).unwrap().unwrap();
        assert_eq!(group.ca.as_deref(), Some("/etc/ca.pem"));
        assert_eq!(group.token, Some(TokenSource::File("/token".into())));
        for wrong in ["b", "c"] {
            assert_eq!(contexts.group(Some(wrong)).unwrap_err().exit_code(), 2);
        }
    }

    #[test]
    fn a_parse_error_has_the_line_number_but_not_the_token() {
        let error = Contexts::parse("[contexts.a]\n\ntoken = 'ptl_secret'").unwrap_err();
        assert!(error.starts_with("3: unknown field `token`"), "{error}");
        assert!(!error.contains("ptl_secret"), "{error}");
    }
}
