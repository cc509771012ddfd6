//! Finds out whether a replica of Redis is paused, which its `INFO` does not show.

use std::time::Duration;

use redis::{Pipeline, Value};
use tokio::time::sleep;

use super::Asked;
use crate::link::{NodeConnections, command};

/// The name of these connections in `CLIENT LIST`.
const CLIENT_NAME: &str = "portolan-rehearsal";
const LOOK_AGAIN: Duration = Duration::from_millis(50);

impl Asked<'_> {
    /// Whether `CLIENT PAUSE` is in effect on a replica. Sends two harmless commands that a pause would delay, and
    /// checks in `CLIENT LIST` whether their connection is blocked. Returns false if the database user may send neither
    /// command, or may not list clients.
    pub(super) async fn postpones_writes(self) -> bool {
        let Self { links, node } = self;
        let asked = async {
            let link = NodeConnections::single(CLIENT_NAME, node).await.ok()?;
            let id: u64 = link.ask(node, &command(&["CLIENT", "ID"])).await.ok()?;
            let mut postponed = Pipeline::new();
            postponed.add_command(command(&["PUBLISH", "__portolan__:probe", ""]));
            postponed.add_command(command(&["EVAL", "return", "0"])).ignore_errors();
            let list = command(&["CLIENT", "LIST", "ID", &id.to_string()]);
            let is_blocked = async {
                loop {
                    sleep(LOOK_AGAIN).await;
                    let client: String = links.ask(node, &list).await.ok()?;
                    let flags = client.split(' ').find_map(|it| it.strip_prefix("flags="))?;
                    if flags.contains('b') {
                        return Some(());
                    }
                }
            };
            tokio::select! {
                biased;
                _ = link.ask_all::<Value>(node, &postponed) => None,
                blocked = is_blocked => blocked,
            }
        };
        asked.await.is_some()
    }
}
