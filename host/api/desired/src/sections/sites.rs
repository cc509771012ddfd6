//! The desired-state section for sites. Applying it does not change whether a site is drained, or forced to count as up
//! or down.

use portolan_access::Scope;
use portolan_api_types::dns::SiteResource;
use portolan_api_types::resource::{Force, NoOptions};
use portolan_consensus::Consistency::Stale;
use portolan_dns::{InvalidField, SiteCode};
use portolan_health::Check;
use portolan_lines::{STANDARD_PRIORITY, Site};
use portolan_types::{Message, Revision};
use schemars::SchemaGenerator;
use serde_json::{Value, json};

use crate::error::DesiredError;
use crate::fields::{Fields, defaults_of, parse, parse_with, refuse_name, sort, without};
use crate::managed;
use crate::managed::{Found, Managed, Patchable};
use crate::schema::entry_schema;
use crate::section::{Entries, EntryChange, Section, SectionEntry, SectionFuture, SectionInfo};
use crate::state::{Context, DesiredState};

const INFO: SectionInfo = SectionInfo { is_batched: true, ..SectionInfo::new("sites", "site") };

/// The `fallback` value of a site that never takes over the ISP lines of other sites. The API uses `null`, which TOML
/// cannot express.
const NEVER: &str = "none";

/// Rewrites the fields `lines` and `fallback` in canonical form. They belong to a site, or to a service's override for
/// a site. ISP lines are sorted, and a line with the default priority becomes just its name. A null `fallback` becomes
/// `"none"`.
pub(super) fn shorten_choice(fields: &mut Fields) {
    let lines = fields.get_mut("lines").and_then(Value::as_array_mut);
    for line in lines.into_iter().flatten() {
        if line["priority"] == STANDARD_PRIORITY {
            *line = line["line"].take();
        }
    }
    sort(fields.get_mut("lines"));
    if let Some(fallback) = fields.get_mut("fallback").filter(|it| it.is_null()) {
        *fallback = NEVER.into();
    }
}

/// Drops the defaults of the `check` of a site or a service.
pub(super) fn shorten_check(fields: &mut Fields) {
    let Some(check) = fields.get_mut("check") else {
        return;
    };
    let required =
        json!({"type": check["type"], "port": check["port"], "command": check["command"]});
    let short = Value::from(without(check, &defaults_of::<Check>(&required)));
    // Use the short form only if it parses to the same check: a default may depend on another field.
    if parse::<Check>(&short).is_ok_and(|it| json!(it) == *check) {
        *check = short;
    }
}

/// Converts `fallback = "none"` to the API's `null`.
pub(super) fn read_never(fields: &mut Fields) {
    if let Some(fallback) = fields.get_mut("fallback").filter(|it| **it == NEVER) {
        *fallback = Value::Null;
    }
}

/// Extends a JSON schema so that `fallback` accepts `"none"` as well as a priority. `"none"` means that the site never
/// takes over other ISP lines.
pub(super) fn allow_never(schema: &mut Value) {
    let fallback = &mut schema["properties"]["fallback"];
    *fallback = json!({
        "description": "The priority with which the site takes over other lines, the lowest first; or `none`.",
        "anyOf": [{"type": fallback["type"], "minimum": 0}, {"const": NEVER}],
    });
}

fn normal(site: &Site) -> Fields {
    let mut defaults = defaults_of::<Site>(&json!({"code": site.code}));
    for field in ["code", "name"] {
        defaults[field] = json!(site.code);
    }
    defaults["min_healthy"] = 1.into();
    defaults["intent"] = json!(site.intent);
    let mut fields = without(site, &defaults);
    shorten_choice(&mut fields);
    shorten_check(&mut fields);
    let families = fields.get_mut("addresses").and_then(Value::as_object_mut);
    for (_, addresses) in families.into_iter().flatten() {
        sort(Some(addresses));
    }
    fields
}

impl Managed for SiteResource {
    const SCOPE: Scope = INFO.scope;

    fn example() -> Value {
        json!({
            "name": "Shanghai",
            "lines": ["default", {"line": "CT", "priority": 10}],
            "addresses": {"ipv4": ["192.0.2.10"]},
        })
    }

    async fn warning(state: &DesiredState, view: &Self::View) -> Option<Message> {
        state.steering.health.obstacle(&view.site, None)
    }

    async fn all(state: &DesiredState) -> Result<Vec<Self::View>, DesiredError> {
        Ok(state.steering.catalogue.sites.list().await?)
    }

    async fn find(state: &DesiredState, name: &str) -> Found<Self> {
        let view = state.steering.catalogue.sites.get(name).await?;
        let revision = view.revision;
        Ok((view, revision))
    }

    async fn store(
        state: &DesiredState,
        name: &str,
        body: Value,
        expected: Option<Revision>,
        _: NoOptions,
    ) -> Found<Self> {
        let view = state.steering.catalogue.sites.put(name, body, expected).await?;
        let revision = view.revision;
        Ok((view, revision))
    }

    async fn remove(
        state: &DesiredState,
        name: &str,
        expected: Option<Revision>,
        options: Force,
    ) -> Result<(), DesiredError> {
        Ok(state.steering.catalogue.sites.delete(name, expected, options.force).await?)
    }
}

impl Patchable for SiteResource {
    fn example_patch() -> Value {
        json!({"name": "Pudong"})
    }

    async fn merge(
        state: &DesiredState,
        name: &str,
        patch: Value,
        expected: Option<Revision>,
        _: NoOptions,
    ) -> Found<Self> {
        let view = state.steering.catalogue.sites.patch(name, patch, expected).await?;
        let revision = view.revision;
        Ok((view, revision))
    }
}

impl Section for SiteResource {
    fn info(&self) -> &'static SectionInfo {
        &INFO
    }

    fn schema(&self, generator: &mut SchemaGenerator) -> Value {
        let mut schema = entry_schema::<Site>(generator, &["code", "intent"]);
        allow_never(&mut schema);
        schema
    }

    fn name(&self, written: &str) -> Result<String, Message> {
        Ok(SiteCode::parse(written)?.into())
    }

    fn normalize(&self, name: &str, given: &mut Fields) -> Result<Fields, InvalidField> {
        refuse_name(given, "code")?;
        if given.contains_key("intent") {
            let message =
                "is no part of the desired state; leave it out, and use `portolan site drain`";
            return Err(InvalidField::new("intent", message));
        }
        read_never(given);
        let site: Site = parse_with(given, &json!({"code": name}))?;
        site.check()?;
        Ok(normal(&site))
    }

    fn load<'a>(&'a self, context: &'a Context<'a>) -> SectionFuture<'a, Entries> {
        Box::pin(async move {
            let sites = context.state.steering.store.load_sites(Stale).await?;
            let entries = sites.into_iter().map(|stored| {
                let site = stored.document;
                let mut entry = SectionEntry::stored(&INFO, normal(&site), Some(stored.modified));
                entry.written.insert("intent".into(), json!(site.intent));
                (site.code.into(), entry)
            });
            Ok(entries.collect())
        })
    }

    fn write<'a>(
        &'a self,
        context: &'a Context<'a>,
        change: &'a EntryChange,
    ) -> SectionFuture<'a, ()> {
        Box::pin(managed::write::<Self>(context, change, change.body()))
    }
}
