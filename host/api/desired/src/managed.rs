//! Traits for reading and changing API resources, such as sites and webhooks. The API's routes and the desired-state
//! code both use them.

use portolan_access::Scope;
use portolan_api_types::resource::Resource;
use portolan_types::{Message, Revision};
use serde_json::Value;

use crate::error::DesiredError;
use crate::section::EntryChange;
use crate::state::{Context, DesiredState};

/// The future of an `async fn` that returns a `T` or fails with a [`DesiredError`].
pub trait Outcome<T>: Future<Output = Result<T, DesiredError>> + Send {}

impl<T, F: Future<Output = Result<T, DesiredError>> + Send> Outcome<T> for F {}

/// One resource with its revision.
pub(crate) type Found<R> = Result<(<R as Resource>::View, Revision), DesiredError>;

/// How a kind of resource is read and changed. A write with `expected` succeeds only if the resource has that revision.
pub trait Managed: Resource {
    /// The scope in which roles grant rights on this resource.
    const SCOPE: Scope;

    /// Extracts the operator's settings from the resource's API representation, for the audit log. `None` means that
    /// the audit log uses the stored document itself. That suits a document without secrets and without fields that the
    /// daemon maintains.
    const AUDITED: Option<fn(&Self::View) -> Value> = None;

    /// A valid `PUT` body, as an example for the API's description.
    fn example() -> Value;

    fn all(state: &DesiredState) -> impl Outcome<Vec<Self::View>>;

    fn find(state: &DesiredState, name: &str) -> impl Outcome<(Self::View, Revision)>;

    /// Creates or replaces a resource. The implementation parses `body` itself, so that its errors name the invalid
    /// field.
    fn store(
        state: &DesiredState,
        name: &str,
        body: Value,
        expected: Option<Revision>,
        options: Self::PutOptions,
    ) -> impl Outcome<(Self::View, Revision)>;

    fn remove(
        state: &DesiredState,
        name: &str,
        expected: Option<Revision>,
        options: Self::DeleteOptions,
    ) -> impl Outcome<()>;

    /// A warning, with a remedy, if the stored resource cannot work with this member's configuration.
    fn warning(
        _state: &DesiredState,
        _view: &Self::View,
    ) -> impl Future<Output = Option<Message>> + Send {
        std::future::ready(None)
    }
}

/// A resource that also takes JSON merge patches.
pub trait Patchable: Managed {
    /// A valid `PATCH` body, as an example for the API's description.
    fn example_patch() -> Value;

    fn merge(
        state: &DesiredState,
        name: &str,
        patch: Value,
        expected: Option<Revision>,
        options: Self::PutOptions,
    ) -> impl Outcome<(Self::View, Revision)>;
}

/// Runs the same generic code for each of several API resource types, for example to register their HTTP routes.
pub trait Visitor {
    fn visit<R: Managed>(&mut self);
}

/// Applies one changed entry of a desired-state file by storing or deleting its resource, such as a site. It acts like
/// an API request with default options.
pub(crate) async fn write<R: Managed>(
    context: &Context<'_>,
    change: &EntryChange,
    body: Value,
) -> Result<(), DesiredError> {
    let (state, name, expected) = (&context.state, &change.name, change.expected(context));
    match change.after {
        Some(_) => R::store(state, name, body, expected, Default::default()).await.map(drop),
        None => R::remove(state, name, expected, Default::default()).await,
    }
}
