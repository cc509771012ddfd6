//! The routes and handlers of every [`Managed`] resource.

use std::marker::PhantomData;

use axum::extract::{FromRequest, Request, State};
use axum::response::NoContent;
use portolan_access::{Scope, Target, Verb};
use portolan_consensus::Revision;
use portolan_desired::{DesiredState, Managed, Patchable, Visitor, plain_credentials};
use portolan_steering::changed_grant;
use portolan_types::{Joined as _, Message, message};
use schemars::JsonSchema;
use serde_json::{Value, json};

use crate::identity::Client;
use crate::json::Json;
use crate::openapi::{Argument, Operation};
use crate::params::{Names, Params};
use crate::preconditions::{Preconditions, revision};
use crate::replies::{Document, Found, Warned};
use crate::route::{Route, route};
use crate::{ApiError, ApiState, Shared};

/// Access checks for a resource, in addition to the guard's check of its scope.
pub(crate) trait Rights<R: Managed>: 'static {
    /// The operations (read, write) for which this trait's methods check the permission for each zone. For these
    /// operations, the route lets a role through even if it may access only some zones.
    const HANDLER_DECIDES: &[Verb] = &[];

    /// Redacts a resource for a client. Returns `None` if the client may not see it at all.
    fn shown(_client: &Client, view: R::View) -> Option<R::View> {
        Some(view)
    }

    /// Refuses a change that the client may not make. Returns the revision that the write must expect, so that the
    /// resource cannot change after this check.
    fn check(
        write: WriteRequest<'_>,
        _change: WriteKind<'_>,
    ) -> impl Future<Output = Result<Option<Revision>, ApiError>> + Send {
        std::future::ready(Ok(write.revision))
    }
}

/// No additional access checks: the right on the resource's scope is enough.
pub(crate) struct ByScope;

impl<R: Managed> Rights<R> for ByScope {}

/// An access check for API resources that use a plugin. A change needs write access to plugins if it lets the plugin
/// contact new hosts, or changes how hosts are reached.
pub(crate) struct ByGrants;

impl<R: Managed> Rights<R> for ByGrants {
    async fn check(
        write: WriteRequest<'_>,
        change: WriteKind<'_>,
    ) -> Result<Option<Revision>, ApiError> {
        let may_grant = write.client.may(Scope::Plugins, Verb::Write, Target::All);
        let (body, refusal) = match (change, may_grant) {
            (WriteKind::Put(body), Err(refusal)) if body["plugin"].is_string() => (body, refusal),
            _ => return Ok(write.revision),
        };
        let (before, found) = R::find(&write.state.desired(), write.name).await.ok().unzip();
        let before = R::AUDITED.zip(before).map(|(given, view)| given(&view)).unwrap_or_default();
        let granted = before["hosts"].as_array().map(Vec::as_slice).unwrap_or_default();
        let is_new =
            body["hosts"].as_array().into_iter().flatten().any(|host| !granted.contains(host));
        match is_new.then_some("hosts").or(changed_grant(&before, body)) {
            None => Ok(write.revision.or(found)),
            Some(field) => Err(refusal.at(field)),
        }
    }
}

/// What a request does to a resource.
pub(crate) enum WriteKind<'a> {
    Put(&'a Value),
    Patch(&'a Value),
    Delete,
    /// A command to the resource, such as "fail this service back". It leaves the resource's settings unchanged.
    Order,
}

/// A request to change or delete a document: the client, the document's name and its expected revision.
#[derive(Clone, Copy)]
pub(crate) struct WriteRequest<'a> {
    pub(crate) state: &'a ApiState,
    pub(crate) client: &'a Client,
    pub(crate) name: &'a str,
    /// The revision that the document must have. `None` accepts any revision.
    pub(crate) revision: Option<Revision>,
}

/// The routes of a resource that takes patches: one for the list, and one for a document.
pub(crate) fn routes<R: Patchable, G: Rights<R>>() -> [Route; 2] {
    let [all, one] = routes_without_patch::<R, G>();
    let one = one.patch(patch::<R, G>, &format!("Patch a {}", R::NOUN));
    [all, one.example(R::example_patch())]
}

/// The list and item routes of a resource, without `PATCH`.
pub(crate) fn routes_without_patch<R: Managed, G: Rights<R>>() -> [Route; 2] {
    let (path, noun) = (R::PATH, R::NOUN);
    [
        route(path, R::SCOPE).get(list::<R, G>, &format!("List {noun}s")),
        route(format!("{path}/{{{}}}", R::KEY), R::SCOPE)
            .get(get::<R, G>, &format!("Get a {noun}"))
            .put(put::<R, G>, &format!("Put a {noun}"))
            .example(R::example())
            .delete(delete::<R, G>, &format!("Delete a {noun}")),
    ]
    .map(|route| route.with_handler_deciding(G::HANDLER_DECIDES))
}

/// Collects HTTP routes: each call of `visit` adds the routes of one API resource type.
pub(crate) struct Routes(pub(crate) Vec<Route>);

impl Visitor for Routes {
    fn visit<R: Managed>(&mut self) {
        self.0.extend(routes_without_patch::<R, ByScope>());
    }
}

