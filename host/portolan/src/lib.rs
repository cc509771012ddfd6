//! The program as a library: the command line, and the daemon's configuration, wiring and shutdown.
//! `main.rs` is the thin program over it.
//!
//! ```text
//! flags > PORTOLAN_* > file > defaults ──> Config ──> Daemon::from_config ──> Daemon::run
//! ```

mod allocator;
pub mod cli;
mod cluster_nodes;
pub mod config;
mod contract_options;
pub mod daemon;
mod extract;
mod first_steps;
mod init;
mod journal;
mod keys;
mod layers;
mod options;
pub mod panics;
mod passphrase;
mod plugin_check;
mod plugin_users;
mod plugins;
mod program_pages;
mod recover;
mod restore;
pub mod runtimes;
mod sealed;
mod signals;
mod signing;
mod source;
mod systemd;
pub mod telemetry;

pub use allocator::Allocator;
pub use cli::Cli;
pub use config::{Config, ConfigError};
pub use daemon::{Daemon, DaemonError};
pub use init::Init;
pub use keys::KeyCommand;
pub use layers::{Flag, Loaded, env_name, load};
pub use plugin_check::check_plugins;
pub use plugins::PluginCommand;
pub use recover::Recover;
pub use restore::Restore;
pub use signals::Signals;
pub use source::Source;
