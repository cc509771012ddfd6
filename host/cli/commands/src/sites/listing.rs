//! `portolan site list` and `show`.

use portolan_api_types::client::Reply;
use portolan_api_types::dns::SiteResource;
use portolan_api_types::resource::Resource as _;
use portolan_api_types::sites;
use portolan_site_model::{SiteNode, SiteView};
use serde::Deserialize;
use serde_json::Value;

use crate::dns::sites::sites_table;
use crate::outline::outline;
use crate::resource;
use crate::session::table::{labelled_table, or_empty, time};
use crate::session::{ClientError, Session};
use crate::sites::forecast_text::{risks, verdict};
use crate::sites::layout::{Layout, joined, paragraphs};
use crate::sites::resource::instance_row;

/// A site in the output of `portolan site list`. `dns` holds its DNS steering fields. It is null if the site is known
/// only as the location of database nodes, or if the caller may not read DNS sites.
#[derive(Deserialize)]
struct Listed {
    #[serde(flatten)]
    site: SiteView,
    #[serde(default)]
    dns: Value,
}

#[derive(Deserialize)]
struct Listing {
    sites: Vec<Listed>,
}

pub(crate) async fn list(session: &Session) -> Result<(), ClientError> {
    let mut list = match session.api.call(sites::list()).await {
        Err(error) if error.status() == Some(403) => {
            let steered = session.api.call(SiteResource::list()).await.map_err(|_| error)?;
            return session.print(&steered, |it| sites_table(&it, session.width()));
        }
        reply => reply?.json().clone(),
    };
    add_dns(session, list["sites"].as_array_mut().into_iter().flatten().collect()).await?;
    session.print(&Reply::from(list), |it: Listing| {
        labelled_table(it.sites.iter().map(row), session.width())
    })
}

pub(crate) async fn show(session: &Session, name: &str) -> Result<(), ClientError> {
    let mut site = match session.api.call(sites::get(name)).await {
        Err(error) if error.status() == Some(403) => {
            let steered = session.api.call(SiteResource::get(name)).await.map_err(|_| error)?;
            return resource::show_fields(session, steered.json());
        }
        reply => reply?.json().clone(),
    };
    add_dns(session, vec![&mut site]).await?;
    session.print(&Reply::from(site), |it| details(&it, Layout::new(session, true)))
}

/// Adds a `dns` field to each JSON object in `sites`, holding that site's DNS steering entry from the server. Sites
/// without such an entry are left unchanged.
async fn add_dns(session: &Session, sites: Vec<&mut Value>) -> Result<(), ClientError> {
    let steered = match session.api.call(SiteResource::list()).await {
        Err(error) if error.status() == Some(403) => return Ok(()),
        reply => reply?,
    };
    for site in sites {
        let mut all = steered.json()["sites"].as_array().into_iter().flatten();
        if let Some(found) = all.find(|it| it["code"] == site["name"]) {
            site["dns"] = found.clone();
        }
    }
    Ok(())
}

fn row(Listed { site, dns }: &Listed) -> [(&'static str, String); 11] {
    let text = |value: &Value| value.as_str().unwrap_or_default().to_owned();
    // A site with neither a health check nor a member is reported as up without evidence, so mark it as unchecked. Only
    // the checks of its services cover it.
    let has_no_check = dns["check"].is_null() && dns["member"].is_null();
    let is_unchecked = dns["state"] == "up" && dns["unchecked"].as_bool().unwrap_or(has_no_check);
    let addresses = dns["known_addresses"].as_array().into_iter().flatten();
    let masters = site.nodes.iter().filter(|it| it.is_master).count();
    [
        ("SITE", site.name.clone()),
        ("STATE", state(site).to_owned()),
        ("LINES", joined(site.lines.iter().map(|it| &it.line))),
        ("MASTERS", masters.to_string()),
        ("REPLICAS", (site.nodes.len() - masters).to_string()),
        ("MEMBER IDS", joined(&site.members)),
        ("CAN BE LOST", or_empty(site.readiness.as_ref().map(|it| verdict(it.count)))),
        ("OPEN PLAN", or_empty(site.plan)),
        ("ADDRESSES", joined(addresses.map(text))),
        ("HEALTH", if is_unchecked { "unchecked".to_owned() } else { text(&dns["state"]) }),
        ("REASON", text(&dns["reason"])),
    ]
}

fn state(site: &SiteView) -> &'static str {
    match &site.evacuation {
        Some(it) if it.is_complete => "evacuated",
        Some(it) if site.plan.is_some_and(|open| open != it.plan) => "returning",
        Some(_) => "evacuating",
        None if site.is_healthy => "in service",
        None => "down or drained",
    }
}

fn details(listed: &Listed, layout: Layout) -> String {
    let (site, dns) = (&listed.site, Some(&listed.dns).filter(|it| !it.is_null()));
    let evacuation = site
        .evacuation
        .as_ref()
        .map(|it| format!("Out of service since {}, by plan {}.", time(it.since_ms), it.plan));
    let lines = site
        .lines
        .iter()
        .map(|it| [("LINE", it.line.clone()), ("SERVICES", it.services.to_string())]);
    let at_risk = site.readiness.as_ref().map(|it| {
        let heading = format!("Would not recover (`portolan site check {}` says more):", site.name);
        risks(&heading, &it.risks, layout)
    });
    paragraphs([
        labelled_table([row(listed)], layout.width),
        or_empty(evacuation),
        layout.section("Lines:", lines),
        layout.section("Nodes:", site.nodes.iter().map(node_row)),
        layout.section(
            "Resources:",
            site.resources.iter().map(|it| {
                let [instance, _, address, role, state, _] = instance_row(&it.instance);
                [("RESOURCE", it.resource.clone()), instance, address, role, state]
            }),
        ),
        or_empty(at_risk),
        or_empty(dns.map(|it| format!("Settings:\n{}", outline(it).trim_end()))),
    ])
}

fn node_row(node: &SiteNode) -> [(&'static str, String); 5] {
    let role = if node.is_master { "master" } else { "replica" };
    let health = if node.is_up { "up" } else { "down" };
    let drained = if node.is_drained { ", drained" } else { "" };
    [
        ("CLUSTER", node.cluster.clone()),
        ("SHARD", node.shard.to_string()),
        ("ADDRESS", node.addr.clone()),
        ("ROLE", role.to_owned()),
        ("STATE", format!("{health}{drained}")),
    ]
}
