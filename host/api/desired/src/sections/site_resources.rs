//! The desired-state section for site resources: databases and the like that plugins move between sites.

use portolan_access::Scope;
use portolan_api_types::resource::NoOptions;
use portolan_api_types::sites::{ResourceView, SiteResource, SiteResources};
use portolan_dns::InvalidField;
use portolan_site_model::SitesError;
use portolan_types::mode::Mode;
use portolan_types::{Revision, message};
use schemars::SchemaGenerator;
use serde_json::{Value, json};

use super::providers::body;
use super::site_documents::parse;
use super::webhooks::{new_grant, normalize_hosts};
use crate::error::{DesiredError, refused_field};
use crate::fields::{Fields, keep_stored, parse_with, refuse_name, without};
use crate::managed::{Found, Managed};
use crate::schema::{entry_schema, secret};
use crate::section::{Entries, EntryChange, Section, SectionEntry, SectionFuture, SectionInfo};
use crate::state::{Context, DesiredState};

const INFO: SectionInfo = SectionInfo {
    scope: Scope::Sites,
    secrets: &["credentials", "proxy_login", "client_key"],
    is_reported: true,
    ..SectionInfo::new("site_resources", "resource")
};

fn normal(resource: &SiteResource) -> Fields {
    let mut fields = without(resource, &json!({"name": resource.name, "on_loss": "follow"}));
    normalize_hosts(&mut fields);
    fields
}

fn parsed(name: &str, mut body: Value) -> Result<SiteResource, InvalidField> {
    if let Some(fields) = body.as_object_mut() {
        fields.retain(|_, value| !value.is_null());
        // Reject secrets that are not strings here, because serde's error message would quote them.
        let is_wrong = |field: &&&str| match (**field, fields.get(**field)) {
            ("credentials", Some(all)) => {
                !all.as_object().is_some_and(|it| it.values().all(Value::is_string))
            }
            (_, given) => given.is_some_and(|it| !it.is_string()),
        };
        if let Some(field) = INFO.secrets.iter().find(is_wrong) {
            return Err(InvalidField::new(
                *field,
                message!(
                    "site-secret-no-text",
                    "a secret must be a text, and credentials have names"
                ),
            ));
        }
    }
    parse(name, body)
}

impl Managed for SiteResources {
    const SCOPE: Scope = INFO.scope;
    const AUDITED: Option<fn(&ResourceView) -> Value> = Some(|view| json!(view.resource));

    fn example() -> Value {
        let nodes = ["http://127.0.0.1:8008", "http://127.0.0.2:8008"];
        json!({"plugin": "patroni", "settings": {"nodes": nodes}, "hosts": nodes})
    }

    async fn all(state: &DesiredState) -> Result<Vec<ResourceView>, DesiredError> {
        Ok(state.sites.resources().list().await?.into_iter().map(|it| it.document).collect())
    }

    async fn find(state: &DesiredState, name: &str) -> Found<Self> {
        let stored = state.sites.resources().show(name).await?;
        Ok((stored.document, stored.modified))
    }

    async fn store(
        state: &DesiredState,
        name: &str,
        body: Value,
        expected: Option<Revision>,
        _: NoOptions,
    ) -> Found<Self> {
        let stored = state.sites.resources().set(parsed(name, body)?, expected, None).await?;
        Ok((stored.document, stored.modified))
    }

    async fn remove(
        state: &DesiredState,
        name: &str,
        expected: Option<Revision>,
        _: NoOptions,
    ) -> Result<(), DesiredError> {
        Ok(state.sites.resources().delete(name, expected).await?)
    }
}

impl Section for SiteResources {
    fn info(&self) -> &'static SectionInfo {
        &INFO
    }

    fn schema(&self, generator: &mut SchemaGenerator) -> Value {
        let mut schema = entry_schema::<SiteResource>(generator, &["name"]);
        for field in ["proxy_login", "client_key"] {
            schema["properties"][field] = secret();
        }
        schema["properties"]["credentials"]["additionalProperties"] = secret();
        schema["x-plugin"] = "plugin".into();
        schema
    }

    fn normalize(&self, name: &str, given: &mut Fields) -> Result<Fields, InvalidField> {
        refuse_name(given, "name")?;
        given.retain(|_, value| !value.is_null());
        let resource: SiteResource = parse_with(given, &json!({"name": name}))?;
        resource.check().map_err(refused_field)?;
        Ok(normal(&resource))
    }

    fn inherit(&self, wanted: &mut Fields, stored: &Fields) {
        keep_stored(wanted, stored, "mode", &json!(Mode::Manage));
    }

    fn also_needs(&self, change: &EntryChange) -> Option<(Scope, &'static str)> {
        new_grant(change)
    }

    fn load<'a>(&'a self, context: &'a Context<'a>) -> SectionFuture<'a, Entries> {
        Box::pin(async move {
            let (resources, mut entries) = (context.state.sites.resources(), Entries::new());
            for stored in resources.list().await? {
                let shown = stored.document.resource;
                let resource = match resources.open(&shown.name).await {
                    // The secrets are encrypted with a lost key. Treat them as missing, so that a file can set them
                    // again.
                    Err(SitesError::Conflict(_)) => shown,
                    opened => opened?,
                };
                let entry = SectionEntry::stored(&INFO, normal(&resource), Some(stored.modified));
                entries.insert(resource.name, entry);
            }
            Ok(entries)
        })
    }

    fn write<'a>(
        &'a self,
        context: &'a Context<'a>,
        change: &'a EntryChange,
    ) -> SectionFuture<'a, ()> {
        Box::pin(async move {
            let (resources, name, expected) =
                (context.state.sites.resources(), &change.name, change.expected(context));
            let Some(after) = &change.after else {
                return Ok(resources.delete(name, expected).await?);
            };
            // Validate against the plugin version that this desired-state request specifies, which may differ from the
            // running one.
            let version = after.text("plugin").and_then(|it| context.providers.version(it));
            resources.set(parsed(name, body(change))?, expected, version.as_ref()).await?;
            Ok(())
        })
    }

    fn recheck<'a>(
        &'a self,
        context: &'a Context<'a>,
        changes: &'a [&'a EntryChange],
    ) -> SectionFuture<'a, Vec<(usize, InvalidField)>> {
        Box::pin(async move {
            let all = context.state.sites.resources().list().await?;
            let is_unknown = |name: &&str| all.iter().all(|it| it.document.resource.name != *name);
            let unknown = changes.iter().enumerate().filter_map(|(index, change)| {
                let resource = change
                    .after
                    .as_ref()?
                    .list("after")
                    .iter()
                    .filter_map(Value::as_str)
                    .find(is_unknown)?;
                Some((
                    index,
                    InvalidField::new(
                        "after",
                        message!("dns-there-is-no-resource", "there is no resource {resource}"),
                    ),
                ))
            });
            Ok(unknown.collect())
        })
    }
}
