//! The section for the trusted version of each plugin. The version's WebAssembly component must already be on a member.

use portolan_access::{Scope, Target, Verb};
use portolan_dns::InvalidField;
use portolan_plugins::Digest;
use schemars::{JsonSchema, SchemaGenerator};
use serde::{Deserialize, Serialize};
use serde_json::Value;

use crate::error::DesiredError;
use crate::fields::{Fields, parse_with, without};
use crate::schema::entry_schema;
use crate::section::{Entries, EntryChange, Section, SectionEntry, SectionFuture, SectionInfo};
use crate::state::Context;

pub(super) struct Plugins;

static INFO: SectionInfo =
    SectionInfo { scope: Scope::Plugins, ..SectionInfo::new("plugins", "plugin") };

/// The version of a plugin that the group trusts.
#[derive(Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
struct TrustedVersion {
    /// The SHA-256 of the plugin's component, which must be installed or in a plugin directory.
    digest: Digest,
}

impl Section for Plugins {
    fn info(&self) -> &'static SectionInfo {
        &INFO
    }

    fn schema(&self, generator: &mut SchemaGenerator) -> Value {
        entry_schema::<TrustedVersion>(generator, &[])
    }

    fn normalize(&self, _name: &str, given: &mut Fields) -> Result<Fields, InvalidField> {
        let version: TrustedVersion = parse_with(given, &Value::Null)?;
        Ok(without(&version, &Value::Null))
    }

    fn load<'a>(&'a self, context: &'a Context<'a>) -> SectionFuture<'a, Entries> {
        Box::pin(async move {
            let trusted = context.state.plugins.trusted().await?.into_iter();
            let entries = trusted.map(|(name, digest, users)| {
                let fields = without(&TrustedVersion { digest }, &Value::Null);
                let entry = SectionEntry::stored(&INFO, fields, None);
                (name, SectionEntry { users, ..entry })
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
            let (plugins, name, who) = (&context.state.plugins, &change.name, context.who);
            let Some(after) = &change.after else {
                return Ok(plugins.remove(name).await?);
            };
            let TrustedVersion { digest } = parse_with(&after.fields, &Value::Null)?;
            if !context.is_rehearsal {
                // Switch to the new plugin version with `force`, even if some stored settings do not fit it yet. Later
                // writes of this apply update those settings, and the dry run has already validated the end result.
                plugins.accept(name, digest, who.name(), true).await?;
                return Ok(());
            }
            let may_compile = who.may(Scope::Plugins, Verb::Write, Target::All).is_ok();
            if let Some(version) = plugins.version(name, digest, may_compile).await? {
                context.providers.use_version(name, version);
            }
            Ok(())
        })
    }

    fn recheck<'a>(
        &'a self,
        context: &'a Context<'a>,
        changes: &'a [&'a EntryChange],
    ) -> SectionFuture<'a, Vec<(usize, InvalidField)>> {
        Box::pin(async move {
            let mut refusals = Vec::new();
            for (index, change) in changes.iter().enumerate() {
                let Some(version) = context.providers.version(&change.name) else {
                    continue;
                };
                if let Err(error) = context.state.plugins.check_users(&version).await {
                    refusals.push((index, DesiredError::from(error).into_refusal()?));
                }
            }
            Ok(refusals)
        })
    }
}
