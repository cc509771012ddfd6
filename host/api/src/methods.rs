//! The methods of one route. They are built like axum's, and also tell what each does with the route's scope.

use std::sync::Arc;

use axum::handler::Handler;
use axum::routing::MethodRouter;
use http::Method;
use portolan_access::Verb;

use crate::ApiState;

/// The handlers of a route, by method.
pub(crate) struct Methods {
    pub(crate) handlers: MethodRouter<Arc<ApiState>>,
    /// In the order in which they were added.
    pub(crate) verbs: Vec<(Method, Verb)>,
    /// Whether the query selects a zone: `?zone=example.com`.
    pub(crate) has_zone_query: bool,
    /// Whether `access.public_status` opens the route to everybody.
    pub(crate) can_be_public: bool,
}

impl Methods {
    fn new() -> Self {
        Self {
            handlers: MethodRouter::new(),
            verbs: Vec::new(),
            has_zone_query: false,
            can_be_public: false,
        }
    }

    /// The last method only reads, although others of its kind change something.
    pub(crate) fn that_reads(mut self) -> Self {
        if let Some((_, verb)) = self.verbs.last_mut() {
            *verb = Verb::Read;
        }
        self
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
}

macro_rules! methods {
    ($($name:ident: $method:ident $verb:ident),*) => {
        $(
            pub(crate) fn $name<H, T>(handler: H) -> Methods
            where
                H: Handler<T, Arc<ApiState>>,
                T: 'static,
            {
                Methods::new().$name(handler)
            }
        )*

        impl Methods {
            $(
                pub(crate) fn $name<H, T>(mut self, handler: H) -> Self
                where
                    H: Handler<T, Arc<ApiState>>,
                    T: 'static,
                {
                    self.handlers = self.handlers.$name(handler);
                    self.verbs.push((Method::$method, Verb::$verb));
                    self
                }
            )*
        }
    };
}

methods! {
    get: GET Read,
    post: POST Write,
    put: PUT Write,
    patch: PATCH Write,
    delete: DELETE Write
}
