//! Asks a running Sentinel about a replica set.

use std::collections::HashMap;
use std::time::Duration;

use portolan_types::message;

use crate::link::{NodeConnections, command};
use crate::names::NodeAddr;
use crate::node::{NodeAccess, NodeError};

/// How many names an error lists.
const LISTED: usize = 10;

type Fields = HashMap<String, String>;

/// What a Sentinel has for one name.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct WatchedMaster {
    /// The nodes, the master first.
    pub nodes: Vec<NodeAddr>,
    /// `down-after-milliseconds`.
    pub down_after: Option<Duration>,
    /// The names of the settings with which it runs scripts.
    pub scripts: Vec<&'static str>,
}

/// What a Sentinel watches under a name.
pub async fn watched_by_sentinel(
    sentinel: &NodeAccess,
    name: &str,
) -> Result<WatchedMaster, NodeError> {
    let link = NodeConnections::new("portolan");
    let masters: Vec<Fields> = match link.ask(sentinel, &command(&["SENTINEL", "MASTERS"])).await {
        Err(NodeError::Refused(reason)) if reason.contains("unknown command") => {
            return Err(NodeError::WrongServer(message!(
                "node-is-not-sentinel",
                "is not a Sentinel"
            )));
        }
        masters => masters?,
    };
    let Some(master) = masters.iter().find(|it| it.get("name").is_some_and(|it| it == name)) else {
        let names: Vec<_> = masters.iter().filter_map(|it| it.get("name")).take(LISTED).collect();
        return Err(NodeError::WrongServer(message!(
            "node-watches-no-master-named",
            "watches no master named {name:?}, but {names:?}"
        )));
    };
    if master.get("flags").is_some_and(|flags| flags.contains("failover_in_progress")) {
        return Err(NodeError::Refused(message!(
            "node-failover-progress",
            "a failover is in progress; try again when it has ended"
        )));
    }
    let replicas: Vec<Fields> = link.ask(sentinel, &command(&["SENTINEL", "SLAVES", name])).await?;
    let address =
        |node: &Fields| NodeAddr::listed(&format!("{}:{}", node.get("ip")?, node.get("port")?));
    let nodes: Option<_> = [master].into_iter().chain(&replicas).map(address).collect();
    let down_after_ms = master.get("down-after-milliseconds").and_then(|it| it.parse().ok());
    let scripts = ["notification-script", "client-reconfig-script"].into_iter();
    Ok(WatchedMaster {
        nodes: nodes.ok_or_else(|| {
            NodeError::InvalidReply(message!("node-without-address", "a node without an address"))
        })?,
        down_after: down_after_ms.map(Duration::from_millis),
        scripts: scripts.filter(|it| master.contains_key(*it)).collect(),
    })
}
