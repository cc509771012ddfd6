//! Lists and loads a node's function libraries. Replication carries them, but slot migration does not.

use std::collections::BTreeMap;

use redis::{Value, from_redis_value_ref};

use crate::link::{NodeConnections, command};
use crate::node::{NodeAccess, NodeError};

/// Lists a node's function libraries with their code. Implements [`Engine::functions`](crate::Engine::functions).
pub(crate) async fn list(
    links: &NodeConnections,
    node: &NodeAccess,
) -> Result<BTreeMap<String, String>, NodeError> {
    match links.ask(node, &command(&["FUNCTION", "LIST", "WITHCODE"])).await {
        Ok(Value::Array(libraries)) => Ok(libraries.iter().filter_map(name_and_code).collect()),
        Err(error) if error.is_stuck() || !matches!(error, NodeError::Refused(_)) => Err(error),
        _ => Ok(BTreeMap::new()),
    }
}

pub(crate) async fn load(
    links: &NodeConnections,
    node: &NodeAccess,
    code: &str,
) -> Result<(), NodeError> {
    links.run(node, [command(&["FUNCTION", "LOAD", code])]).await
}

fn name_and_code(library: &Value) -> Option<(String, String)> {
    let fields: BTreeMap<String, Value> = from_redis_value_ref(library).ok()?;
    let text = |name| from_redis_value_ref(fields.get(name)?).ok();
    text("library_name").zip(text("library_code"))
}
