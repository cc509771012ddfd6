//! The desired-state section for the group-wide settings. It has a single entry.

use portolan_access::{GroupSettings, Scope};
use portolan_dns::InvalidField;
use portolan_types::{Message, message};
use schemars::SchemaGenerator;
use serde_json::{Value, json};

use crate::fields::{Fields, parse_with, without};
use crate::schema::entry_schema;
use crate::section::{Entries, EntryChange, Section, SectionEntry, SectionFuture, SectionInfo};
use crate::state::Context;

pub(super) struct Group;

const NAME: &str = "settings";

static INFO: SectionInfo =
    SectionInfo { scope: Scope::Access, is_settings: true, ..SectionInfo::new("group", "group") };

fn normal(settings: &GroupSettings) -> Fields {
    without(&settings.as_stored(), &json!({"private_networks": []}))
}

impl Section for Group {
    fn info(&self) -> &'static SectionInfo {
        &INFO
    }

    fn schema(&self, generator: &mut SchemaGenerator) -> Value {
        entry_schema::<GroupSettings>(generator, &["ignored_by"])
    }

    fn name(&self, written: &str) -> Result<String, Message> {
        (written == NAME).then(|| NAME.to_owned()).ok_or_else(|| {
            message!(
                "settings-only-entry",
                "is unknown; the section `group` has only the entry `settings`"
            )
        })
    }

    fn normalize(&self, _name: &str, given: &mut Fields) -> Result<Fields, InvalidField> {
        Ok(normal(&parse_with(given, &Value::Null)?))
    }

    fn load<'a>(&'a self, context: &'a Context<'a>) -> SectionFuture<'a, Entries> {
        Box::pin(async move {
            let (settings, revision) = context.state.settings.stored().await?;
            Ok([(NAME.to_owned(), SectionEntry::stored(&INFO, normal(&settings), Some(revision)))]
                .into())
        })
    }

    fn write<'a>(
        &'a self,
        context: &'a Context<'a>,
        change: &'a EntryChange,
    ) -> SectionFuture<'a, ()> {
        Box::pin(async move {
            let Some(after) = &change.after else { return Ok(()) };
            let wanted = parse_with(&after.written, &Value::Null)?;
            let (stored, _) = context.state.settings.set(&wanted, change.expected(context)).await?;
            context.notes.lock().extend(stored.warning().map(|it| it.to_string()));
            Ok(())
        })
    }
}
