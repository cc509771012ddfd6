//! `portolan site list` and `show`.

use portolan_api_types::sites::{self, WholeSiteList};
use portolan_site_model::{SiteNode, SiteView};

use crate::session::table::{labelled_table, or_empty, time};
use crate::session::{ClientError, Session};
use crate::sites::forecast_text::{risks, verdict};
use crate::sites::layout::{Layout, joined, paragraphs};
use crate::sites::resource::instance_row;

pub(crate) async fn list(session: &Session) -> Result<(), ClientError> {
    let table = |list: WholeSiteList| labelled_table(list.sites.iter().map(row), session.width());
    session.query(sites::list(), table).await
}

pub(crate) async fn show(session: &Session, site: &str) -> Result<(), ClientError> {
    let layout = Layout::new(session, true);
    session.query(sites::get(site), |it| details(&it, layout)).await
}

fn row(site: &SiteView) -> [(&'static str, String); 8] {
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

fn details(site: &SiteView, layout: Layout) -> String {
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
        labelled_table([row(site)], layout.width),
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
