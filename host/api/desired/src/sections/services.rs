//! The section for DNS services.

use std::sync::LazyLock;

use portolan_access::{Scope, Target, Verb};
use portolan_api_types::dns::{KeepRecords, ServiceResource};
use portolan_api_types::resource::NoOptions;
use portolan_consensus::Consistency::Stale;
use portolan_dns::{Attributes, DomainName, InvalidField, ServiceName, ZoneName};
use portolan_lines::{Service, Target as ServiceTarget};
use portolan_shards::ShardsError;
use portolan_types::{Message, Revision, ToMessage as _, message};
use schemars::SchemaGenerator;
use serde_json::{Value, json};

use super::SERVICES;
use super::sites::{allow_never, read_never, shorten_check, shorten_choice};
use crate::error::DesiredError;
use crate::fields::{Fields, defaults_of, parse_with, refuse_name, relative, without};
use crate::managed::{Found, Managed, Patchable};
use crate::schema::entry_schema;
use crate::section::{
    Entries, EntryChange, Rights, Section, SectionEntry, SectionFuture, SectionInfo,
};
use crate::state::{Context, DesiredState};

const INFO: SectionInfo = SectionInfo {
    rights: Rights::ByZone,
    is_batched: true,
    ..SectionInfo::new(SERVICES, "service")
};

static DEFAULTS: LazyLock<Value> =
    LazyLock::new(|| defaults_of::<Service>(&json!({"name": "a", "zone": "a", "record": "@"})));

/// The zone of a service, and the name of its records there.
pub(crate) fn domain_of(service: &SectionEntry) -> Option<(ZoneName, DomainName)> {
    let zone = ZoneName::parse(service.text("zone")?).ok()?;
    let name = DomainName::in_zone(service.text("record")?, &zone).ok()?;
    Some((zone, name))
}

fn for_each_override(fields: &mut Fields, change: fn(&mut Fields)) {
    if let Some(Value::Object(overrides)) = fields.get_mut("overrides") {
        let overrides = overrides.values_mut().filter_map(Value::as_object_mut);
        overrides.for_each(change);
    }
}

fn normal(service: &Service) -> Fields {
    let mut fields = without(service, &DEFAULTS);
    fields.remove("name");
    if let Ok(name) = service.domain() {
        fields.insert("record".into(), relative(&name, &service.zone).into());
    }
    for_each_override(&mut fields, shorten_choice);
    shorten_check(&mut fields);
    fields
}

/// Checks that a client whose role is restricted to certain zones or clusters may make this change to a DNS service.
/// The API's route for a single service makes the same check.
async fn check_reach(context: &Context<'_>, change: &EntryChange) -> Result<(), DesiredError> {
    let Some(entry) = change.after.as_ref().or(change.before.as_ref()) else {
        return Ok(());
    };
    // Skip these access checks if the client may not write the service's zone. Such a client can only preview changes,
    // not apply them.
    let may_write = context.may(Scope::Dns, Verb::Write, INFO.target(&change.name, entry));
    let has_all_zones = context.may(Scope::Dns, Verb::Write, Target::All);
    let follows = [&change.before, &change.after].map(|it| it.as_ref()?.fields.get("follow"));
    if !may_write || has_all_zones && follows[0] == follows[1] {
        return Ok(());
    }
    let require = |field: &str, verb, cluster: String| {
        let allowed = context.who.may(Scope::Shards, verb, Target::One(&cluster));
        allowed.map_err(|why| DesiredError::Denied(InvalidField::new(field, why.to_message())))
    };
    for follow in follows.iter().flatten().filter(|_| follows[0] != follows[1]) {
        let [namespace, cluster] =
            ["namespace", "cluster"].map(|it| follow[it].as_str().unwrap_or_default());
        require("follow", Verb::Write, format!("{namespace}/{cluster}"))?;
    }
    let Some(after) = change.after.as_ref().filter(|_| !has_all_zones) else {
        return Ok(());
    };
    let service: Service = parse_with(&after.written, &json!({"name": change.name}))?;
    let store = &context.state.steering.store;
    let before = store.load_service(&service.name, Stale).await?;
    let before = before.map(|it| it.document);
    if let ServiceTarget::Cluster(it) = &service.target
        && before.as_ref().is_none_or(|it| it.target != service.target)
    {
        require("target", Verb::Read, format!("{}/{}", it.namespace, it.cluster))?;
    }
    if matches!(service.target, ServiceTarget::Resource(_))
        && before.as_ref().is_none_or(|it| it.target != service.target)
    {
        let allowed = context.who.may(Scope::Sites, Verb::Read, Target::All);
        allowed
            .map_err(|why| DesiredError::Denied(InvalidField::new("target", why.to_message())))?;
    }
    let services = &context.state.steering.catalogue.services;
    let field = services.beyond_its_zone(&service, before.as_ref()).await?;
    field.map_or(Ok(()), |it| Err(DesiredError::Denied(it)))
}

impl Managed for ServiceResource {
    const SCOPE: Scope = INFO.scope;

    fn example() -> Value {
        json!({"zone": "example.test", "record": "shop", "ttl": 60})
    }

    async fn warning(state: &DesiredState, view: &Self::View) -> Option<Message> {
        let reason = match &view.service.target {
            ServiceTarget::Cluster(it) => {
                let found = state.shards.inventory.cluster(&it.namespace, &it.cluster, false).await;
                found
                    .err()
                    .filter(|it| matches!(it, ShardsError::NotFound(_)))
                    .map(|it| it.to_message())
            }
            _ => view.trouble.clone().filter(|_| view.served_by.is_empty()),
        };
        let unpublished = reason.map(|reason| {
            message!(
                "service-not-published",
                "not all of its records can be published yet: {reason}"
            )
        });
        unpublished.or_else(|| state.steering.health.obstacle_of(&view.service))
    }

