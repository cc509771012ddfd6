//! The command line.

use std::net::SocketAddr;
use std::path::PathBuf;

use clap::{Args, Parser, Subcommand, ValueEnum};
use clap_complete::Shell;
use portolan_client::ClientCommand;
use toml::Value;

use crate::config::ConfigError;
use crate::init::Init;
use crate::keys::KeyCommand;
use crate::layers::{CONFIG_VARIABLE, Flag, Loaded, load};
use crate::plugins::PluginCommand;
use crate::recover::Recover;
use crate::restore::Restore;
use crate::telemetry::LogFormat;

const AFTER_HELP: &str = "\
Every option can also be set in the configuration file (`portolan config show --default` prints a \
commented one) and in an environment variable: raft.profile is PORTOLAN_RAFT_PROFILE. A flag wins over a \
variable, a variable over the file, and the file over the default.

Exit codes: 0 stopped by a signal; 1 failed at run time, or stopped at once by a second signal; 2 the \
command line or the configuration is wrong.";

const EXIT_CODES: &str = "\
Exit codes: 0 success; 1 failed at run time, or the server refused the request; 2 the command line or the \
configuration is wrong; 3 not found; 4 conflict with the current state; 5 the server cannot be reached.";

/// Portolan: a replicated control plane for DNS lines and sharded clusters.
#[derive(Debug, Parser)]
#[command(name = "portolan", version, after_help = EXIT_CODES)]
pub struct Cli {
    /// What to do.
    #[command(subcommand)]
    pub command: Command,
}

/// What to do.
#[derive(Debug, Subcommand)]
pub enum Command {
    /// Run the daemon
    #[command(after_help = AFTER_HELP)]
    Serve(Options),
    /// Found a group without starting it, and print the first administrator's token
    Init(Init),
    /// Help a group without a majority: start a new one from one member's data, or find members that have moved
    Recover(Recover),
    /// Start a new group from a backup
    Restore(Restore),
    /// Show, export and rotate the cluster key, which seals secrets in the store
    #[command(subcommand)]
    Key(KeyCommand),
    /// Install, accept, show and sign plugins; compile them ahead of the daemon's next start
    #[command(subcommand)]
    Plugin(PluginCommand),
    /// Check or print the configuration
    #[command(subcommand)]
    Config(ConfigCommand),
    #[command(flatten)]
    #[allow(missing_docs)]
    Client(ClientCommand),
    /// Print a completion script for a shell, such as `portolan completions bash`
    Completions {
        /// The shell
        shell: Shell,
    },
}

/// Checks or prints the configuration.
#[derive(Debug, Subcommand)]
pub enum ConfigCommand {
    /// Check the configuration, and report what is wrong with it
    Check(Options),
    /// Print the effective configuration, each option with its source; secrets are masked
    Show {
        /// Print a commented file with all options at their defaults instead
        #[arg(long)]
        default: bool,
        #[command(flatten)]
        #[allow(missing_docs)]
        options: Options,
    },
}

/// The options that have a flag.
#[derive(Debug, Default, Args)]
pub struct Options {
    /// The configuration file (TOML) [env: PORTOLAN_CONFIG]
    #[arg(long, value_name = "FILE")]
    pub config: Option<PathBuf>,
    /// The address to listen on; port 0 picks a free port [default: 127.0.0.1:8420]
    #[arg(long, value_name = "IP:PORT")]
    pub listen: Option<SocketAddr>,
    /// The address at which other members and clients reach this one [default: the listen address]
    #[arg(long, value_name = "HOST:PORT")]
    pub advertise: Option<String>,
    /// The data directory [default: ./portolan-data]
    #[arg(long, value_name = "DIR")]
    pub data: Option<PathBuf>,
    /// This member's id [default: the one in the data directory, or the next free one]
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(i64).range(1..))]
    pub id: Option<i64>,
    /// A directory of plugins to load, and to reload when they change
    #[arg(long, value_name = "DIR")]
    pub plugins: Option<PathBuf>,
    /// The address to answer DNS queries on, over UDP and TCP [default: none]
    #[arg(long, value_name = "IP:PORT")]
    pub dns_listen: Option<SocketAddr>,
    /// An invitation from `portolan member invite`; or, over loopback and with --insecure, a member of the
    /// group to join, which may be given several times
    #[arg(long, value_name = "INVITATION", value_delimiter = ',')]
    pub join: Vec<String>,
    /// Start empty and wait for a group to add this member
    #[arg(long)]
    pub standby: bool,
    /// Speak plain HTTP beyond loopback, too, and with other members: only for a private network
    #[arg(long)]
    pub insecure: bool,
    /// The format of log lines [default: human]
    #[arg(long, value_name = "FORMAT")]
    pub log_format: Option<LogFormat>,
    /// The log level, or directives such as info,portolan_consensus=debug [default: info]
    #[arg(long, value_name = "LEVEL")]
    pub log_level: Option<String>,
}

impl Options {
    /// Loads the configuration from these flags, the environment and the file.
    pub fn load(&self) -> Result<Loaded, ConfigError> {
        // A variable that is not Unicode cannot set an option, but the path of the configuration file may be
        // one.
        let variables = std::env::vars_os().filter_map(|(name, value)| {
            Some((name.into_string().ok()?, value.into_string().ok()?))
        });
        let from_variable = || {
            std::env::var_os(CONFIG_VARIABLE)
                .filter(|path| !path.is_empty())
                .map(PathBuf::from)
        };
        let file = self.config.clone().or_else(from_variable);
        load(file.as_deref(), variables, self.flags())
    }

    /// The flags that were given.
    pub fn flags(&self) -> Vec<Flag> {
        let path = |path: &PathBuf| Value::from(path.to_string_lossy().into_owned());
        let list = |items: &Vec<String>| (!items.is_empty()).then(|| Value::from(items.clone()));
        let word = |format: &LogFormat| {
            let name = format
                .to_possible_value()
                .map(|value| value.get_name().to_owned());
            Value::from(name.unwrap_or_default())
        };
        [
            (
                "listen",
                "--listen",
                self.listen.map(|listen| Value::from(listen.to_string())),
            ),
            (
                "advertise",
                "--advertise",
                self.advertise.clone().map(Value::from),
            ),
            ("data", "--data", self.data.as_ref().map(path)),
            ("id", "--id", self.id.map(Value::from)),
            ("plugins", "--plugins", self.plugins.as_ref().map(path)),
            (
                "dns.listen",
                "--dns-listen",
                self.dns_listen
                    .map(|listen| Value::from(listen.to_string())),
            ),
            ("join", "--join", list(&self.join)),
            (
                "standby",
                "--standby",
                self.standby.then_some(Value::from(true)),
            ),
            (
                "insecure",
                "--insecure",
                self.insecure.then_some(Value::from(true)),
            ),
            (
                "log.format",
                "--log-format",
                self.log_format.as_ref().map(word),
            ),
            (
                "log.level",
                "--log-level",
                self.log_level.clone().map(Value::from),
            ),
        ]
        .into_iter()
        .filter_map(|(path, name, value)| {
            Some(Flag {
                path,
                name,
                value: value?,
            })
        })
        .collect()
    }
}
