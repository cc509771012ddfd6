//! The hooks, hook credentials and maintenance windows of sites. One declaration gives each of them its API routes, its
//! section in the desired state and its audit entries.

use portolan_access::Scope;
use portolan_api_types::resource::{NoOptions, Resource};
use portolan_api_types::sites::{CredentialResource, HookResource, WindowResource};
use portolan_dns::InvalidField;
use portolan_site_model::{Hook, Window};
use portolan_types::mode::Mode;
use portolan_types::{Revision, ToMessage as _, from_json};
use schemars::SchemaGenerator;
use serde::Serialize;
use serde::de::DeserializeOwned;
use serde_json::{Value, json};

use super::known_sites::unknown_sites;
use crate::error::{DesiredError, refused_field};
use crate::fields::{Fields, keep_stored, parse_with, refuse_name, without};
use crate::managed::{self, Found, Managed, Visitor};
use crate::schema::entry_schema;
use crate::section::{Entries, EntryChange, Section, SectionEntry, SectionFuture, SectionInfo};
use crate::state::{Context, DesiredState};

/// Declares the API resource types that `Sites` stores, and their sections in desired-state files. Each declaration has
/// an expression `given`, which extracts the operator's settings from the resource, and an expression `revision`, which
/// gives the revision for compare-and-swap (`None` if the daemon also writes to the document). A resource with secrets
/// implements its section in a separate file.
macro_rules! declare {
    ($(
        $resource:ident in $collection:ident {
            given: |$view:ident| $given:expr,
            example: $example:tt,
            $(warning: $warning:ident,)?
            $(section: $key:literal of $spec:ty, revision: $revision:expr,)?
        }
    )*) => {
        /// The sections of the declared resources, each after the sections that it depends on.
        pub(super) const SECTIONS: &[&dyn Section] = &[$(&$resource),*];

        /// Calls the visitor for each of these API resource types: hook credentials, hooks and maintenance windows.
        pub fn visit_site_documents(visitor: &mut impl Visitor) {
            $(visitor.visit::<$resource>();)*
        }

        $(
            impl Managed for $resource {
                const SCOPE: Scope = Scope::Sites;
                const AUDITED: Option<fn(&Self::View) -> Value> = Some(|$view| json!($given));

                fn example() -> Value {
                    json!($example)
                }

                $(async fn warning(state: &DesiredState, view: &Self::View) -> Option<portolan_types::Message> {
                    state.sites.$warning(view).await
                })?

                async fn all(state: &DesiredState) -> Result<Vec<Self::View>, DesiredError> {
                    let all = state.sites.$collection().list().await?;
                    Ok(all.into_iter().map(|it| it.document).collect())
                }

                async fn find(state: &DesiredState, name: &str) -> Found<Self> {
                    let stored = state.sites.$collection().show(name).await?;
                    Ok((stored.document, stored.modified))
                }

                async fn store(
                    state: &DesiredState,
                    name: &str,
                    body: Value,
                    expected: Option<Revision>,
                    _: NoOptions,
                ) -> Found<Self> {
                    let stored = state.sites.$collection().set(parse(name, body)?, expected).await?;
                    Ok((stored.document, stored.modified))
                }

                async fn remove(
                    state: &DesiredState,
                    name: &str,
                    expected: Option<Revision>,
                    _: NoOptions,
                ) -> Result<(), DesiredError> {
                    Ok(state.sites.$collection().delete(name, expected).await?)
                }
            }

            $(impl Section for $resource {
                fn info(&self) -> &'static SectionInfo {
                    &const {
                        SectionInfo {
                            scope: Scope::Sites,
                            is_batched: true,
                            is_reported: true,
                            ..SectionInfo::new($key, <$resource as Resource>::NOUN)
                        }
                    }
                }

                fn schema(&self, generator: &mut SchemaGenerator) -> Value {
                    entry_schema::<$spec>(generator, &["name"])
                }

                fn normalize(&self, name: &str, given: &mut Fields) -> Result<Fields, InvalidField> {
                    refuse_name(given, "name")?;
                    let spec: $spec = parse_with(given, &json!({"name": name}))?;
                    spec.check().map_err(refused_field)?;
                    Ok(normal(name, &spec))
                }

                fn inherit(&self, wanted: &mut Fields, stored: &Fields) {
                    keep_stored(wanted, stored, "mode", &json!(Mode::Manage));
                }

                fn load<'a>(&'a self, context: &'a Context<'a>) -> SectionFuture<'a, Entries> {
                    Box::pin(async move {
                        let all = context.state.sites.$collection().list().await?;
                        let entries = all.into_iter().map(|stored| {
                            let $view = &stored.document;
                            let (name, revision) = ($given.name.clone(), $revision(stored.modified));
                            let fields = normal(&name, &$given);
                            (name, SectionEntry::stored(self.info(), fields, revision))
                        });
                        Ok(entries.collect())
                    })
                }

                fn write<'a>(
                    &'a self,
                    context: &'a Context<'a>,
                    change: &'a EntryChange,
                ) -> SectionFuture<'a, ()> {
                    Box::pin(managed::write::<Self>(context, change, change.body()))
                }

                fn recheck<'a>(
                    &'a self,
                    context: &'a Context<'a>,
                    changes: &'a [&'a EntryChange],
                ) -> SectionFuture<'a, Vec<(usize, InvalidField)>> {
                    Box::pin(unknown_sites(context, changes))
                }
            })?
        )*
    };
}

declare! {
    CredentialResource in credentials {
        given: |view| view,
        example: {"origin": "https://db.example.com:8008", "value": "Bearer the-token"},
    }
    HookResource in hooks {
        given: |hook| hook,
        example: {"when": "before", "phase": "traffic", "on": "evacuate", "approval": "Is the other site warm?"},
        warning: obstacle,
        section: "site_hooks" of Hook, revision: Some,
    }
    WindowResource in windows {
        given: |view| view.window,
        example: {"site": "sh", "action": "drill", "cron": "0 2 1 * *", "time_zone": "Asia/Shanghai"},
        section: "site_windows" of Window, revision: |_| None,
    }
}

fn normal(name: &str, spec: &impl Serialize) -> Fields {
    without(spec, &json!({"name": name}))
}

/// Parses a resource's body. Its `name` may be omitted, and otherwise must match the name in the path.
pub(super) fn parse<T: DeserializeOwned>(name: &str, mut body: Value) -> Result<T, InvalidField> {
    let Some(fields) = body.as_object_mut() else {
        return Err(InvalidField::new("", "the body must be a JSON object"));
    };
    if *fields.entry("name").or_insert_with(|| name.into()) != name {
        return Err(InvalidField::new("name", "differs from the name in the path; leave it out"));
    }
    // Reject a numeric secret here, because serde's error message would quote it.
    if body["value"].is_number() {
        return Err(InvalidField::new("value", "must be a text"));
    }
    from_json(&body).map_err(|error| {
        let at = Some(error.path().to_string()).filter(|path| path != ".");
        InvalidField::new(at.unwrap_or_default(), error.inner().to_message())
    })
}
