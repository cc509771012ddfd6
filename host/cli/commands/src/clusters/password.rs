//! Reads the nodes' password from places that other users of the machine cannot see.

use std::collections::BTreeMap;
use std::env;
use std::io::stdin;
use std::path::{Path, PathBuf};

use clap::Args;
use portolan_api_types::clusters::NodesBody;
use portolan_engine::NodeAddr;
use portolan_types::text::SecretText;
use secrecy::{ExposeSecret as _, SecretString};

use crate::ClientError;
use crate::input::secret;

/// The environment variable with the nodes' password.
pub const PASSWORD_VARIABLE: &str = "PORTOLAN_NODE_PASSWORD";

/// Where the nodes' password comes from. It is never an argument, which every user of the machine can
/// see.
#[derive(Debug, Args)]
pub struct PasswordSource {
    /// The user name for the nodes [default: the default user]
    #[arg(long, value_name = "NAME")]
    pub(super) username: Option<String>,
    /// The file with the nodes' password [default: the variable PORTOLAN_NODE_PASSWORD, or none]
    #[arg(long, value_name = "FILE", conflicts_with = "password_stdin")]
    password_file: Option<PathBuf>,
    /// Read the nodes' password from stdin
    #[arg(long)]
    password_stdin: bool,
}

impl PasswordSource {
    /// Builds a request body with these nodes and the user name and password from the flags.
    pub(super) fn for_nodes(&self, nodes: &[NodeAddr]) -> Result<NodesBody, ClientError> {
        Ok(NodesBody {
            name: String::new(),
            nodes: nodes.iter().map(NodeAddr::to_string).collect(),
            username: self.username.clone().unwrap_or_default(),
            password: self.read()?.expose_secret().to_owned().into(),
            placement: BTreeMap::new(),
        })
    }

    /// Reads the password, which may be empty. Fails if neither a flag nor the environment variable provides it.
    pub(super) fn read_given(&self) -> Result<SecretString, ClientError> {
        let by_variable = || env::var_os(PASSWORD_VARIABLE).is_some_and(|text| !text.is_empty());
        if self.password_file.is_none() && !self.password_stdin && !by_variable() {
            return Err(ClientError::Usage(format!(
                "name the source of the nodes' password: --password-file, --password-stdin or the variable \
                 {PASSWORD_VARIABLE}"
            )));
        }
        self.read()
    }

    /// Reads the database nodes' password from stdin, a file or the environment. Empty if none is given.
    fn read(&self) -> Result<SecretString, ClientError> {
        match self.password_stdin {
            true => secret("the password from stdin", SecretText::read_from(stdin())),
            false => read_password(self.password_file.as_deref(), PASSWORD_VARIABLE),
        }
    }
}

/// Reads a password from `file`, or else from the environment variable `variable`. Empty if there is none.
pub(super) fn read_password(
    file: Option<&Path>,
    variable: &str,
) -> Result<SecretString, ClientError> {
    if let Some(file) = file {
        let what = format!("the password in {}", file.display());
        return secret(&what, SecretText::read(file));
    }
    let text = env::var(variable).unwrap_or_default();
    let what = format!("the password in {variable}");
    secret(&what, SecretText::read_from(text.as_bytes()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_bom_and_trailing_newlines_are_stripped_from_the_password() {
        let file = tempfile::NamedTempFile::new().unwrap();
        let source = PasswordSource {
            username: None,
            password_file: Some(file.path().to_owned()),
            password_stdin: false,
        };
        for text in ["a b", "a b\n\n", "\u{feff}a b\r\n"] {
            std::fs::write(file.path(), text).unwrap();
            assert_eq!(source.read().unwrap().expose_secret(), "a b");
        }
    }
}
