//! `portolan plugin`: manages the plugins of a running group, signs plugins, and compiles them, for the daemon and
//! ahead of it. The commands for authors are in [`portolan_authoring`].

use std::path::{Path, PathBuf};
use std::sync::Arc;

use anyhow::{Context as _, bail};
use clap::{Args, Subcommand};
use portolan_authoring::{AuthorCommand, Output};
use portolan_commands::session::Connection;
use portolan_commands::session::terminal::print;
use portolan_consensus::DiskBudget;
use portolan_plugins::component_dir;
use portolan_sandbox::{
    Compiler, LoadError, Plugin, Sandbox, SandboxOptions, compile_for_parent, plugin_files,
};
use prometheus::Registry;
use serde_json::json;

use crate::extract::Extract;
use crate::options::Options;
use crate::signing::{Keygen, Sign, Verify};
use crate::telemetry::{self, LogOptions};

/// The directory of compiled plugins within the data directory, unless the configuration names another one.
const PLUGIN_CACHE: &str = "plugin-cache";

/// The path of the running executable, which stays valid if an upgrade replaces the file.
const THIS_PROGRAM: &str = "/proc/self/exe";

/// The subcommands of `portolan plugin`.
#[derive(Debug, Subcommand)]
pub enum PluginCommand {
    /// Compile plugins into a daemon's cache, so that its next start need not compile them
    Compile(Compile),
    /// Write the plugins that this program includes to files
    Extract(Extract),
    /// Make a key that signs plugins, and print its public key
    Keygen(Keygen),
    /// Sign a plugin: write FILE.minisig, which minisign verifies, too
    Sign(Sign),
    /// Check the signature of a plugin in FILE.minisig
    Verify(Verify),
    /// Compile the plugin that the daemon writes to standard input
    #[command(hide = true)]
    Compiler,
    #[command(flatten)]
    Client(portolan_commands::PluginCommand),
    #[command(flatten)]
    Author(AuthorCommand),
}

/// The flags of `portolan plugin compile`.
#[derive(Debug, Args)]
pub struct Compile {
    /// Plugins, or directories of them [default: the daemon's plugins, including those in its data directory]
    #[arg(value_name = "DIR|FILE")]
    paths: Vec<PathBuf>,
    /// The daemon's configuration file (TOML) [env: PORTOLAN_CONFIG]
    #[arg(long, value_name = "FILE")]
    config: Option<PathBuf>,
    /// The daemon's data directory, which has the cache; the daemon may be running [default: ./portolan-data]
    #[arg(long, value_name = "DIR")]
    data: Option<PathBuf>,
    #[command(flatten)]
    output: Output,
}

impl PluginCommand {
    /// Runs the command.
    pub fn run(self, connection: &Connection) -> anyhow::Result<()> {
        match self {
            Self::Compile(command) => command.run(),
            Self::Extract(command) => command.run(),
            Self::Keygen(command) => command.run(),
            Self::Sign(command) => command.run(),
            Self::Verify(command) => command.run(),
            Self::Compiler => Ok(compile_for_parent()?),
            Self::Client(command) => Ok(command.run(connection)?),
            Self::Author(command) => {
                // Show only what plugins log and print. The sandbox's warnings are already part of the command's own
                // error.
                let level = "warn,portolan_sandbox=error,portolan::plugin=info".to_owned();
                let log = LogOptions { level, ..LogOptions::default() };
                telemetry::start(&log, None)?;
                portolan_tls::install_provider();
                Ok(print(command.run(connection)?)?)
            }
        }
    }
}

