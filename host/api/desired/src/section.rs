//! A section of the desired state: entries of one kind, by name.

use std::collections::BTreeMap;

use futures_util::future::BoxFuture;
use portolan_access::{Scope, Target};
use portolan_dns::InvalidField;
use portolan_types::{Message, Revision};
use schemars::SchemaGenerator;
use secrecy::{ExposeSecret as _, SecretString};
use serde_json::Value;

use crate::error::DesiredError;
use crate::fields::Fields;
use crate::state::Context;

/// Stands for a secret. In a request, it keeps the stored one.
pub(crate) const SET: &str = "set";

/// What a rehearsal uses for a secret that it lacks: a URL that leads nowhere, or else a text that is also base 64.
const STAND_IN_URL: &str = "https://secret.invalid/unknown";
const STAND_IN: &str = "dGhpcyBzZWNyZXQgd2FzIG5vdCBnaXZlbiB5ZXQu";

/// The facts about a section.
pub(crate) struct SectionInfo {
    /// Its key in the document: `line_sources`.
    pub(crate) key: &'static str,
    /// The word for one entry: `line source`.
    pub(crate) noun: &'static str,
    pub(crate) scope: Scope,
    pub(crate) rights: Rights,
    /// The fields that are secrets, or maps of secrets. `tls.key` is one within another field.
    pub(crate) secrets: &'static [&'static str],
    /// Whether a stored secret stays when other fields of its entry change.
    pub(crate) keeps_secrets: bool,
    /// Whether an entry only has the settings of something that is deleted in another way, and so is never pruned.
    pub(crate) is_settings: bool,
    /// Whether no entry is the same as an empty one.
    pub(crate) is_implied: bool,
    /// Whether a change does nothing but write to the store, so that several can be committed together.
    pub(crate) is_batched: bool,
    /// Whether an apply tells the audit the fields of a change, which it cannot read from the stored documents.
    pub(crate) is_reported: bool,
}

/// What the patterns of a role select in a section.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Rights {
    /// Nothing: a role needs the whole scope.
    Whole,
    ByName,
    /// The field `zone`.
    ByZone,
}

impl SectionInfo {
    /// A section of DNS whose entries belong to no zone.
    pub(crate) const fn new(key: &'static str, noun: &'static str) -> Self {
        Self {
            key,
            noun,
            scope: Scope::Dns,
            rights: Rights::Whole,
            secrets: &[],
            keeps_secrets: true,
            is_settings: false,
            is_implied: false,
            is_batched: false,
            is_reported: false,
        }
    }

    /// What a role must cover to see anything of the section.
    pub(crate) fn any_target(&self) -> Target<'static> {
        match self.rights {
            Rights::Whole => Target::All,
            Rights::ByName | Rights::ByZone => Target::Unread,
        }
    }

    /// What it must cover for one entry.
    pub(crate) fn target<'a>(&self, name: &'a str, entry: &'a SectionEntry) -> Target<'a> {
        match self.rights {
            Rights::Whole => Target::All,
            Rights::ByName => Target::One(name),
            Rights::ByZone => entry.text("zone").map_or(Target::All, Target::One),
        }
    }

    /// The places of secrets among these fields, each with its path.
    pub(crate) fn secrets_in<'a>(&self, fields: &'a mut Fields) -> Vec<(String, &'a mut Value)> {
        let mut places = Vec::new();
        for (key, value) in fields {
            let is_secret = self.secrets.contains(&key.as_str());
            match value {
                Value::Object(named) => {
                    let named = named.iter_mut();
                    let inner = named.map(|(name, it)| (format!("{key}.{name}"), it));
                    places.extend(inner.filter(|(path, it)| {
                        is_secret || !it.is_null() && self.secrets.contains(&path.as_str())
                    }));
                }
                value if is_secret && !value.is_null() => places.push((key.clone(), value)),
                _ => {}
            }
        }
        places
    }

    /// Takes the secrets out of fields, and leaves [`SET`] in their places.
    pub(crate) fn take_secrets(&self, fields: &mut Fields) -> Result<Secrets, InvalidField> {
        let mut secrets = Secrets::new();
        for (path, place) in self.secrets_in(fields) {
            match std::mem::replace(place, SET.into()) {
                Value::String(secret) if secret == SET => {}
                Value::String(secret) => drop(secrets.insert(path, secret.into())),
                _ => return Err(InvalidField::new(path, "is a secret, and has no text")),
            }
        }
        Ok(secrets)
    }
}

/// By the paths of their fields: `credentials.key`.
pub(crate) type Secrets = BTreeMap<String, SecretString>;

/// One entry, as the store has it or as a request wants it.
#[derive(Clone, Default)]
pub(crate) struct SectionEntry {
    /// In the one form that is compared and exported: without defaults, in order, and with [`SET`] for secrets.
    pub(crate) fields: Fields,
    pub(crate) secrets: Secrets,
    /// What a write sends. Of a request, the fields as it spells them, so that the indexes in an error fit. Of the
    /// store, those that are no part of the desired state and stay, such as a drain.
    pub(crate) written: Fields,
    /// The revision of the stored document, if only operators change it.
    pub(crate) revision: Option<Revision>,
    /// Who needs it, so that it is not pruned: `the provider ali`.
    pub(crate) users: Vec<Message>,
}

