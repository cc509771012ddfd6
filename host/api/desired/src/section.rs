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

/// The placeholder that is shown instead of a secret. In a request, it means "keep the stored secret".
pub(crate) const SET: &str = "set";

/// Dummy values that a dry run uses for a secret that was not given: an unresolvable URL for `url`, otherwise a text
/// that is valid base64.
const STAND_IN_URL: &str = "https://secret.invalid/unknown";
const STAND_IN: &str = "dGhpcyBzZWNyZXQgd2FzIG5vdCBnaXZlbiB5ZXQu";

/// The static properties of a section of the desired state.
pub(crate) struct SectionInfo {
    /// The section's key in the document, such as `line_sources`.
    pub(crate) key: &'static str,
    /// The word for one entry in messages, such as `line source`.
    pub(crate) noun: &'static str,
    pub(crate) scope: Scope,
    pub(crate) rights: Rights,
    /// The fields that are secrets, or maps of secrets. A nested field is written with a dot, as in `tls.key`.
    pub(crate) secrets: &'static [&'static str],
    /// Whether a stored secret stays when other fields of its entry change.
    pub(crate) keeps_secrets: bool,
    /// Whether this section of the desired state only configures objects, such as clusters, that must be deleted
    /// through their own API. `--prune` never deletes the entries of such a section.
    pub(crate) is_settings: bool,
    /// Whether, in this section of the desired state, a missing entry is equivalent to an empty entry.
    pub(crate) is_implied: bool,
    /// Whether changes in this section of the desired state do nothing but write to the store, so that several can be
    /// committed together.
    pub(crate) is_batched: bool,
    /// Whether `apply` must report a change's fields to the audit log, because the audit cannot read them from the
    /// stored documents.
    pub(crate) is_reported: bool,
}

/// How a role's name patterns limit its access to a section of the desired state. They match an entry's name or its
/// zone, or the role needs access to the whole section.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Rights {
    /// A role's name patterns do not apply: the role needs rights on the whole access scope.
    Whole,
    ByName,
    /// A role's name patterns are matched against the field `zone` of the desired-state entry.
    ByZone,
}

impl SectionInfo {
    /// The default properties of a desired-state section: it needs DNS rights, and its entries belong to no zone.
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

    /// What a role must have rights on to view this section of the desired state. Some sections need rights on the
    /// whole permission scope. For the others, rights on one entry name or zone are enough.
    pub(crate) fn any_target(&self) -> Target<'static> {
        match self.rights {
            Rights::Whole => Target::All,
            Rights::ByName | Rights::ByZone => Target::Unread,
        }
    }

    /// What a role needs rights on in order to access this desired-state entry. Depending on the section, that is the
    /// entry's name, the entry's zone, or the whole permission scope.
    pub(crate) fn target<'a>(&self, name: &'a str, entry: &'a SectionEntry) -> Target<'a> {
        match self.rights {
            Rights::Whole => Target::All,
            Rights::ByName => Target::One(name),
            Rights::ByZone => entry.text("zone").map_or(Target::All, Target::One),
        }
    }

    /// Finds the secrets among an entry's fields, and returns the path of each with a reference to its value.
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

    /// Removes the secret values from an entry's `fields` and returns them, leaving the placeholder [`SET`] in the
    /// place of each.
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

/// Secrets, keyed by the path of their field, such as `credentials.key`.
pub(crate) type Secrets = BTreeMap<String, SecretString>;

/// One entry of the desired state, such as one site, either as stored or as requested.
#[derive(Clone, Default)]
pub(crate) struct SectionEntry {
    /// The entry's fields in the canonical form that is compared and exported: sorted, without defaults, and with
    /// [`SET`] for secrets.
    pub(crate) fields: Fields,
    pub(crate) secrets: Secrets,
    /// The fields to write when this desired-state entry is stored. For an entry from a request, they are exactly as
    /// given, so that list indexes in errors match the request. For an entry from the store, they are the fields that
    /// `apply` must preserve, such as whether a site is drained.
    pub(crate) written: Fields,
    /// The revision of the stored document, used for compare-and-swap when the desired state is applied. `None` if the
    /// daemon also writes to the document, because the revision then changes on its own.
    pub(crate) revision: Option<Revision>,
    /// The entries that depend on this one and keep it from being pruned, such as `the provider ali`.
    pub(crate) users: Vec<Message>,
}

impl SectionEntry {
    /// Builds an entry from stored fields, moving any secrets out of them.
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

/// A desired-state entry, such as a site, that is to be created, changed or deleted.
pub(crate) struct EntryChange {
    pub(crate) section: &'static dyn Section,
    pub(crate) name: String,
    /// The entry's path in the request. For a deleted entry, the path of its section.
    pub(crate) path: Vec<String>,
    pub(crate) before: Option<SectionEntry>,
    pub(crate) after: Option<SectionEntry>,
    /// The paths of the secrets whose value changes.
    pub(crate) secrets: Vec<String>,
}

impl EntryChange {
    /// The request body that stores this changed entry. Secrets that the client gave are filled in, stored ones keep
    /// their placeholder, and missing ones get a dummy value.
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

    /// The paths of the secrets that are neither given nor stored. A change with missing secrets can be validated in a
    /// dry run, but not applied.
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

    /// The expected revision for the compare-and-swap that writes this change, or `None` to write unconditionally. A
    /// dry run always gets `None`, because it writes to a private copy of the store.
    pub(crate) fn expected(&self, context: &Context<'_>) -> Option<Revision> {
        let revision = self.before.as_ref().map_or(Some(Revision::ZERO), |it| it.revision);
        revision.filter(|_| !context.is_rehearsal)
    }
}

/// The boxed future that a section's methods return. It replaces `async_trait`, which makes the compiler prove for each
/// method again that [`Context`] is `Sync`, and so adds minutes to the build.
pub(crate) type SectionFuture<'a, T> = BoxFuture<'a, Result<T, DesiredError>>;

/// How the desired state's entries of one kind are read and written. Writes go through the subsystem that owns the
/// entries, which validates them.
pub(crate) trait Section: Sync {
    fn info(&self) -> &'static SectionInfo;

    /// The JSON Schema of an entry.
    fn schema(&self, generator: &mut SchemaGenerator) -> Value;

    /// Normalizes an entry's name to the spelling that the store uses.
    fn name(&self, written: &str) -> Result<String, Message> {
        Ok(written.to_owned())
    }

    /// Validates one entry without looking at others, and returns its fields in the canonical form that is compared and
    /// exported. `given` holds the fields from the request, which the caller later writes to the store
    /// ([`SectionEntry::written`]).
    fn normalize(&self, name: &str, given: &mut Fields) -> Result<Fields, InvalidField>;

    /// Fills in the fields that a request omits but that must keep their current value, by copying them from the stored
    /// entry to the requested entry.
    fn inherit(&self, _wanted: &mut Fields, _stored: &Fields) {}

    /// A second access scope in which the client needs write access for this change, and the field that requires it.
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

    /// Validates this section's changes again, after the dry run has made all changes of the desired-state request.
    /// Returns each problem with the index of its change.
    fn recheck<'a>(
        &'a self,
        _context: &'a Context<'a>,
        _changes: &'a [&'a EntryChange],
    ) -> SectionFuture<'a, Vec<(usize, InvalidField)>> {
        Box::pin(async move { Ok(Vec::new()) })
    }
}
