//! `portolan context`.

use std::path::{self, Path, PathBuf};

use clap::Subcommand;
use serde_json::{Value, json};

use super::login::{Login, logout};
use super::{Context, Contexts, FINGERPRINT, unknown};
use crate::session::connection::{Connection, ServerOptions, block_on};
use crate::session::error::ClientError;
use crate::session::input::unreadable;
use crate::session::outline::outline;
use crate::session::table::{labelled_table, or_empty};
use crate::session::terminal::{for_display, one_line};

/// The longest name of a context, in characters.
const MAX_NAME: usize = 63;

/// The subcommands of `portolan context`.
#[derive(Debug, Subcommand)]
pub enum ContextCommand {
    /// Show all contexts
    List,
    /// Show a context
    Show {
        /// The context [default: the current one]
        name: Option<String>,
    },
    /// Create or change a context, from the flags --server, --ca, --token-file and --token-in-clear; what is not given
    /// stays the same, and an empty value removes it
    Set {
        /// The context
        #[arg(value_parser = new_name)]
        name: String,
    },
    /// Make a context the current one, which commands then connect to by default
    Use {
        /// The context
        #[arg(required_unless_present = "none")]
        name: Option<String>,
        /// Unset the current context
        #[arg(long, conflicts_with = "name")]
        none: bool,
    },
    /// Sign in with your company's account, or as a CI job, and store a short-lived token for a context
    Login(Login),
    /// End the session of a context
    Logout {
        /// The context [default: the current one]
        name: Option<String>,
    },
    /// Delete a context; its token's file stays
    Delete {
        /// The context
        name: String,
    },
}

pub(super) fn new_name(text: &str) -> Result<String, String> {
    let is_allowed = |it: char| it.is_alphanumeric() || matches!(it, '-' | '_' | '.');
    match (1..=MAX_NAME).contains(&text.chars().count()) && text.chars().all(is_allowed) {
        true => Ok(text.to_owned()),
        false => {
            Err(format!("write 1 to {MAX_NAME} letters, digits, hyphens, dots and underscores"))
        }
    }
}

impl ContextCommand {
    /// Runs the command.
    pub fn run(self, connection: &Connection) -> Result<(), ClientError> {
        let (text, json) = match self {
            Self::Login(login) => return block_on(login.run(connection)),
            Self::Logout { name } => return block_on(logout(name, connection)),
            Self::List => list(&Contexts::read()?, connection.named_context()),
            Self::Show { name } => show(&Contexts::read()?, name, connection.named_context())?,
            Self::Set { name } => {
                Contexts::change(|all| {
                    let context = all.contexts.entry(name.clone()).or_default();
                    context.set(&connection.flags)?;
                    // Build a client once, so that unusable settings are refused before they are stored.
                    all.group(Some(&name))?.map(|it| it.client()).transpose()?;
                    Ok(())
                })?;
                let (_, json) = show(&Contexts::read()?, Some(name.clone()), None)?;
                (format!("context {name} is set"), json)
            }
            Self::Use { name, .. } => {
                Contexts::change(|all| {
                    name.as_deref().map(|name| all.find(name)).transpose()?;
                    all.current.clone_from(&name);
                    Ok(())
                })?;
                let text = match &name {
                    Some(name) => format!("context {name} is the current one"),
                    None => "there is no current context".to_owned(),
                };
                (text, json!({"current": name}))
            }
            Self::Delete { name } => {
                Contexts::change(|all| {
                    all.find(&name)?;
                    all.contexts.remove(&name);
                    all.current.take_if(|current| *current == name);
                    Ok(())
                })?;
                (format!("context {name} is deleted"), json!({"deleted": name}))
            }
        };
        Ok(connection.print(&text, &json)?)
    }
}

impl Contexts {
    fn find(&self, name: &str) -> Result<&Context, ClientError> {
        let context = self.contexts.get(name);
        context.ok_or_else(|| ClientError::refused(404, unknown(name)))
    }
}

impl Context {
    fn set(&mut self, flags: &ServerOptions) -> Result<(), ClientError> {
        if flags.servers.is_some() {
            self.servers = flags.addresses().map(str::to_owned).collect();
            // The profile's server addresses have changed, so withdraw its permission to send the token without TLS.
            // That was given for the previous addresses.
            self.token_in_clear = false;
        }
        self.token_in_clear |= flags.in_clear;
        if let Some(file) = &flags.token_file {
            self.token_file = absolute(file)?;
        }
        match flags.ca.as_deref() {
            Some(ca) if ca.starts_with(FINGERPRINT) => self.ca = Some(ca.to_owned()),
            Some(file) => self.ca = absolute(Path::new(file))?.map(|it| it.display().to_string()),
            None => {}
        }
        Ok(())
    }

    fn to_json(&self, name: &str, current: Option<&str>) -> Value {
        json!({
            "name": name,
            "current": current == Some(name),
            "servers": self.servers,
            "ca": self.ca,
            "token_file": self.token_file.as_ref().map(|file| file.display().to_string()),
            "token_in_clear": self.token_in_clear,
        })
    }
}

/// Makes a path absolute. None for an empty path.
fn absolute(file: &Path) -> Result<Option<PathBuf>, ClientError> {
    match file.as_os_str().is_empty() {
        true => Ok(None),
        false => path::absolute(file).map(Some).map_err(unreadable(file)),
    }
}

/// Lists the saved connection profiles (contexts) as text and as JSON. `named` is the one that a flag or a variable
/// selects, which takes precedence over the file's default.
fn list(all: &Contexts, named: Option<&str>) -> (String, Value) {
    let current = named.or(all.current.as_deref());
    let rows = all.contexts.iter().map(|(name, context)| {
        let token_file = context.token_file.as_deref().map(Path::display);
        let row = [
            ("NAME", name.clone()),
            ("CURRENT", or_empty((current == Some(name.as_str())).then_some("yes"))),
            ("SERVERS", context.servers.join(",")),
            ("TOKEN FILE", or_empty(token_file)),
        ];
        row.map(|(header, cell)| (header, one_line(&cell)))
    });
    let text = match all.contexts.is_empty() {
        true => "there is no context; `portolan context set` makes one".to_owned(),
        false => labelled_table(rows, None),
    };
    let each = all.contexts.iter().map(|(name, it)| it.to_json(name, current));
    (text, json!({"contexts": Vec::from_iter(each)}))
}

fn show(
    all: &Contexts,
    name: Option<String>,
    named: Option<&str>,
) -> Result<(String, Value), ClientError> {
    let current = named.or(all.current.as_deref());
    let none = || ClientError::refused(404, "there is no current context".to_owned());
    let name = name.as_deref().or(current).ok_or_else(none)?;
    let json = all.find(name)?.to_json(name, current);
    Ok((outline(&for_display(&json)), json))
}
