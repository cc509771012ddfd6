//! Whether the primary's commits get through. In synchronous mode, each waits for a standby until Patroni gives that up.

use portolan_plugin::Host;
use portolan_plugin::resource::{Failure, Finding, Proof};

use crate::api::{Cluster, Config, Node, Sender, Status};

/// A standby that is behind and has received nothing for this many seconds has a stuck link.
const STUCK_AFTER: u64 = 3;
/// For how many seconds the dynamic configuration is cached, and the time at which something began.
const KEPT: u32 = 15;

fn is_awaited(sender: &&Sender) -> bool {
    matches!(sender.sync_state.as_deref(), Some("sync" | "quorum"))
}

/// For how many seconds the observations under `key` have had this `state`.
fn lasts(host: &dyn Host, key: &str, state: Option<String>) -> u64 {
    let Some(state) = state else {
        host.cache(key, "", 0);
        return 0;
    };
    let now = host.now().seconds;
    let since = host.cached(key).and_then(|it| it.strip_prefix(&format!("{state} "))?.parse().ok());
    let since = since.unwrap_or(now);
    host.cache(key, &format!("{state} {since}"), 4 * KEPT);
    now.saturating_sub(since)
}

/// The instances that get none of the primary's new writes. Both ends call such a link `streaming` for a minute.
pub(crate) fn stuck<'a>(host: &dyn Host, nodes: &'a [Node], primary: &Status) -> Vec<&'a str> {
    let stuck = nodes.iter().filter(|node| {
        let has = node.status.as_ref().ok().filter(|it| it.is_replica()).and_then(Status::position);
        let behind = has.filter(|it| Some(*it) < primary.position()).map(|it| it.to_string());
        lasts(host, &format!("behind {}", node.url), behind) >= STUCK_AFTER
    });
    stuck.map(Node::name).collect()
}

fn config(host: &dyn Host, node: &Node) -> Result<Config, Failure> {
    if let Some(kept) = host.cached("config").and_then(|it| serde_json::from_str(&it).ok()) {
        return Ok(Config(kept));
    }
    let mut config = node.get::<Config>(host, "config")?.map(|it| it.0).unwrap_or_default();
    config
        .retain(|name, _| name.starts_with("synchronous_") || name == "ttl" || name == "loop_wait");
    host.cache("config", &serde_json::Value::from(config.clone()).to_string(), KEPT);
    Ok(Config(config))
}

/// Says why the primary's commits wait now, if they do.
pub(crate) fn wait(
    host: &dyn Host,
    (node, primary): (&Node, &Status),
    nodes: &[Node],
    stuck: &[&str],
) -> Result<Option<String>, Failure> {
    // Without its store, a member's answers to other requests hang.
    let reaches_store = primary.store_age().is_none_or(|it| it <= 2 * u64::from(KEPT));
    let config = if reaches_store { config(host, node)? } else { Config(serde_json::Map::new()) };
    let awaited = Vec::from_iter(primary.replication.iter().filter(is_awaited));
    if awaited.is_empty() && config.is_on("synchronous_mode") {
        if config.is_on("synchronous_mode_strict") {
            return Ok(Some(
                "with `synchronous_mode_strict`, its commits wait until it has a standby"
                    .to_owned(),
            ));
        }
        // A standby whose link has closed is awaited until Patroni's next loop.
        let members =
            node.get::<Cluster>(host, "cluster")?.map(|it| it.members).unwrap_or_default();
        let gone = members.iter().find(|it| {
            matches!(it.role.as_str(), "sync_standby" | "quorum_standby")
                && !primary.streams_to(&it.name)
        });
        return Ok(gone.map(|it| waits_for(&it.name)));
    }
    let is_lost = |sender: &&&Sender| {
        let name = &sender.application_name;
        let member =
            nodes.iter().find(|it| it.status.as_ref().is_ok_and(|it| it.patroni.name == *name));
        let is_silent = member.is_none() && nodes.iter().any(|it| it.status.is_err());
        // If Patroni still counts on it after its lease, then only Portolan does not reach it.
        let silent_s =
            lasts(host, &format!("unheard {name}"), is_silent.then(|| "silent".to_owned()));
        is_silent && silent_s <= config.lease_s()
            || member.is_some_and(|it| stuck.contains(&it.name()))
    };
    let lost = Vec::from_iter(awaited.iter().filter(is_lost));
    let needed = match awaited.iter().all(|it| it.sync_state.as_deref() == Some("quorum")) {
        true => config.number("synchronous_node_count", 1).min(awaited.len() as u64),
        false => awaited.len() as u64,
    };
    let is_short = ((awaited.len() - lost.len()) as u64) < needed;
    Ok(lost.first().filter(|_| is_short).map(|it| waits_for(&it.application_name)))
}

fn waits_for(standby: &str) -> String {
    format!("its commits wait for the synchronous standby {standby}")
}

/// Forecasts the wait for a synchronous standby that is lost, or whose site is switched off after a move. `others` are the
/// members that are left besides `target`.
pub(crate) fn stall(
    target: &Status,
    others: &[&Status],
    is_loss: bool,
    config: &Config,
) -> Option<Finding> {
    let wait =
        format!("commits would wait for up to {} s, until Patroni gives up", config.lease_s());
    let reason = if is_loss {
        let is_left =
            |it: &&Sender| others.iter().any(|other| other.patroni.name == it.application_name);
        let (left, lost): (Vec<_>, Vec<_>) =
            target.replication.iter().filter(is_awaited).partition(is_left);
        let has_quorum = left.len() as u64 >= config.number("synchronous_node_count", 1);
        let lost =
            lost.iter().find(|it| it.sync_state.as_deref() == Some("sync") || !has_quorum)?;
        format!("{wait} the synchronous standby {}", lost.application_name)
    } else {
        let former = &others.iter().find(|it| it.is_primary())?.patroni.name;
        format!(
            "{former} may become the synchronous standby, and if its site is switched off then, {wait} that; stop its Patroni first"
        )
    };
    Some(Finding::new("stall (read)", Proof::Proven, reason))
}
