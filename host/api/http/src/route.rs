//! A route and its methods. They are built like axum's, and also tell what each does with the route's scope, and how
//! it is described.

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

/// A line of the table of routes. There is none without a scope.
pub(crate) struct Route {
    pub(crate) template: String,
    pub(crate) scope: Scope,
    pub(crate) handlers: Vec<(Method, AnyHandler)>,
    /// In the order in which they were added.
    pub(crate) endpoints: Vec<Endpoint>,
    /// Whether the query selects a zone: `?zone=example.com`.
    pub(crate) has_zone_query: bool,
    /// With these verbs, a role with some zones passes the guard.
    pub(crate) handler_decides: &'static [Verb],
    /// Whether `access.public_status` opens the route to everybody.
    pub(crate) can_be_public: bool,
    /// What its `GET` hands out, if the audit records that.
    pub(crate) download: Option<Download>,
}

/// A read that the audit records.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Download {
    /// Everything in the store.
    Backup,
    /// Many keys with their values, or the records of a zone.
    Export,
}

/// A route without methods.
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
    /// The last method only reads, although others of its kind change something.
    pub(crate) fn that_reads(self) -> Self {
        self.with_last(|last| last.verb = Verb::Read)
    }

    /// The last method changes something, although others of its kind only read.
    pub(crate) fn that_writes(self) -> Self {
        self.with_last(|last| last.verb = Verb::Write)
    }

    /// Adds to the last method's description what the types of its handler do not show.
    pub(crate) fn also(self, describe: fn(&mut Operation<'_>)) -> Self {
        self.with_last(|last| last.descriptions.push(describe))
    }

    /// An example of the last method's body.
    pub(crate) fn example(self, body: Value) -> Self {
        self.with_last(|last| last.example = Some(body))
    }

    /// The option `access.public_status` opens the route to everybody.
    pub(crate) fn that_can_be_public(mut self) -> Self {
        self.can_be_public = true;
        self
    }

    /// The query selects a zone: `?zone=example.com`. Without it, the request is about all zones.
    pub(crate) fn of_one_zone(mut self) -> Self {
        self.has_zone_query = true;
        self
    }

    /// With these verbs, a role with some zones passes the guard. The handler must then decide for each zone.
    pub(crate) fn with_handler_deciding(mut self, verbs: &'static [Verb]) -> Self {
        self.handler_decides = verbs;
        self
    }

    /// The audit records the route's `GET`.
    pub(crate) fn that_downloads(mut self, download: Download) -> Self {
        self.download = Some(download);
        self
    }

    /// The description marks all of its methods as deprecated.
    pub(crate) fn that_is_deprecated(mut self) -> Self {
        for endpoint in &mut self.endpoints {
            endpoint.descriptions.push(|it| it.deprecate());
        }
        self
    }

    fn with_last(mut self, change: impl FnOnce(&mut Endpoint)) -> Self {
        self.endpoints.last_mut().map(change);
        self
    }
}

pub(crate) type Answer = BoxFuture<'static, Response>;

/// A handler without its type. Otherwise axum's services are compiled for each handler, which takes longer than all
/// else in this crate.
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
