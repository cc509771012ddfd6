//! Resources, as the daemon keeps them. The routes of the API and the sections of the desired state change them the
//! same way.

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

/// How the domain of a resource reads and changes it. `expected` is the revision that it must have.
pub trait Managed: Resource {
    /// The scope in which roles have their rights on it.
    const SCOPE: Scope;

    /// What an operator has set, for the audit. None if the audit can read that from the stored document, which has
    /// nothing sealed and nothing of the daemon's own.
    const AUDITED: Option<fn(&Self::View) -> Value> = None;

    /// The body of a `PUT` that works, for the API's description.
    fn example() -> Value;

    fn all(state: &DesiredState) -> impl Outcome<Vec<Self::View>>;

    fn find(state: &DesiredState, name: &str) -> impl Outcome<(Self::View, Revision)>;

    /// Creates or replaces one. The domain parses the body, so that its errors name the field.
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

    /// Why one that is stored cannot work as this member is set up, and what to do.
    fn warning(
        _state: &DesiredState,
        _view: &Self::View,
    ) -> impl Future<Output = Option<Message>> + Send {
        std::future::ready(None)
    }
}

/// A resource that also takes JSON merge patches.
pub trait Patchable: Managed {
    /// The body of a `PATCH` that works, for the API's description.
    fn example_patch() -> Value;

    fn merge(
        state: &DesiredState,
        name: &str,
        patch: Value,
        expected: Option<Revision>,
        options: Self::PutOptions,
    ) -> impl Outcome<(Self::View, Revision)>;
}

/// Does something for each of several resources.
pub trait Visitor {
    fn visit<R: Managed>(&mut self);
}

/// Makes the change of an entry as a request without options would.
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
