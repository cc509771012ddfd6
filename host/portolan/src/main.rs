//! The program: parses the command line and runs the command.

#![forbid(unsafe_code)]

use std::env;
use std::ffi::OsString;
use std::io::{ErrorKind, Write as _, stdout};
use std::path::Path;
use std::process::ExitCode;
use std::time::Duration;

use anyhow::Context as _;
use clap_complete::{Shell, generate};
use nix::sys::resource::{Resource, getrlimit, setrlimit};
use portolan::cli::{self, Command, ConfigCommand, Options};
use portolan::telemetry::LogFormat;
use portolan::{
    Cli, ConfigError, Daemon, DaemonError, Signals, config, panics, runtimes, telemetry,
};
use portolan_commands::session::terminal::print_error;
use portolan_commands::session::{ClientError, Connection};
use portolan_trace::Export;
use portolan_types::Joined as _;
use portolan_types::messages::in_plain_words;
use prometheus::Registry;
use serde_json::{Value, json};

#[global_allocator]
static ALLOCATOR: portolan::Allocator = portolan::Allocator;

fn main() -> ExitCode {
    let line = Vec::from_iter(env::args_os());
    let Cli { command, connection } = match cli::parse(&line) {
        Ok(cli) => cli,
        Err(error) => return refuse(&line, &error),
    };
    match run(command, &connection) {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => fail(&classify(error), connection.json()),
    }
}

fn run(command: Command, connection: &Connection) -> anyhow::Result<()> {
    match command {
        Command::Serve(mut options) => {
            options.log_format =
                options.log_format.or(connection.json().then_some(LogFormat::Json));
            serve(&options)
        }
        Command::Demo(arguments) => demo(arguments),
        Command::Init(init) => print(init.run(connection.json())?.as_bytes()),
        Command::Recover(recover) => recover.run(connection),
        Command::Restore(restore) => restore.run(connection),
        Command::Key(command) => command.run(connection),
        Command::Plugin(command) => command.run(connection),
        Command::Config(ConfigCommand::Check(options)) => check(&options, connection),
        Command::Config(ConfigCommand::Show { default: true, .. }) => {
            show(config::EXAMPLE, connection)
        }
        Command::Config(ConfigCommand::Show { options, .. }) => {
            show(&options.load()?.to_string(), connection)
        }
        Command::Context(command) => Ok(command.run(connection)?),
        Command::Site(command) => Ok(command.run(connection)?),
        Command::Client(command) => Ok(command.run(connection)?),
        Command::State(command) => Ok(command.run(connection)?),
        Command::Completion { shell } => completion(shell, connection),
        Command::Man { directory } => manual(&directory, connection),
    }
}

/// Reports a wrong command line, or prints the help that it asks for.
fn refuse(line: &[OsString], error: &clap::Error) -> ExitCode {
    let mut flags = line.iter().take_while(|word| *word != "--");
    let (original, as_json) = (error.render().to_string(), flags.any(|word| word == "--json"));
    let text = in_plain_words(&original);
    if !error.use_stderr() || !as_json && text == original {
        error.exit();
    }
    // Keep only the first paragraph of clap's error, without the usage and the tips.
    let first = text.trim_start_matches("error: ").split("\n\n").next();
    let message = Vec::from_iter(first.unwrap_or_default().split_whitespace()).join(" ");
    fail(&ClientError::Usage(message), as_json)
}

/// Maps an error to a `ClientError`, which decides the exit code. A configuration error exits like a usage error.
fn classify(error: anyhow::Error) -> ClientError {
    let is_daemons = error.downcast_ref().is_some_and(DaemonError::is_configuration);
    if is_daemons || error.is::<ConfigError>() {
        return ClientError::Usage(format!("{error:#}"));
    }
    let other = |error: anyhow::Error| ClientError::Failed(format!("{error:#}"));
    error.downcast().unwrap_or_else(other)
}

fn fail(error: &ClientError, as_json: bool) -> ExitCode {
    print_error(&match as_json {
        true => error.to_json().to_string(),
        false => format!("portolan: {error}"),
    });
    error.exit_code().into()
}

