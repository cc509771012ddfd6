//! A builder for routes, similar to axum's. For each method, it also records whether the method needs read or write
//! access, and its OpenAPI description.

use std::sync::Arc;

use axum::extract::Request;
use axum::handler::Handler;
use axum::response::Response;
use futures_util::future::BoxFuture;
use http::Method;
use portolan_access::{Scope, Verb};
use serde_json::Value;

use crate::ApiState;
use crate::openapi::{Endpoint, Operation, Signature};

/// An entry in the table of routes. Every route must have an access scope.
pub(crate) struct Route {
    pub(crate) template: String,
    pub(crate) scope: Scope,
    pub(crate) handlers: Vec<(Method, AnyHandler)>,
    /// The route's methods, in the order in which they were added.
    pub(crate) endpoints: Vec<Endpoint>,
    /// Whether this route takes its DNS zone from the query string, as in `?zone=example.com`.
    pub(crate) has_zone_query: bool,
    /// The kinds of access (read, write) for which the route admits a role that is limited to some zones. The handler
    /// must then check the zone.
    pub(crate) handler_decides: &'static [Verb],
    /// Whether `access.public_status` opens the route to everybody.
    pub(crate) can_be_public: bool,
    /// The kind of data that the route's `GET` returns, if the audit records such reads.
    pub(crate) download: Option<Download>,
}

/// A kind of bulk read that is recorded in the audit log, although it changes nothing.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Download {
    /// A download of everything in the store.
    Backup,
    /// Many keys with their values, or the records of a zone.
    Export,
}

/// Starts a route, to which methods are then added.
pub(crate) fn route(template: impl Into<String>, scope: Scope) -> Route {
    Route {
        template: template.into(),
        scope,
        handlers: Vec::new(),
        endpoints: Vec::new(),
        has_zone_query: false,
        handler_decides: &[],
        can_be_public: false,
        download: None,
    }
}

impl Route {
    /// Marks the HTTP method that was most recently added to this route as a read operation, for example a `POST` that
    /// changes nothing.
    pub(crate) fn that_reads(self) -> Self {
        self.with_last(|last| last.verb = Verb::Read)
    }

    /// Marks the HTTP method that was most recently added to this route as a write operation, for example a `GET` that
    /// changes something.
    pub(crate) fn that_writes(self) -> Self {
        self.with_last(|last| last.verb = Verb::Write)
    }

    /// Extends the OpenAPI description of the method that was added last, with details that its handler's types do not
    /// show.
    pub(crate) fn also(self, describe: fn(&mut Operation<'_>)) -> Self {
        self.with_last(|last| last.descriptions.push(describe))
    }

    /// Sets the example request body of the method that was added last.
    pub(crate) fn example(self, body: Value) -> Self {
        self.with_last(|last| last.example = Some(body))
    }

    /// Marks the route as one that the option `access.public_status` opens to everybody.
    pub(crate) fn that_can_be_public(mut self) -> Self {
        self.can_be_public = true;
        self
    }

    /// Declares that the route's query selects a zone, as in `?zone=example.com`. Without that parameter, a request
    /// needs rights on all zones.
    pub(crate) fn of_one_zone(mut self) -> Self {
        self.has_zone_query = true;
        self
    }

    /// Leaves the per-zone permission check for `verbs` (read, write) to the handler. The route then does not reject a
    /// role that has access to only some zones.
    pub(crate) fn with_handler_deciding(mut self, verbs: &'static [Verb]) -> Self {
        self.handler_decides = verbs;
        self
    }

    /// Makes the audit record `GET` requests to this route.
    pub(crate) fn that_downloads(mut self, download: Download) -> Self {
        self.download = Some(download);
        self
    }

    fn with_last(mut self, change: impl FnOnce(&mut Endpoint)) -> Self {
        self.endpoints.last_mut().map(change);
        self
    }
}

pub(crate) type Answer = BoxFuture<'static, Response>;

/// A type-erased handler. Without erasure, axum's services are compiled once per handler, which would dominate this
/// crate's build time.
pub(crate) type AnyHandler = Box<dyn Fn(Request, Arc<ApiState>) -> Answer + Send + Sync>;

macro_rules! methods {
    ($($name:ident: $method:ident $verb:ident),*) => {
        impl Route {$(
            pub(crate) fn $name<H, T, A>(mut self, handler: H, summary: &str) -> Self
            where
                H: Handler<T, Arc<ApiState>, Future = Answer> + Signature<A>,
            {
                let call = move |request, state| handler.clone().call(request, state);
                self.handlers.push((Method::$method, Box::new(call)));
                self.endpoints.push(Endpoint {
                    method: Method::$method,
                    verb: Verb::$verb,
                    summary: summary.to_owned(),
                    descriptions: vec![H::describe],
                    example: None,
                });
                self
            }
        )*}
    };
}

methods! {
    get: GET Read,
    post: POST Write,
    put: PUT Write,
    patch: PATCH Write,
    delete: DELETE Write
}
