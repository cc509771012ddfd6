//! Undoes the temporary restrictions that Portolan left on a server which it does not manage any more: a replica kept
//! from its master, a master's blocked writes, and delayed full copies. Each restriction stores on the server what is
//! needed to undo it.

use portolan_types::message;

use crate::commands::EngineCommands as _;
use crate::engine::Engine as _;
use crate::info::field;
use crate::kvrocks::Kvrocks;
use crate::link::command;
use crate::names::NodeAddr;
use crate::node::{ClusterState, NodeAccess, NodeError};
use crate::permit::Permit;
use crate::redis::Redis;
use crate::standalone::Standalone;
use crate::topology::Role;

const CLIENT_NAME: &str = "portolan-release";

/// Undoes Portolan's restrictions on a server: lets it follow its master, accept writes and send full copies again.
/// Also removes the identifying tag that Portolan keeps in the server's settings. A server without restrictions or tag
/// is left alone. The caller must pass `master` for a Kvrocks replica that Portolan has blocked from replicating. Such
/// a replica no longer knows its master's address.
///
/// # Errors
/// Any error of the server, and [`NodeError::Unsupported`] if `master` is needed and is `None`.
pub async fn release_abandoned(
    node: &NodeAccess,
    master: Option<&NodeAddr>,
) -> Result<(), NodeError> {
    let (redis, permit) = (Redis::new(CLIENT_NAME), &Permit::by_consent(node));
    let info: String = redis.links.ask(node, &command(&["INFO"])).await?;
    let is_sharded = field(&info, "cluster_enabled") == Some("1");
    if field(&info, "kvrocks_version").is_some() {
        return release_kvrocks(permit, master, is_sharded).await;
    }
    let (is_held, is_withholding) = redis.dormant_restraints(node).await?;
    redis.send_copies(permit).await?;
    redis.restore_password(node).await?;
    match is_sharded {
        true => redis.lift_fence(node).await,
        false => remove_mark(&Standalone::Redis(redis), permit, is_held || is_withholding).await,
    }
}

async fn release_kvrocks(
    permit: &Permit,
    master: Option<&NodeAddr>,
    is_sharded: bool,
) -> Result<(), NodeError> {
    let (kvrocks, node) = (Kvrocks::new(CLIENT_NAME), permit.server());
    let needs_master = || {
        NodeError::Unsupported(message!(
            "node-held-needs-master",
            "is held, and needs the address of a master of its cluster in `--master`"
        ))
    };
    if is_sharded {
        kvrocks.lift_quarantine(node).await?;
        if !kvrocks.probe(node).await?.is_held {
            return Ok(());
        }
        let topology = kvrocks.topology(&node.to(master.ok_or_else(needs_master)?)).await?;
        return kvrocks.release(permit, &topology.ok_or_else(needs_master)?).await;
    }
    let engine = Standalone::Kvrocks(kvrocks.clone());
    let is_held = engine.probe(node).await?.is_held;
    if is_held {
        let master = master.ok_or_else(needs_master)?;
        let follow = command(&["SLAVEOF", master.host(), &master.port().to_string()]);
        kvrocks.links.run(node, [follow]).await?;
    }
    remove_mark(&engine, permit, is_held).await
}

/// Resets a node that is not in cluster mode, if Portolan has tagged or restricted it. The reset removes the tag that
/// marks the node as managed, and the fence that blocks its writes. It also rewrites the node's configuration file,
/// because a Sentinel may have saved one of Portolan's restrictions there. A master also loses the mark in its data.
async fn remove_mark(
    engine: &Standalone,
    permit: &Permit,
    was_restrained: bool,
) -> Result<(), NodeError> {
    let node = permit.server();
    let probe = engine.probe(node).await?;
    if probe.is_quarantined {
        engine.lift_quarantine(node).await?;
    }
    let is_fenced = probe.is_fenced && !probe.is_quarantined;
    if was_restrained || is_fenced || probe.cluster_state != ClusterState::Outside {
        engine.reset(permit).await?;
    }
    match probe.role {
        Role::Master => engine.mark_data(node, None).await,
        Role::Slave => Ok(()),
    }
}
