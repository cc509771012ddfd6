//! Portolan site resource for PostgreSQL under Patroni.
//!
//! Patroni stays in charge of promotion. This plugin asks it for a switchover, after `checks` of its own.

mod api;
mod checks;
mod commits;
mod harmless;
mod old_releases;
mod store;

use portolan_plugin::Host;
use portolan_plugin::http::SendError;
use portolan_plugin::resource::{
    Assessment, Failure, Finding, Instance, Order, Outcome, Proof, Role, Scenario, SiteResource,
    authority, host_of,
};
use serde::Deserialize;
use serde_json::json;

use self::api::{Cluster, Config, Node, Status};

portolan_plugin::manifest!("manifest.json");
portolan_plugin::export_resource!(Patroni);

/// A Patroni member whose request fails after `SLOW` seconds or more is skipped for `SKIPPED_FOR` seconds, so that it
/// does not delay every observation of the others.
const SLOW: u64 = 3;
const SKIPPED_FOR: u32 = 15;
/// How long the address of a Patroni member's database is cached, in seconds.
const ADDRESS_KEPT: u32 = 60;
/// How long the primary's last WAL position stays cached after the last observation, in seconds. An older position
/// would understate the lag.
const POSITION_KEPT: u32 = 30;
/// The key under which the plugin caches the PostgreSQL primary's last write-ahead log (WAL) position.
const WRITTEN: &str = "written";

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Patroni {
    nodes: Vec<String>,
    user: String,
    #[serde(default)]
    store_sites: Vec<String>,
    #[serde(default)]
    store_health: Vec<String>,
    #[serde(default)]
    accepted: Vec<String>,
}

fn silence_key(url: &str) -> String {
    format!("silent {url}")
}

/// Asks a Patroni member for its status. A member that was recently unresponsive is skipped, unless `is_wanted`.
fn look_at<'a>(host: &dyn Host, url: &'a str, is_wanted: bool) -> Result<Node<'a>, Failure> {
    if let Some(reason) = host.cached(&silence_key(url)).filter(|_| !is_wanted) {
        return Ok(Node { url, status: Err(reason) });
    }
    let began = host.now().seconds;
    let node = Node::ask(host, url)?;
    match &node.status {
        Err(reason) if host.now().seconds >= began + SLOW => {
            host.cache(&silence_key(url), reason, SKIPPED_FOR)
        }
        _ => host.cache(&silence_key(url), "", 0),
    }
    Ok(node)
}

fn primaries<'a>(nodes: &'a [Node]) -> Vec<(&'a Node<'a>, &'a Status)> {
    let answered = nodes.iter().filter_map(|node| Some((node, node.status.as_ref().ok()?)));
    answered.filter(|(_, status)| status.is_primary()).collect()
}

fn find<'a>(nodes: &'a [Node], name: &str) -> Result<&'a Node<'a>, Failure> {
    let found = nodes.iter().find(|it| it.name() == name);
    found.ok_or_else(|| Failure::Permanent(format!("{name} is not in the setting `nodes`")))
}

/// The host that Patroni announces for a member's database. It can differ from the host of the member's API.
fn address(host: &dyn Host, node: &Node, status: &Status) -> Result<Option<String>, Failure> {
    let key = format!("address {}", node.url);
    if let Some(kept) = host.cached(&key) {
        return Ok(Some(kept));
    }
    // Skip `GET /cluster` if the member cannot reach its DCS, because the request would hang.
    if status.store_age().is_some_and(|age| age > ADDRESS_KEPT.into())
        || host.cached("no cluster").is_some()
    {
        return Ok(None);
    }
    let Ok(cluster) = node.get::<Cluster>(host, "cluster")? else {
        host.cache("no cluster", "", SKIPPED_FOR);
        return Ok(None);
    };
    let found = cluster
        .members
        .into_iter()
        .find(|it| it.name == status.patroni.name)
        .and_then(|it| it.host);
    Ok(found.inspect(|it| host.cache(&key, it, ADDRESS_KEPT)))
}

/// The latest position in PostgreSQL's write-ahead log (WAL), as the primary reports it. Without a primary, it is the
/// highest position seen on the last primary or on any replica.
fn written(host: &dyn Host, nodes: &[Node]) -> Option<u64> {
    if let Some((_, primary)) = primaries(nodes).first() {
        return primary
            .position()
            .inspect(|it| host.cache(WRITTEN, &it.to_string(), POSITION_KEPT));
    }
    let received = nodes.iter().filter_map(|it| it.status.as_ref().ok()?.position());
    let last = host.cached(WRITTEN).inspect(|it| host.cache(WRITTEN, it, POSITION_KEPT));
    received.chain(last.and_then(|it| it.parse().ok())).max()
}

