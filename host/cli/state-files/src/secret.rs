//! A reference to a secret: `{env: NAME}`, `{file: PATH}` or `{file: PATH#FIELD}`.

use std::env;
use std::io::{self, ErrorKind};
use std::path::Path;

use portolan_types::secret_file::read_secret;
use portolan_types::text::SecretText;
use serde_json::{Value, json};

use crate::node::{Content, Node};
use crate::shape::Shape;

/// The placeholder that the API returns for a stored secret, and accepts to mean "keep the stored secret".
pub(crate) const KEEP: &str = "set";
/// The field of a secret reference that makes it optional: the stored secret stays if the environment variable or the
/// file is missing.
const OPTIONAL: &str = "keep_if_missing";

pub(crate) const EXPECTED: &str =
    "is a secret, which does not belong in this file; write {env: VARIABLE} or {file: PATH}";

pub(crate) struct SecretReference<'a> {
    source: Source<'a>,
    keep_if_missing: bool,
}

enum Source<'a> {
    Variable(&'a str),
    File(&'a str),
}

impl<'a> SecretReference<'a> {
    pub(crate) fn parse(node: &'a Node) -> Option<Self> {
        let Content::Map(fields) = &node.content else {
            return None;
        };
        let (mut source, mut keep_if_missing) = (None, false);
        for (key, value) in fields {
            match (key.as_str(), &value.content) {
                ("env", _) if source.is_none() => source = Some(Source::Variable(value.text()?)),
                ("file", _) if source.is_none() => source = Some(Source::File(value.text()?)),
                (OPTIONAL, Content::Typed(value)) => keep_if_missing = value.as_bool()?,
                (OPTIONAL, Content::Plain(word)) => {
                    keep_if_missing =
                        Shape::of(&json!({"type": "boolean"})).read(word).as_bool()?;
                }
                _ => return None,
            }
        }
        Some(Self { source: source?, keep_if_missing })
    }

    /// Builds the placeholder that `portolan export` writes instead of a secret: a reference to an environment
    /// variable. The reference is marked as optional. So the export can be applied to the same group without setting
    /// the variable. The stored secret then stays.
    pub(crate) fn exported(variable: &str) -> Value {
        json!({"env": variable, OPTIONAL: true})
    }

    /// Reads the secret. None if the stored secret is to be kept. A relative path is resolved against `directory`.
    pub(crate) fn read(&self, directory: &Path) -> Result<Option<SecretText>, String> {
        let (what, read) = match self.source {
            Source::File(path) => {
                let path = directory.join(path);
                let what = format!("the file {}", path.display());
                (what, read_secret(&path))
            }
            Source::Variable(name) => {
                let unset = || io::Error::new(ErrorKind::NotFound, "it is not set");
                let value = env::var_os(name).ok_or_else(unset);
                let read = value.and_then(|it| SecretText::read_from(it.as_encoded_bytes()));
                (format!("the variable {name}"), read)
            }
        };
        // Treat an empty value as missing: CI systems pass an empty variable to a job that may not access the secret.
        let read = read.and_then(|secret| match secret.expose() {
            "" => Err(io::Error::new(ErrorKind::NotFound, "it is empty")),
            KEEP => Err(io::Error::other("the word `set` cannot be a secret")),
            _ => Ok(secret),
        });
        match read {
            Ok(secret) => Ok(Some(secret)),
            Err(error) if self.keep_if_missing && error.kind() == ErrorKind::NotFound => Ok(None),
            Err(error) => Err(format!("cannot read {what}: {error}")),
        }
    }
}
