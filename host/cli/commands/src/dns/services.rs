//! `portolan dns service`.

use std::collections::BTreeSet;
use std::path::PathBuf;

use clap::Subcommand;
use portolan_api_types::dns::{
    self, KeepRecords, OneLine, OwnerView, ReleasedLines, ServiceList, ServiceResource, ServiceView,
};
use portolan_api_types::resource::{NoOptions, Resource as _};
use portolan_dns::{Family, LineCode, ServiceName};
use portolan_lines::{NodeRole, Service, SiteChoice, Target};
use serde_json::{Value, json};

use super::check::{CheckFlags, seal_secrets};
use super::joined;
use super::service_changes::ServiceChanges;
use super::service_policy::{PolicyFlags, Report, figures_table, status_text};
use crate::outline::outline;
use crate::resource::{self, SetArguments};
use crate::table::{labelled_table, or_empty, table, time};
use crate::terminal::for_display;
use crate::{ClientError, Run, Session};

/// The fields of a service that `portolan dns service show` lists below its title.
const DETAILS: [&str; 6] = ["overrides", "fail_back", "last_resort", "fastest", "policy", "check"];

/// The subcommands of `portolan dns service`.
#[derive(Debug, Subcommand)]
pub enum ServiceCommand {
    /// Show all services
    List,
    /// Show a service, and which site serves which of its lines
    Show {
        /// The service
        #[arg(value_name = "NAME", value_parser = ServiceName::parse)]
        name: ServiceName,
    },
    /// Create or change a service; what is not given stays the same
    Set {
        /// The service
        #[arg(value_name = "NAME", value_parser = ServiceName::parse)]
        name: ServiceName,
        #[command(flatten)]
        changes: Box<ServiceChanges>,
        #[command(flatten)]
        policy: Box<PolicyFlags>,
        #[command(flatten)]
        check: CheckFlags,
        /// The whole service as JSON, from a file or, with -, from stdin; fields that are left out get their
        /// defaults
        #[arg(
            long,
            value_name = "FILE|-",
            conflicts_with_all = ["ServiceChanges", "ChoiceFlags", "Switches", "PolicyFlags", "CheckFlags"]
        )]
        file: Option<PathBuf>,
    },
    /// Tell a service's policy the demand of its lines and the load of its sites
    Report(Report),
    /// Let the lines of a service return now to the sites that have recovered
    FailBack {
        /// The service
        #[arg(value_name = "NAME", value_parser = ServiceName::parse)]
        name: ServiceName,
        /// Fail back only this line [default: all lines that wait for fail-back]
        #[arg(long, value_name = "LINE", value_parser = LineCode::parse)]
        line: Option<LineCode>,
    },
    /// Delete a service and its records, including those that it adopted
    Delete {
        /// The service
        #[arg(value_name = "NAME", value_parser = ServiceName::parse)]
        name: ServiceName,
        /// Leave the service's records at the provider, unmanaged
        #[arg(long)]
        keep_records: bool,
    },
}

impl Run for ServiceCommand {
    async fn run(self, session: &Session) -> Result<(), ClientError> {
        match self {
            Self::List => resource::list::<ServiceResource>(session, services_table).await,
            Self::Show { name } => {
                let get = ServiceResource::get(name.as_str());
                let reply = session.api.call(get).await?;
                let sent = for_display(reply.json());
                session.print(&reply, |view| service_text(&view, &sent, session.width()))
            }
            Self::Set { name, changes, policy, check, file } => {
                let mut changes = changes.fields(check);
                changes.extend(policy.fields(session, &name).await?);
                seal_secrets(session, name.as_str(), &mut changes).await?;
                let given = SetArguments { file, changes, flags: "--zone, --record, --sites" };
                resource::set::<ServiceResource>(session, name.as_str(), given, NoOptions {}).await
            }
            Self::Report(report) => report.run(session).await,
            Self::FailBack { name, line } => {
                let fail_back = dns::fail_back(name.as_str(), &OneLine { line });
                let reply = session.api.call(fail_back).await?;
                session.print(&reply, |released| released_text(&name, &released))
            }
            Self::Delete { name, keep_records } => {
                let fate = match keep_records || is_out_of_reach(session, &name).await == Some(true)
                {
                    true => "stay at the provider, unmanaged",
                    false => "go with it, including those that it adopted",
                };
                let delete = ServiceResource::delete(name.as_str(), KeepRecords { keep_records });
                let sentence = format!("service {name} is deleted; its records {fate}");
                session.change(delete, &sentence).await
            }
        }
    }
}