    async fn all(state: &DesiredState) -> Result<Vec<Self::View>, DesiredError> {
        Ok(state.steering.catalogue.services.list().await?)
    }

    async fn find(state: &DesiredState, name: &str) -> Found<Self> {
        let view = state.steering.catalogue.services.get(name).await?;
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
        let view = state.steering.catalogue.services.put(name, body, expected).await?;
        let revision = view.revision;
        Ok((view, revision))
    }

    async fn remove(
        state: &DesiredState,
        name: &str,
        expected: Option<Revision>,
        options: KeepRecords,
    ) -> Result<(), DesiredError> {
        Ok(state.steering.catalogue.services.delete(name, expected, options.keep_records).await?)
    }
}

impl Patchable for ServiceResource {
    fn example_patch() -> Value {
        json!({"ttl": 30})
    }

    async fn merge(
        state: &DesiredState,
        name: &str,
        patch: Value,
        expected: Option<Revision>,
        _: NoOptions,
    ) -> Found<Self> {
        let view = state.steering.catalogue.services.patch(name, patch, expected).await?;
        let revision = view.revision;
        Ok((view, revision))
    }
}

impl Section for ServiceResource {
    fn info(&self) -> &'static SectionInfo {
        &INFO
    }

    fn schema(&self, generator: &mut SchemaGenerator) -> Value {
        let schema = entry_schema::<Service>(generator, &["name"]);
        if let Some(overridden) = generator.definitions_mut().get_mut("SiteOverride") {
            allow_never(overridden);
        }
        schema
    }

    fn name(&self, written: &str) -> Result<String, Message> {
        Ok(ServiceName::parse(written)?.into())
    }

    fn normalize(&self, name: &str, given: &mut Fields) -> Result<Fields, InvalidField> {
        refuse_name(given, "name")?;
        for_each_override(given, read_never);
        let service: Service = parse_with(given, &json!({"name": name}))?;
        service.check()?;
        Ok(normal(&service))
    }

    /// Completes a service from a desired-state file, so that comparing it with the stored service shows no false
    /// differences. Copies the stored attributes that the file omits, and defaults the health check's host name to the
    /// service's domain, as storing it would.
    fn inherit(&self, wanted: &mut Fields, stored: &Fields) {
        let [own, before] = [&*wanted, stored]
            .map(|it| serde_json::from_value::<Attributes>(it.get("attributes")?.clone()).ok());
        let all = own.unwrap_or_default().over(before.as_ref());
        wanted.remove("attributes");
        wanted.extend((!all.is_empty()).then(|| ("attributes".to_owned(), json!(all))));

        let read = |fields: &Fields| {
            let known = ["zone", "record", "check"]
                .map(|it| Some((it.to_owned(), fields.get(it)?.clone())));
            parse_with::<Service>(&known.into_iter().collect::<Option<_>>()?, &json!({"name": "a"}))
                .ok()
        };
        if let (Some(service), Some(before)) = (read(wanted), read(stored)) {
            wanted.extend(normal(&service.with_named_check(Some(&before))).remove_entry("check"));
        }
    }

    fn load<'a>(&'a self, context: &'a Context<'a>) -> SectionFuture<'a, Entries> {
        Box::pin(async move {
            let store = &context.state.steering.store;
            let mut services = store.load_services(Stale).await?;
            store
                .add_attributes_to_services(
                    services.iter_mut().map(|it| &mut it.document).collect(),
                )
                .await?;
            let entries = services.into_iter().map(|stored| {
                let entry =
                    SectionEntry::stored(&INFO, normal(&stored.document), Some(stored.modified));
                (stored.document.name.into(), entry)
            });
            Ok(entries.collect())
        })
    }

    fn write<'a>(
        &'a self,
        context: &'a Context<'a>,
        change: &'a EntryChange,
    ) -> SectionFuture<'a, ()> {
        Box::pin(async move {
            let (mut services, name) =
                (context.state.steering.catalogue.services.clone(), &change.name);
            let policy = change.after.as_ref().and_then(|it| it.written.get("policy"));
            let plugin = policy.and_then(|it| it["plugin"].as_str());
            if let Some(version) = plugin.and_then(|it| context.providers.version(it)) {
                services.policies.use_version(version);
            }
            let expected = change.expected(context);
            check_reach(context, change).await?;
            match change.after {
                Some(_) => drop(services.put(name, change.body(), expected).await?),
                None => services.delete(name, expected, false).await?,
            }
            Ok(())
        })
    }

    /// Checks again, for the whole desired state, that the services' host names form no loop. The check on each single
    /// write sees only the existing services. It misses new ones that are applied together with it.
    fn recheck<'a>(
        &'a self,
        context: &'a Context<'a>,
        changes: &'a [&'a EntryChange],
    ) -> SectionFuture<'a, Vec<(usize, InvalidField)>> {
        Box::pin(async move {
            let snapshot = context.state.steering.store.current_snapshot().await?;
            let conflicts = changes.iter().enumerate().filter_map(|(index, change)| {
                let service = snapshot.services.get(change.name.as_str())?;
                let conflict = snapshot.host_conflict(&service.document)?;
                Some((index, InvalidField::new("target", conflict)))
            });
            Ok(conflicts.collect())
        })
    }
}
