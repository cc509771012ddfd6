//! Completes the status of Patroni releases before 3.2, which lacks the member's name and may lack its replication
//! state.

use portolan_plugin::Host;
use portolan_plugin::resource::{Failure, authority};

use crate::SKIPPED_FOR;
use crate::api::{Cluster, Node};

/// How long a Patroni member's name is cached, in seconds.
const NAME_KEPT: u32 = 600;

pub(crate) fn complete(host: &dyn Host, nodes: &mut [Node]) -> Result<(), Failure> {
    for index in 0..nodes.len() {
        if !nodes[index].status.as_ref().is_ok_and(|it| it.patroni.name.is_empty()) {
            continue;
        }
        let name = name_of(host, &nodes[index])?;
        let mut senders = nodes.iter().filter_map(|it| it.status.as_ref().ok());
        let is_streaming = name.as_ref().is_ok_and(|name| senders.any(|it| it.streams_to(name)));
        match (name, &mut nodes[index].status) {
            (Ok(name), Ok(status)) => {
                status.patroni.name = name;
                if is_streaming && status.replication_state.is_empty() {
                    "streaming".clone_into(&mut status.replication_state);
                }
            }
            (Err(reason), status) => *status = Err(reason),
            (Ok(_), Err(_)) => {}
        }
    }
    Ok(())
}

/// The name under which Patroni's `/cluster` endpoint lists a node. Failures are cached too, because that request hangs
/// while the node cannot reach its configuration store (DCS).
fn name_of(host: &dyn Host, node: &Node) -> Result<Result<String, String>, Failure> {
    let [name_key, failure_key] = ["name", "no name"].map(|it| format!("{it} {}", node.url));
    if let Some(reason) = host.cached(&failure_key) {
        return Ok(Err(reason));
    }
    if let Some(name) = host.cached(&name_key) {
        return Ok(Ok(name));
    }
    let found = node.get::<Cluster>(host, "cluster")?.and_then(|cluster| {
            let member = cluster.members.into_iter().find(|it| authority(&it.api_url) == node.name());
            let reason = "Patroni before 3.2 does not say its name: list it in `nodes` by its `restapi.connect_address`";
            member.map(|it| it.name).ok_or_else(|| reason.to_owned())
        });
    match &found {
        Ok(name) => host.cache(&name_key, name, NAME_KEPT),
        Err(reason) => host.cache(&failure_key, reason, SKIPPED_FOR),
    }
    Ok(found)
}
