//! Tests whether a database node accepts writes, by sending a write that changes nothing.

use crate::keyslot::key_among;
use crate::kind::EngineKind;
use crate::link::{NodeConnections, command};
use crate::node::{NodeAccess, NodeError};
use crate::slots::SlotRange;

/// The client name under which the connections that test writes appear in `CLIENT LIST`.
const CLIENT_NAME: &str = "portolan-write-test";

/// Sends a write that changes nothing: it targets a key of `slots` that does not exist, and does not create it.
pub(crate) async fn run(
    kind: EngineKind,
    node: &NodeAccess,
    slots: SlotRange,
) -> Result<(), NodeError> {
    let key = key_among(slots.first()..=slots.last());
    let write = match kind {
        EngineKind::Kvrocks => command(&["DEL", &key]),
        // Test whether Redis accepts writes with `SET XX` on a missing key, which changes nothing. `DEL` would be no
        // test, because a server that is out of memory still accepts it.
        EngineKind::Redis => command(&["SET", &key, "", "XX"]),
    };
    // Use a separate connection. A paused master blocks the connection of a write, and on the shared one it would look
    // dead to all probes.
    let link = NodeConnections::single(CLIENT_NAME, node).await?;
    link.ask::<redis::Value>(node, &write).await.map(drop)
}
