//! The desired-state section for the credentials of hooks, the custom steps of a site's evacuation or return.

use portolan_access::Scope;
use portolan_api_types::sites::CredentialResource;
use portolan_dns::InvalidField;
use portolan_site_model::{Credential, CredentialView, SitesError};
use schemars::SchemaGenerator;
use serde_json::{Value, json};

use crate::error::refused_field;
use crate::fields::{Fields, parse_with, refuse_name, without};
use crate::managed;
use crate::schema::{entry_schema, secret};
use crate::section::{
    Entries, EntryChange, SET, Section, SectionEntry, SectionFuture, SectionInfo,
};
use crate::state::Context;

static INFO: SectionInfo = SectionInfo {
    scope: Scope::Sites,
    secrets: &["value"],
    // Whoever changes a credential must supply its secret `value` again. Otherwise a desired-state file could have the
    // stored secret sent to another server.
    keeps_secrets: false,
    is_reported: true,
    ..SectionInfo::new("site_credentials", "credential")
};

fn normal(view: &CredentialView) -> Fields {
    let mut fields = without(view, &json!({"name": view.name, "header": "authorization"}));
    fields.insert("value".into(), SET.into());
    fields
}

impl Section for CredentialResource {
    fn info(&self) -> &'static SectionInfo {
        &INFO
    }

    fn schema(&self, generator: &mut SchemaGenerator) -> Value {
        let mut schema = entry_schema::<Credential>(generator, &["name"]);
        schema["properties"]["value"] = secret();
        schema
    }

    fn normalize(&self, name: &str, given: &mut Fields) -> Result<Fields, InvalidField> {
        refuse_name(given, "name")?;
        let credential: Credential = parse_with(given, &json!({"name": name}))?;
        let view = credential.check().map_err(refused_field)?;
        Ok(normal(&view))
    }

    fn load<'a>(&'a self, context: &'a Context<'a>) -> SectionFuture<'a, Entries> {
        Box::pin(async move {
            let (credentials, mut entries) = (context.state.sites.credentials(), Entries::new());
            for stored in credentials.list().await? {
                let credential = stored.document;
                let mut entry =
                    SectionEntry::stored(&INFO, normal(&credential), Some(stored.modified));
                match credentials.open(&credential.name).await {
                    Ok(it) => entry.secrets.insert("value".into(), it.value.as_str().into()),
                    // The credential is encrypted with a lost key. Treat it as missing, so that a file can set it
                    // again.
                    Err(SitesError::Conflict(_)) => None,
                    Err(error) => return Err(error.into()),
                };
                entries.insert(credential.name, entry);
            }
            Ok(entries)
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
