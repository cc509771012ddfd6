//! The middleware of every route: runs the route's guard, enforces a timeout, catches panics, and records metrics and
//! audit entries. Its errors use the route's own format.

use std::panic::AssertUnwindSafe;
use std::sync::Arc;

use axum::extract::Request;
use axum::handler::Handler;
use axum::response::{IntoResponse as _, Response};
use futures_util::FutureExt;
use http::{Method, StatusCode, header};
use portolan_access::{Identity, Scope, Target, Verb};
use portolan_types::{HANDLER_TIME, message};
use tokio::time::Instant;
use tracing::{Instrument as _, Span};

use crate::answer::CLUSTER;
use crate::audited::Audited;
use crate::error::FullerError;
use crate::form::Form;
use crate::guard::Guard;
use crate::http_metrics::{HttpMetrics, RouteMetrics};
use crate::permitted_body::{count, counted_length, hold};
use crate::route::{Answer, AnyHandler};
use crate::{ApiError, ApiState};

/// The middleware of one route, with its handlers. It is a single axum handler, because each tower layer would cost
/// several allocations per request. `Clone` is cheap.
#[derive(Clone)]
pub(crate) struct Middleware(Arc<Route>);

struct Route {
    template: String,
    /// The handler of each method. Empty for the fallback that answers unknown paths.
    handlers: Vec<(Method, AnyHandler)>,
    guard: Guard,
    form: Form,
    metrics: RouteMetrics,
}

impl Middleware {
    pub(crate) fn new(
        template: &str,
        handlers: Vec<(Method, AnyHandler)>,
        guard: Guard,
        metrics: &HttpMetrics,
    ) -> Self {
        Self(Arc::new(Route {
            template: template.to_owned(),
            handlers,
            guard,
            form: Form::of(template),
            metrics: metrics.route(template),
        }))
    }
}

impl Route {
    /// Calls the handler of the request's method.
    fn dispatch(&self, request: Request, state: Arc<ApiState>) -> Answer {
        let asked = match *request.method() {
            Method::HEAD => &Method::GET,
            _ => request.method(),
        };
        match self.handlers.iter().find(|(method, _)| method == asked) {
            Some((_, handler)) => match cluster_in(request.uri().path()) {
                Some(cluster) => Box::pin(CLUSTER.scope(cluster, handler(request, state))),
                None => handler(request, state),
            },
            None => Box::pin(std::future::ready(self.without_handler(&request))),
        }
    }

    fn without_handler(&self, request: &Request) -> Response {
        let (method, path) = (request.method(), request.uri().path());
        if self.handlers.is_empty() {
            return ApiError::not_found(message!(
                "api-there-is-nothing-at",
                "there is nothing at {method} {path}"
            ))
            .into_response();
        }
        let allowed = self.handlers.iter().map(|(method, _)| match *method {
            Method::GET => "GET,HEAD",
            _ => method.as_str(),
        });
        let text = message!(
            "api-not-support-allow-header-lists",
            "{path} does not support {method}; the Allow header lists the methods that it supports"
        );
        let error = ApiError::new(StatusCode::METHOD_NOT_ALLOWED, "method_not_allowed", text);
        ([(header::ALLOW, Vec::from_iter(allowed).join(","))], error).into_response()
    }

    /// Builds the final response, and records the request's outcome in the audit and the metrics.
    fn close(
        &self,
        answer: Result<Response, ApiError>,
        record: Option<Audited>,
        (method, began): (Method, Instant),
    ) -> Response {
        let response = answer.unwrap_or_else(|error| self.form.respond(error));
        self.guard.close(record, &response);
        self.metrics.record(&method, response.status(), began.elapsed());
        response
    }

    /// Creates the tracing span of an admitted request. Health probes and metrics scrapes get none, because they would
    /// only flood the collector.
    fn span(&self, request: &Request) -> Span {
        if !self.guard.is_traced() {
            return Span::none();
        }
        let span = portolan_trace::root!(
            "request",
            otel.name = format!("{} {}", request.method(), self.template),
            otel.kind = "server",
            http.request.method = request.method().as_str(),
            http.route = self.template,
            http.response.status_code = tracing::field::Empty,
        );
        if let Some(traceparent) = request.headers().get("traceparent") {
            portolan_trace::continue_from(&span, traceparent.as_bytes());
        }
        span
    }
}

