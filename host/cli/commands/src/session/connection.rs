//! The global flags, which may appear anywhere on the command line, and their environment variables.

use std::ffi::OsString;
use std::path::PathBuf;
use std::{env, io};

use clap::builder::FalseyValueParser;
use clap::parser::ValueSource;
use clap::{Arg, ArgAction, ArgMatches, Args, Command, FromArgMatches, value_parser};
use portolan_api_types::client::{
    CA_VARIABLE, CallError, DEFAULT_ADDRESS, TOKEN_FILE_VARIABLE, TOKEN_IN_CLEAR_VARIABLE,
    TOKEN_VARIABLE, TokenSource,
};
use serde_json::Value;

use crate::session::calls::Session;
use crate::session::contexts::Contexts;
use crate::session::error::ClientError;
use crate::session::group::Group;
use crate::session::terminal::{print, print_error};

/// The variable that names the servers.
pub const SERVER_VARIABLE: &str = "PORTOLAN_SERVER";
/// The environment variable that selects a saved connection profile (context).
pub const CONTEXT_VARIABLE: &str = "PORTOLAN_CONTEXT";
/// Where `portolan serve` listens by default.
pub const DEFAULT_SERVER: &str = "http://127.0.0.1:8420";
/// The heading of the flags that only commands with a server can use.
pub const SERVER_HEADING: &str = "Server";

const SERVER: &str = "server";
const CONTEXT: &str = "context";
const TOKEN_FILE: &str = "token-file";
const IN_CLEAR: &str = "token-in-clear";
const CA: &str = "ca";
const JSON: &str = "json";

/// Which group to connect to, and whether to print JSON. The parser is written by hand, because clap's derive cannot
/// keep flags and environment variables apart.
#[derive(Debug, Default)]
pub struct Connection {
    pub(crate) flags: ServerOptions,
    variables: ServerOptions,
    json: bool,
}

/// The connection options from one source: either the flags or the environment variables.
#[derive(Debug, Default)]
pub(crate) struct ServerOptions {
    /// The addresses of the servers, separated by commas.
    pub(crate) servers: Option<String>,
    pub(crate) context: Option<String>,
    pub(crate) token_file: Option<PathBuf>,
    pub(crate) in_clear: bool,
    pub(crate) ca: Option<String>,
}

impl Connection {
    /// Whether to print JSON.
    pub fn json(&self) -> bool {
        self.json
    }

    /// Prints the result of a command that needs no server: `json` with `--json`, and otherwise `text` unless it is
    /// empty.
    pub fn print(&self, text: &str, json: &Value) -> io::Result<()> {
        match self.json {
            true => print(format!("{json:#}")),
            false if text.is_empty() => Ok(()),
            false => print(text),
        }
    }

    /// Runs a CLI command that calls the daemons' HTTP API: creates the client session, and blocks until `command`
    /// finishes.
    pub fn run(
        &self,
        command: impl AsyncFnOnce(&Session) -> Result<(), ClientError>,
    ) -> Result<(), ClientError> {
        let group = self.group()?;
        let session = Session::new(group.client()?, group.in_clear, self.json);
        block_on(command(&session)).map_err(|error| match error {
            ClientError::Call(CallError::Unreachable { server, reason, is_port_closed: true }) => {
                let reason = match server == DEFAULT_SERVER {
                    true => format!("{reason}; start it with `portolan serve`, or name your group with --server or {SERVER_VARIABLE}"),
                    false => format!("{reason}; check that `portolan serve` runs there"),
                };
                CallError::Unreachable { server, reason, is_port_closed: true }.into()
            }
            other => other,
        })
    }

    /// The connection flags that were given, as arguments for a child `portolan` process that must connect to the same
    /// group.
    pub fn server_flags(&self) -> Vec<OsString> {
        let flags = &self.flags;
        let given = [
            (SERVER, flags.servers.clone().map(OsString::from)),
            (CONTEXT, flags.context.clone().map(OsString::from)),
            (TOKEN_FILE, flags.token_file.clone().map(OsString::from)),
            (CA, flags.ca.clone().map(OsString::from)),
        ];
        let given = given.into_iter();
        let given = given.filter_map(|(name, value)| Some([format!("--{name}").into(), value?]));
        let in_clear = flags.in_clear.then(|| format!("--{IN_CLEAR}").into());
        given.flatten().chain(in_clear).collect()
    }

    /// The saved connection profile (context) that `--context` or its environment variable names.
    pub(crate) fn named_context(&self) -> Option<&str> {
        given(&self.flags.context).or(given(&self.variables.context))
    }