fn instance(host: &dyn Host, node: &Node, written: Option<u64>) -> Result<Instance, Failure> {
    let status = match &node.status {
        Ok(status) => status,
        Err(reason) => return Ok(Instance::unknown(node.name(), None, reason.clone())),
    };
    let (role, note) = match status {
        it if it.is_primary() => (Role::Active, String::new()),
        it if it.is_replica() && it.is_streaming() => (Role::Standby, String::new()),
        it if it.is_replica() => (Role::Standby, "it has no replication link".to_owned()),
        it => (Role::Unknown, format!("its state is {}", it.state)),
    };
    let positions = written.zip(status.position());
    Ok(Instance {
        name: node.name().to_owned(),
        address: address(host, node, status)?
            .map(|it| if it.starts_with('/') { host_of(node.url).to_owned() } else { it }),
        site: status
            .tags
            .get("site")
            .and_then(|it| it.as_str())
            .filter(|it| !it.is_empty())
            .map(str::to_owned),
        role,
        healthy: note.is_empty(),
        lag: positions
            .filter(|_| role == Role::Standby)
            .map(|(written, has)| written.saturating_sub(has))
            // Report a lag of 0 only if the primary's WAL position is known, because a comparison with other replicas
            // cannot prove that a replica is up to date.
            .filter(|lag| *lag > 0 || host.cached(WRITTEN).is_some()),
        note,
    })
}

impl Patroni {
    fn ask_all(&self, host: &dyn Host, wanted: &str) -> Result<Vec<Node<'_>>, Failure> {
        let asked = self.nodes.iter().map(|url| look_at(host, url, authority(url) == wanted));
        let mut nodes = asked.collect::<Result<Vec<_>, _>>()?;
        old_releases::complete(host, &mut nodes)?;
        Ok(nodes)
    }

    /// Orders a switchover or a failover. Patroni answers only when it has finished.
    fn order(
        &self,
        host: &dyn Host,
        node: &Node,
        path: &str,
        body: &serde_json::Value,
    ) -> Result<(), Failure> {
        let name = node.name();
        match node.post(host, &self.user, path, body) {
            Ok((200, _)) | Err(SendError::Interrupted(_)) => Ok(()),
            Ok((status @ (401 | 403), text)) => {
                Err(Failure::Permanent(checks::refused(name, status, &text)))
            }
            Ok((status, text)) => {
                Err(Failure::Transient(format!("{name} answers the {path} with {status}: {text}")))
            }
            Err(error) => Err(Failure::NoResponse(error)),
        }
    }
}

impl SiteResource for Patroni {
    fn observe(&self, host: &dyn Host) -> Result<Vec<Instance>, Failure> {
        let nodes = self.ask_all(host, "")?;
        let written = written(host, &nodes);
        let mut all = nodes
            .iter()
            .map(|node| instance(host, node, written))
            .collect::<Result<Vec<_>, _>>()?;
        if let [(node, primary)] = primaries(&nodes)[..] {
            let stuck = commits::stuck(host, &nodes, primary);
            let mut wait = commits::wait(host, (node, primary), &nodes, &stuck)?;
            for it in all.iter_mut().filter(|it| it.healthy) {
                let note = match it.role {
                    Role::Active => wait.take(),
                    _ => stuck
                        .contains(&it.name.as_str())
                        .then(|| "its replication link is stuck".to_owned()),
                };
                (it.healthy, it.note) = (note.is_none(), note.unwrap_or_default());
            }
        }
        Ok(all)
    }

