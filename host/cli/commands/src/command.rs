//! The commands of the client. Each runs in a session, which has the server to ask and prints the answer.

use clap::Subcommand;

use crate::access::{Audit, RoleCommand, TokenCommand, Whoami};
use crate::backup::Backup;
use crate::clusters::{
    ClusterCommand, Failover, Migrate, MigrationCommand, NamespaceCommand, NodeCommand,
    PlanCommand, Rebalance, ShardCommand,
};
use crate::dns::DnsCommand;
use crate::group::GroupCommand;
use crate::key::{KeyState, Rotate};
use crate::kv::{KvCommand, Supervisor};
use crate::member::MemberCommand;
use crate::plugin::{
    Accept, Index, Install, List, Logs, Pull, Remove, Rollback, SearchIndex, Show,
};
use crate::search::Search;
use crate::session::{Connection, block_on};
use crate::status::{Status, TROUBLE_CODES};
use crate::timeline::{Availability, IncidentCommand, Timeline};
use crate::tls::TlsCommand;
use crate::webhook::WebhookCommand;
use crate::{ClientError, Run};

/// The subcommands that work by sending requests to a Portolan server.
#[derive(Debug, Subcommand)]
pub enum ClientCommand {
    /// Read, write, watch and lock keys
    #[command(subcommand)]
    Kv(KvCommand),
    /// Manage namespaces, which are groups of clusters
    #[command(subcommand)]
    Namespace(NamespaceCommand),
    /// Manage sharded clusters and replica sets
    #[command(subcommand)]
    Cluster(ClusterCommand),
    /// Manage the shards of a cluster
    #[command(subcommand)]
    Shard(ShardCommand),
    /// Manage the nodes of a shard
    #[command(subcommand)]
    Node(NodeCommand),
    /// Move slots to another shard
    Migrate(Migrate),
    /// Show, cancel, pause and resume migrations of slots
    #[command(subcommand)]
    Migration(MigrationCommand),
    /// Make a replica the master of its shard
    Failover(Failover),
    /// Ask a policy which slots to move, and move them with --apply
    Rebalance(Rebalance),
    /// Show and run the plans with which policies move slots
    #[command(subcommand)]
    SlotPlan(PlanCommand),
    /// Manage DNS: names that fail over, services, providers, zones and records
    #[command(subcommand)]
    Dns(DnsCommand),
    /// Allow private networks, schedule backups, and watch or manage everything
    #[command(subcommand)]
    Group(GroupCommand),
    /// Manage the members of the group: their roles, their addresses, and which one leads
    #[command(subcommand)]
    Member(MemberCommand),
    /// Write everything in the store to a file, or check such a file
    Backup(Backup),
    /// Manage tokens, which authenticate clients
    #[command(subcommand)]
    Token(TokenCommand),
    /// Manage roles, which say what a token allows
    #[command(subcommand)]
    Role(RoleCommand),
    /// Show who changed what, oldest first
    Audit(Audit),
    /// Show who you are to the server, and what you may do
    Whoami(Whoami),
    /// Show and rotate the group's certificates
    #[command(subcommand)]
    Tls(TlsCommand),
    /// Show the group, its sites, zones and clusters on one screen, with all troubles first
    #[command(after_help = TROUBLE_CODES)]
    Status(Status),
    /// Show what has happened to sites, lines, records, databases and members, and who changed what
    Timeline(Timeline),
    /// Show failures by their causes, with what was done about them
    #[command(subcommand)]
    Incident(IncidentCommand),
    /// Show for how long services, sites, lines and shards were up
    Availability(Availability),
    /// Find zones, records, sites, clusters and other resources by a part of a name or an address
    Search(Search),
    /// Manage webhooks, which report troubles
    #[command(subcommand)]
    Webhook(WebhookCommand),
    /// Run a command for `portolan kv lock`, and end all processes that it starts
    #[command(hide = true)]
    Supervise(Supervisor),
}

