//! Tries what a failover needs of a node, without changing anything there.
//!
//! A connection that is open says little: it outlasts a change of the password, and the limit of clients. So each
//! rehearsal makes a new one. Redis and Valkey check the name of a command and the user's rights as they queue it in a
//! transaction, which is never carried out. The arguments are invalid all the same, for a user who has no `MULTI`.

use portolan_types::message;
use redis::{Pipeline, Value};
use zeroize::Zeroizing;

use crate::kind::{ClusterMode, EngineKind};
use crate::link::{NodeConnections, command};
use crate::node::{NodeAccess, NodeError};
use crate::redis::own_password;

/// The name of these connections in `CLIENT LIST`.
const CLIENT_NAME: &str = "portolan-rehearsal";

/// Commands as an ACL names them, each with its arguments.
type Commands = &'static [(&'static str, &'static [&'static str])];

const REDIS_REPLICA_SET: Commands = &[
    ("ping", &[]),
    ("info", &["server"]),
    ("slaveof", &["-", "-"]),
    ("config|get", &["dir"]),
    ("config|set", &["-", "-"]),
    ("client|id", &[]),
    ("client|list", &["type", "-"]),
    ("client|kill", &["type", "-"]),
    ("client|pause", &["-"]),
    (UNPAUSE, &[]),
];
const REDIS_CLUSTER: Commands = &[
    ("info", &["server"]),
    ("cluster|myid", &[]),
    ("cluster|info", &[]),
    ("cluster|nodes", &[]),
    ("cluster|failover", &["-"]),
    ("cluster|replicate", &["-"]),
];
const KVROCKS_REPLICA_SET: Commands =
    &[("slaveof", &[]), ("config|get", &["dir"]), ("client|id", &[])];
const KVROCKS_CLUSTER: Commands = &[("clusterx|version", &[])];
/// It has no invalid form, and would lift a fence. So it is only tried in a transaction.
const UNPAUSE: &str = "client|unpause";

/// Returns the login with which the node would follow a master, if it shows that.
pub(crate) async fn run(
    kind: EngineKind,
    mode: ClusterMode,
    node: &NodeAccess,
) -> Result<Option<NodeAccess>, NodeError> {
    let link = NodeConnections::single(CLIENT_NAME, node).await?;
    let login = replication_login(&link, node).await?;
    let needed = match (kind, mode) {
        (EngineKind::Redis, ClusterMode::ReplicaSet) => REDIS_REPLICA_SET,
        (EngineKind::Redis, ClusterMode::Sharded) => REDIS_CLUSTER,
        (EngineKind::Kvrocks, ClusterMode::ReplicaSet) => KVROCKS_REPLICA_SET,
        (EngineKind::Kvrocks, ClusterMode::Sharded) => KVROCKS_CLUSTER,
    };
    let is_queueing =
        kind == EngineKind::Redis && link.ask::<Value>(node, &command(&["MULTI"])).await.is_ok();
    let tried = Vec::from_iter(needed.iter().filter(|it| is_queueing || it.0 != UNPAUSE));
    let mut commands = Pipeline::new();
    for (name, arguments) in &tried {
        commands.add_command(command(&Vec::from_iter(name.split('|'))));
        commands.arg(arguments);
    }
    let answers: Vec<Value> = link.ask_all(node, commands.ignore_errors()).await?;
    let (mut denied, mut unknown) = (vec![], vec![]);
    for ((name, _), answer) in tried.into_iter().zip(answers) {
        let Value::ServerError(error) = answer else {
            continue;
        };
        let details = error.details().unwrap_or_default().to_lowercase();
        if error.code() == "NOPERM" {
            denied.push(format!("+{name}"));
        } else if details.starts_with("unknown command") {
            unknown.push(name.replace('|', " ").to_uppercase());
        }
    }
    if !unknown.is_empty() {
        return Err(NodeError::Unsupported(message!(
            "node-not-know-remove-rename-command",
            "does not know {unknown}: remove the `rename-command`",
            unknown = unknown.join(", ")
        )));
    }
    if !denied.is_empty() {
        return Err(NodeError::Unsupported(message!(
            "node-denies-commands-failover-needs",
            "denies commands that a failover needs: allow them with `ACL SETUSER {username} {denied}`",
            username = node.username.as_deref().unwrap_or("default"),
            denied = denied.join(" ")
        )));
    }
    Ok(login)
}

async fn replication_login(
    link: &NodeConnections,
    node: &NodeAccess,
) -> Result<Option<NodeAccess>, NodeError> {
    let (username, password) =
        tokio::try_join!(link.setting(node, "masteruser"), link.setting(node, "masterauth"))?;
    Ok(password.map(Zeroizing::new).map(|password| NodeAccess {
        username: username.filter(|it| !it.is_empty()),
        password: Some(Zeroizing::new(own_password(&password).to_owned()))
            .filter(|it| !it.is_empty()),
        ..node.clone()
    }))
}

/// Checks that `master` lets a replica in that comes with this login.
pub(crate) async fn admits_replica(
    kind: EngineKind,
    master: &NodeAccess,
    login: &NodeAccess,
) -> Result<(), NodeError> {
    let replica = NodeAccess {
        username: login.username.clone().filter(|_| login.password.is_some()),
        password: login.password.clone(),
        ..master.clone()
    };
    // A replica of Kvrocks sends its password only when it is asked for one.
    if replica != *master && (kind == EngineKind::Redis || master.password.is_some()) {
        let link = NodeConnections::single(CLIENT_NAME, &replica).await?;
        if let Err(error @ NodeError::Password(_)) =
            link.ask::<Value>(&replica, &command(&["PING"])).await
        {
            return Err(error);
        }
    }
    if kind == EngineKind::Kvrocks {
        return Ok(());
    }
    // A transaction does not take PSYNC. Servers and users without `ACL DRYRUN` get the benefit of the doubt.
    let user = replica.username.as_deref().unwrap_or("default");
    let link = NodeConnections::single(CLIENT_NAME, master).await?;
    let dry_run = command(&["ACL", "DRYRUN", user, "PSYNC", "?", "-1"]);
    match link.ask::<String>(master, &dry_run).await {
        Ok(verdict) if verdict != "OK" => Err(NodeError::Unsupported(message!(
            "node-denies-replication-user",
            "denies replication to that user: allow it with `ACL SETUSER {user} +psync +replconf +ping`"
        ))),
        _ => Ok(()),
    }
}
