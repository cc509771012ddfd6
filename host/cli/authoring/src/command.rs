//! The `portolan plugin` subcommands for plugin authors.

use clap::Subcommand;
use portolan_commands::session::Connection;

use crate::bench::Bench;
use crate::build::{Build, Dev};
use crate::component::{Inspect, Pack};
use crate::error::AuthorError;
use crate::new::New;
use crate::run::{Run, Test};
use crate::wit::Wit;

/// The subcommands for plugin authors.
#[derive(Debug, Subcommand)]
pub enum AuthorCommand {
    /// Create a folder with a plugin that builds and passes its tests, to start from
    New(New),
    /// Write the WIT interfaces of a plugin world to a folder, for the binding generator of any language
    Wit(Wit),
    /// Build plugin.wasm in a folder from `portolan plugin new`
    Build(Build),
    /// Rebuild the plugin whenever a file changes, and have a daemon run each new version
    Dev(Dev),
    /// Put a manifest into a component or a core module, which makes it a plugin
    Pack(Pack),
    /// Show a plugin's manifest, imports and requested permissions, without running it
    Inspect(Inspect),
    /// Call a plugin in the sandbox, without a daemon
    Run(Run),
    /// Run the conformance suite on a DNS provider (in a zone that the suite may change), a notifier, a steering policy
    /// or a site resource
    Test(Test),
    /// Measure how long a plugin takes to load, and to be called
    Bench(Bench),
}

impl AuthorCommand {
    /// Runs the command, and returns what to print.
    pub fn run(self, connection: &Connection) -> Result<String, AuthorError> {
        let runtime = || tokio::runtime::Runtime::new().map_err(AuthorError::Runtime);
        match self {
            Self::New(command) => command.run(),
            Self::Wit(command) => command.run(),
            Self::Build(command) => command.run(),
            Self::Dev(command) => command.run(connection),
            Self::Bench(command) => runtime()?.block_on(command.run()),
            Self::Pack(command) => command.run(),
            Self::Inspect(command) => command.run(),
            Self::Run(command) => runtime()?.block_on(command.run()),
            Self::Test(command) => runtime()?.block_on(command.run()),
        }
    }
}