/// Whether Portolan cannot change a service's records, because their zone is in watch mode or has no provider. None if
/// that cannot be read.
async fn is_out_of_reach(session: &Session, name: &ServiceName) -> Option<bool> {
    let service = session.api.call(ServiceResource::get(name.as_str())).await.ok()?;
    let zones = session.fetch(dns::zones()).await.ok()?.zones;
    let zone = zones.iter().find(|it| service.json()["zone"] == it.zone.as_str())?;
    Some(zone.watched || zone.provider.is_none())
}

fn released_text(name: &ServiceName, released: &ReleasedLines) -> String {
    let lines = released.lines.iter();
    let lines =
        lines.map(|(line, sites)| format!("{name}: {line} is released to {}", joined(sites)));
    match Vec::from_iter(lines).join("\n") {
        none if none.is_empty() => format!("{name}: no line waits for a site that has recovered"),
        text => text,
    }
}

fn services_table(list: &ServiceList, width: Option<u16>) -> String {
    let rows = list.services.iter().map(|view| {
        let service = &view.service;
        [
            ("NAME", service.name.to_string()),
            ("DOMAIN", or_empty(view.domain.as_ref())),
            ("TYPES", types(service).join(", ")),
            ("TTL", service.ttl.seconds().to_string()),
            ("FOLLOWS", followed_text(service)),
            ("PROVIDER", or_empty(view.provider.as_ref())),
            ("SERVED BY", owners_in_short(view)),
        ]
    });
    labelled_table(rows, width)
}

fn types(service: &Service) -> Vec<&'static str> {
    Vec::from_iter(service.types.iter().map(|it| it.family().record_type()))
}

/// Describes where a service's records point: `sh, then bj, hk` for a primary site and its spares, and otherwise the
/// service's sites or cluster.
fn followed_text(service: &Service) -> String {
    let sites = match (&service.primary, service.spares.as_slice()) {
        (Some(primary), []) => primary.to_string(),
        (Some(primary), spares) => format!("{primary}, then {}", joined(spares)),
        (None, _) => target_text(&service.target),
    };
    match service.followed() {
        Some(name) => format!("the data of {name}, then {sites}"),
        None => sites,
    }
}

/// Formats a service's target as `all sites`, `sh, bj` or `ns/cluster/0 replica`.
fn target_text(target: &Target) -> String {
    match target {
        Target::Sites(target) => match &target.sites {
            SiteChoice::All(_) => "all sites".to_owned(),
            SiteChoice::Some(codes) => joined(codes),
        },
        Target::Resource(target) => format!("resource {}", target.resource),
        Target::Cluster(target) => {
            let shard = or_empty(target.shard.map(|shard| format!("/{shard}")));
            let role = or_empty((target.role == NodeRole::Replica).then_some(" replica"));
            format!("{}/{}{shard}{role}", target.namespace, target.cluster)
        }
    }
}

/// Lists each ISP line with the sites that serve it in any address family, such as `CT bj, default sh`.
fn owners_in_short(view: &ServiceView) -> String {
    let lines = view.served_by.iter().map(|(line, families)| {
        let sites = families.values().flat_map(|owner| &owner.sites);
        let sites = Vec::from_iter(BTreeSet::from_iter(sites.map(String::as_str)));
        let waits = families.values().any(|owner| !owner.waits_for.is_empty());
        let waits = or_empty(waits.then_some(" (waits for fail-back)"));
        format!("{line} {}{waits}", or_nobody(&sites.join("+")))
    });
    lines.collect::<Vec<_>>().join(", ")
}

