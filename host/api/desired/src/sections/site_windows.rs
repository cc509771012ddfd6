//! Scheduled evacuations, drains and drills. Their runs are no part of the desired state.

use portolan_access::Scope;
use portolan_dns::InvalidField;
use portolan_site_model::Window;
use schemars::SchemaGenerator;
use serde_json::{Value, json};

use super::known_sites::unknown_sites;
use crate::error::refused_field;
use crate::fields::{Fields, parse_with, refuse_name, without};
use crate::schema::entry_schema;
use crate::section::{Entries, EntryChange, Section, SectionEntry, SectionFuture, SectionInfo};
use crate::state::Context;

pub(super) struct SiteWindows;

static INFO: SectionInfo = SectionInfo {
    scope: Scope::Sites,
    is_batched: true,
    ..SectionInfo::new("site_windows", "window")
};

fn normal(window: &Window) -> Fields {
    without(window, &json!({"name": window.name}))
}

impl Section for SiteWindows {
    fn info(&self) -> &'static SectionInfo {
        &INFO
    }

    fn schema(&self, generator: &mut SchemaGenerator) -> Value {
        entry_schema::<Window>(generator, &["name"])
    }

    fn normalize(&self, name: &str, given: &mut Fields) -> Result<Fields, InvalidField> {
        refuse_name(given, "name")?;
        let window: Window = parse_with(given, &json!({"name": name}))?;
        window.check().map_err(refused_field)?;
        Ok(normal(&window))
    }

    fn load<'a>(&'a self, context: &'a Context<'a>) -> SectionFuture<'a, Entries> {
        Box::pin(async move {
            let (windows, mut entries) = (&context.state.sites.windows, Entries::new());
            for stored in windows.list().await? {
                let window = stored.document.window;
                let entry = SectionEntry::stored(&INFO, normal(&window), None);
                entries.insert(window.name, entry);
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
            let (windows, expected) = (&context.state.sites.windows, change.expected(context));
            match change.document()? {
                Some(window) => drop(windows.set(window, expected).await?),
                None => windows.delete(&change.name, expected).await?,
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
