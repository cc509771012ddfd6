//! `portolan dns propose`, which proposes replacing static DNS records with services, whose records follow the health
//! of sites.

use clap::Args;
use portolan_api_types::adoption::{self, ProposalFilter, Proposals, ServiceConversion};
use portolan_dns::{ServiceName, SiteCode, ZoneName};
use serde_json::{Value, json};

use super::existing::PageFlags;
use crate::dns::check::{CheckFlags, seal_secrets, take_secrets};
use crate::dns::joined;
use crate::resource::Fields;
use crate::table::table;
use crate::{ClientError, Run, Session};

/// Which proposals to show, and whether to accept one.
#[derive(Debug, Args)]
pub struct Propose {
    /// The zone
    #[arg(value_name = "ZONE", value_parser = ZoneName::parse)]
    zone: ZoneName,
    /// The name to turn into a service; if omitted, lists the names that have different addresses per line
    #[arg(value_name = "NAME", conflicts_with = "PageFlags")]
    name: Option<String>,
    /// Create the sites and the service, in place of the name's records
    #[arg(long, requires = "name")]
    accept: bool,
    /// Accept even if records would change at the provider
    #[arg(long, requires = "accept")]
    allow_changes: bool,
    /// The service's name, instead of the one derived from the record name
    #[arg(long, requires = "name", value_parser = ServiceName::parse)]
    service: Option<ServiceName>,
    /// The service's TTL, instead of the TTL of the existing records
    #[arg(long, value_name = "SECONDS", requires = "name")]
    ttl: Option<u32>,
    /// Replace the proposed code of a new site with your own; can be repeated
    #[arg(long = "site", value_name = "PROPOSED=CODE", requires = "name", value_parser = renaming)]
    sites: Vec<(SiteCode, SiteCode)>,
    #[command(flatten)]
    check: CheckFlags,
    #[command(flatten)]
    page: PageFlags,
}

fn renaming(text: &str) -> Result<(SiteCode, SiteCode), String> {
    let (proposed, code) =
        text.split_once('=').ok_or("write PROPOSED=CODE, such as ip-192-0-2-1=sh")?;
    Ok((SiteCode::parse(proposed)?, SiteCode::parse(code)?))
}

impl Run for Propose {
    async fn run(self, session: &Session) -> Result<(), ClientError> {
        let Some(name) = &self.name else {
            return list(session, &self.zone, &self.page).await;
        };
        let mut choices = Fields::new();
        self.check.add_to(&mut choices);
        if self.accept {
            seal_secrets(session, &format!("{name}.{}", self.zone), &mut choices).await?;
        } else {
            choices.get_mut("check").map(take_secrets);
        }
        if choices.get("check").is_some_and(Value::is_null) {
            choices.insert("no_default_check".to_owned(), true.into());
        }
        let sites = Fields::from_iter(
            self.sites.iter().map(|(proposed, code)| (proposed.to_string(), json!(code))),
        );
        let others = [
            ("service", self.service.map(|it| json!(it))),
            ("ttl", self.ttl.map(Value::from)),
            ("sites", (!sites.is_empty()).then_some(Value::Object(sites))),
            ("allow_changes", self.allow_changes.then_some(Value::Bool(true))),
        ];
        choices.extend(
            others.into_iter().filter_map(|(field, value)| Some((field.to_owned(), value?))),
        );
        let call = match choices.is_empty() && !self.accept {
            true => adoption::preview(&self.zone, name),
            false => adoption::convert(&self.zone, name, &choices, !self.accept),
        };
        session.query(call, |it| text(&it, self.accept, session.width())).await
    }
}

async fn list(session: &Session, zone: &ZoneName, page: &PageFlags) -> Result<(), ClientError> {
    let filter = ProposalFilter {
        provider: None,
        find: page.find.clone(),
        offset: page.offset,
        limit: page.limit,
    };
    let text = |found: Proposals| match found.is_empty() {
        true => format!("nothing to propose in {zone}; any name with addresses can still be given"),
        false => format!("{found}{}", page.next(found.proposals.len(), found.total)),
    };
    session.query(adoption::proposals(zone, &filter), text).await
}

fn text(
    ServiceConversion { proposal, changes, .. }: &ServiceConversion,
    is_accepted: bool,
    width: Option<u16>,
) -> String {
    let (name, service) = (&proposal.name, &proposal.service.name);
    let sites = proposal.sites.iter().map(|site| {
        let state = if site.new.is_some() { "new" } else { "exists" };
        [site.code.to_string(), state.to_owned(), joined(&site.addresses), joined(&site.lines)]
    });
    let mut lines = vec![
        match is_accepted {
            true => format!("{name} is now the service {service}"),
            false => format!("{name} would become the service {service}"),
        },
        table(["SITE", "STATE", "ADDRESSES", "LINES"], sites, width).trim_end().to_owned(),
        format!("health check: {}", proposal.check.as_deref().unwrap_or("none of its own")),
    ];
    lines.extend(
        changes
            .is_empty()
            .then(|| "no record changes at the provider while all sites are healthy".to_owned()),
    );
    let warning =
        "a site that fails the check loses its lines, so make sure that your servers pass it";
    lines.extend(proposal.check.as_ref().map(|_| warning.to_owned()));
    for change in changes {
        lines.push(format!("{} changes at {}:", change.key, change.provider));
        lines.extend(change.before.iter().map(|data| format!("  - {data}")));
        lines.extend(change.after.iter().map(|data| format!("  + {data}")));
    }
    lines.extend(proposal.notes.iter().map(|note| format!("note: {note}")));
    if !is_accepted {
        let allow = if changes.is_empty() { "" } else { " --allow-changes" };
        lines.push(format!("To do this, repeat with --accept{allow}"));
    }
    lines.join("\n")
}
