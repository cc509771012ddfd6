//! The router: the table of routes, each behind its middleware.

use std::sync::Arc;

use axum::Router;
use axum::routing::any;
use http::Method;
use portolan_access::{Scope, Verb};

use crate::ApiState;
use crate::guard::Guard;
use crate::middleware::Middleware;
use crate::route::Route;
use crate::routes::table;

/// One method of one route.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RouteMethod {
    /// The path, with its parameters: `/api/v1/plugins/{name}`.
    pub template: String,
    /// The HTTP method.
    pub method: Method,
    /// The part of the API that it belongs to.
    pub scope: Scope,
    /// What it does there.
    pub verb: Verb,
}

/// All methods of all routes, in the order of the table.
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

fn all() -> impl Iterator<Item = Route> {
    table().into_iter().flat_map(|(_, routes)| routes)
}

/// All routes over one daemon. Each gets its middleware.
pub fn router(state: Arc<ApiState>) -> Router {
    let mut router = Router::new();
    for route in all() {
        let guard = Guard::new(&state, &route);
        let middleware = Middleware::new(&route.template, route.handlers, guard, &state.http);
        router = router.route(&route.template, any(middleware));
    }
    // All other paths count as one route.
    let nowhere = Middleware::new("unknown", Vec::new(), Guard::public(&state), &state.http);
    router.fallback(nowhere).with_state(state)
}
