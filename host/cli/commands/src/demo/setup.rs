//! Starts the servers, and configures the group with the commands that an operator would use.

use anyhow::{Context as _, bail, ensure};
use portolan_api_types::group::members;
use portolan_troubles::MemberRole;
use serde_json::json;
use tokio::net::TcpStream;
use tokio::time::sleep;

use crate::demo::group::{Group, POLL, wait_until};
use crate::demo::layout::{CLUSTER, DOMAIN, EAST, LINES, LOCATIONS, Port, Ports, SITES};
use crate::demo::servers::Servers;

/// The TTL of the demo's DNS record, in seconds. It is short because clients reach a new site only after the old answer
/// expires.
const TTL: u32 = 2;

/// Starts and configures all servers. Returns once the demo could survive the loss of either site.
pub(crate) async fn set_up(servers: &Servers, group: &Group) -> anyhow::Result<()> {
    for location in LOCATIONS {
        servers.start(location)?;
    }
    tokio::select! {
        outcome = configure(servers, group) => outcome,
        outcome = watch_for_exits(servers) => outcome,
    }
}

async fn watch_for_exits(servers: &Servers) -> anyhow::Result<()> {
    loop {
        if let Some((_, report)) = servers.take_ended() {
            bail!(report);
        }
        sleep(POLL).await;
    }
}

async fn configure(servers: &Servers, group: &Group) -> anyhow::Result<()> {
    wait_until("the group has three voters", async || {
        let all = group.call(members()).await?.members;
        let voters = all.iter().filter(|it| it.ready && it.role != MemberRole::Learner).count();
        ensure!(voters == LOCATIONS.len(), "it has {voters}");
        Ok(())
    })
    .await?;
    if servers.database.is_some() {
        create_replica_set(servers.ports, group)
            .await
            .context("the database cannot be set up (--no-database leaves it out)")?;
    }
    create_service(servers.ports, group).await?;
    wait_until("either site can be lost", async || group.check_redundancy().await).await
}

async fn create_replica_set(ports: Ports, group: &Group) -> anyhow::Result<()> {
    wait_for_listeners(ports, Port::Database).await?;
    let (namespace, _) = CLUSTER.split_once('/').unwrap_or_default();
    group.run(&format!("namespace create {namespace}")).await?;
    let [east, west] = SITES.map(|site| ports.at(site, Port::Database));
    let nodes = format!("--nodes {east},{west} --site {east}=east,{west}=west");
    group.run(&format!("cluster create {CLUSTER} --replica-set {nodes}")).await
}

async fn create_service(ports: Ports, group: &Group) -> anyhow::Result<()> {
    wait_for_listeners(ports, Port::Web).await?;
    let (record, zone) = DOMAIN.split_once('.').unwrap_or_default();
    group.run(&format!("dns provider set embedded --plugin local --zone {zone}")).await?;
    // Set `stable_ms` to 0: by default, clients are sent back to a recovered site only after a minute without a failed
    // health check.
    let check = json!({
        "type": "http", "port": ports.number(Port::Web), "path": "/",
        "interval_ms": 500, "up_after": 2, "stable_ms": 0,
    });
    for line in LINES {
        let site = line.home;
        let default = if site == EAST { "--line default" } else { "" };
        let words = format!(
            "site set {site} --member {} --ipv4 {} --line {} {default} --check {check}",
            site.member, site.ip, line.code
        );
        group.run(&words).await?;
    }
    group
        .run(&format!(
            "dns service set {record} --zone {zone} --record {record} --type A --ttl {TTL}"
        ))
        .await
}

async fn wait_for_listeners(ports: Ports, port: Port) -> anyhow::Result<()> {
    for address in SITES.map(|site| ports.at(site, port)) {
        let connect = async || Ok(TcpStream::connect(address).await?);
        wait_until(&format!("{address} takes connections"), connect).await?;
    }
    Ok(())
}