impl Handler<Middleware, Arc<ApiState>> for Middleware {
    type Future = Answer;

    fn call(self, mut request: Request, state: Arc<ApiState>) -> Answer {
        let (Self(route), asked) = (self, (request.method().clone(), Instant::now()));
        let admitted = match route.guard.admit(&mut request) {
            Ok(admitted) => admitted,
            Err(refused) => {
                return Box::pin(async move {
                    let (error, record) = route.guard.settle(*refused).await;
                    route.close(Err(error), record, asked)
                });
            }
        };
        let span = route.span(&request);
        let state = match &admitted.supervisor {
            Some(it) => Arc::new(state.through(it.handle(&state.member), route.guard.scope)),
            None => state,
        };
        let handler = route.dispatch(request, state);
        Box::pin(async move {
            let handler = match &admitted.supervisor {
                // Box this large future: unboxed, it would enlarge the future of every request, including plain reads.
                Some(supervisor) => Box::pin(supervisor.run(handler)).left_future(),
                None => handler.map(Ok).right_future(),
            };
            let answer = contained(handler).instrument(span.clone()).await;
            let answer = answer.and_then(|answer| told_to(&admitted.identity, answer));
            let (checking, identity) = (Arc::clone(&route), admitted.identity);
            let is_admitted = move || checking.guard.still_admits(&identity);
            let held = match answer.map(|answer| (counted_length(&answer), answer)) {
                Ok((Some(length), answer)) => {
                    Box::pin(count(answer, length, admitted.permit, admitted.is_change)).await
                }
                other => other.and_then(|(_, answer)| hold(answer, admitted.permit, is_admitted)),
            };
            let record = admitted.supervisor.and_then(|it| it.finish());
            let response = route.close(held, record, asked);
            let status = response.status();
            span.record("http.response.status_code", i64::from(status.as_u16()));
            if status.is_server_error() {
                portolan_trace::fail(&span);
            }
            response
        })
    }
}

/// The database cluster that a path names, as `namespace/name`.
fn cluster_in(path: &str) -> Option<String> {
    let (namespace, rest) = path.strip_prefix("/api/v1/namespaces/")?.split_once("/clusters/")?;
    Some(format!("{namespace}/{}", rest.split('/').next()?))
}

/// An error response may carry a more detailed version that names a database cluster. Returns that version if the
/// client may read the cluster, and otherwise the original response.
fn told_to(client: &Identity, mut answer: Response) -> Result<Response, ApiError> {
    let may_read =
        |it: &FullerError| client.may(Scope::Shards, Verb::Read, Target::One(&it.cluster)).is_ok();
    match answer.extensions_mut().remove::<FullerError>().filter(may_read) {
        Some(fuller) => Err(fuller.error),
        None => Ok(answer),
    }
}

/// The handler's answer, or an error if it panics or takes too long.
async fn contained(
    handler: impl Future<Output = Result<Response, ApiError>>,
) -> Result<Response, ApiError> {
    let handler = AssertUnwindSafe(handler).catch_unwind();
    match tokio::time::timeout(HANDLER_TIME, handler).await {
        Ok(Ok(answer)) => answer,
        // The panic hook has already counted and logged the panic.
        Ok(Err(_panic)) => Err(panicked()),
        Err(_) => Err(ApiError::new(
            StatusCode::GATEWAY_TIMEOUT,
            "unknown_outcome",
            message!(
                "api-no-answer-within-whether-request",
                "no answer within {seconds} s; whether the request took effect is not known",
                seconds = HANDLER_TIME.as_secs()
            ),
        )),
    }
}

/// The answer to a request whose handler has panicked.
pub(crate) fn panicked() -> ApiError {
    ApiError::internal(
        "an internal error ended this request; whether it took effect is not known, and the log has the \
         details",
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn a_panic_in_a_handler_becomes_a_500() {
        let broken = async { panic!("on purpose") };
        let error = contained(broken).await.unwrap_err();
        assert_eq!(error.status, StatusCode::INTERNAL_SERVER_ERROR);
    }

    #[tokio::test(start_paused = true)]
    async fn a_handler_that_never_ends_becomes_a_504() {
        let error = contained(std::future::pending()).await.unwrap_err();
        assert_eq!(error.status, StatusCode::GATEWAY_TIMEOUT);
    }
}
