//! Dispatches requests: refuses them while the daemon starts, and then passes them to the router on one of two
//! runtimes.

use std::convert::Infallible;
use std::future::ready;
use std::sync::{Arc, OnceLock};

use axum::Router;
use axum::body::Body;
use axum::response::{IntoResponse, Response};
use futures_util::{FutureExt as _, TryFutureExt as _};
use http::{Request, StatusCode};
use hyper::body::Incoming;
use portolan_consensus::{Member, PEER_PATH};
use portolan_listener::Slot;
use tokio::runtime::Handle;
use tokio_util::task::AbortOnDropHandle;
use tower::{Service as _, ServiceExt as _};

use super::exchange::Exchange;
use super::pace::{Pacer, is_short};
use crate::form::Form;
use crate::middleware::panicked;
use crate::route::Answer;
use crate::router::Shortcuts;
use crate::upload::Upload;
use crate::{ApiError, ApiState, health};

/// The gate that all requests pass. Until the daemon opens it, it answers 503 with the code `starting`.
///
/// The gate lets `/healthz` answer during the seconds that a member with much data needs to load it.
#[derive(Clone, Default)]
pub struct StartupGate(Arc<GateState>);

/// The handlers for HTTP requests and connections. The daemon listens before they exist, and sets each of them once
/// during its start.
#[derive(Default)]
struct GateState {
    router: OnceLock<(Router, Handle)>,
    shortcuts: OnceLock<Shortcuts>,
    member: OnceLock<Member>,
}

impl StartupGate {
    /// Creates a closed gate, which lets no request reach the router until `open` is called.
    pub fn new() -> Self {
        Self::default()
    }

    /// Opens the gate, so that requests reach `router`. Requests that may compute for long run on the caller's runtime,
    /// not on the listener's. A second call has no effect.
    pub fn open(&self, router: Router) {
        let _ = self.0.router.set((router, Handle::current()));
    }

    /// Enables the fast path that bypasses the router for the most frequent requests. A second call has no effect.
    pub fn add_shortcuts(&self, state: Arc<ApiState>) {
        let _ = self.0.shortcuts.set(Shortcuts::new(state));
    }

    /// Starts passing TLS connections from other members to `member`. A second call has no effect.
    pub fn admit_members(&self, member: Member) {
        let _ = self.0.member.set(member);
    }

    pub(super) fn member(&self) -> Option<&Member> {
        self.0.member.get()
    }

    /// Answers a request, and marks its connection as busy meanwhile. This is not an `async fn`, because that future
    /// would hold several copies of the request.
    pub(super) fn pass(
        &self,
        request: Request<Incoming>,
        slot: Arc<Slot>,
        pacer: Pacer,
    ) -> impl Future<Output = Result<Response, Infallible>> + use<> {
        self.member().inspect(|it| it.note_request());
        let (request, answered) = Upload::of(request);
        let mut request = request.map(|body| pacer.pace(body));
        let form = Form::of(request.uri().path());
        let (exchange, answer) = match Exchange::begin(slot, &mut request) {
            Ok(exchange) => (Some(exchange), self.route(request, form)),
            Err(error) => (None, ready(form.respond(error)).boxed()),
        };
        answer.map(move |response| {
            drop(answered);
            let Some(exchange) = exchange else {
                return Ok(response);
            };
            exchange
                .end(response.map(|body| pacer.pace(body)))
                .or_else(|error| Ok(form.respond(error)))
        })
    }

    fn route(&self, request: Request<Body>, form: Form) -> Answer {
        let answered = |Ok(response): Result<Response, Infallible>| response;
        match self.0.router.get() {
            Some((router, _)) if is_quick(&request) => {
                match self.0.shortcuts.get().and_then(|it| it.find(&request)) {
                    Some(shortcut) => shortcut(request),
                    None => router.clone().call(request).map(answered).boxed(),
                }
            }
            Some((router, runtime)) => {
                let task = AbortOnDropHandle::new(runtime.spawn(router.clone().oneshot(request)));
                task.map_ok_or_else(move |_| form.respond(panicked()), answered).boxed()
            }
            None if request.uri().path() == "/healthz" => {
                health::healthz().map(IntoResponse::into_response).boxed()
            }
            None => ready(form.respond(ApiError::new(
                StatusCode::SERVICE_UNAVAILABLE,
                "starting",
                "the daemon is starting and loads its data; try again in a moment",
            )))
            .boxed(),
        }
    }
}

/// Whether a request is cheap enough to run on the HTTP listener's own Tokio runtime: its work depends on the size of
/// the request, not on the size of the store. The handlers of such requests encode long values on another thread.
fn is_quick(request: &Request<Body>) -> bool {
    let path = request.uri().path();
    let is_of_keys = path.starts_with("/api/v1/kv/") && path != "/api/v1/kv/watch";
    let is_bounded = matches!(path, "/write" | "/read" | "/healthz" | "/readyz" | PEER_PATH)
        || is_of_keys
        || path.ends_with("/keep-alive");
    is_bounded && is_short(request.body())
}
