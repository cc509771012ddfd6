//! The section of the desired state that describes webhooks.

use portolan_access::Scope;
use portolan_alerts::{WebhookSpec, WebhookView};
use portolan_api_types::resource::NoOptions;
use portolan_api_types::webhooks::WebhookResource;
use portolan_consensus::Consistency::Stale;
use portolan_dns::InvalidField;
use portolan_steering::changed_grant;
use portolan_types::Revision;
use schemars::SchemaGenerator;
use serde_json::{Value, json};

use super::providers::body;
use crate::error::DesiredError;
use crate::fields::{Fields, parse_with, refuse_name, sort, without};
use crate::managed::{Found, Managed};
use crate::schema::{entry_schema, secret, secret_url};
use crate::section::{
    Entries, EntryChange, SET, Section, SectionEntry, SectionFuture, SectionInfo,
};
use crate::state::{Context, DesiredState};

const INFO: SectionInfo = SectionInfo {
    secrets: &["url", "secret", "credentials", "proxy_login", "client_key"],
    is_reported: true,
    ..SectionInfo::new("webhooks", "webhook")
};

fn defaults(name: &str) -> Value {
    json!({"name": name, "url": "", "format": "generic", "kinds": [], "allow_private": false})
}

fn normal(view: &WebhookView) -> Fields {
    let mut fields = without(view, &defaults(&view.name));
    if let Some(url) = fields.get_mut("url") {
        *url = SET.into();
    }
    normalize_hosts(&mut fields);
    fields
}

impl Managed for WebhookResource {
    const SCOPE: Scope = INFO.scope;
    const AUDITED: Option<fn(&WebhookView) -> Value> = Some(|view| json!(view));

    fn example() -> Value {
        json!({"url": "http://127.0.0.1:9000/alerts", "allow_private": true})
    }

    async fn warning(state: &DesiredState, view: &Self::View) -> Option<portolan_types::Message> {
        state.webhooks.obstacle(view).await
    }

    async fn all(state: &DesiredState) -> Result<Vec<Self::View>, DesiredError> {
        Ok(state.webhooks.list().await?)
    }

    async fn find(state: &DesiredState, name: &str) -> Found<Self> {
        Ok(state.webhooks.get(name).await?)
    }

    async fn store(
        state: &DesiredState,
        name: &str,
        body: Value,
        expected: Option<Revision>,
        _: NoOptions,
    ) -> Found<Self> {
        Ok(state.webhooks.put(name, body, expected).await?)
    }

    async fn remove(
        state: &DesiredState,
        name: &str,
        expected: Option<Revision>,
        _: NoOptions,
    ) -> Result<(), DesiredError> {
        Ok(state.webhooks.delete(name, expected).await?)
    }
}

impl Section for WebhookResource {
    fn info(&self) -> &'static SectionInfo {
        &INFO
    }

    fn schema(&self, generator: &mut SchemaGenerator) -> Value {
        let mut schema = entry_schema::<WebhookSpec>(generator, &["name"]);
        schema["properties"]["url"] = secret_url("Where the messages go.");
        for field in ["secret", "proxy_login", "client_key"] {
            schema["properties"][field] = secret();
        }
        schema["properties"]["credentials"]["additionalProperties"] = secret();
        schema["x-plugin"] = "plugin".into();
        schema
    }

    fn normalize(&self, name: &str, given: &mut Fields) -> Result<Fields, InvalidField> {
        refuse_name(given, "name")?;
        given.retain(|_, value| !value.is_null());
        parse_with::<WebhookSpec>(given, &Value::Null)?;
        Ok(normal(&parse_with(given, &defaults(name))?))
    }

    fn also_needs(&self, change: &EntryChange) -> Option<(Scope, &'static str)> {
        new_grant(change)
    }

    fn load<'a>(&'a self, context: &'a Context<'a>) -> SectionFuture<'a, Entries> {
        Box::pin(async move {
            let (webhooks, mut entries) = (&context.state.webhooks, Entries::new());
            for webhook in webhooks.load_all(Stale).await? {
                let (view, revision) = webhooks.get(webhook.name()).await?;
                let mut entry = SectionEntry::stored(&INFO, normal(&view), Some(revision));
                match webhook.binding() {
                    Some(binding) => {
                        let credentials = binding.credentials.clone().into_iter();
                        let by_path =
                            credentials.map(|(name, it)| (format!("credentials.{name}"), it));
                        entry.secrets.extend(by_path);
                        for (field, secret) in binding.connection_secrets() {
                            entry.secrets.insert(field.into(), secret.clone());
                        }
                    }
                    None => drop(entry.secrets.insert("url".into(), webhook.url().clone())),
                }
                if let Some(secret) = webhook.secret() {
                    entry.secrets.insert("secret".into(), secret.clone());
                }
                entries.insert(view.name, entry);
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
            let (webhooks, name) = (&context.state.webhooks, &change.name);
            let expected = change.expected(context);
            let Some(after) = &change.after else {
                return Ok(webhooks.delete(name, expected).await?);
            };
            // Validate against the plugin version that this desired-state request specifies, which may differ from the
            // running one.
            let version = after.text("plugin").and_then(|it| context.providers.version(it));
            webhooks.put_for(name, body(change), expected, version.as_ref()).await?;
            Ok(())
        })
    }
}

/// Checks whether a change to a webhook needs write permission for plugins. It does if it gives the webhook's plugin
/// new hosts, or alters how the plugin connects to them. If so, returns that permission's scope and the name of the
/// changed field.
pub(super) fn new_grant(change: &EntryChange) -> Option<(Scope, &'static str)> {
    let granted = change.before.iter().flat_map(|it| it.list("hosts"));
    let wanted = change.after.as_ref()?.list("hosts");
    let is_granted = |host| granted.clone().any(|it| it == host);
    let fields = |entry: &Option<SectionEntry>| json!(entry.as_ref().map(|it| &it.fields));
    let (before, after) = (fields(&change.before), fields(&change.after));
    let way = changed_grant(&before, &after).filter(|_| after["plugin"].is_string());
    let field = (!wanted.iter().all(is_granted)).then_some("hosts").or(way);
    field.map(|field| (Scope::Plugins, field))
}

/// Sorts the hosts that a plugin may contact, and writes those that are not marked private as plain strings.
pub(super) fn normalize_hosts(fields: &mut Fields) {
    let hosts = fields.get_mut("hosts").and_then(Value::as_array_mut);
    for host in hosts.into_iter().flatten().filter(|it| it["private"] == false) {
        *host = host["url"].take();
    }
    sort(fields.get_mut("hosts"));
}
