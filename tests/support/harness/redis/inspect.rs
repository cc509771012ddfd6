//! What one server says of its role and its data.

use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;

use super::{Flavour, RedisServer};
use crate::resp::{Resp, RespClient};
use crate::wait::eventually;

impl RedisServer {
    /// A field of `INFO`.
    pub async fn info(&self, name: &str) -> Option<String> {
        field(&self.once_loaded(&["INFO"]).await.text(), name)
    }

    /// The present value of a setting.
    pub async fn config(&self, name: &str) -> String {
        match self.once_loaded(&["CONFIG", "GET", name]).await {
            Resp::Array(pair) if pair.len() == 2 => pair[1].text(),
            other => panic!("{} has no setting {name}: {other:?}", self.addr()),
        }
    }

    /// The address of the master that it replicates from, whether or not the link is up.
    pub async fn follows(&self) -> Option<String> {
        let info = self.once_loaded(&["INFO", "replication"]).await.text();
        let host = field(&info, "master_host")?;
        let port = field(&info, "master_port")?;
        Some(match (host.parse(), port.parse()) {
            (Ok(ip), Ok(port)) => SocketAddr::new(ip, port).to_string(),
            _ => format!("{host}:{port}"),
        })
    }

    /// How far its history goes: the sequence number of Kvrocks, the replication offset of the others.
    pub async fn offset(&self) -> u64 {
        let name = match self.flavour() {
            Flavour::Kvrocks => "sequence",
            Flavour::Redis7 | Flavour::Redis8 | Flavour::Valkey9 => "master_repl_offset",
        };
        // Kvrocks leaves it out while it restores a full copy.
        eventually(&format!("{} shows {name}", self.addr()), async || {
            let shown = self.info(name).await;
            shown.and_then(|text| text.parse().ok()).ok_or("not yet")
        })
        .await
    }

    /// The version of the topology of a Kvrocks node; `-1` for none.
    pub async fn topology_version(&self) -> i64 {
        let version = self.once_loaded(&["CLUSTERX", "VERSION"]).await.text();
        let number = version.parse();
        number.unwrap_or_else(|_| panic!("{} has no version: {version}", self.addr()))
    }

    /// Waits until it is linked to `master`, and is as far as that was a moment before.
    pub async fn caught_up_with(&self, master: &Self) {
        let what = format!("{} has caught up with {}", self.addr(), master.addr());
        eventually(&what, async || {
            let goal = master.offset().await;
            let link = self.info("master_link_status").await;
            let (follows, offset) = (self.follows().await, self.offset().await);
            let is_linked = follows == Some(master.addr()) && link.as_deref() == Some("up");
            if is_linked && offset >= goal {
                return Ok(());
            }
            Err(format!("it follows {follows:?}, link {link:?}, at {offset} of {goal}"))
        })
        .await;
    }

    /// All of its keys, also those of slots that it does not serve.
    pub async fn keys(&self) -> BTreeSet<String> {
        match self.once_loaded(&["KEYS", "*"]).await {
            Resp::Array(keys) => keys.iter().map(Resp::text).collect(),
            other => panic!("{} lists no keys: {other:?}", self.addr()),
        }
    }

    /// Its own copy of a string, on a replica too. An error where it does not serve the key's slot.
    pub async fn value(&self, key: &str) -> Result<Option<String>, String> {
        get(&mut self.reader().await?, key).await
    }

    /// [`Self::value`] of all [`Self::keys`].
    pub async fn contents(&self) -> Result<BTreeMap<String, String>, String> {
        let keys = self.keys().await;
        let mut reader = self.reader().await?;
        let mut contents = BTreeMap::new();
        for key in keys {
            if let Some(value) = get(&mut reader, &key).await? {
                contents.insert(key, value);
            }
        }
        Ok(contents)
    }

    /// A connection on which a replica answers reads itself.
    async fn reader(&self) -> Result<RespClient, String> {
        let mut client = self.try_client().await?;
        client.try_call(&["READONLY"]).await.map_err(|it| it.to_string())?;
        Ok(client)
    }

    /// The reply to a command that changes nothing. A replica may begin to load a full copy at any time.
    pub(super) async fn once_loaded(&self, command: &[&str]) -> Resp {
        let what = format!("{} has loaded its data", self.addr());
        eventually(&what, async || match self.try_call(command).await? {
            Resp::Error(error) if error.starts_with("LOADING") => Err(error),
            reply => Ok(reply),
        })
        .await
    }
}

async fn get(reader: &mut RespClient, key: &str) -> Result<Option<String>, String> {
    let reply = reader.try_call(&["GET", key]).await;
    match reply.map_err(|error| error.to_string())? {
        Resp::Nil => Ok(None),
        Resp::Error(error) => Err(error),
        value => Ok(Some(value.text())),
    }
}

fn field(info: &str, name: &str) -> Option<String> {
    let mut lines = info.lines();
    let value = lines.find_map(|line| line.strip_prefix(name)?.strip_prefix(':'));
    value.map(str::to_owned)
}
