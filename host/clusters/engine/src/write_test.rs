//! Tries a write that changes nothing.

use crate::keyslot::key_among;
use crate::kind::EngineKind;
use crate::link::{NodeConnections, command};
use crate::node::{NodeAccess, NodeError};
use crate::slots::SlotRange;

/// The name of these connections in `CLIENT LIST`.
const CLIENT_NAME: &str = "portolan-write-test";

/// Writes to a key of `slots` that does not exist, in a way that does not create it. A node that is only read gets no write.
pub(crate) async fn run(
    kind: EngineKind,
    node: &NodeAccess,
    slots: SlotRange,
) -> Result<(), NodeError> {
    if node.is_read_only {
        return Ok(());
    }
    let key = key_among(slots.first()..=slots.last());
    let write = match kind {
        EngineKind::Kvrocks => command(&["DEL", &key]),
        // A server without free memory still takes `DEL`.
        EngineKind::Redis => command(&["SET", &key, "", "XX"]),
    };
    // A paused master blocks the connection. On the shared one, it would look dead to all probes.
    let link = NodeConnections::single(CLIENT_NAME, node).await?;
    link.ask::<redis::Value>(node, &write).await.map(drop)
}
