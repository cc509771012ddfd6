//! The checks before a switchover or a failover. Each uses the live answers of the Patroni members.

use std::time::Duration;

use portolan_plugin::Host;
use portolan_plugin::resource::{Failure, Finding, Proof, authority, silence};
use serde_json::json;

use crate::api::{Cluster, Config, Node, Status, is_truthy};

/// How many times, and with what pause, a replica is polled to see whether it has caught up.
const CATCH_UP_TRIES: usize = 15;
const CATCH_UP_PAUSE: Duration = Duration::from_millis(100);
/// A replay backlog of up to this many bytes is ignored, because the received WAL may end with a page header, which is
/// never replayed.
const PAGE_HEADER_BYTES: u64 = 40;

/// Checks whether Patroni would promote this member, regardless of how current its data is.
pub(crate) fn candidate(target: &Status) -> Result<String, String> {
    let name = &target.patroni.name;
    if !target.is_replica() {
        return Err(format!("{name} is no running replica: its state is {}", target.state));
    }
    if target.role == "standby_leader" {
        return Err(in_standby_cluster(name));
    }
    if target.watchdog_failed {
        return Err(format!("{name} cannot use its watchdog, so Patroni does not promote it"));
    }
    if let Some(tag) = target.barring_tag() {
        return Err(format!("{name} has the tag `{tag}`, so Patroni does not promote it"));
    }
    match target.pause {
        true => Err("Patroni is paused; run `patronictl resume`".to_owned()),
        false => Ok(format!("Patroni may promote {name}")),
    }
}

fn in_standby_cluster(name: &str) -> String {
    format!("{name} belongs to a standby cluster, which Patroni never promotes")
}

/// Checks that the Patroni member `target` can become the primary. It runs the checks of [`candidate`], checks the
/// cluster's configuration, and compares `target` with the current primary.
pub(crate) fn electable(
    target: &Status,
    primary: Option<&Status>,
    config: &Config,
) -> Result<String, String> {
    let name = &target.patroni.name;
    if config.0.get("standby_cluster").is_some_and(is_truthy)
        || primary.is_some_and(|it| it.patroni.scope != target.patroni.scope)
    {
        return Err(in_standby_cluster(name));
    }
    let verdict = candidate(target)?;
    if config.is_on("check_timeline") && primary.is_some_and(|it| target.timeline < it.timeline) {
        return Err(format!(
            "{name} is on an older timeline, and with `check_timeline` Patroni does not promote it"
        ));
    }
    Ok(verdict)
}

/// Reports a PostgreSQL replica that is slow to replay the write-ahead log (WAL) that it has received. A replica must
/// replay all of it before it accepts writes. Patroni also measures lag by the replayed position.
pub(crate) fn replay(
    host: &dyn Host,
    url: &str,
    replica: &Status,
) -> Result<Option<Finding>, Failure> {
    let backlog = |now: &Status| {
        replica.position().unwrap_or(0).saturating_sub(now.xlog.replayed_location.unwrap_or(0))
    };
    let mut bytes = backlog(replica);
    for _ in 0..CATCH_UP_TRIES {
        if bytes <= PAGE_HEADER_BYTES {
            return Ok(None);
        }
        host.sleep(CATCH_UP_PAUSE);
        bytes = Node::ask(host, url)?.status.as_ref().map_or(bytes, backlog);
    }
    let reason = format!(
        "{} has not replayed {bytes} bytes that it had 1.5 s ago, so its promotion may take long",
        replica.patroni.name
    );
    Ok(Some(Finding::new("replay", Proof::Unproven, reason)))
}

/// Checks that enough quorum standbys would be left to elect a new primary. With quorum commit, Patroni promotes a
/// standby only if it can reach enough others to be sure that no commit is lost.
pub(crate) fn votes(
    primary: &Status,
    others: &[&Status],
    config: &Config,
) -> Result<String, String> {
    let voters =
        primary.replication.iter().filter(|it| it.sync_state.as_deref() == Some("quorum")).count()
            as u64;
    let needed = voters.saturating_sub(config.number("synchronous_node_count", 1).max(1));
    let left = others.iter().filter(|it| it.quorum_standby && candidate(it).is_ok()).count() as u64;
    let text = format!(
        "a successor needs the votes of {needed} other quorum standbys, and {left} would be left"
    );
    if left >= needed { Ok(text) } else { Err(text) }
}

