//! `portolan site credential`.

use std::io::stdin;
use std::path::{Path, PathBuf};

use clap::{Args, Subcommand};
use portolan_api_types::resource::NoOptions;
use portolan_api_types::sites::{CredentialList, CredentialResource};
use portolan_types::secret_file::read_secret;
use portolan_types::text::SecretText;
use serde_json::Value;

use crate::resource::{self, Fields, given};
use crate::session::table::labelled_table;
use crate::session::{ClientError, Session, input};
use crate::sites::edit::{require, set};

/// The subcommands of `portolan site credential`.
#[derive(Debug, Subcommand)]
pub enum CredentialCommand {
    /// Show all credentials, without their values
    List,
    /// Show a credential, without its value
    Show {
        /// The credential
        name: String,
    },
    /// Create or change a credential; each change needs the value
    Set {
        /// The credential
        name: String,
        #[command(flatten)]
        changes: CredentialChanges,
    },
    /// Delete a credential
    Delete {
        /// The credential
        name: String,
    },
}

/// The fields of a credential.
#[derive(Debug, Args)]
pub struct CredentialChanges {
    /// The only server that the credential is sent to, or `checks` for a credential of health checks
    #[arg(long, value_name = "https://HOST[:PORT]|checks")]
    origin: Option<String>,
    /// The header that carries the credential; for checks also a query parameter, as in ?token [default: Authorization]
    #[arg(long, value_name = "NAME")]
    header: Option<String>,
    /// The file with the whole value of the header, such as `Bearer TOKEN`; with -, stdin
    #[arg(long, value_name = "FILE[#FIELD]|-")]
    value_file: PathBuf,
}

impl CredentialCommand {
    pub(crate) async fn run(self, session: &Session) -> Result<(), ClientError> {
        match self {
            Self::List => resource::list::<CredentialResource>(session, table).await,
            Self::Show { name } => resource::show::<CredentialResource>(session, &name).await,
            Self::Set { name, changes } => {
                set::<CredentialResource>(session, &name, None, |it| changes.apply(it)).await
            }
            Self::Delete { name } => {
                resource::delete::<CredentialResource>(session, &name, NoOptions {}).await
            }
        }
    }
}

impl CredentialChanges {
    fn apply(self, mut credential: Fields) -> Result<Fields, ClientError> {
        let read = match self.value_file == Path::new("-") {
            true => SecretText::read_from(stdin()),
            false => read_secret(&self.value_file),
        };
        let value = read.map_err(input::unreadable(&self.value_file))?;
        credential.extend(given([
            ("origin", self.origin.map(Value::from)),
            ("header", self.header.map(Value::from)),
            // White space around the value of a header is no part of it (RFC 9110, 5.5).
            ("value", Some(value.expose().trim().into())),
        ]));
        require("credential", [("--origin", credential.contains_key("origin"))])?;
        Ok(credential)
    }
}

fn table(list: &CredentialList, width: Option<u16>) -> String {
    let rows = list.credentials.iter().cloned();
    labelled_table(
        rows.map(|it| [("NAME", it.name), ("ORIGIN", it.origin), ("HEADER", it.header)]),
        width,
    )
}
