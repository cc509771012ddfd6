//! The subcommands of `SENTINEL`.
//!
//! Without a Raft quorum, this member may be unable to confirm which node is the master. Each subcommand then gives the
//! reply that makes clients try the next sentinel. For `MASTERS` that is an empty list, because valkey-py gives up on
//! an error. For `MASTER` it is an error, because node-redis stays with a sentinel that answers.

use portolan_access::Identity;

use super::wrong_arity;
use crate::fields;
use crate::peers::{Sentinels, run_id};
use crate::replica_set::ReplicaSet;
use crate::reply::Reply;
use crate::server::SentinelServer;

const NO_SUCH_MASTER: &str = "ERR No such master with that name";
const NO_QUORUM: &str = "NOQUORUM this member has no contact with the quorum: ask another one";
const STRANGER: &str = "ERR another server has the master's address: see `portolan cluster show`";

const HELP: [&str; 8] = [
    "SENTINEL <subcommand> [<name>]. `portolan cluster` makes changes. Subcommands are:",
    "CKQUORUM <name>: whether this member has contact with the quorum",
    "GET-MASTER-ADDR-BY-NAME <name>: the master's host and port",
    "MASTER <name>: the master's state",
    "MASTERS: the state of all masters",
    "MYID: the id of this member",
    "REPLICAS <name>: the state of the replicas",
    "SENTINELS <name>: the ports of the other members",
];

pub(super) fn execute(
    server: &SentinelServer,
    who: &Identity,
    subcommand: &str,
    arguments: &[&[u8]],
    reply: &mut Reply,
) -> Result<(), String> {
    let index = server.directory.index();
    let has_quorum = server.directory.has_quorum();
    let find = |name| -> Result<(&str, &ReplicaSet, &Sentinels), &str> {
        let index = index.as_ref().ok_or(NO_QUORUM)?;
        let (name, set) =
            index.find(name, who).ok_or(if has_quorum { NO_SUCH_MASTER } else { NO_QUORUM })?;
        Ok((name, set, &index.sentinels))
    };
    match (subcommand, arguments) {
        ("masters" | "primaries", []) => index.unwrap_or_default().write_masters(who, reply),
        ("get-master-addr-by-name" | "get-primary-addr-by-name", [name]) => {
            match find(name).ok().and_then(|(_, set, _)| set.master_addr()) {
                Some(addr) => reply.strings(&[addr.host(), &addr.port().to_string()]),
                None => reply.null_array(),
            };
        }
        ("master" | "primary", [name]) => {
            let (name, set, sentinels) = find(name)?;
            set.master_addr().ok_or(STRANGER)?;
            fields::master(reply, name, set, sentinels);
        }
        ("replicas" | "slaves", [name]) => {
            let (_, set, _) = find(name)?;
            reply.array(set.replicas.len());
            for replica in &set.replicas {
                fields::replica(reply, set, replica, server.directory.offset(&replica.id));
            }
        }
        ("sentinels", [name]) => {
            let (_, set, sentinels) = find(name)?;
            reply.array(sentinels.others.len());
            for other in sentinels.others.values() {
                fields::sentinel(reply, set, other);
            }
        }
        ("ckquorum", [_]) if !has_quorum => return Err(NO_QUORUM.into()),
        ("ckquorum", [name]) => {
            let (_, _, sentinels) = find(name)?;
            let usable = 1 + sentinels.others.values().filter(|it| it.is_up).count();
            reply.status(&format!(
                "OK {usable} usable Sentinels. Quorum and failover authorization can be reached"
            ));
        }
        ("myid", []) => {
            reply.string(run_id(&server.member, server.member.id()));
        }
        ("help", []) => {
            HELP.into_iter().fold(reply.array(HELP.len()), Reply::status);
        }
        _ => return Err(refusal(subcommand)),
    }
    Ok(())
}

fn refusal(subcommand: &str) -> String {
    let remedy = match subcommand {
        "monitor" => "use `portolan cluster import`",
        "remove" => "use `portolan cluster delete`",
        "set" => "use `portolan cluster set`",
        "failover" => "use `portolan failover`",
        "reset" => "use `portolan node delete`",
        "config" => "use `portolan config show`",
        "info-cache" => "use `portolan cluster show`",
        "flushconfig" => "every change is on disk already",
        "is-master-down-by-addr" | "is-primary-down-by-addr" => {
            "members do not vote with Sentinels"
        }
        "masters"
        | "get-master-addr-by-name"
        | "master"
        | "primaries"
        | "get-primary-addr-by-name"
        | "primary"
        | "replicas"
        | "slaves"
        | "sentinels"
        | "ckquorum"
        | "myid"
        | "help" => {
            return wrong_arity(&format!("sentinel|{subcommand}"));
        }
        _ => return format!("ERR unknown subcommand '{subcommand}'. Try SENTINEL HELP."),
    };
    format!("ERR Portolan has no SENTINEL {}: {remedy}", subcommand.to_ascii_uppercase())
}