    fn readiness(&self, host: &dyn Host, scenario: &Scenario) -> Result<Assessment, Failure> {
        let nodes = self.ask_all(host, &scenario.target)?;
        let node = find(&nodes, &scenario.target)?;
        let answered = match &node.status {
            Ok(status) => node.get::<Config>(host, "config")?.map(|config| (status, config)),
            Err(reason) => Err(reason.clone()),
        };
        let (target, config) = match answered {
            Ok(answered) => answered,
            Err(reason) => {
                let findings = vec![Finding::new(
                    "candidate",
                    Proof::Failed,
                    format!("{}: {reason}", node.name()),
                )];
                return Ok(Assessment {
                    findings,
                    may_lose_data: true,
                    fences: false,
                    recovery_ms: None,
                });
            }
        };
        let is_loss = scenario.lost_site.is_some() || !scenario.lost.is_empty();
        let is_synchronous = config.is_on("synchronous_mode");
        let (primaries, mut findings) =
            (primaries(&nodes), vec![checks::store_link(target, &config)]);
        let others = nodes.iter().filter(|it| {
            it.name() != node.name() && !scenario.lost.iter().any(|lost| lost == it.name())
        });
        let others = Vec::from_iter(others.filter_map(|it| it.status.as_ref().ok()));
        if let Some(site) = &scenario.lost_site {
            let reaches_all =
                others.len() + 1 == nodes.len() && target.replication.len() <= others.len();
            let quorum = store::quorum(host, &self.store_sites, &self.store_health, site)?;
            let is_failsafe = target.is_primary() && config.is_on("failsafe_mode") && reaches_all;
            findings.push(match is_failsafe && quorum.state != Proof::Proven {
                true => store::failsafe(&self.accepted),
                false => quorum,
            });
        }
        if is_loss
            && is_synchronous
            && config.is_on("synchronous_mode_strict")
            && !others.iter().any(|it| it.may_be_synchronous())
        {
            let reason = "no standby would be left, and with `synchronous_mode_strict` the primary then takes no writes";
            findings.push(Finding::new("strict mode (read)", Proof::Failed, reason));
        }
        if !target.is_primary() {
            let primary = primaries.first().map(|it| it.1);
            findings
                .push(Finding::of("candidate (read)", checks::electable(target, primary, &config)));
            findings.push(harmless::understood(target, &config, &self.accepted));
            findings.extend(
                is_synchronous
                    .then(|| Finding::of("synchronous mode (read)", checks::synchronous(target))),
            );
            let voted = primary.filter(|_| is_loss && target.quorum_standby);
            findings.extend(
                voted.map(|it| Finding::of("votes (read)", checks::votes(it, &others, &config))),
            );
            findings.extend(checks::replay(host, node.url, target)?);
            findings.push(match primaries[..] {
                [(_, primary)] => Finding::of(
                    "replication",
                    checks::replication(host, primary, node.url, target)?,
                ),
                [] if is_loss => Finding::new(
                    "replication",
                    Proof::Unproven,
                    "no primary answers, so it is not known what it had",
                ),
                _ => Finding::new(
                    "replication",
                    Proof::Failed,
                    format!("{} members say that they are the primary", primaries.len()),
                ),
            });
            let ordered = primaries.first().filter(|_| !is_loss).map_or(node, |it| it.0);
            findings.push(checks::commands(host, &self.user, ordered)?);
            findings.extend(
                node.get::<Cluster>(host, "cluster")?
                    .ok()
                    .and_then(|it| checks::members(&it, &nodes)),
            );
        }
        findings.extend(
            is_synchronous.then(|| commits::stall(target, &others, is_loss, &config)).flatten(),
        );
        // Recovery takes until the leader lock expires (`ttl`), plus one loop (`loop_wait`) for the replicas to notice.
        let lease_ms = config.lease_s().saturating_mul(1_000);
        Ok(Assessment {
            findings,
            // Only a synchronous standby is sure to have every commit. A quorum standby may lack some.
            may_lose_data: is_loss
                && !target.is_primary()
                && !(is_synchronous && target.sync_standby),
            // Report that Patroni does not fence a lost primary. Without a watchdog, PostgreSQL keeps running after
            // Patroni dies, and the API does not show whether there is a watchdog.
            fences: false,
            recovery_ms: (!target.pause).then(|| u32::try_from(lease_ms).unwrap_or(u32::MAX)),
        })
    }

    fn move_to(&self, host: &dyn Host, order: &Order) -> Result<Outcome, Failure> {
        let nodes = self.ask_all(host, &order.target)?;
        let node = find(&nodes, &order.target)?;
        let target = node
            .status
            .as_ref()
            .map_err(|reason| Failure::Transient(format!("{}: {reason}", node.name())))?;
        if target.is_primary() {
            return Ok(Outcome { may_lose_data: false });
        }
        checks::candidate(target).map_err(Failure::Transient)?;
        let candidate = &target.patroni.name;
        match primaries(&nodes)[..] {
            [(leader, primary)] => {
                let linked = checks::replication(host, primary, node.url, target)?;
                let may_lose_data = match linked {
                    Err(reason) if !order.may_lose_data => return Err(Failure::Transient(reason)),
                    linked => linked.is_err(),
                };
                // Send the switchover to the primary. A replica would accept it too, but the primary would learn of it
                // only in its next loop.
                self.order(
                    host,
                    leader,
                    "switchover",
                    &json!({"leader": primary.patroni.name, "candidate": candidate}),
                )?;
                Ok(Outcome { may_lose_data })
            }
            [] if order.may_lose_data && !target.cluster_unlocked => Err(Failure::Permanent(
                "Patroni's leader still holds its lock, so the primary may be alive or restarting; Patroni chooses a \
                 successor when the lock expires"
                    .to_owned(),
            )),
            [] if order.may_lose_data => {
                self.order(host, node, "failover", &json!({"candidate": candidate}))?;
                Ok(Outcome { may_lose_data: !target.sync_standby })
            }
            ref all => Err(Failure::Transient(format!(
                "{} members say that they are the primary",
                all.len()
            ))),
        }
    }
}