async fn list<R: Managed, G: Rights<R>>(
    State(state): Shared,
    client: Client,
) -> Result<Json<R::List>, ApiError> {
    let all = R::all(&state.desired()).await?.into_iter();
    Ok(Json(Vec::from_iter(all.filter_map(|view| G::shown(&client, view))).into()))
}

async fn get<R: Managed, G: Rights<R>>(
    State(state): Shared,
    client: Client,
    Names(name): Names,
) -> Found<R::View> {
    let (view, revision) = R::find(&state.desired(), &name).await?;
    let view = G::shown(&client, view).ok_or_else(|| hidden(R::NOUN, &name))?;
    Ok(Document(view, revision))
}

/// The 404 error for a resource that the client may not see.
pub(crate) fn hidden(noun: &str, name: &str) -> ApiError {
    ApiError::not_found(message!(
        "api-no-zones-role-may-read",
        "no {noun} of the zones that this role may read is called {name}"
    ))
}

async fn put<R: Managed, G: Rights<R>>(
    State(state): Shared,
    client: Client,
    Names(name): Names,
    Params(options): Params<R::PutOptions>,
    conditions: Preconditions,
    Unparsed(body, _): Unparsed<R::Spec>,
) -> Result<Warned<Document<R::View>>, ApiError> {
    let (write, domains, body) =
        (WriteRequest::new(&state, &client, &name), &state.desired(), &body);
    let store = |revision| async move {
        let expected = G::check(WriteRequest { revision, ..write }, WriteKind::Put(body)).await?;
        let before = write.audited::<R>().await;
        let (view, revision) =
            R::store(domains, write.name, body.clone(), expected, options).await?;
        write.tell_audit::<R>(before, Some(&view));
        Ok::<_, ApiError>(Document(view, revision))
    };
    let stored = conditions.apply(|| write.current::<R>(), store).await?;
    let warning = warning::<R>(domains, body, &stored.0).await;
    Ok(Warned(stored, warning))
}

async fn patch<R: Patchable, G: Rights<R>>(
    State(state): Shared,
    client: Client,
    Names(name): Names,
    Params(options): Params<R::PutOptions>,
    conditions: Preconditions,
    Unparsed(patch, _): Unparsed<Patch<R::Spec>>,
) -> Result<Warned<Document<R::View>>, ApiError> {
    let (write, domains, patch) =
        (WriteRequest::new(&state, &client, &name), &state.desired(), &patch);
    let merge = |revision| async move {
        let expected =
            G::check(WriteRequest { revision, ..write }, WriteKind::Patch(patch)).await?;
        let before = write.audited::<R>().await;
        let (view, revision) =
            R::merge(domains, write.name, patch.clone(), expected, options).await?;
        write.tell_audit::<R>(before, Some(&view));
        Ok::<_, ApiError>(Document(view, revision))
    };
    let stored = conditions.apply(|| write.current::<R>(), merge).await?;
    let warning = warning::<R>(domains, patch, &stored.0).await;
    Ok(Warned(stored, warning))
}

/// What the client should know about the resource that its `request` has just written.
async fn warning<R: Managed>(
    state: &DesiredState,
    request: &Value,
    view: &R::View,
) -> Option<Message> {
    let plain = request.get("credentials").and_then(|_| plain_credentials(request, &json!(view)));
    let all = Vec::from_iter(R::warning(state, view).await.into_iter().chain(plain));
    (!all.is_empty()).then(|| all.joined("; "))
}

async fn delete<R: Managed, G: Rights<R>>(
    State(state): Shared,
    client: Client,
    Names(name): Names,
    Params(options): Params<R::DeleteOptions>,
    conditions: Preconditions,
) -> Result<NoContent, ApiError> {
    let (write, domains) = (WriteRequest::new(&state, &client, &name), &state.desired());
    let remove = |revision| async move {
        let expected = G::check(WriteRequest { revision, ..write }, WriteKind::Delete).await?;
        let before = write.audited::<R>().await;
        R::remove(domains, write.name, expected, options).await?;
        write.tell_audit::<R>(before, None);
        Ok::<_, ApiError>(())
    };
    conditions.apply(|| write.current::<R>(), remove).await?;
    Ok(NoContent)
}

impl<'a> WriteRequest<'a> {
    pub(crate) fn new(state: &'a ApiState, client: &'a Client, name: &'a str) -> Self {
        Self { state, client, name, revision: None }
    }

    /// The document's current revision, or `None` if it does not exist.
    async fn current<R: Managed>(self) -> Result<Option<Revision>, ApiError> {
        revision(R::find(&self.state.desired(), self.name), |found| found.1).await
    }

    /// Loads the resource's current settings, as the "before" value of the audit entry. Returns `None` for resource
    /// types whose stored document the audit log uses directly.
    async fn audited<R: Managed>(self) -> Option<Value> {
        let audited = R::AUDITED?;
        let (view, _) = R::find(&self.state.desired(), self.name).await.ok()?;
        Some(audited(&view))
    }

    fn tell_audit<R: Managed>(self, before: Option<Value>, after: Option<&R::View>) {
        if let Some(audited) = R::AUDITED {
            let what = format!("{}/{}", R::NOUN.replace(' ', "-"), self.name);
            self.client.changed(&what, before, after.map(audited));
        }
    }
}

/// A JSON body that the OpenAPI document describes as a `T`, but that is not deserialized yet.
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
