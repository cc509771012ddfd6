//! Sharded clusters: the commands from `portolan namespace` to `portolan slot-plan`.

mod automatic;
mod budget;
mod cluster;
mod create;
mod failover;
mod import;
mod listing;
mod load;
mod migrate;
mod namespace;
mod node;
mod node_tls;
mod output;
mod overview;
mod password;
mod placement;
mod plan;
mod plan_text;
mod progress;
mod rebalance;
mod release;
mod settings;
mod shard;
mod slot_map;
#[cfg(test)]
pub(crate) mod tests;
pub(crate) mod words;

pub(crate) use self::cluster::ClusterCommand;
pub(crate) use self::failover::Failover;
pub use self::import::SENTINEL_PASSWORD_VARIABLE;
pub(crate) use self::listing::all_clusters;
pub(crate) use self::migrate::{Migrate, MigrationCommand};
pub(crate) use self::namespace::NamespaceCommand;
pub(crate) use self::node::NodeCommand;
pub(crate) use self::output::warnings;
pub(crate) use self::overview::preview;
pub use self::password::PASSWORD_VARIABLE;
pub(crate) use self::plan::PlanCommand;
pub(crate) use self::rebalance::Rebalance;
pub(crate) use self::shard::ShardCommand;