impl Compile {
    /// Compiles each plugin, even after a failure, and prints a line for each.
    fn run(self) -> anyhow::Result<()> {
        let options = Options { config: self.config, data: self.data, ..Options::default() };
        let config = options.load()?.config;
        telemetry::start(&config.log, None)?;
        let mut paths = self.paths;
        if paths.is_empty() {
            paths.extend(config.plugins);
            // Also compile the plugin versions that an operator has accepted. They are stored in the data directory,
            // and need not be in the plugin directory.
            let kept = component_dir(&config.data);
            paths.extend(Some(kept).filter(|kept| kept.is_dir()));
        }
        let files = files(paths)?;
        if files.is_empty() {
            bail!("there are no plugins to compile; name their files, or directories of them");
        }

        // Do not create a missing data directory. The path is probably wrong, and creating the cache there would block
        // `portolan restore`, which needs an empty directory.
        if config.sandbox.cache_dir.is_none() && !config.data.is_dir() {
            let data = config.data.display();
            bail!("there is no data directory {data}; name the daemon's with --data or --config");
        }
        let cache = cache_dir(&config.sandbox, &config.data);
        let options = SandboxOptions { cache_dir: Some(cache.clone()), ..config.sandbox };
        let sandbox = Sandbox::with_compiler(options, &Registry::new(), compiler())?;
        sandbox.reuse_user_cache();
        let runtime = tokio::runtime::Builder::new_current_thread()
            .enable_all()
            .build()
            .context("cannot start the runtime")?;
        let (mut compiled, mut broken) = (Vec::new(), 0);
        for file in &files {
            let plugin = runtime.block_on(load(&sandbox, file));
            // The data directory also keeps versions that others have replaced. `config check` finds those that matter.
            let refusal = plugin.as_ref().err().and_then(|it| it.downcast_ref());
            if matches!(refusal, Some(LoadError::RetiredInterface { .. }))
                && file.starts_with(component_dir(&config.data))
            {
                continue;
            }
            broken += usize::from(plugin.is_err());
            let json = json!({
                "file": file.display().to_string(),
                "digest": plugin.as_ref().ok().map(Plugin::digest),
                "error": plugin.as_ref().err().map(|error| format!("{error:#}")),
            });
            print(self.output.choose(line(file, &plugin), &json))?;
            compiled.extend(plugin);
        }

        if broken > 0 {
            bail!("{broken} of {} plugins cannot be used", files.len());
        }
        // Check that the compiled code of all plugins is still cached, because a full cache evicts its oldest entries.
        let lost = compiled.iter().filter(|plugin| !sandbox.has_code(plugin));
        match lost.count() {
            0 => Ok(()),
            lost => bail!(
                "{} has no room for the code of {lost} plugins, or cannot be written; see sandbox.cache_bytes",
                cache.display()
            ),
        }
    }
}

/// Lists the plugin files at these paths. A directory is replaced by the plugin files in it.
fn files(paths: Vec<PathBuf>) -> anyhow::Result<Vec<PathBuf>> {
    let mut files = Vec::new();
    for path in paths {
        if path.is_dir() {
            let found = plugin_files(&path);
            files.extend(found.with_context(|| format!("cannot read {}", path.display()))?);
        } else {
            files.push(path);
        }
    }
    Ok(files)
}

async fn load(sandbox: &Arc<Sandbox>, file: &Path) -> anyhow::Result<Plugin> {
    let component = portolan_types::text::read_component(file).context("cannot read it")?;
    Ok(portolan_commands::session::with_spinner("compiling the plugin", sandbox.load(component))
        .await?)
}

/// The result line for a plugin: `powerdns 0.1.0: 2.1 s`, `powerdns 0.1.0: cached`, or the file and its error.
fn line(file: &Path, plugin: &anyhow::Result<Plugin>) -> String {
    let plugin = match plugin {
        Ok(plugin) => plugin,
        Err(error) => return format!("{}: {error:#}", file.display()),
    };
    let manifest = plugin.manifest();
    let time = match plugin.compiled_in() {
        Some(time) => format!("{:.1} s", time.as_secs_f64()),
        None => "cached".to_owned(),
    };
    format!("{} {}: {time}", manifest.name, manifest.version)
}

/// A compiler that runs this program in a separate process for each plugin.
pub(crate) fn compiler() -> Compiler {
    Compiler::new(THIS_PROGRAM, &["plugin", "compiler"])
}

/// Subjects the cache of compiled plugins to the member's disk limit, so that the cache uses only the space that the
/// store does not need.
pub(crate) fn put_cache_under(budget: Arc<DiskBudget>, sandbox: &Arc<Sandbox>) {
    let weak = Arc::downgrade(sandbox);
    budget.may_remove(move || weak.upgrade().map(|it| it.cached_files()).unwrap_or_default());
    sandbox.limit_cache(move |dir, bytes| budget.has_room(dir, bytes));
}

/// The directory of compiled plugins.
pub(crate) fn cache_dir(options: &SandboxOptions, data: &Path) -> PathBuf {
    let own = options.cache_dir.clone();
    own.unwrap_or_else(|| data.join(PLUGIN_CACHE))
}

#[cfg(test)]
mod tests {
    use clap::{CommandFactory as _, Parser as _};

    use super::*;
    use crate::cli::{Cli, Command};

    #[test]
    fn the_compiler_subcommand_parses_but_is_hidden_from_help() {
        let parsed = Cli::try_parse_from(["portolan", "plugin", "compiler"]).unwrap();
        let is_compiler = matches!(parsed.command, Command::Plugin(PluginCommand::Compiler));
        assert!(is_compiler, "{parsed:?}");
        let mut command = Cli::command();
        let plugin = command.find_subcommand_mut("plugin").unwrap();
        let help = plugin.render_help().to_string();
        assert!(help.contains("compile ") && !help.contains("compiler"), "{help}");
    }
}
