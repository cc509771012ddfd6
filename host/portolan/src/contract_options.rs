//! The secret of the CocoaSyncer-compatible API `/v1`, from a file or from the configuration itself.

use std::fmt;
use std::path::PathBuf;

use portolan_api::ContractSecret;
use portolan_types::text::SecretText;
use serde::{Deserialize, Serialize};

/// The secret that other DNS nodes must send with requests to the CocoaSyncer-compatible API `/v1`.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct ContractOptions {
    /// The file that contains only the secret of the CocoaSyncer-compatible API.
    pub secret_file: Option<PathBuf>,
    /// The API secret, given inline.
    pub secret: Option<Secret>,
}

/// A secret option. Its `Debug` output is masked, and so is the output of `portolan config show`.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(transparent)]
pub struct Secret(String);

impl fmt::Debug for Secret {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("***")
    }
}

/// Why the secret cannot be read.
#[derive(Debug, thiserror::Error)]
pub enum SecretError {
    /// The file cannot be read.
    #[error("cannot read contract.secret_file {}: {source}", path.display())]
    Read {
        /// The path of the secret file that cannot be read.
        path: PathBuf,
        source: std::io::Error,
    },
    /// The secret is empty.
    #[error("{option} is empty; remove the option to have POST /v1/... refuse everybody")]
    Empty { option: &'static str },
}

impl ContractOptions {
    /// Reads the shared secret of the `/v1` API. A byte order mark is removed, and so are line endings after the secret
    /// in a file.
    pub fn read(&self) -> Result<ContractSecret, SecretError> {
        let file;
        let (option, text) = match (&self.secret, &self.secret_file) {
            (Some(Secret(text)), _) => ("contract.secret", text.trim_start_matches('\u{feff}')),
            (None, Some(path)) => {
                file = SecretText::read(path)
                    .map_err(|source| SecretError::Read { path: path.clone(), source })?;
                ("contract.secret_file", file.expose())
            }
            (None, None) => return Ok(ContractSecret::new(None)),
        };
        if text.is_empty() {
            return Err(SecretError::Empty { option });
        }
        if text != text.trim() {
            tracing::warn!(
                "{option} begins or ends with white space, which counts as part of the secret"
            );
        }
        Ok(ContractSecret::new(Some(text)))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn of_file(text: &str) -> Result<ContractSecret, SecretError> {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("secret");
        std::fs::write(&path, text).unwrap();
        let options = ContractOptions { secret_file: Some(path), secret: None };
        options.read()
    }

    #[test]
    fn the_secret_is_optional_but_its_file_must_exist_and_not_be_empty() {
        let set = |secret: ContractSecret| format!("{secret:?}") == "set";
        assert!(set(of_file("cocoa\n").unwrap()));
        assert!(!set(ContractOptions::default().read().unwrap()));
        for empty in ["", "\r\n"] {
            let error = of_file(empty).unwrap_err().to_string();
            assert!(error.contains("contract.secret_file is empty"), "{error}");
        }
        let missing = ContractOptions { secret_file: Some("/nowhere/secret".into()), secret: None };
        let error = missing.read().unwrap_err().to_string();
        assert!(error.contains("/nowhere/secret"), "{error}");
    }

    #[test]
    fn debug_output_does_not_show_the_secret() {
        let options =
            ContractOptions { secret: Some(Secret("cocoa".to_owned())), secret_file: None };
        assert!(!format!("{options:?}").contains("cocoa"));
    }
}
