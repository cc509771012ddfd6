//! Lists and loads a node's function libraries. Replication carries them, but slot migration does not.

use std::collections::BTreeMap;

use redis::{Value, from_redis_value_ref};

use crate::data_mark::DataMark;
use crate::link::{NodeConnections, command};
use crate::node::{NodeAccess, NodeError};

/// Lists a node's function libraries with their code, apart from Portolan's mark. Implements
/// [`Engine::functions`](crate::Engine::functions).
pub(crate) async fn list(
    links: &NodeConnections,
    node: &NodeAccess,
) -> Result<BTreeMap<String, String>, NodeError> {
    let mut libraries = named(links, node, None).await?.unwrap_or_default();
    libraries.retain(|_, code| DataMark::parse(code).is_none());
    Ok(libraries)
}

/// The code of the libraries whose names match a pattern, or of all. `None` if the node does not list its libraries.
pub(crate) async fn named(
    links: &NodeConnections,
    node: &NodeAccess,
    pattern: Option<&str>,
) -> Result<Option<BTreeMap<String, String>>, NodeError> {
    let mut list = command(&["FUNCTION", "LIST"]);
    list.arg(pattern.map(|it| ["LIBRARYNAME", it].to_vec())).arg("WITHCODE");
    match links.ask(node, &list).await {
        Ok(Value::Array(all)) => Ok(Some(all.iter().filter_map(name_and_code).collect())),
        Err(error) if error.is_stuck() || !matches!(error, NodeError::Refused(_)) => Err(error),
        _ => Ok(None),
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
