//! The conformance suite for every [`Engine`](crate::Engine). It runs on the in-memory test double and on real servers.
//!
//! Each scenario is a function that starts its own nodes, so a runner can run scenarios in parallel.
//! [`engine_suite!`](crate::engine_suite) makes a test of each.

mod clusters;
mod migrating;
mod rig;
mod single;

use async_trait::async_trait;

use crate::commands::EngineCommands;
use crate::kind::EngineKind;
use crate::node::NodeAccess;
pub use clusters::{
    a_dead_master_is_replaced_and_comes_back_as_a_replica, a_planned_failover_keeps_the_data,
    a_removed_replica_is_forgotten, a_topology_reaches_all_nodes,
};
pub use migrating::{
    a_migration_carries_slots_and_keys, a_stopped_migration_leaves_nothing_between,
};
pub use single::{
    a_dead_node_is_unreachable_at_once, a_fresh_node_is_fit, a_wrong_password_is_named,
    keys_are_counted,
};

/// A failed conformance check: a database engine did not behave as its interface requires.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{step}: {message}")]
pub struct ScenarioFailure {
    /// What was being checked.
    pub step: &'static str,
    /// What was expected, and what happened.
    pub message: String,
}

/// The result of a test scenario of the engine conformance suite.
pub type ScenarioResult<T = ()> = Result<T, ScenarioFailure>;

/// The test environment of the engine conformance suite: database servers of one kind, and the engine to test against
/// them.
#[async_trait(?Send)]
pub trait Stage {
    /// The engine under test.
    fn engine(&self) -> &dyn EngineCommands;

    /// The kind of database server that this test environment starts.
    fn kind(&self) -> EngineKind;

    /// Starts an empty node that is in no cluster.
    async fn node(&self) -> NodeAccess;

    /// Writes at exactly this node; an error if it does not accept the write.
    async fn write(&self, node: &NodeAccess, key: &str, value: &str) -> Result<(), String>;

    /// Reads a key from this node, without following a redirect to another node. Fails if the node does not serve the
    /// key.
    async fn read(&self, node: &NodeAccess, key: &str) -> Result<Option<String>, String>;

    /// Stops a node as a power failure would, but acknowledged writes are kept.
    async fn kill(&self, node: &NodeAccess);

    /// Starts a killed node again with the data that it kept.
    async fn restart(&self, node: &NodeAccess);
}

/// Makes a test of each conformance scenario, run on the test servers (a `Stage`) that an expression returns:
/// `engine_suite!(TwinStage::new());`. The expression may await.
#[macro_export]
macro_rules! engine_suite {
    ($stage:expr) => {
        $crate::engine_suite! { @each ($stage)
            a_fresh_node_is_fit
            a_wrong_password_is_named
            a_dead_node_is_unreachable_at_once
            keys_are_counted
            a_topology_reaches_all_nodes
            a_planned_failover_keeps_the_data
            a_dead_master_is_replaced_and_comes_back_as_a_replica
            a_removed_replica_is_forgotten
            a_migration_carries_slots_and_keys
            a_stopped_migration_leaves_nothing_between
        }
    };
    (@each ($stage:expr) $($scenario:ident)*) => {
        $(
            #[tokio::test]
            async fn $scenario() {
                let stage = $stage;
                if let Err(failure) = $crate::suite::$scenario(&stage).await {
                    panic!("{failure}");
                }
            }
        )*
    };
}

fn failure(step: &'static str, message: impl ToString) -> ScenarioFailure {
    ScenarioFailure { step, message: message.to_string() }
}

fn ensure(step: &'static str, holds: bool, message: impl FnOnce() -> String) -> ScenarioResult {
    match holds {
        true => Ok(()),
        false => Err(failure(step, message())),
    }
}