impl ClientCommand {
    /// Asks the server and prints its answer.
    pub fn run(self, connection: &Connection) -> Result<(), ClientError> {
        match self {
            Self::Kv(command) => run(connection, command),
            Self::Namespace(command) => run(connection, command),
            Self::Cluster(command) => run(connection, command),
            Self::Shard(command) => run(connection, command),
            Self::Node(command) => run(connection, command),
            Self::Migrate(command) => run(connection, command),
            Self::Migration(command) => run(connection, command),
            Self::Failover(command) => run(connection, command),
            Self::Rebalance(command) => run(connection, command),
            Self::SlotPlan(command) => run(connection, command),
            Self::Dns(command) => run(connection, command),
            Self::Group(command) => run(connection, command),
            Self::Member(command) => run(connection, command),
            Self::Backup(command) => run(connection, command),
            Self::Token(command) => run(connection, command),
            Self::Role(command) => run(connection, command),
            Self::Audit(command) => run(connection, command),
            Self::Whoami(command) => run(connection, command),
            Self::Tls(command) => run(connection, command),
            Self::Status(command) => run(connection, command),
            Self::Timeline(command) => run(connection, command),
            Self::Incident(command) => run(connection, command),
            Self::Availability(command) => run(connection, command),
            Self::Search(command) => run(connection, command),
            Self::Webhook(command) => run(connection, command),
            Self::Supervise(supervisor) => block_on(supervisor.run()),
        }
    }
}

/// The commands for the cluster key that ask a server.
#[derive(Debug, Subcommand)]
pub enum KeyCommand {
    /// Replace the cluster key while the group runs, and seal all secrets again
    Rotate(Rotate),
    /// Show how many secrets each cluster key encrypts, and the progress of a key rotation
    Status(KeyState),
}

impl KeyCommand {
    /// Asks the server and prints its answer.
    pub fn run(self, connection: &Connection) -> Result<(), ClientError> {
        match self {
            Self::Rotate(command) => run(connection, command),
            Self::Status(command) => run(connection, command),
        }
    }
}

/// The plugin subcommands that send a request to a running server.
#[derive(Debug, Subcommand)]
pub enum PluginCommand {
    /// Show all plugins, and new versions that wait to be accepted
    List(List),
    /// Show a plugin's requested permissions, users and failures, and what a pending version would change
    Show(Show),
    /// Install a plugin, or a new version of it, on all members
    Install(Install),
    /// Activate a new version of a plugin that waits in the plugin directory
    Accept(Accept),
    /// Go back to the previous version of a plugin
    Rollback(Rollback),
    /// Delete a plugin that nobody uses; files in plugin directories stay
    Delete(Remove),
    /// Show what a plugin has logged and printed on all members, and why its calls were aborted
    Log(Logs),
    /// Put a plugin into an OCI registry
    #[cfg(feature = "oci")]
    Push(crate::plugin::oci::Push),
    /// Get a plugin from a web server or an OCI registry
    Pull(Pull),
    /// Write a signed index of the plugins in a directory, which any web server can host
    Index(Index),
    /// Find plugins in a signed index, with the commands that install them
    Search(SearchIndex),
}

impl PluginCommand {
    /// Asks the server and prints its answer.
    pub fn run(self, connection: &Connection) -> Result<(), ClientError> {
        match self {
            Self::List(command) => run(connection, command),
            Self::Show(command) => run(connection, command),
            Self::Install(command) => run(connection, command),
            Self::Accept(command) => run(connection, command),
            Self::Log(command) => run(connection, command),
            #[cfg(feature = "oci")]
            Self::Push(command) => print(command.run(connection.json())),
            Self::Pull(command) => print(command.run(connection.json())),
            Self::Index(command) => print(async { command.run(connection.json()) }),
            Self::Search(command) => print(command.run(connection.json())),
            Self::Rollback(command) => run(connection, command),
            Self::Delete(command) => run(connection, command),
        }
    }
}

fn run(connection: &Connection, command: impl Run) -> Result<(), ClientError> {
    connection.run(async |session| command.run(session).await)
}

/// Runs a command that needs no server.
fn print(command: impl Future<Output = Result<String, ClientError>>) -> Result<(), ClientError> {
    block_on(async { Ok(crate::terminal::print(command.await?)?) })
}
