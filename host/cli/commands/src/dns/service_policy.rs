//! The flags that set a service's steering policy and report demand and load to it, and the text of the policy's
//! status.

use clap::Args;
use portolan_api_types::dns::{self, ServiceResource, ServiceView};
use portolan_api_types::resource::Resource as _;
use portolan_dns::{LineCode, ServiceName, SiteCode};
use portolan_lines::{Amount, Figure, FigureReport, Figures};
use portolan_types::Message;
use serde_json::{Value, json};

use super::site_changes::NONE;
use crate::duration::milliseconds;
use crate::resource::{Fields, find, given};
use crate::settings::{schema_of, typed_settings};
use crate::table::{json_text, or_empty, table, time};
use crate::{ClientError, Session, key_value};

/// The policy of a service. What is not given stays the same.
#[derive(Debug, Default, Args)]
pub struct PolicyFlags {
    /// The steering policy that proposes which sites serve the service's lines; none removes the policy with its
    /// settings and capacities
    #[arg(long, value_name = "PLUGIN|none")]
    policy: Option<String>,
    /// One of the policy's settings, KEY=null removes it; may be given several times
    #[arg(long = "policy-setting", value_name = "KEY=VALUE", value_parser = key_value::label)]
    settings: Vec<(String, String)>,
    /// How long a line stays where the policy has moved it, unless a site fails [default: 1m]
    #[arg(long, value_name = "DURATION", value_parser = milliseconds)]
    policy_hold: Option<u64>,
    /// How much a site can carry, for the policy, such as sh=1000,bj=400; sh=none removes one
    #[arg(long, value_name = "CODE=NUMBER,...", value_delimiter = ',', value_parser = of_site)]
    capacity: Vec<(SiteCode, Option<Amount>)>,
}

impl PolicyFlags {
    /// The change that these flags make to the service's field `policy`. Empty if no flag was given.
    pub(super) async fn fields(
        self,
        session: &Session,
        name: &ServiceName,
    ) -> Result<Fields, ClientError> {
        let has_details =
            !self.settings.is_empty() || self.policy_hold.is_some() || !self.capacity.is_empty();
        let plugin = match (self.policy.as_deref(), has_details) {
            (None, false) => return Ok(Fields::new()),
            (Some(NONE), false) => return Ok(given([("policy", Some(Value::Null))])),
            (Some(NONE), true) => String::new(),
            (Some(plugin), _) => plugin.to_owned(),
            (None, true) => {
                let (service, _) = find(session, ServiceResource::get(name.as_str())).await?;
                let service = json!(service);
                service["policy"].get("plugin").map(json_text).unwrap_or_default()
            }
        };
        if plugin.is_empty() {
            return Err(ClientError::Usage(
                "--capacity, --policy-setting and --policy-hold need a policy; name one with --policy".to_owned(),
            ));
        }
        let schema = schema_of(session, &plugin, &self.settings).await?;
        let capacity = self.capacity.iter().map(|(site, it)| (site.to_string(), json!(it)));
        let policy = given([
            ("plugin", Some(plugin.into())),
            ("settings", Some(typed_settings(&schema, &self.settings).into())),
            ("capacity", Some(Fields::from_iter(capacity).into())),
            ("hold_ms", self.policy_hold.map(Value::from)),
        ]);
        Ok(given([("policy", Some(policy.into()))]))
    }
}

/// The arguments of `portolan dns service report`.
#[derive(Debug, Args)]
pub struct Report {
    /// The service
    #[arg(value_name = "NAME", value_parser = ServiceName::parse)]
    name: ServiceName,
    /// The demand of each ISP line's clients, such as CT=700,CU=250; CT=none removes the figure for that line
    #[arg(long, value_name = "LINE=NUMBER,...", value_delimiter = ',', value_parser = of_line)]
    #[arg(required_unless_present = "load")]
    demand: Vec<(LineCode, Option<Amount>)>,
    /// How much of a site's capacity other work takes, such as sh=150; sh=none removes one
    #[arg(long, value_name = "CODE=NUMBER,...", value_delimiter = ',', value_parser = of_site)]
    load: Vec<(SiteCode, Option<Amount>)>,
    /// How long these figures stay valid [default: until they are replaced]
    #[arg(long, value_name = "DURATION", value_parser = milliseconds)]
    valid_for: Option<u64>,
}

impl Report {
    pub(super) async fn run(self, session: &Session) -> Result<(), ClientError> {
        let report = FigureReport {
            demand: self.demand.into_iter().collect(),
            load: self.load.into_iter().collect(),
            valid_ms: self.valid_for,
        };
        let reply = session.api.call(dns::report_figures(self.name.as_str(), &report)).await?;
        session.print(&reply, |figures| match figures.is_empty() {
            true => format!("{} has no figures", self.name),
            false => figures_table(&figures, session.width()),
        })
    }
}

fn of_site(text: &str) -> Result<(SiteCode, Option<Amount>), String> {
    let (code, amount) = figure(text)?;
    Ok((SiteCode::parse(code)?, amount))
}

fn of_line(text: &str) -> Result<(LineCode, Option<Amount>), String> {
    let (code, amount) = figure(text)?;
    Ok((LineCode::parse(code)?, amount))
}

/// Parses `CODE=NUMBER` or `CODE=none`.
fn figure(text: &str) -> Result<(&str, Option<Amount>), String> {
    let usage = "write a code and a number without a unit, such as sh=1000";
    match text.rsplit_once('=').ok_or(usage)? {
        (code, NONE) => Ok((code, None)),
        (code, number) => {
            let number: f64 = number.parse().map_err(|error| format!("{usage}: {error}"))?;
            Ok((code, Some(number.try_into().map_err(|error: Message| error.to_string())?)))
        }
    }
}

/// A table of the figures reported to a steering policy: a row for each ISP line's demand and each site's load. Empty
/// if there is none.
pub(super) fn figures_table(figures: &Figures, width: Option<u16>) -> String {
    let row = |kind: &str, code: String, it: &Figure| {
        [kind.to_owned(), code, it.value.to_string(), or_empty(it.until_ms.map(time))]
    };
    let demand = figures.demand.iter().map(|(line, it)| row("demand", line.to_string(), it));
    let load = figures.load.iter().map(|(site, it)| row("load", site.to_string(), it));
    table(["FIGURE", "OF", "VALUE", "UNTIL"], demand.chain(load), width)
}

/// The failure and the warnings of a service's policy, each on a new line.
pub(super) fn status_text(view: &ServiceView) -> String {
    let status = view.policy_status.clone().unwrap_or_default();
    let failure = status.failure.iter();
    let failure = failure
        .map(|why| format!("\ntrouble: its policy fails, so the built-in rule decides: {why}"));
    let warnings = status.warnings.iter().map(|it| format!("\nits policy warns: {it}"));
    failure.chain(warnings).collect()
}