/// Formats a service: a summary, and a table row for each ISP line and address family. `sent` is the service's raw JSON
/// from the server.
fn service_text(view: &ServiceView, sent: &Value, width: Option<u16>) -> String {
    let Service { name, zone, .. } = &view.service;
    let domain = view.domain.as_ref().map_or("?", |it| it.as_str());
    let provider = view.provider.as_ref().map_or("nobody", |it| it.as_str());
    let title = format!(
        "{name}: {domain} {} in {zone} at {provider}, TTL {}s, follows {}{}{}{}",
        types(&view.service).join("+"),
        view.service.ttl.seconds(),
        followed_text(&view.service),
        or_empty(view.trouble.as_ref().map(|why| format!("\ntrouble: {why}"))),
        or_empty(view.away_from_data.as_ref().map(|why| format!("\naway from its data: {why}"))),
        status_text(view),
    );
    let details = DETAILS.into_iter().filter(|field| !sent[field].is_null());
    let details = details.map(|field| format!("\n{}", outline(&json!({ field: sent[field] }))));
    let details = Vec::from_iter(details).concat();
    let rows = view.served_by.iter().flat_map(|(line, families)| {
        families.iter().map(move |(family, owner)| owner_row(line, *family, owner))
    });
    let header = ["LINE", "FAMILY", "SITES", "SINCE", "WHY"];
    let parts = [title + &details, table(header, rows, width), figures_table(&view.figures, width)];
    Vec::from_iter(parts.into_iter().filter(|it| !it.is_empty())).join("\n\n")
}

fn owner_row(line: &LineCode, family: Family, owner: &OwnerView) -> [String; 5] {
    let weighted = owner.weights.iter().map(|(site, weight)| format!("{site} (weight {weight})"));
    let mut sites = match owner.weights.is_empty() {
        true => or_nobody(&owner.sites.join(", ")).to_owned(),
        false => Vec::from_iter(weighted).join(", "),
    };
    if !owner.left_out.is_empty() {
        sites = format!("{sites} without {}", joined(&owner.left_out));
    }
    let mut why = owner.why.to_string();
    if !owner.waits_for.is_empty() {
        why =
            format!("{why}; waits for its fail-back to {owner}", owner = joined(&owner.waits_for));
    }
    [line.to_string(), family.to_string(), sites, time(owner.since_ms), why.to_string()]
}

fn or_nobody(sites: &str) -> &str {
    match sites {
        "" => "nobody",
        sites => sites,
    }
}

#[cfg(test)]
mod tests {
    use serde_json::from_value;

    use super::*;

    fn shop() -> ServiceView {
        let owner = |sites: &[&str], why: &str| json!({"sites": sites, "since_ms": 1_795_292_134_123_u64, "why": why});
        from_value(json!({
            "name": "shop", "zone": "example.com", "record": "www", "domain": "www.example.com",
            "types": ["A", "AAAA"], "ttl": 60, "provider": "ali", "target": {"sites": "all"},
            "check": {"type": "tcp", "port": 443},
            "served_by": {
                "CT": {"ipv4": owner(&["bj"], "sh is down"), "ipv6": owner(&[], "nobody is up")},
                "default": {"ipv4": owner(&["bj", "sh"], "first by priority")}
            }
        }))
        .unwrap()
    }

    #[test]
    fn a_service_shows_who_serves_which_line_and_why() {
        let expected = "\
shop: www.example.com A+AAAA in example.com at ali, TTL 60s, follows all sites
check:
  port: 443
  type: tcp

LINE     FAMILY  SITES   SINCE                     WHY
CT       ipv4    bj      2026-11-21T20:15:34.123Z  sh is down
CT       ipv6    nobody  2026-11-21T20:15:34.123Z  nobody is up
default  ipv4    bj, sh  2026-11-21T20:15:34.123Z  first by priority";
        let sent = json!({"check": {"type": "tcp", "port": 443}});
        assert_eq!(service_text(&shop(), &sent, None), expected);
        let mut lost = shop();
        lost.trouble = Some("it is down at all of its sites: sh".into());
        let shown = service_text(&lost, &sent, None);
        assert!(shown.contains("\ntrouble: it is down"), "{shown}");
    }

    #[test]
    fn services_are_listed_in_a_row_each() {
        let expected = "\
NAME  DOMAIN           TYPES    TTL  FOLLOWS    PROVIDER  SERVED BY
shop  www.example.com  A, AAAA  60   all sites  ali       CT bj, default bj+sh";
        assert_eq!(services_table(&vec![shop()].into(), None), expected);
    }

    #[test]
    fn a_target_is_printed_without_its_default_parts() {
        let target = |value: Value| target_text(&from_value(value).unwrap());
        assert_eq!(target(json!({"sites": "all"})), "all sites");
        assert_eq!(target(json!({"sites": ["bj", "sh"]})), "bj, sh");
        let cluster = json!({"namespace": "ns", "cluster": "c", "shard": 0, "role": "replica"});
        assert_eq!(target(cluster), "ns/c/0 replica");
        let cluster = json!({"namespace": "ns", "cluster": "c", "role": "master"});
        assert_eq!(target(cluster), "ns/c");
    }
}
