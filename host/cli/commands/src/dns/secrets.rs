//! Reads credentials from places that other users of the machine cannot see.

use std::collections::BTreeMap;
use std::env;
use std::path::Path;

use clap::Args;
use portolan_types::secret_file::read_secret;
use portolan_types::text::SecretText;
use secrecy::{ExposeSecret as _, SecretString};
use serde_json::Value;

use crate::resource::Fields;
use crate::{ClientError, input, key_value};

/// Where credentials come from. Their values are never arguments, which every user of the machine can
/// see.
#[derive(Debug, Default, Args)]
pub struct CredentialSources {
    /// A credential and the file that holds it, or with FILE#FIELD a field of a JSON file; may be given several times
    #[arg(long, value_name = "NAME=FILE", value_parser = key_value::label)]
    credential_file: Vec<(String, String)>,
    /// A credential and the environment variable that holds it; may be given several times
    #[arg(long, value_name = "NAME=VARIABLE", value_parser = key_value::label)]
    credential_env: Vec<(String, String)>,
}

impl CredentialSources {
    /// The credentials by name.
    ///
    /// # Errors
    /// If a file or an environment variable yields no credential. The error names the file or the variable.
    pub fn read(self) -> Result<BTreeMap<String, SecretString>, ClientError> {
        let mut credentials = BTreeMap::new();
        for (name, file) in self.credential_file {
            credentials.insert(name, from_file(Path::new(&file))?);
        }
        for (name, variable) in self.credential_env {
            credentials.insert(name, from_variable(&variable)?);
        }
        Ok(credentials)
    }
}

/// The changes to the credentials of an account.
#[derive(Debug, Default, Args)]
pub struct CredentialFlags {
    #[command(flatten)]
    sources: CredentialSources,
    /// A credential to delete; may be given several times
    #[arg(long, value_name = "NAME")]
    forget_credential: Vec<String>,
}

impl CredentialFlags {
    /// The changed credentials as JSON fields. A credential to delete is null.
    pub(crate) fn read(self) -> Result<Fields, ClientError> {
        let mut credentials = Fields::new();
        for name in self.forget_credential {
            credentials.insert(name, Value::Null);
        }
        for (name, secret) in self.sources.read()? {
            credentials.insert(name, secret.expose_secret().into());
        }
        Ok(credentials)
    }
}

/// Reads a secret from a file or from a field of a JSON file, without a byte order mark or trailing newlines.
pub(crate) fn from_file(file: &Path) -> Result<SecretString, ClientError> {
    let what = format!("the secret in {}", file.display());
    let secret = input::secret(&what, read_secret(file))?;
    match secret.expose_secret() {
        "" => Err(ClientError::Usage(format!("{} is empty", file.display()))),
        _ => Ok(secret),
    }
}

fn from_variable(variable: &str) -> Result<SecretString, ClientError> {
    let text = env::var(variable).unwrap_or_default();
    let what = format!("the secret in the variable {variable}");
    let secret = input::secret(&what, SecretText::read_from(text.as_bytes()))?;
    match secret.expose_secret() {
        // A variable that is not valid Unicode also counts as empty here. The error must not quote the value, which is
        // a secret.
        "" => Err(ClientError::Usage(format!(
            "the variable {variable} is not set, is empty or is not text"
        ))),
        _ => Ok(secret),
    }
}

#[cfg(test)]
mod tests {
    use std::fs;

    use serde_json::json;

    use super::*;

    #[test]
    fn credentials_are_read_from_files_and_deleted_by_name() {
        let home = tempfile::tempdir().unwrap();
        let file = home.path().join("key");
        fs::write(&file, "hunter2\n").unwrap();
        let flags = CredentialFlags {
            sources: CredentialSources {
                credential_file: vec![("key".into(), file.display().to_string())],
                ..CredentialSources::default()
            },
            forget_credential: vec!["old".into()],
        };
        let expected = json!({"key": "hunter2", "old": null});
        assert_eq!(Value::from(flags.read().unwrap()), expected);
    }

    #[test]
    fn a_missing_or_empty_secret_is_a_usage_error() {
        let home = tempfile::tempdir().unwrap();
        let empty = home.path().join("empty");
        fs::write(&empty, "\n").unwrap();
        for file in [empty, home.path().join("nowhere")] {
            assert_eq!(from_file(&file).unwrap_err().exit_code(), 2);
        }
        let error = from_variable("PORTOLAN_NO_SUCH_VARIABLE").unwrap_err();
        assert!(error.to_string().contains("PORTOLAN_NO_SUCH_VARIABLE"));
    }
}