/// Checks that the replica receives the primary's writes. Patroni itself would promote a replica that does not.
pub(crate) fn replication(
    host: &dyn Host,
    primary: &Status,
    url: &str,
    replica: &Status,
) -> Result<Result<String, String>, Failure> {
    let (name, source) = (&replica.patroni.name, &primary.patroni.name);
    let is_heard = replica.tags.contains_key("replicatefrom") || primary.streams_to(name);
    if replica.database_system_identifier != primary.database_system_identifier {
        return Ok(Err(format!("{name} and {source} belong to different databases")));
    }
    if !replica.is_streaming() || !is_heard {
        return Ok(Err(format!(
            "{name} has no replication link to {source}, so it lacks new writes"
        )));
    }
    if replica.xlog.paused == Some(true) {
        return Ok(Err(format!(
            "{name} has paused its replay; run `SELECT pg_wal_replay_resume()` there"
        )));
    }
    let Some(wanted) = primary.position() else {
        return Ok(Err(format!("{source} does not say how much it has written")));
    };
    // Check that the replica really catches up: for a minute, both ends still report `streaming` for a link that drops
    // its packets.
    let mut has = replica.position().unwrap_or(0);
    for _ in 0..CATCH_UP_TRIES {
        if has >= wanted {
            break;
        }
        host.sleep(CATCH_UP_PAUSE);
        match Node::ask(host, url)?.status {
            Ok(now) => has = now.position().unwrap_or(0),
            Err(reason) => return Ok(Err(format!("{name} no longer answers: {reason}"))),
        }
    }
    Ok(match wanted.saturating_sub(has) {
        0 => Ok(format!("{name} streams from {source}, and has what that had a moment ago")),
        lag => Err(format!(
            "{name} lacks {lag} bytes that {source} had 1.5 s ago: its link is stuck or too slow"
        )),
    })
}

/// Checks that the target is a synchronous standby. In synchronous mode, Patroni promotes no other.
pub(crate) fn synchronous(target: &Status) -> Result<String, String> {
    let name = &target.patroni.name;
    match target.sync_standby || target.quorum_standby {
        true => Ok(format!("{name} is a synchronous standby")),
        false => Err(format!(
            "{name} is no synchronous standby, and in synchronous mode Patroni promotes no other"
        )),
    }
}

/// Tests whether Patroni accepts commands with this credential. It sends an invalid switchover, which Patroni refuses
/// without effect, but only after checking the credential.
pub(crate) fn commands(host: &dyn Host, user: &str, node: &Node) -> Result<Finding, Failure> {
    let name = node.name();
    let (state, reason) =
        match node.post(host, user, "switchover", &json!({"candidate": "portolan-trial"})) {
            Ok((400, _)) => (Proof::Proven, format!("{name} takes orders with this credential")),
            Ok((status @ (401 | 403), text)) => (Proof::Failed, refused(name, status, &text)),
            Ok((status, _)) => {
                (Proof::Unproven, format!("{name} answers a trial order with the status {status}"))
            }
            Err(error) => (Proof::Failed, format!("{name} takes no order: {}", silence(error)?)),
        };
    Ok(Finding::new("commands", state, reason))
}

pub(crate) fn refused(name: &str, status: u16, text: &str) -> String {
    format!(
        "{name} refuses orders with {status} ({text}); check the setting `user`, the credential `password`, and Patroni's \
         `restapi.allowlist`"
    )
}

/// Checks that a Patroni member reaches its distributed configuration store (DCS), which Patroni reads once in each
/// iteration of its main loop.
pub(crate) fn store_link(target: &Status, config: &Config) -> Finding {
    let name = &target.patroni.name;
    let (state, reason) = match target.store_age() {
        None => (Proof::Unproven, format!("{name} does not say when it has read Patroni's store")),
        Some(age) if age > 2 * config.number("loop_wait", 10) + 2 => {
            (Proof::Failed, format!("{name} has not reached Patroni's store for {age} s"))
        }
        Some(_) => (Proof::Proven, format!("{name} reaches Patroni's store")),
    };
    Finding::new("store link (read)", state, reason)
}

/// Returns a finding if the Patroni cluster has a member that the setting `nodes` does not list. Patroni could promote
/// that member without Portolan seeing it.
pub(crate) fn members(cluster: &Cluster, nodes: &[Node]) -> Option<Finding> {
    let stranger = cluster.members.iter().find(|member| {
        !nodes.iter().any(|node| {
            node.name() == authority(&member.api_url)
                || node.status.as_ref().is_ok_and(|it| it.patroni.name == member.name)
        })
    })?;
    let reason = format!(
        "Patroni may promote its member {}, which is not in the setting `nodes`",
        stranger.name
    );
    Some(Finding::new("members (read)", Proof::Unproven, reason))
}
