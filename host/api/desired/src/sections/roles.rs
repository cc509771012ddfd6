//! The section for custom roles. Tokens are secrets that the group generates, so they are not part of the desired
//! state.

use portolan_access::{Role, Scope, Target, Verb, decide};
use portolan_dns::InvalidField;
use schemars::SchemaGenerator;
use serde_json::{Value, json};

use crate::fields::{Fields, parse_with, sort, without};
use crate::schema::entry_schema;
use crate::section::{Entries, EntryChange, Section, SectionEntry, SectionFuture, SectionInfo};
use crate::state::Context;

pub(super) struct Roles;

static INFO: SectionInfo =
    SectionInfo { scope: Scope::Access, ..SectionInfo::new("roles", "role") };

fn normal(role: &Role) -> Fields {
    let mut fields = without(role, &json!({"description": ""}));
    let rules = fields.get_mut("rules").and_then(Value::as_array_mut);
    for rule in rules.into_iter().flatten() {
        sort(rule.get_mut("only"));
    }
    sort(fields.get_mut("rules"));
    fields
}

/// Whether a role may read and write roles, so that a client with it could undo a change to them.
fn manages_roles(role: &Role) -> bool {
    let allows = |verb| decide(role, Scope::Access, verb, Target::All).is_ok();
    allows(Verb::Read) && allows(Verb::Write)
}

impl Section for Roles {
    fn info(&self) -> &'static SectionInfo {
        &INFO
    }

    fn schema(&self, generator: &mut SchemaGenerator) -> Value {
        entry_schema::<Role>(generator, &[])
    }

    fn normalize(&self, _name: &str, given: &mut Fields) -> Result<Fields, InvalidField> {
        let role: Role = parse_with(given, &Value::Null)?;
        role.check().map_err(|(at, why)| InvalidField::new(at, why))?;
        Ok(normal(&role))
    }

    fn load<'a>(&'a self, context: &'a Context<'a>) -> SectionFuture<'a, Entries> {
        Box::pin(async move {
            let (access, mut entries) = (&context.state.access, Entries::new());
            let mut roles = access.roles().await?;
            roles.retain(|it| !it.built_in);
            for view in roles {
                let (_, revision) = access.get_role(&view.name).await?;
                let (description, rules) = (view.description, view.rules);
                let fields = normal(&Role { description, rules });
                entries.insert(view.name, SectionEntry::stored(&INFO, fields, Some(revision)));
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
            let (access, name, who) = (&context.state.access, &change.name, context.who);
            let Some(after) = &change.after else {
                return Ok(access.delete_role(name).await?);
            };
            let role: Role = parse_with(&after.written, &Value::Null)?;
            if who.role_name() == name && manages_roles(who.role()) && !manages_roles(&role) {
                let message = "would take `access:read,write` from the token that applies it, which could not undo \
                           that; keep the rule, or apply with another token";
                return Err(InvalidField::new("rules", message).into());
            }
            access.set_role_if(name, role, change.expected(context)).await?;
            Ok(())
        })
    }
}
