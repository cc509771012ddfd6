//! A cluster client for any command, which also tells which node has answered.

use std::collections::BTreeMap;
use std::time::Duration;

use portolan_tests::{PATIENCE, Resp, RespClient, eventually, hash_slot};
use tokio::time::timeout;

/// Short, so that one silent node does not keep a client from the others for long.
const REPLY_TIMEOUT: Duration = Duration::from_secs(1);
const MOST_REDIRECTIONS: usize = 4;

pub(crate) struct Answer {
    pub(crate) reply: Resp,
    pub(crate) node: String,
}

pub(crate) struct SlotClient {
    nodes: Vec<String>,
    /// The index of the node that is asked for a slot whose owner is unknown.
    guess: usize,
    owners: BTreeMap<u16, String>,
    connections: BTreeMap<String, RespClient>,
}

impl SlotClient {
    pub(crate) fn new(nodes: Vec<String>) -> Self {
        Self { nodes, guess: 0, owners: BTreeMap::new(), connections: BTreeMap::new() }
    }

    /// Makes one attempt, and follows its redirections. After an error, the command may or may not have run.
    pub(crate) async fn call(&mut self, key: &str, command: &[&str]) -> Result<Answer, String> {
        self.call_within(REPLY_TIMEOUT, hash_slot(key), command).await
    }

    /// Repeats a command until a node runs it.
    pub(crate) async fn insist(&mut self, key: &str, command: &[&str]) -> Resp {
        eventually(&format!("{} of {key} is answered", command[0]), async || {
            self.call_within(PATIENCE, hash_slot(key), command).await.map(|answer| answer.reply)
        })
        .await
    }

    async fn call_within(
        &mut self,
        limit: Duration,
        slot: u16,
        command: &[&str],
    ) -> Result<Answer, String> {
        let mut node = self.owners.remove(&slot).unwrap_or_else(|| self.nodes[self.guess].clone());
        let (mut is_asking, mut refusal) = (false, String::new());
        for _ in 0..MOST_REDIRECTIONS {
            refusal = match timeout(limit, self.exchange(&node, is_asking, command)).await {
                Ok(Ok(Resp::Error(refusal))) => refusal,
                Ok(Ok(reply)) => {
                    if !is_asking {
                        self.owners.insert(slot, node.clone());
                    }
                    return Ok(Answer { reply, node });
                }
                Ok(Err(error)) => error.to_string(),
                Err(_) => "no reply".to_owned(),
            };
            let [kind @ ("MOVED" | "ASK"), _, next] = Vec::from_iter(refusal.split(' '))[..] else {
                break;
            };
            (is_asking, node) = (kind == "ASK", next.to_owned());
        }
        self.guess = (self.guess + 1) % self.nodes.len();
        Err(format!("{refusal} (at {node})"))
    }

    /// Keeps the connection only if the reply has come.
    async fn exchange(
        &mut self,
        node: &str,
        is_asking: bool,
        command: &[&str],
    ) -> std::io::Result<Resp> {
        let mut connection = match self.connections.remove(node) {
            Some(connection) => connection,
            None => RespClient::connect(node).await?,
        };
        if is_asking {
            connection.try_call(&["ASKING"]).await?;
        }
        let reply = connection.try_call(command).await?;
        self.connections.insert(node.to_owned(), connection);
        Ok(reply)
    }
}
