//! What a switchover or a failover depends on. Each check goes by the members' live answers.

use std::time::Duration;

use portolan_plugin::Host;
use portolan_plugin::resource::{Failure, Finding, Proof, authority, silence};
use serde_json::json;

use crate::api::{Cluster, Config, Node, Status};

/// A replica is asked so often, with this pause, whether it has what its primary had.
const CATCH_UP_TRIES: usize = 15;
const CATCH_UP_PAUSE: Duration = Duration::from_millis(100);

/// Whether Patroni would promote a member, whatever its data.
pub(crate) fn candidate(target: &Status) -> Result<String, String> {
    let name = &target.patroni.name;
    if !target.is_replica() {
        return Err(format!("{name} is no running replica: its state is {}", target.state));
    }
    if let Some(tag) = target.barring_tag() {
        return Err(format!("{name} has the tag `{tag}`, so Patroni does not promote it"));
    }
    match target.pause {
        true => Err("Patroni is paused; run `patronictl resume`".to_owned()),
        false => Ok(format!("Patroni may promote {name}")),
    }
}

/// Whether the replica gets the primary's writes. Patroni itself promotes one that does not.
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
    // Both ends call a link that drops its packets `streaming`, for a minute.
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

/// In synchronous mode, Patroni promotes only a synchronous standby.
pub(crate) fn synchronous(target: &Status) -> Result<String, String> {
    let name = &target.patroni.name;
    match target.sync_standby || target.quorum_standby {
        true => Ok(format!("{name} is a synchronous standby")),
        false => Err(format!(
            "{name} is no synchronous standby, and in synchronous mode Patroni promotes no other"
        )),
    }
}

/// Sends an order that Patroni refuses without any effect, and only after it has checked the credential.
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

/// Whether a majority of Patroni's store is left. Without one, no member stays or becomes the primary.
pub(crate) fn store(sites: &[String], lost_site: &str) -> Finding {
    let (all, left) =
        (sites.len(), sites.iter().filter(|it| !it.eq_ignore_ascii_case(lost_site)).count());
    let (state, reason) = match all {
        0 => (
            Proof::Unproven,
            "it is not known whether Patroni's store keeps its quorum; name the site of each of its voters in the setting \
             `store_sites`"
                .to_owned(),
        ),
        _ if 2 * left > all => {
            (Proof::Proven, format!("{left} of the {all} voters of Patroni's store are elsewhere, as `store_sites` says"))
        }
        _ => (
            Proof::Failed,
            format!("only {left} of the {all} voters of Patroni's store are left without {lost_site}, so there would be no primary"),
        ),
    };
    Finding::new("store quorum", state, reason)
}

/// Whether a member reaches the store. It reads that once in each loop.
pub(crate) fn store_link(target: &Status, config: &Config) -> Finding {
    let name = &target.patroni.name;
    let (state, reason) = match target.store_age() {
        None => (Proof::Unproven, format!("{name} does not say when it has read Patroni's store")),
        Some(age) if age > 2 * config.seconds("loop_wait", 10) + 2 => {
            (Proof::Failed, format!("{name} has not reached Patroni's store for {age} s"))
        }
        Some(_) => (Proof::Proven, format!("{name} reaches Patroni's store")),
    };
    Finding::new("store link", state, reason)
}

/// Patroni may promote a member that the settings do not name, which nobody would observe.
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
    Some(Finding::new("members", Proof::Unproven, reason))
}
