//! Reads the configuration that decides how a node serves its clients, so that a replica can be compared with its
//! master.

mod compare;
mod harmless;
mod pause;

use std::collections::{BTreeMap, BTreeSet, HashMap, HashSet};
use std::sync::Arc;

use parking_lot::Mutex;
use redis::{FromRedisValue, Value, from_redis_value};

pub use self::compare::{Difference, Severity};
use crate::info::{field, number};
use crate::link::{NodeConnections, command};
use crate::names::NodeAddr;
use crate::node::{NodeAccess, NodeError};

/// Default ACL rules that only some server releases print in `ACL LIST`. They are ignored when the users of two nodes
/// are compared.
const IMPLIED: [&str; 3] = ["sanitize-payload", "resetchannels", "alldbs"];

/// A node's configuration: settings, users, modules and commands. A part is `None` if the node does not show it. A
/// profile contains passwords, so it is never printed.
#[derive(Clone, Default)]
pub struct Profile {
    /// The name of the server with its major and minor version.
    version: String,
    settings: Option<BTreeMap<String, String>>,
    /// The ACL rules of each user or, for Kvrocks, the token of each namespace.
    users: Option<BTreeMap<String, String>>,
    /// The version of each loaded module, by module name.
    modules: Option<BTreeMap<String, String>>,
    /// The commands that the server offers under their usual names (not renamed or disabled), separated by spaces.
    commands: Option<Arc<str>>,
    room: Room,
    is_paused: bool,
    /// The host and port of each replica of a Redis or Valkey master, with the seconds since its last acknowledgement.
    acknowledgements: Vec<(String, u16, u64)>,
}

/// The used space and the size limits for a node's data, in bytes.
#[derive(Clone, Copy, Default)]
struct Room {
    used: u64,
    /// The limit in the node's settings (`maxmemory` or `max-db-size`).
    limit: Option<u64>,
    /// The capacity of the node's machine: its memory, or for Kvrocks its disk.
    machine: Option<u64>,
}

impl Profile {
    /// Seconds since this master last heard from a replica; `None` if the master does not report that. If the replica
    /// is not listed under this address, it may be any of the listed ones, so the longest time is returned.
    pub fn silence_of(&self, replica: &NodeAddr) -> Option<u64> {
        let all = || self.acknowledgements.iter();
        let own = all().find(|(host, port, _)| host == replica.host() && *port == replica.port());
        own.map(|it| it.2).or_else(|| all().map(|it| it.2).max())
    }
}

/// A cache of each node's command list, valid for one server process. The list is long and does not change while the
/// process runs.
#[derive(Clone, Default)]
pub(crate) struct KnownCommands(Arc<Mutex<CommandLists>>);

#[derive(Default)]
struct CommandLists {
    of_nodes: HashMap<NodeAddr, (String, Arc<str>)>,
    distinct: HashSet<Arc<str>>,
}

impl KnownCommands {
    async fn of(&self, asked: Asked<'_>, process: &str) -> Result<Option<Arc<str>>, NodeError> {
        let addr = &asked.node.addr;
        let known = self.0.lock().of_nodes.get(addr).cloned();
        if let Some((_, commands)) = known.filter(|it| it.0 == process) {
            return Ok(Some(commands));
        }
        let Some(commands) = asked.commands().await? else {
            return Ok(None);
        };
        let mut lists = self.0.lock();
        let shared = lists.distinct.get(commands.as_str()).cloned();
        let shared = shared.unwrap_or_else(|| commands.into());
        lists.distinct.insert(Arc::clone(&shared));
        let entry = (process.to_owned(), Arc::clone(&shared));
        lists.of_nodes.insert(addr.clone(), entry);
        Ok(Some(shared))
    }
}

/// The database node whose configuration profile (such as its settings, users and modules) is being read, with the
/// connections to it.
#[derive(Clone, Copy)]
pub(crate) struct Asked<'a> {
    pub(crate) links: &'a NodeConnections,
    pub(crate) node: &'a NodeAccess,
}

