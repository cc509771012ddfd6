//! The desired-state section for line sources, which map IP networks to ISP lines. It has only their settings: the
//! networks themselves are downloaded or imported separately.

use portolan_access::Scope;
use portolan_api_types::line_sources::LineSourceResource;
use portolan_api_types::resource::NoOptions;
use portolan_dns::InvalidField;
use portolan_steering::line_data::LineSourceSpec;
use portolan_types::Revision;
use schemars::SchemaGenerator;
use secrecy::ExposeSecret as _;
use serde_json::{Value, json};

use super::LINE_SOURCES;
use crate::error::{DesiredError, refused_field};
use crate::fields::{Fields, refuse_name, without};
use crate::managed::{Found, Managed};
use crate::schema::{entry_schema, secret_url};
use crate::section::{
    Entries, EntryChange, SET, Section, SectionEntry, SectionFuture, SectionInfo,
};
use crate::state::{Context, DesiredState};

const INFO: SectionInfo =
    SectionInfo { secrets: &["url"], ..SectionInfo::new(LINE_SOURCES, "line source") };

impl Managed for LineSourceResource {
    const SCOPE: Scope = INFO.scope;
    const AUDITED: Option<fn(&Self::View) -> Value> = Some(|view| {
        let mut settings = without(view, &Value::Null);
        settings.retain(|field, _| field != "status" && field != "revision");
        settings.into()
    });

    fn example() -> Value {
        json!({"priority": 100})
    }

    async fn all(state: &DesiredState) -> Result<Vec<Self::View>, DesiredError> {
        Ok(state.steering.line_data.list().await?)
    }

    async fn find(state: &DesiredState, name: &str) -> Found<Self> {
        let view = state.steering.line_data.get(name).await?;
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
        let view = state.steering.line_data.put(name, body, expected).await?;
        let revision = view.revision;
        Ok((view, revision))
    }

    async fn remove(
        state: &DesiredState,
        name: &str,
        expected: Option<Revision>,
        _: NoOptions,
    ) -> Result<(), DesiredError> {
        Ok(state.steering.line_data.delete(name, expected).await?)
    }
}

impl Section for LineSourceResource {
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
