//! Rehearses a failover: checks that a node accepts the necessary commands, without changing anything there.
//!
//! Each rehearsal opens a new connection. An open one would hide a changed password or a full client limit. The
//! commands are queued in a transaction that is never executed. Redis and Valkey check a command's name and the user's
//! rights when they queue it. The arguments are invalid on purpose, so nothing changes even if the user may not run
//! `MULTI`.

use futures_util::future::join_all;
use portolan_types::message;
use redis::{Pipeline, Value};
use zeroize::Zeroizing;

use crate::kind::{ClusterMode, EngineKind};
use crate::link::{NodeConnections, command};
use crate::migration::Transfer;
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
/// The ACL name of `CLIENT UNPAUSE`. Portolan tests its permission for other commands by sending them with invalid
/// arguments. This command has no such harmless form, and would end a write pause. So the test only queues it in a
/// transaction and never runs it.
const UNPAUSE: &str = "client|unpause";

const DUAL_CHANNEL: &str = "dual-channel-replication-enabled";
/// The commands that a replica sends to its master. Only Valkey's dual-channel replication needs the last one.
const REPLICATION: [&[&str]; 4] =
    [&["PSYNC", "?", "-1"], &["REPLCONF", "capa", "eof"], &["PING"], &["SYNC"]];
/// The commands that the source of an atomic migration sends: the migration protocol, and then the write commands for
/// each data type.
const IMPORT: &[&[&str]] = &[
    &["CLUSTER", "SYNCSLOTS", "ESTABLISH"],
    &["SELECT", "0"],
    &["SET", "key", "value"],
    &["DEL", "key"],
    &["PEXPIREAT", "key", "0"],
    &["HMSET", "key", "field", "value"],
    &["RPUSH", "key", "value"],
    &["SADD", "key", "value"],
    &["ZADD", "key", "0", "value"],
    &["XADD", "key", "*", "field", "value"],
];

/// Checks on a new connection that a node accepts all commands of a failover. Returns the login that the node would use
/// to follow a master, if the node shows that login.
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

/// Checks that `master` accepts a replica that logs in with `login`.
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
    // A Kvrocks replica sends its password only if the master requires one, so skip this login test for a Kvrocks
    // master without a password.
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
    let user = replica.username.as_deref().unwrap_or("default");
    let link = NodeConnections::single(CLIENT_NAME, master).await?;
    let uses_two_channels = link.setting(master, DUAL_CHANNEL).await?.as_deref() == Some("yes");
    let needed = &REPLICATION[..if uses_two_channels { 4 } else { 3 }];
    match (may_run(&link, master, user, needed).await, uses_two_channels) {
        (true, _) => Ok(()),
        (false, false) => Err(NodeError::Unsupported(message!(
            "node-denies-replication-user",
            "denies replication to that user: allow it with `ACL SETUSER {user} +psync +replconf +ping`"
        ))),
        (false, true) => Err(NodeError::Unsupported(message!(
            "node-denies-dual-channel-replication",
            "denies replication over two channels to that user: allow it with `ACL SETUSER {user} +psync +replconf +ping +sync`"
        ))),
    }
}

/// Whether the target node would accept the commands of an atomic slot migration. The source node logs in with its
/// replication user (`masteruser`) to send them, so that user's permissions are checked.
pub(crate) async fn may_import(
    links: &NodeConnections,
    transfer: &Transfer,
) -> Result<bool, NodeError> {
    let user = links.setting(&transfer.source, "masteruser").await?.filter(|it| !it.is_empty());
    Ok(may_run(links, &transfer.target, user.as_deref().unwrap_or("default"), IMPORT).await)
}

/// Whether a node allows a user all of these commands. Assumed true if the server or the login cannot run `ACL DRYRUN`.
async fn may_run(
    links: &NodeConnections,
    node: &NodeAccess,
    user: &str,
    commands: &[&[&str]],
) -> bool {
    let verdicts = commands.iter().map(|words| async move {
        links.ask::<String>(node, &command(&[&["ACL", "DRYRUN", user], *words].concat())).await
    });
    join_all(Vec::from_iter(verdicts)).await.iter().flatten().all(|verdict| verdict == "OK")
}
