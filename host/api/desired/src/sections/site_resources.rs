//! The operator's own steps in the plans of sites.

use portolan_access::Scope;
use portolan_dns::InvalidField;
use portolan_site_model::Hook;
use schemars::SchemaGenerator;
use serde_json::{Value, json};

use super::known_sites::unknown_sites;
use crate::error::refused_field;
use crate::fields::{Fields, parse_with, refuse_name, without};
use crate::schema::entry_schema;
use crate::section::{Entries, EntryChange, Section, SectionEntry, SectionFuture, SectionInfo};
use crate::state::Context;

pub(super) struct SiteHooks;

static INFO: SectionInfo =
    SectionInfo { scope: Scope::Sites, is_batched: true, ..SectionInfo::new("site_hooks", "hook") };

fn normal(hook: &Hook) -> Fields {
    without(hook, &json!({"name": hook.name}))
}

impl Section for SiteHooks {
    fn info(&self) -> &'static SectionInfo {
        &INFO
    }

    fn schema(&self, generator: &mut SchemaGenerator) -> Value {
        entry_schema::<Hook>(generator, &["name"])
    }

    fn normalize(&self, name: &str, given: &mut Fields) -> Result<Fields, InvalidField> {
        refuse_name(given, "name")?;
        let hook: Hook = parse_with(given, &json!({"name": name}))?;
        hook.check().map_err(refused_field)?;
        Ok(normal(&hook))
    }

    fn load<'a>(&'a self, context: &'a Context<'a>) -> SectionFuture<'a, Entries> {
        Box::pin(async move {
            let (hooks, mut entries) = (&context.state.sites.hooks, Entries::new());
            for stored in hooks.list().await? {
                let hook = stored.document;
                let entry = SectionEntry::stored(&INFO, normal(&hook), Some(stored.modified));
                entries.insert(hook.name, entry);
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
            let (hooks, expected) = (&context.state.sites.hooks, change.expected(context));
            match change.document()? {
                Some(hook) => drop(hooks.set(hook, expected).await?),
                None => hooks.delete(&change.name, expected).await?,
            }
            Ok(())
        })
    }

    fn recheck<'a>(
        &'a self,
        context: &'a Context<'a>,
        changes: &'a [&'a EntryChange],
    ) -> SectionFuture<'a, Vec<(usize, InvalidField)>> {
        Box::pin(unknown_sites(context, changes))
    }
}
