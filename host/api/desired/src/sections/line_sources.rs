//! The settings of line sources. Their networks are data, which is downloaded or imported.

use portolan_dns::InvalidField;
use portolan_steering::line_data::LineSourceSpec;
use schemars::SchemaGenerator;
use secrecy::ExposeSecret as _;
use serde_json::Value;

use super::LINE_SOURCES;
use crate::error::refused_field;
use crate::fields::{Fields, refuse_name};
use crate::schema::{entry_schema, secret_url};
use crate::section::{
    Entries, EntryChange, SET, Section, SectionEntry, SectionFuture, SectionInfo,
};
use crate::state::Context;

pub(super) struct LineSources;

static INFO: SectionInfo =
    SectionInfo { secrets: &["url"], ..SectionInfo::new(LINE_SOURCES, "line source") };

impl Section for LineSources {
    fn info(&self) -> &'static SectionInfo {
        &INFO
    }

    fn schema(&self, generator: &mut SchemaGenerator) -> Value {
        let mut schema = entry_schema::<LineSourceSpec>(generator, &[]);
        schema["properties"]["url"] = secret_url("The file that the leader downloads.");
        schema
    }

    fn normalize(&self, _name: &str, given: &mut Fields) -> Result<Fields, InvalidField> {
        refuse_name(given, "name")?;
        let spec = LineSourceSpec::parse(given.clone().into()).map_err(refused_field)?;
        Ok(spec.fields())
    }

    fn load<'a>(&'a self, context: &'a Context<'a>) -> SectionFuture<'a, Entries> {
        Box::pin(async move {
            let sources = context.state.steering.line_data.settings().await?;
            let entry = |spec: LineSourceSpec| SectionEntry::stored(&INFO, spec.fields(), None);
            Ok(sources.into_iter().map(|(name, it)| (name, entry(it))).collect())
        })
    }

    fn write<'a>(
        &'a self,
        context: &'a Context<'a>,
        change: &'a EntryChange,
    ) -> SectionFuture<'a, ()> {
        Box::pin(async move {
            let (line_data, name) = (&context.state.steering.line_data, &change.name);
            if change.after.is_none() {
                return Ok(line_data.delete(name, None).await?);
            }
            let mut body = change.body();
            if let Some(url) = change.stored_secret("url").filter(|_| body["url"] == SET) {
                body["url"] = url.expose_secret().into();
            }
            Ok(line_data.set(name, body, change.expected(context)).await?)
        })
    }
}
