//! Hooks, their credentials, and windows. The audit gets what an operator has set, and not the stored documents, which
//! also have sealed values and the state of runs.

use portolan_access::Scope;
use portolan_api_types::resource::NoOptions;
use portolan_api_types::sites::{CredentialResource, HookResource, WindowResource, WindowView};
use portolan_types::from_json;
use serde::de::DeserializeOwned;
use serde_json::{Value, json};

use crate::replies::{Document, Found};
use crate::resource::{Served, WriteRequest};
use crate::{ApiError, ApiState};

/// Serves a collection of `Sites`. `audited` makes of a view what the audit compares.
macro_rules! serve {
    ($resource:ty, $collection:ident, audited: $audited:expr, example: $example:tt) => {
        impl Served for $resource {
            const SCOPE: Scope = Scope::Sites;

            fn example() -> Value {
                json!($example)
            }

            async fn load_all(state: &ApiState) -> Result<Vec<Self::View>, ApiError> {
                let all = state.sites.$collection.list().await?;
                Ok(all.into_iter().map(|it| it.document).collect())
            }

            async fn load(state: &ApiState, name: &str) -> Found<Self::View> {
                let stored = state.sites.$collection.show(name).await?;
                Ok(Document(stored.document, stored.modified))
            }

            async fn store(
                write: WriteRequest<'_>,
                body: Value,
                _: NoOptions,
            ) -> Found<Self::View> {
                let (collection, name) = (&write.state.sites.$collection, write.name);
                let given = parse(name, body)?;
                let before = collection.show(name).await.ok().map(|it| it.document);
                let stored = collection.set(given, write.revision).await?;
                let [before, after] =
                    [before, Some(stored.document.clone())].map(|it| it.map($audited));
                write.client.changed(&label::<Self>(name), before, after);
                Ok(Document(stored.document, stored.modified))
            }

            async fn remove(write: WriteRequest<'_>, _: NoOptions) -> Result<(), ApiError> {
                let (collection, name) = (&write.state.sites.$collection, write.name);
                let before = collection.show(name).await.ok().map(|it| it.document);
                collection.delete(name, write.revision).await?;
                write.client.changed(&label::<Self>(name), before.map($audited), ());
                Ok(())
            }
        }
    };
}

serve! {
    HookResource, hooks,
    audited: std::convert::identity,
    example: {"when": "before", "phase": "traffic", "on": "evacuate", "approval": "Is the other site warm?"}
}

serve! {
    CredentialResource, credentials,
    audited: std::convert::identity,
    example: {"origin": "https://db.example.com:8008", "value": "Bearer the-token"}
}

serve! {
    WindowResource, windows,
    audited: |view: WindowView| view.window,
    example: {"site": "sh", "action": "drill", "cron": "0 2 1 * *", "time_zone": "Asia/Shanghai"}
}

/// What the audit calls a document: `hook/promote`.
fn label<R: Served>(name: &str) -> String {
    format!("{}/{name}", R::NOUN)
}

/// Reads a body that may leave out its name.
fn parse<T: DeserializeOwned>(name: &str, mut body: Value) -> Result<T, ApiError> {
    let Some(fields) = body.as_object_mut() else {
        return Err(ApiError::invalid("the body must be a JSON object"));
    };
    if *fields.entry("name").or_insert_with(|| name.into()) != name {
        return Err(ApiError::invalid("differs from the name in the path; leave it out").at("name"));
    }
    // serde would repeat a secret that was written as a number.
    if body["value"].is_number() {
        return Err(ApiError::invalid("must be a text").at("value"));
    }
    from_json(&body).map_err(|error| ApiError {
        at: Some(error.path().to_string()).filter(|path| path != "."),
        ..ApiError::invalid(error.inner().to_string())
    })
}
