//! Clients that wait in a blocking command. Kvrocks does not wake them when their key moves to another node, and does
//! not say for which key they wait.

use std::time::Duration;

use super::Kvrocks;
use crate::clients::{ClientList, disconnect};
use crate::info::number;
use crate::node::{NodeAccess, NodeError};

/// The blocking commands whose clients notice when the server closes their connection.
const STREAM_READS: [&str; 2] = ["xread", "xreadgroup"];
/// The blocking commands whose clients go on waiting even after `CLIENT KILL`.
const POPS: [&str; 8] =
    ["blpop", "brpop", "brpoplpush", "blmove", "blmpop", "bzpopmin", "bzpopmax", "bzmpop"];

impl Kvrocks {
    /// Implements [`Engine::waiting_clients`](crate::Engine::waiting_clients).
    pub(super) async fn blocking_commands(
        &self,
        node: &NodeAccess,
    ) -> Result<Vec<String>, NodeError> {
        let clients = ClientList::of(&self.links, node).await?;
        let commands = clients.iter().map(|it| it.field("cmd").to_ascii_lowercase());
        let blocking = commands.filter(|it| POPS.contains(&it.as_str()) || it == "xread");
        Ok(blocking.map(|it| it.to_ascii_uppercase()).collect())
    }

    /// Disconnects the clients that have been reading a stream without an answer for at least `time`.
    pub(super) async fn disconnect_stream_readers(
        &self,
        node: &NodeAccess,
        time: Duration,
    ) -> Result<usize, NodeError> {
        let info = self.text(node, &["INFO", "clients"]).await?;
        if number(&info, "blocked_clients") == Some(0) {
            return Ok(0);
        }
        let reads_stream = |name: &str| STREAM_READS.iter().any(|it| it.eq_ignore_ascii_case(name));
        disconnect(&self.links, node, |it| reads_stream(it.field("cmd")) && it.is_silent_for(time))
            .await
    }
}
