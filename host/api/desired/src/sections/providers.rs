//! The desired-state section for accounts at DNS providers, with their zones and the hosts that their plugins may
//! contact.

use portolan_access::Scope;
use portolan_api_types::dns::ProviderResource;
use portolan_api_types::resource::Force;
use portolan_consensus::Consistency::Stale;
use portolan_dns::{BindingName, InvalidField};
use portolan_steering::{BindingSpec, BindingView, changed_grant};
use portolan_types::{Message, Revision, message};
use schemars::SchemaGenerator;
use serde_json::{Value, json};

use super::PROVIDERS;
use crate::error::DesiredError;
use crate::fields::{Fields, parse_with, refuse_name, sort, without};
use crate::managed;
use crate::managed::{Found, Managed, Patchable};
use crate::schema::{entry_schema, secret};
use crate::section::{Entries, EntryChange, Section, SectionEntry, SectionFuture, SectionInfo};
use crate::state::{Context, DesiredState};

const INFO: SectionInfo = SectionInfo {
    secrets: &["credentials", "proxy_login", "client_key"],
    ..SectionInfo::new(PROVIDERS, "provider")
};

fn defaults(name: &str) -> Value {
    json!({"name": name, "settings": {}, "credentials": {}, "hosts": [], "zones": [], "verify": {"enabled": true}})
}

fn normal(view: &BindingView) -> Fields {
    let mut fields = without(view, &defaults(view.name.as_str()));
    let hosts = fields.get_mut("hosts").and_then(Value::as_array_mut);
    for host in hosts.into_iter().flatten() {
        if host["private"] == false {
            *host = host["url"].take();
        }
    }
    sort(fields.get_mut("hosts"));
    sort(fields.get_mut("zones"));
    fields
}

/// Builds the request body that stores a provider. If a dry run lacks the proxy login or the client key, that secret is
/// left out, because a dummy value would fail validation.
pub(super) fn body(change: &EntryChange) -> Value {
    let mut body = change.body();
    for path in change.missing_secrets() {
        match path.as_str() {
            "proxy_login" => body["proxy_login"] = Value::Null,
            "client_key" => {
                body["client_key"] = Value::Null;
                body["client_certificate"] = Value::Null;
            }
            _ => {}
        }
    }
    body
}

impl Managed for ProviderResource {
    const SCOPE: Scope = INFO.scope;

    fn example() -> Value {
        json!({"plugin": "local", "zones": ["example.test"]})
    }

    async fn warning(_: &DesiredState, view: &Self::View) -> Option<Message> {
        (view.hosts.is_empty() && view.plugin != portolan_nameserver::PLUGIN).then(|| {
            message!(
                "dns-provider-no-host-granted",
                "the plugin of the provider {name} may reach no host; grant it one with `portolan dns provider grant {name} HOST`",
                name = view.name
            )
        })
    }

    async fn all(state: &DesiredState) -> Result<Vec<Self::View>, DesiredError> {
        Ok(state.steering.catalogue.bindings.list().await?)
    }

    async fn find(state: &DesiredState, name: &str) -> Found<Self> {
        let view = state.steering.catalogue.bindings.get(name).await?;
        let revision = view.revision;
        Ok((view, revision))
    }

    async fn store(
        state: &DesiredState,
        name: &str,
        body: Value,
        expected: Option<Revision>,
        options: Force,
    ) -> Found<Self> {
        let view =
            state.steering.catalogue.bindings.put(name, body, expected, options.force).await?;
        let revision = view.revision;
        Ok((view, revision))
    }

    async fn remove(
        state: &DesiredState,
        name: &str,
        expected: Option<Revision>,
        options: Force,
    ) -> Result<(), DesiredError> {
        Ok(state.steering.catalogue.bindings.delete(name, expected, options.force).await?)
    }
}

impl Patchable for ProviderResource {
    fn example_patch() -> Value {
        json!({"calls_per_second": 20})
    }

    async fn merge(
        state: &DesiredState,
        name: &str,
        patch: Value,
        expected: Option<Revision>,
        options: Force,
    ) -> Found<Self> {
        let view =
            state.steering.catalogue.bindings.patch(name, patch, expected, options.force).await?;
        let revision = view.revision;
        Ok((view, revision))
    }
}

impl Section for ProviderResource {
    fn info(&self) -> &'static SectionInfo {
        &INFO
    }

    fn schema(&self, generator: &mut SchemaGenerator) -> Value {
        let mut schema = entry_schema::<BindingSpec>(generator, &["name"]);
        schema["x-plugin"] = "plugin".into();
        schema["properties"]["credentials"] = json!({
            "description": "By the names that the plugin declares.",
            "type": "object",
            "additionalProperties": secret(),
        });
        schema["properties"]["proxy_login"] = secret();
        schema["properties"]["client_key"] = secret();
        schema
    }

    fn name(&self, written: &str) -> Result<String, Message> {
        Ok(BindingName::parse(written)?.into())
    }

    fn normalize(&self, name: &str, given: &mut Fields) -> Result<Fields, InvalidField> {
        refuse_name(given, "name")?;
        given.retain(|_, value| !value.is_null());
        // Send an empty `credentials` if the file has none: without the field, the stored credentials would be kept.
        given.entry("credentials").or_insert_with(|| json!({}));
        parse_with::<BindingSpec>(given, &Value::Null)?;
        Ok(normal(&parse_with(given, &defaults(name))?))
    }

    /// A change also needs write access to plugins if it allows the provider's plugin to contact new hosts, or changes
    /// how hosts are reached.
    fn also_needs(&self, change: &EntryChange) -> Option<(Scope, &'static str)> {
        let granted = change.before.as_ref().map(|it| it.list("hosts"));
        let mut hosts = change.after.as_ref()?.list("hosts").iter();
        let is_new = hosts.any(|host| !granted.unwrap_or_default().contains(host));
        let fields = |entry: &Option<SectionEntry>| json!(entry.as_ref().map(|it| &it.fields));
        let (before, after) = (fields(&change.before), fields(&change.after));
        let field = is_new.then_some("hosts").or(changed_grant(&before, &after));
        field.map(|field| (Scope::Plugins, field))
    }

    fn load<'a>(&'a self, context: &'a Context<'a>) -> SectionFuture<'a, Entries> {
        Box::pin(async move {
            let (store, mut entries) = (&context.state.steering.store, Entries::new());
            for view in context.state.steering.catalogue.bindings.list().await? {
                let mut entry = SectionEntry::stored(&INFO, normal(&view), Some(view.revision));
                let stored = store.load_binding(&view.name, Stale).await?;
                // Credentials that cannot be decrypted count as missing, so that an apply can replace them.
                if let Some(Ok(opened)) = stored.map(|it| store.unseal(&view.name, &it.document)) {
                    for (name, secret) in opened.credentials {
                        entry.secrets.insert(format!("credentials.{name}"), secret);
                    }
                    let login = opened.access.proxy_login.map(|it| ("proxy_login".into(), it));
                    let key = opened.access.client_key.map(|it| ("client_key".into(), it));
                    entry.secrets.extend(login.into_iter().chain(key));
                }
                entries.insert(view.name.into(), entry);
            }
            Ok(entries)
        })
    }

    fn write<'a>(
        &'a self,
        context: &'a Context<'a>,
        change: &'a EntryChange,
    ) -> SectionFuture<'a, ()> {
        Box::pin(managed::write::<Self>(context, change, body(change)))
    }
}
