//! The routes and handlers of every [`Resource`]. A resource only says how its domain crate reads and changes it.

use std::marker::PhantomData;

use axum::extract::{FromRequest, Request, State};
use axum::response::NoContent;
use portolan_access::{Scope, Verb};
use portolan_api_types::resource::Resource;
use portolan_consensus::Revision;
use schemars::JsonSchema;
use serde_json::{Value, json};

use crate::identity::Client;
use crate::json::Json;
use crate::openapi::{Argument, Operation};
use crate::params::{Names, Params};
use crate::preconditions::{Preconditions, revision};
use crate::replies::{Document, Found};
use crate::route::{Route, route};
use crate::{ApiError, ApiState, Shared};

/// A resource that this server has.
pub(crate) trait Served: Resource {
    /// The scope in which roles have their rights on it.
    const SCOPE: Scope;

    /// The verbs with which a role with some zones passes the guard. [`Served::shown`] and the writes then decide.
    const HANDLER_DECIDES: &[Verb] = &[];

    /// What a client may see of one; none if it may not see it at all.
    fn shown(_client: &Client, view: Self::View) -> Option<Self::View> {
        Some(view)
    }

    /// The body of a `PUT` that works, for the API's description.
    fn example() -> Value;

    fn load_all(state: &ApiState) -> impl Outcome<Vec<Self::View>>;

    fn load(state: &ApiState, name: &str) -> impl Outcome<Document<Self::View>>;

    /// Creates or replaces one. The domain crate parses the body, so that its errors name the field.
    fn store(
        write: WriteRequest<'_>,
        body: Value,
        options: Self::PutOptions,
    ) -> impl Outcome<Document<Self::View>>;

    fn remove(write: WriteRequest<'_>, options: Self::DeleteOptions) -> impl Outcome<()>;
}

/// A resource that also takes JSON merge patches.
pub(crate) trait Patchable: Served {
    /// The body of a `PATCH` that works, for the API's description.
    fn example_patch() -> Value;

    fn merge(
        write: WriteRequest<'_>,
        patch: Value,
        options: Self::PutOptions,
    ) -> impl Outcome<Document<Self::View>>;
}

/// The future of an `async fn` that returns a `T` or fails with an [`ApiError`].
pub(crate) trait Outcome<T>: Future<Output = Result<T, ApiError>> + Send {}

impl<T, F: Future<Output = Result<T, ApiError>> + Send> Outcome<T> for F {}

/// Who changes or deletes which document.
#[derive(Clone, Copy)]
pub(crate) struct WriteRequest<'a> {
    pub(crate) state: &'a ApiState,
    pub(crate) client: &'a Client,
    pub(crate) name: &'a str,
    /// The revision that the document must have; none for any.
    pub(crate) revision: Option<Revision>,
}

/// The routes of a resource that takes patches: one for the list, and one for a document.
pub(crate) fn routes<R: Patchable>() -> [Route; 2] {
    let [all, one] = routes_at::<R>(R::PATH, "");
    let one = one.patch(patch::<R>, &format!("Patch a {}", R::NOUN));
    [all, one.example(R::example_patch())]
}

/// The routes without `PATCH`, below any path. `suffix` ends their summaries, from which the ids of operations follow.
pub(crate) fn routes_at<R: Served>(path: &str, suffix: &str) -> [Route; 2] {
    let noun = R::NOUN;
    [
        route(path, R::SCOPE).get(list::<R>, &format!("List {noun}s{suffix}")),
        route(format!("{path}/{{{}}}", R::KEY), R::SCOPE)
            .get(get::<R>, &format!("Get a {noun}{suffix}"))
            .put(put::<R>, &format!("Put a {noun}{suffix}"))
            .example(R::example())
            .delete(delete::<R>, &format!("Delete a {noun}{suffix}")),
    ]
    .map(|route| route.with_handler_deciding(R::HANDLER_DECIDES))
}

async fn list<R: Served>(State(state): Shared, client: Client) -> Result<Json<R::List>, ApiError> {
    let all = R::load_all(&state).await?.into_iter();
    Ok(Json(Vec::from_iter(all.filter_map(|view| R::shown(&client, view))).into()))
}

async fn get<R: Served>(
    State(state): Shared,
    client: Client,
    Names(name): Names,
) -> Found<R::View> {
    let Document(view, revision) = R::load(&state, &name).await?;
    let view = R::shown(&client, view).ok_or_else(|| hidden(R::NOUN, &name))?;
    Ok(Document(view, revision))
}

/// The error for one that a client may not see.
pub(crate) fn hidden(noun: &str, name: &str) -> ApiError {
    ApiError::not_found(format!("no {noun} of the zones that this role may read is called {name}"))
}

async fn put<R: Served>(
    State(state): Shared,
    client: Client,
    Names(name): Names,
    Params(options): Params<R::PutOptions>,
    conditions: Preconditions,
    Unparsed(body, _): Unparsed<R::Spec>,
) -> Found<R::View> {
    let write = WriteRequest::new(&state, &client, &name);
    let store = |revision| R::store(WriteRequest { revision, ..write }, body.clone(), options);
    conditions.apply(|| write.current::<R>(), store).await
}

async fn patch<R: Patchable>(
    State(state): Shared,
    client: Client,
    Names(name): Names,
    Params(options): Params<R::PutOptions>,
    conditions: Preconditions,
    Unparsed(patch, _): Unparsed<Patch<R::Spec>>,
) -> Found<R::View> {
    let write = WriteRequest::new(&state, &client, &name);
    let merge = |revision| R::merge(WriteRequest { revision, ..write }, patch.clone(), options);
    conditions.apply(|| write.current::<R>(), merge).await
}

async fn delete<R: Served>(
    State(state): Shared,
    client: Client,
    Names(name): Names,
    Params(options): Params<R::DeleteOptions>,
    conditions: Preconditions,
) -> Result<NoContent, ApiError> {
    let write = WriteRequest::new(&state, &client, &name);
    let remove = |revision| R::remove(WriteRequest { revision, ..write }, options);
    conditions.apply(|| write.current::<R>(), remove).await?;
    Ok(NoContent)
}

impl<'a> WriteRequest<'a> {
    pub(crate) fn new(state: &'a ApiState, client: &'a Client, name: &'a str) -> Self {
        Self { state, client, name, revision: None }
    }

    /// The revision that the document has now; none if it does not exist.
    async fn current<R: Served>(self) -> Result<Option<Revision>, ApiError> {
        revision(R::load(self.state, self.name), |document| document.1).await
    }
}

/// JSON that is meant to be a `T`.
pub(crate) struct Unparsed<T>(pub(crate) Value, pub(crate) PhantomData<fn() -> T>);

/// A JSON merge patch of a `T`.
struct Patch<T>(PhantomData<T>);

impl<S: Sync, T> FromRequest<S> for Unparsed<T> {
    type Rejection = ApiError;

    async fn from_request(request: Request, state: &S) -> Result<Self, ApiError> {
        let Json(body) = Json::from_request(request, state).await?;
        Ok(Self(body, PhantomData))
    }
}

impl<T: JsonSchema> Argument for Unparsed<T> {
    fn describe(operation: &mut Operation<'_>) {
        operation.takes::<T>();
    }
}

impl<T: JsonSchema> Argument for Unparsed<Patch<T>> {
    fn describe(operation: &mut Operation<'_>) {
        let description = format!(
            "A JSON merge patch (RFC 7396) of a `{}Input`: `null` removes a field.",
            T::schema_name()
        );
        let schema = json!({"type": "object", "description": description});
        operation.body("application/merge-patch+json", schema, true);
    }
}
