//! The router: the table of routes, each behind its middleware.

use std::sync::Arc;

use axum::Router;
use axum::extract::Request;
use axum::handler::Handler as _;
use axum::routing::any;
use http::Method;
use portolan_access::{Scope, Verb};

use crate::ApiState;
use crate::guard::Guard;
use crate::middleware::Middleware;
use crate::route::{Answer, Route};
use crate::routes::{of_keys, table};

/// One method of one route.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RouteMethod {
    /// The path, with its parameters: `/api/v1/plugins/{name}`.
    pub template: String,
    /// The HTTP method.
    pub method: Method,
    /// The access scope that the route belongs to.
    pub scope: Scope,
    /// Whether the method reads or writes in its scope.
    pub verb: Verb,
}

/// All methods of all routes, in the order of the table.
#[inline]
pub fn routes() -> Vec<RouteMethod> {
    let of_route = |route: Route| {
        let endpoints = route.endpoints.into_iter();
        endpoints.map(move |endpoint| RouteMethod {
            template: route.template.replace("{*", "{"),
            method: endpoint.method,
            scope: route.scope,
            verb: endpoint.verb,
        })
    };
    all().flat_map(of_route).collect()
}

#[inline]
fn all() -> impl Iterator<Item = Route> {
    table().into_iter().flat_map(|(_, routes)| routes)
}

/// Builds the router for a daemon, with each route behind its middleware.
#[inline]
pub fn router(state: Arc<ApiState>) -> Router {
    let mut router = Router::new();
    for route in all() {
        router = router.route(&route.template.clone(), any(middleware(route, &state)));
    }
    // All unknown paths share the route label `unknown` in the metrics.
    let nowhere = Middleware::new("unknown", Vec::new(), Guard::public(&state), &state.http);
    router.fallback(nowhere).with_state(state)
}

fn middleware(route: Route, state: &ApiState) -> Middleware {
    let guard = Guard::new(state, &route);
    Middleware::new(&route.template, route.handlers, guard, &state.http)
}

/// A fast path for `POST` requests to the KV routes that have no path parameters. It runs the same middleware but
/// bypasses axum's router, whose layers each add allocations.
pub(crate) struct Shortcuts {
    routes: Vec<(String, Middleware)>,
    state: Arc<ApiState>,
}

impl Shortcuts {
    pub(crate) fn new(state: Arc<ApiState>) -> Self {
        let plain = of_keys().filter(|it| !it.template.contains('{'));
        let routes = plain.map(|it| (it.template.clone(), middleware(it, &state)));
        let routes = routes.collect();
        Self { routes, state }
    }

    /// Returns the handler for a request, if it is a `POST` to one of the fast-path routes.
    pub(crate) fn find<'a>(
        &'a self,
        request: &Request,
    ) -> Option<impl FnOnce(Request) -> Answer + use<'a>> {
        let path = (request.method() == Method::POST).then(|| request.uri().path())?;
        let (_, route) = self.routes.iter().find(|(known, _)| known == path)?;
        Some(|request| route.clone().call(request, Arc::clone(&self.state)))
    }
}
