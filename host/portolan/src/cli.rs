//! The command line.
//!
//! * `tree`: the command tree as the help shows it, and the parsing of a command line.
//! * `examples`: the examples in the help. `overview`: the top-level help.

mod examples;
mod overview;
mod tree;

use std::path::PathBuf;

use clap::{Parser, Subcommand};
use clap_complete::Shell;
use portolan_commands::ClientCommand;
use portolan_commands::session::{Connection, ContextCommand};

pub use self::tree::{parse, tree, without_hidden};
use crate::init::Init;
use crate::keys::KeyCommand;
pub use crate::options::Options;
use crate::plugins::PluginCommand;
use crate::recover::Recover;
use crate::restore::Restore;

/// The first digits of the commit that this program was built from, or `unknown`.
pub const COMMIT: &str = env!("BUILT_COMMIT");
const VERSION: &str = concat!(env!("CARGO_PKG_VERSION"), " (", env!("BUILT_COMMIT"), ")");

const AFTER_HELP: &str = "\
Every option can also be set in the configuration file (`portolan config show --default` prints a \
commented one) and in an environment variable: raft.profile is PORTOLAN_RAFT_PROFILE. A flag wins over a \
variable, a variable over the file, and the file over the default.

Exit codes: 0 stopped by a signal; 1 failed at run time, or stopped at once by a second signal; 2 the \
command line or the configuration is wrong.";

const EXIT_CODES: &str = "\
Exit codes: 0 success; 1 failed at run time, or the server refused the request; 2 the command line or the \
configuration is wrong; 3 not found; 4 conflict with the current state; 5 the server cannot be reached; \
6 `diff` has found a difference.";

/// The commands that do not contact a server. Their subcommands are included.
const LOCAL: &[&str] = &[
    "serve",
    "demo",
    "init",
    "recover",
    "restore",
    "config",
    "key show",
    "key export",
    "key import",
    "plugin compile",
    "plugin extract",
    "plugin keygen",
    "plugin sign",
    "plugin verify",
    "plugin push",
    "plugin pull",
    "plugin index",
    "plugin search",
    "plugin new",
    "plugin wit",
    "plugin build",
    "plugin pack",
    "plugin inspect",
    "plugin run",
    "plugin test",
    "plugin bench",
    "context list",
    "context show",
    "context use",
    "context delete",
    "schema",
    "completion",
    "man",
];

/// Portolan: DNS failover, managed Redis and Kvrocks, and replicated keys.
#[derive(Debug, Parser)]
#[command(name = "portolan", version = VERSION, after_help = EXIT_CODES)]
pub struct Cli {
    /// The command to run.
    #[command(subcommand)]
    pub command: Command,
    /// Which group to ask, and whether to print JSON.
    #[command(flatten)]
    pub connection: Connection,
}

/// The top-level commands.
#[derive(Debug, Subcommand)]
pub enum Command {
    /// Run the daemon
    #[command(after_help = AFTER_HELP)]
    Serve(Options),
    /// Run two sites with clients on this machine, to kill or evacuate one; Ctrl-C removes everything
    Demo(portolan_commands::demo::DemoArgs),
    /// Create a group without starting it, and print the first administrator's token
    Init(Init),
    /// Recover a group that has lost its majority: start a new group from one member's data, or find members that have
    /// moved
    Recover(Recover),
    /// Start a new group from a backup
    Restore(Restore),
    /// Show, export and rotate the cluster key, which seals secrets in the store
    #[command(subcommand)]
    Key(KeyCommand),
    /// Write, test, sign and install plugins; compile them ahead of the daemon's next start
    #[command(subcommand)]
    Plugin(PluginCommand),
    /// Check or print the configuration
    #[command(subcommand)]
    Config(ConfigCommand),
    /// Manage contexts: named settings with a group's addresses, certificate authority and token
    #[command(subcommand)]
    Context(ContextCommand),
    /// Manage sites, see what the loss of one would do, and move its traffic and its data away and back
    #[command(subcommand)]
    Site(portolan_commands::sites::SiteCommand),
    #[command(flatten)]
    Client(ClientCommand),
    #[command(flatten)]
    State(portolan_commands::apply::StateCommand),
    /// Print a completion script for a shell, such as `portolan completion bash`
    Completion {
        /// The shell
        shell: Shell,
    },
    /// Write a manual page for each command
    Man {
        /// The output directory; it is created if it is missing
        directory: PathBuf,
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
        options: Options,
    },
}