impl Asked<'_> {
    pub(crate) async fn as_redis(self, known: &KnownCommands) -> Result<Profile, NodeError> {
        let (info, settings, users, modules) = tokio::try_join!(
            self.info(),
            self.shown(&["CONFIG", "GET", "*"]),
            self.shown::<Vec<String>>(&["ACL", "LIST"]),
            self.shown::<Vec<HashMap<String, Value>>>(&["MODULE", "LIST"]),
        )?;
        let uncounted = number(&info, "mem_not_counted_for_evict").unwrap_or(0);
        let used: u64 = number(&info, "used_memory").unwrap_or(0);
        Ok(Profile {
            version: version(&info),
            settings,
            users: users.map(|all| all.iter().filter_map(|it| user(it)).collect()),
            modules: modules.map(|all| all.into_iter().filter_map(module).collect()),
            commands: known.of(self, field(&info, "run_id").unwrap_or_default()).await?,
            room: Room {
                used: used.saturating_sub(uncounted),
                limit: number(&info, "maxmemory").filter(|it| *it > 0),
                machine: number(&info, "total_system_memory").filter(|it| *it > 0),
            },
            is_paused: match field(&info, "paused_actions") {
                Some(actions) => actions != "none",
                None => {
                    field(&info, "role") == Some("slave")
                        && !self.node.is_read_only
                        && self.postpones_writes().await
                }
            },
            acknowledgements: info.lines().filter_map(acknowledgement).collect(),
        })
    }

    pub(crate) async fn as_kvrocks(self) -> Result<Profile, NodeError> {
        let (info, settings, namespaces) = tokio::try_join!(
            self.info(),
            self.shown(&["CONFIG", "GET", "*"]),
            self.shown(&["NAMESPACE", "GET", "*"]),
        )?;
        Ok(Profile {
            version: version(&info),
            settings,
            // A Kvrocks without a password, or in cluster mode, has no namespaces and refuses `NAMESPACE GET`.
            users: namespaces.or(Some(BTreeMap::new())),
            modules: Some(BTreeMap::new()),
            commands: Some("".into()),
            room: Room {
                used: number(&info, "used_db_size").unwrap_or(0),
                limit: number(&info, "max_db_size").filter(|it| *it > 0),
                machine: number(&info, "disk_capacity").filter(|it| *it > 0),
            },
            ..Profile::default()
        })
    }

    async fn info(self) -> Result<String, NodeError> {
        self.links.ask(self.node, &command(&["INFO"])).await
    }

    /// Sends a command and returns its reply, or `None` if the node refuses the command.
    async fn shown<T: FromRedisValue>(self, words: &[&str]) -> Result<Option<T>, NodeError> {
        match self.links.ask(self.node, &command(words)).await {
            Err(error @ NodeError::Refused(_)) if !error.is_stuck() => Ok(None),
            answer => answer.map(Some),
        }
    }

    /// Lists the node's commands, except those that were renamed. Takes the names from `COMMAND LIST`, which includes
    /// renamed commands, and keeps those that `COMMAND INFO` finds.
    async fn commands(self) -> Result<Option<String>, NodeError> {
        let Some(mut names) = self.shown::<Vec<String>>(&["COMMAND", "LIST"]).await? else {
            // Before Redis 7.0, only the number of commands is available.
            let count = self.shown::<u64>(&["COMMAND", "COUNT"]).await?;
            return Ok(count.map(|it| it.to_string()));
        };
        names.retain(|it| !it.contains('|'));
        names.sort();
        let words = ["COMMAND", "INFO"].into_iter();
        let words = Vec::from_iter(words.chain(names.iter().map(String::as_str)));
        let found = self.shown::<Vec<Value>>(&words).await?;
        Ok(found.map(|found| {
            let callable = words[2..].iter().zip(found).filter(|it| it.1 != Value::Nil);
            Vec::from_iter(callable.map(|it| *it.0)).join(" ")
        }))
    }
}

fn version(info: &str) -> String {
    let mut servers = ["kvrocks", "valkey", "redis"].into_iter();
    let found = servers.find_map(|it| Some((it, field(info, &format!("{it}_version"))?)));
    let (server, version) = found.unwrap_or_default();
    let without_patch = version.rsplit_once('.').map_or(version, |it| it.0);
    format!("{server} {without_patch}")
}

/// Parses a line of `ACL LIST` into a user's name and normalised rules. Passwords are sorted because their order has no
/// meaning, and single commands because Redis 7.0 lists them in random order.
fn user(line: &str) -> Option<(String, String)> {
    let mut words = line.split(' ').skip(1);
    let name = words.next()?.to_owned();
    let (passwords, mut rules): (Vec<_>, Vec<_>) =
        words.filter(|it| !IMPLIED.contains(it)).partition(|it| it.starts_with('#'));
    let is_command = |rule: &str| rule.starts_with(['+', '-']) && !rule.contains('@');
    for run in rules.chunk_by_mut(|one, next| is_command(one) && is_command(next)) {
        run.sort_by_key(|rule| rule.trim_start_matches(['+', '-']));
    }
    rules.extend(BTreeSet::from_iter(passwords));
    Some((name, rules.join(" ")))
}

fn module(mut fields: HashMap<String, Value>) -> Option<(String, String)> {
    let mut text = |name| from_redis_value::<String>(fields.remove(name)?).ok();
    text("name").zip(text("ver"))
}

/// Parses host, port and lag from an `INFO` line such as `slave0:ip=10.0.0.2,port=6379,state=online,offset=42,lag=1`.
fn acknowledgement(line: &str) -> Option<(String, u16, u64)> {
    let (_, fields) = line.strip_prefix("slave")?.split_once(':')?;
    let value = |name| fields.split(',').find_map(|it| it.strip_prefix(name));
    let (port, lag) = (value("port=")?.parse().ok()?, value("lag=")?.parse().ok()?);
    Some((value("ip=")?.to_owned(), port, lag))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn users_are_the_same_whatever_a_release_implies() {
        let plain = user("user app on #b #a ~* +@all -del");
        assert_eq!(plain, user("user app on sanitize-payload #a #b ~* resetchannels +@all -del"));
        assert_ne!(plain, user("user app on #b #a ~* -del +@all"));
        assert_eq!(user("user a +@all -info -cluster"), user("user a +@all -cluster -info"));
    }

    #[test]
    fn an_unlisted_replica_gets_the_longest_silence_of_any_replica() {
        let info = "slave_priority:1\nslave0:ip=10.0.0.2,port=1,state=online,offset=4,lag=0\nslave1:ip=::1,port=2,lag=9";
        let master = Profile {
            acknowledgements: info.lines().filter_map(acknowledgement).collect(),
            ..Profile::default()
        };
        let silence = |addr: &str| master.silence_of(&addr.parse().unwrap());
        assert_eq!((silence("10.0.0.2:1"), silence("other:1")), (Some(0), Some(9)));
    }
}