    fn group(&self) -> Result<Group, ClientError> {
        let flags = self.flags.group()?;
        let mut variables = self.variables.group()?;
        if env::var_os(TOKEN_VARIABLE).is_some_and(|token| !token.is_empty()) {
            variables.token.get_or_insert(TokenSource::Variable);
        }
        let named = self.named_context();
        let has_servers = !flags.servers.is_empty() || !variables.servers.is_empty();
        let context = match Contexts::read().and_then(|all| all.group(named)) {
            // If a server is given and no saved connection profile (context) is named, ignore a damaged
            // `contexts.toml`.
            Err(_) if named.is_none() && has_servers => None,
            context => context?,
        };
        let is_by_flag = given(&self.flags.context).is_some();
        let (group, is_context_used) = Group::choose(flags, variables, context, is_by_flag);
        match named.filter(|_| !is_context_used) {
            Some(name) if is_by_flag => Err(ClientError::Usage(format!(
                "--server names an address that the context {name} does not have; leave out one of the two flags"
            ))),
            Some(name) => {
                print_error(&format!(
                    "portolan: warning: the context {name} is not used, because --server or {SERVER_VARIABLE} names another address"
                ));
                Ok(group)
            }
            None => Ok(group),
        }
    }
}

/// The option's value, if any. As in the daemon, an empty value counts as not set.
fn given(option: &Option<String>) -> Option<&str> {
    option.as_deref().filter(|text| !text.is_empty())
}

impl ServerOptions {
    fn of(matches: &ArgMatches, source: ValueSource) -> Self {
        let has = |id: &str| matches.value_source(id) == Some(source);
        let value = |id: &str| matches.get_one::<OsString>(id).filter(|_| has(id));
        let text = |id: &str| value(id).map(|it| it.to_string_lossy().into_owned());
        Self {
            servers: text(SERVER),
            context: text(CONTEXT),
            token_file: value(TOKEN_FILE).map(PathBuf::from),
            in_clear: has(IN_CLEAR) && matches.get_flag(IN_CLEAR),
            ca: text(CA),
        }
    }

    fn group(&self) -> Result<Group, ClientError> {
        let token_file = self.token_file.clone();
        let token_file = token_file.filter(|file| !file.as_os_str().is_empty());
        Ok(Group {
            servers: Group::servers(self.addresses())?,
            token: token_file.map(TokenSource::File),
            ca: given(&self.ca).map(str::to_owned),
            in_clear: self.in_clear,
        })
    }

    pub(crate) fn addresses(&self) -> impl Iterator<Item = &str> {
        let all = self.servers.as_deref().unwrap_or_default().split(',');
        all.map(str::trim).filter(|address| !address.is_empty())
    }
}

impl Args for Connection {
    fn augment_args(command: Command) -> Command {
        let flag = |name: &'static str, variable: &'static str, help: &'static str| {
            let flag = Arg::new(name).long(name).env(variable).help(help);
            flag.global(true).help_heading(SERVER_HEADING)
        };
        // Validate values only when they are used, so that an invalid environment variable does not break a command
        // that needs no server.
        let option = |name, value_name: &'static str, variable, help| {
            let option = flag(name, variable, help).value_name(value_name);
            option.value_parser(value_parser!(OsString))
        };
        command.args([
            option(
                SERVER,
                "URL,...",
                SERVER_VARIABLE,
                "Members of the group, which are tried in turn; host:port means HTTPS beyond loopback and with --ca",
            )
            .default_value(DEFAULT_ADDRESS),
            option(
                CONTEXT,
                "NAME",
                CONTEXT_VARIABLE,
                "The group of this context [default: the one of `portolan context use`]",
            ),
            option(
                TOKEN_FILE,
                "FILE",
                TOKEN_FILE_VARIABLE,
                "The file with your token [default: the token in the variable PORTOLAN_TOKEN, or the context's]",
            ),
            flag(
                IN_CLEAR,
                TOKEN_IN_CLEAR_VARIABLE,
                "Send the token to an http:// URL beyond loopback, too, where the network can read it",
            )
            .action(ArgAction::SetTrue)
            .value_parser(FalseyValueParser::new()),
            option(
                CA,
                "FILE|sha256:FINGERPRINT",
                CA_VARIABLE,
                "Trust only this authority: a PEM file, or the SHA-256 of its certificate",
            ),
            Arg::new(JSON)
                .long(JSON)
                .global(true)
                .action(ArgAction::SetTrue)
                .help_heading("Output")
                .help("Print JSON, also for an error"),
        ])
    }

    fn augment_args_for_update(command: Command) -> Command {
        Self::augment_args(command)
    }
}

impl FromArgMatches for Connection {
    fn from_arg_matches(matches: &ArgMatches) -> Result<Self, clap::Error> {
        Ok(Self {
            flags: ServerOptions::of(matches, ValueSource::CommandLine),
            variables: ServerOptions::of(matches, ValueSource::EnvVariable),
            json: matches.get_flag(JSON),
        })
    }

    fn update_from_arg_matches(&mut self, matches: &ArgMatches) -> Result<(), clap::Error> {
        *self = Self::from_arg_matches(matches)?;
        Ok(())
    }
}

/// Runs a command to its end.
pub fn block_on(command: impl Future<Output = Result<(), ClientError>>) -> Result<(), ClientError> {
    let runtime = tokio::runtime::Builder::new_current_thread()
        .enable_all()
        .build()
        .map_err(|error| ClientError::Failed(format!("cannot start the runtime: {error}")))?;
    match runtime.block_on(command) {
        // Treat a broken output pipe as success: the program that reads the output, such as `head`, has only stopped
        // reading.
        Err(ClientError::Output(error)) if error.kind() == io::ErrorKind::BrokenPipe => Ok(()),
        outcome => outcome,
    }
}