fn check(options: &Options, connection: &Connection) -> anyhow::Result<()> {
    let loaded = options.load()?;
    let lines = portolan_nameserver::LinesReport::check(&loaded.config.dns);
    let plugins = portolan::check_plugins(&loaded.config)?;
    let warnings = loaded.warnings.iter().chain(&plugins).map(String::as_str);
    let warnings = Vec::from_iter(warnings.chain(lines.warnings.iter().map(|it| it.as_str())));
    for warning in &warnings {
        print_error(&format!("portolan: {warning}"));
    }
    anyhow::ensure!(lines.faults.is_empty(), "[dns] {}", lines.faults.joined("\n"));
    let json = json!({"valid": true, "warnings": warnings});
    Ok(connection.print("the configuration is valid", &json)?)
}

/// Prints a configuration, which is TOML.
fn show(text: &str, connection: &Connection) -> anyhow::Result<()> {
    match connection.json() {
        true => Ok(connection.print("", &toml::from_str::<Value>(text)?)?),
        false => print(text.as_bytes()),
    }
}

fn completion(shell: Shell, connection: &Connection) -> anyhow::Result<()> {
    let mut script = Vec::new();
    let mut offered = cli::without_hidden(&cli::tree()).version(env!("CARGO_PKG_VERSION"));
    generate(shell, &mut offered, "portolan", &mut script);
    match connection.json() {
        true => Ok(connection.print("", &json!({"script": String::from_utf8(script)?}))?),
        false => print(&script),
    }
}

fn manual(directory: &Path, connection: &Connection) -> anyhow::Result<()> {
    let name = directory.display().to_string();
    std::fs::create_dir_all(directory)
        .and_then(|()| clap_mangen::generate_to(cli::tree(), directory))
        .with_context(|| format!("cannot write the manual to {name}"))?;
    Ok(connection.print("", &json!({"directory": name}))?)
}

/// Writes to standard output. A reader that closes the pipe early, as `head` does, is not an error.
fn print(text: &[u8]) -> anyhow::Result<()> {
    match stdout().write_all(text) {
        Err(error) if error.kind() == ErrorKind::BrokenPipe => Ok(()),
        written => Ok(written?),
    }
}

fn demo(arguments: portolan_commands::demo::DemoArgs) -> anyhow::Result<()> {
    let runtime = runtimes::work().context("cannot start the runtime")?;
    let outcome = runtime.block_on(portolan_commands::demo::run(arguments));
    // Limit the wait, so that a blocked read of the terminal does not delay the exit.
    runtime.shutdown_timeout(Duration::from_secs(1));
    outcome
}

fn serve(options: &Options) -> anyhow::Result<()> {
    portolan_types::group_clock::start();
    let loaded = options.load()?;
    portolan_tls::install_provider();
    let config = &loaded.config;
    let instance = config.advertise.clone();
    let instance = instance.unwrap_or_else(|| config.listen.to_string());
    let traces = Export::start(&config.trace, instance)?;
    telemetry::start(&config.log, traces.as_ref())?;
    // Disable transparent huge pages: they nearly double the resident memory of many small values, for a few per cent
    // of speed. Errors are ignored, because a kernel may lack the feature.
    let _ = nix::sys::prctl::set_thp_disable(true);
    raise_open_files();
    for warning in loaded.warnings {
        tracing::warn!("{warning}");
    }
    let registry = Registry::new();
    panics::install(&registry)?;

    let runtime = runtimes::work().context("cannot start the runtime")?;
    let store = runtimes::store(loaded.config.store_threads)
        .context("cannot start the threads of the store")?;
    let outcome = runtime.block_on(async {
        let signals = Signals::new().context("cannot install the signal handlers")?;
        let daemon = Daemon::from_config(loaded.config, registry, store.handle().clone()).await?;
        Ok(daemon.run(Box::pin(signals.first())).await?)
    });
    // Wait at most a second for blocked threads, and then exit without them.
    runtime.shutdown_timeout(Duration::from_secs(1));
    store.shutdown_timeout(Duration::from_secs(1));
    outcome
}

/// Raises the soft limit of open files to the hard limit. Most systems default to 1,024, for the sake of old programs,
/// and every connection needs a descriptor.
fn raise_open_files() {
    let files = Resource::RLIMIT_NOFILE;
    let raised = getrlimit(files).and_then(|(_, most)| setrlimit(files, most, most));
    if let Err(error) = raised {
        tracing::warn!(%error, "cannot raise the limit of open files");
    }
}
