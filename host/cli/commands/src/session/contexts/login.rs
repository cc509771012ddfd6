//! `portolan context login` and `logout`.

use std::io::{self, Write as _};
use std::path::{Path, PathBuf};
use std::time::Duration;

use clap::Args;
use portolan_access::SignIn;
use portolan_api_types::access;
use portolan_api_types::client::{TokenSource, check_secret};
use portolan_types::text::Kind;
use serde_json::json;
use tempfile::NamedTempFile;

use super::command::new_name;
use super::{Contexts, browser};
use crate::session::calls::Session;
use crate::session::connection::Connection;
use crate::session::error::ClientError;
use crate::session::group::Group;
use crate::session::input;

/// The flags of `portolan context login`.
#[derive(Debug, Args)]
pub struct Login {
    /// The saved connection profile (context) to log in to [default: the current one]
    name: Option<String>,
    /// For a CI job: the file with its identity token, or - for stdin
    #[arg(long, value_name = "FILE")]
    identity_token_file: Option<PathBuf>,
    /// The port on 127.0.0.1 to which the browser returns
    #[arg(long, default_value_t = 8419, conflicts_with = "identity_token_file")]
    port: u16,
    /// The host in the redirect URI that is registered at the identity provider
    #[arg(long, value_name = "HOST", default_value = "127.0.0.1", value_parser = ["127.0.0.1", "localhost"], conflicts_with = "identity_token_file")]
    redirect_host: String,
}

/// Selects the saved connection profile (context) to log in to or out of. Returns its name, its connection settings,
/// and the path of its session token file.
fn choose(
    name: Option<&str>,
    connection: &Connection,
) -> Result<(String, Group, PathBuf), ClientError> {
    let all = Contexts::read()?;
    let name = name.or(connection.named_context()).or(all.current.as_deref());
    let chosen = name
        .zip(all.group(name)?)
        .filter(|_| connection.flags.servers.is_none() && connection.flags.ca.is_none());
    let (name, group) = chosen.ok_or_else(|| ClientError::Usage("name a context, and no server: `portolan context set NAME --server HOST:PORT` makes one".to_owned()))?;
    let name = new_name(name).map_err(ClientError::Usage)?;
    let file = all.directory.join(format!("{name}.session"));
    Ok((name, group, file))
}

impl Login {
    pub(super) async fn run(self, connection: &Connection) -> Result<(), ClientError> {
        let (name, group, file) = choose(self.name.as_deref(), connection)?;
        if group.token.as_ref().is_some_and(|it| *it != TokenSource::File(file.clone())) {
            return Err(ClientError::Usage(format!(
                "the context {name} has a token file, which also works while the identity provider is down; make another context to sign in"
            )));
        }
        for server in &group.servers {
            check_secret("the sign-in", &server.clone().url(group.ca.is_some()), group.in_clear)?;
        }
        let session = connect(Group { token: None, ..group })?;
        let proof = match &self.identity_token_file {
            Some(file) => SignIn::IdentityToken(input::text(file, Kind::Secret)?.into()),
            None => browser::authorize(&session, &self.redirect_host, self.port).await?,
        };
        let created = session.fetch(access::sign_in(&proof)).await?;
        store(&file, &created.token.unwrap_or_default()).map_err(unwritable(&file))?;
        Contexts::change(|all| {
            all.contexts.entry(name).and_modify(|it| it.token_file = Some(file));
            Ok(())
        })?;
        let view = created.view;
        let lasts = Duration::from_millis(
            view.expires_ms.unwrap_or_default().saturating_sub(view.created_ms),
        );
        let text = format!(
            "signed in as {} with the role {}, for {}",
            view.name,
            view.role,
            humantime::format_duration(lasts)
        );
        Ok(connection.print(&text, &json!(view))?)
    }
}

pub(super) async fn logout(
    name: Option<String>,
    connection: &Connection,
) -> Result<(), ClientError> {
    let (name, group, file) = choose(name.as_deref(), connection)?;
    if file.exists() {
        let session = connect(Group { token: Some(TokenSource::File(file.clone())), ..group })?;
        // With 401, the session has ended already.
        if let Err(error) = session.api.call(access::sign_out()).await
            && error.status() != Some(401)
        {
            return Err(error.into());
        }
        std::fs::remove_file(&file).map_err(unwritable(&file))?;
    }
    Contexts::change(|all| {
        if let Some(context) = all.contexts.get_mut(&name) {
            context.token_file.take_if(|it| *it == file);
        }
        Ok(())
    })?;
    Ok(connection.print(&format!("context {name} is signed out"), &json!({"signed_out": name}))?)
}

fn connect(group: Group) -> Result<Session, ClientError> {
    Ok(Session::new(group.client()?, group.in_clear, false))
}

/// Writes a session token to `file` atomically. Only the file's owner can read it.
fn store(file: &Path, token: &str) -> io::Result<()> {
    let mut new = NamedTempFile::new_in(file.parent().unwrap_or(file))?;
    new.write_all(token.as_bytes())?;
    new.persist(file)?;
    Ok(())
}

fn unwritable(file: &Path) -> impl Fn(io::Error) -> ClientError {
    move |error| ClientError::Failed(format!("cannot write {}: {error}", file.display()))
}
