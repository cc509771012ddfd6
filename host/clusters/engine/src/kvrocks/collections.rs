//! The types of Kvrocks, and how to read the length and the first elements of a collection.
//!
//! A collection is stored as a header, which has its length and its TTL, and as one entry for each element. A migration
//! skips a key whose TTL, as it was when the migration began, has run out by the time that the key is due. If a client
//! has extended that TTL meanwhile, only the new header is sent. The key then arrives with a length and no elements.

use std::time::Duration;

use redis::{Cmd, Pipeline, Value};

use super::Kvrocks;
use crate::contents::{Emptied, Ttl};
use crate::node::{NodeAccess, NodeError};

/// How many elements of a collection are counted. An emptied key has only those that were written during the move.
const COUNTED: u64 = 10_000;
/// How many keys one request asks about.
const AT_ONCE: usize = 1_000;

/// A type whose length and elements can be read.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Collection {
    Hash,
    List,
    Set,
    SortedSet,
    Stream,
}

impl Collection {
    /// The collection that a reply to `TYPE` names.
    pub(super) fn named(name: &str) -> Option<Self> {
        Some(match name {
            "hash" => Self::Hash,
            "list" => Self::List,
            "set" => Self::Set,
            "zset" => Self::SortedSet,
            "stream" => Self::Stream,
            _ => return None,
        })
    }

    pub(super) fn length(self, key: &[u8]) -> Cmd {
        let name = match self {
            Self::Hash => "HLEN",
            Self::List => "LLEN",
            Self::Set => "SCARD",
            Self::SortedSet => "ZCARD",
            Self::Stream => "XLEN",
        };
        keyed(name, key)
    }

    pub(super) fn first(self, key: &[u8], count: u64) -> Cmd {
        let (name, before, count): (_, &[&str], _) = match self {
            Self::Hash => ("HSCAN", &["0", "COUNT"], count),
            Self::Set => ("SSCAN", &["0", "COUNT"], count),
            Self::List => ("LRANGE", &["0"], count - 1),
            Self::SortedSet => ("ZRANGE", &["0"], count - 1),
            Self::Stream => ("XRANGE", &["-", "+", "COUNT"], count),
        };
        let mut first = keyed(name, key);
        first.arg(before).arg(count);
        first
    }

    /// The number of elements in a reply to [`Collection::first`], and their bytes.
    pub(super) fn elements(self, reply: &Value) -> (u64, u64) {
        let listed = match self {
            Self::Hash | Self::Set => reply.as_sequence().and_then(|it| it.get(1)),
            _ => Some(reply),
        };
        let words = listed.and_then(Value::as_sequence).map_or(0, <[_]>::len) as u64;
        (if self == Self::Hash { words / 2 } else { words }, listed.map_or(0, bytes_in))
    }
}

/// Whether keys of a type have their value in their header.
pub(super) fn is_one_entry(type_name: &str) -> bool {
    ["string", "ReJSON-RL", "none"].contains(&type_name)
}

/// Whether `migrate-type redis-command` can send keys of a type, in every release of Kvrocks that needs it.
pub(super) fn has_commands(type_name: &str) -> bool {
    Collection::named(type_name).is_some()
        || ["string", "bitmap", "sortedint", "none"].contains(&type_name)
}

pub(super) fn keyed(name: &str, key: &[u8]) -> Cmd {
    let mut command = redis::cmd(name);
    command.arg(key);
    command
}

fn bytes_in(value: &Value) -> u64 {
    match value {
        Value::BulkString(bytes) => bytes.len() as u64,
        Value::Array(values) => values.iter().map(bytes_in).sum(),
        _ => 0,
    }
}

impl Kvrocks {
    /// Implements [`Engine::ttls`](crate::Engine::ttls).
    pub(super) async fn read_ttls(
        &self,
        node: &NodeAccess,
        keys: &[Vec<u8>],
    ) -> Result<Vec<Ttl>, NodeError> {
        let mut ttls = Vec::with_capacity(keys.len());
        for keys in keys.chunks(AT_ONCE) {
            let mut commands = Pipeline::new();
            for key in keys {
                commands.add_command(keyed("PTTL", key));
            }
            let answers: Vec<i64> = self.slow_links.ask_all(node, &commands).await?;
            ttls.extend(answers.into_iter().map(|ms| match u64::try_from(ms) {
                Ok(ms) => Ttl::Left(Duration::from_millis(ms)),
                Err(_) if ms == -1 => Ttl::Endless,
                Err(_) => Ttl::Gone,
            }));
        }
        Ok(ttls)
    }

    /// Implements [`Engine::count_emptied`](crate::Engine::count_emptied).
    pub(super) async fn find_emptied(
        &self,
        node: &NodeAccess,
        keys: &[Vec<u8>],
    ) -> Result<Emptied, NodeError> {
        let mut emptied = Emptied::default();
        for key in keys {
            let name: String = self.slow_links.ask(node, &keyed("TYPE", key)).await?;
            let Some(collection) = Collection::named(&name) else {
                emptied.doubtful += u64::from(!is_one_entry(&name));
                continue;
            };
            // A transaction holds up all other clients, so it only confirms what a plain pipeline has found.
            let lacks_elements = async |is_atomic: bool| {
                let mut commands = Pipeline::new();
                if is_atomic {
                    commands.atomic();
                }
                commands
                    .add_command(collection.length(key))
                    .add_command(collection.first(key, COUNTED));
                let (length, first): (u64, Value) =
                    self.slow_links.ask_all(node, &commands).await?;
                Ok::<_, NodeError>(collection.elements(&first).0 < length.min(COUNTED))
            };
            emptied.keys += u64::from(lacks_elements(false).await? && lacks_elements(true).await?);
        }
        Ok(emptied)
    }
}