impl SectionEntry {
    /// An entry of the store whose fields may still have their secrets.
    pub(crate) fn stored(
        info: &SectionInfo,
        mut fields: Fields,
        revision: Option<Revision>,
    ) -> Self {
        Self {
            secrets: info.take_secrets(&mut fields).unwrap_or_default(),
            fields,
            revision,
            ..Self::default()
        }
    }

    pub(crate) fn text(&self, field: &str) -> Option<&str> {
        self.fields.get(field)?.as_str()
    }

    /// The items of a field that is a list.
    pub(crate) fn list(&self, field: &str) -> &[Value] {
        let list = self.fields.get(field).and_then(Value::as_array);
        list.map(Vec::as_slice).unwrap_or_default()
    }
}

pub(crate) type Entries = BTreeMap<String, SectionEntry>;

/// An entry that is created, changed or deleted.
pub(crate) struct EntryChange {
    pub(crate) section: &'static dyn Section,
    pub(crate) name: String,
    /// Where the request has it; its section, if it is deleted.
    pub(crate) path: Vec<String>,
    pub(crate) before: Option<SectionEntry>,
    pub(crate) after: Option<SectionEntry>,
    /// The paths of the secrets that get another value.
    pub(crate) secrets: Vec<String>,
}

impl EntryChange {
    /// The fields for the domain, with the secrets that are given.
    pub(crate) fn body(&self) -> Value {
        let both = self.before.iter().chain(&self.after);
        let mut body: Fields = both.flat_map(|it| it.written.clone()).collect();
        for (path, place) in self.section.info().secrets_in(&mut body) {
            match self.after.as_ref().and_then(|it| it.secrets.get(&path)) {
                Some(secret) => *place = secret.expose_secret().into(),
                None if self.stored_secret(&path).is_some() => {}
                None if path == "url" => *place = STAND_IN_URL.into(),
                None => *place = STAND_IN.into(),
            }
        }
        body.into()
    }

    pub(crate) fn stored_secret(&self, path: &str) -> Option<&SecretString> {
        let stored = self.before.as_ref()?.secrets.get(path);
        stored.filter(|_| self.section.info().keeps_secrets)
    }

    /// The paths of the secrets that are neither given nor stored. Such a change is only ever rehearsed.
    pub(crate) fn missing_secrets(&self) -> Vec<String> {
        let Some(after) = &self.after else {
            return Vec::new();
        };
        let mut fields = after.fields.clone();
        let places = self.section.info().secrets_in(&mut fields).into_iter();
        let paths = places.map(|(path, _)| path);
        paths
            .filter(|it| !after.secrets.contains_key(it) && self.stored_secret(it).is_none())
            .collect()
    }

    /// The revision that the document must still have. A rehearsal has no races.
    pub(crate) fn expected(&self, context: &Context<'_>) -> Option<Revision> {
        let revision = self.before.as_ref().map_or(Some(Revision::ZERO), |it| it.revision);
        revision.filter(|_| !context.is_rehearsal)
    }
}

/// The future of a section's method. With `async_trait`, each method has bounds of its own, under which the compiler
/// proves anew that all of a [`Context`] is `Sync`. That takes it minutes.
pub(crate) type SectionFuture<'a, T> = BoxFuture<'a, Result<T, DesiredError>>;

/// How the entries of one kind are read and written. Writes call the methods of the domain, which check them.
pub(crate) trait Section: Sync {
    fn info(&self) -> &'static SectionInfo;

    /// The JSON Schema of an entry.
    fn schema(&self, generator: &mut SchemaGenerator) -> Value;

    /// A name as the store spells it.
    fn name(&self, written: &str) -> Result<String, Message> {
        Ok(written.to_owned())
    }

    /// Checks an entry by itself, and returns its [`SectionEntry::fields`]. `given` becomes its [`SectionEntry::written`].
    fn normalize(&self, name: &str, given: &mut Fields) -> Result<Fields, InvalidField>;

    /// Completes the wanted [`SectionEntry::fields`] with stored ones that stay unless a request has them.
    fn inherit(&self, _wanted: &mut Fields, _stored: &Fields) {}

    /// Another scope that a change needs the right to write, and the field that needs it.
    fn also_needs(&self, _change: &EntryChange) -> Option<(Scope, &'static str)> {
        None
    }

    fn load<'a>(&'a self, context: &'a Context<'a>) -> SectionFuture<'a, Entries>;

    /// Creates, replaces or deletes an entry.
    fn write<'a>(
        &'a self,
        context: &'a Context<'a>,
        change: &'a EntryChange,
    ) -> SectionFuture<'a, ()>;

    /// What is wrong with its changes once all steps are rehearsed, by their indexes.
    fn recheck<'a>(
        &'a self,
        _context: &'a Context<'a>,
        _changes: &'a [&'a EntryChange],
    ) -> SectionFuture<'a, Vec<(usize, InvalidField)>> {
        Box::pin(async move { Ok(Vec::new()) })
    }
}
