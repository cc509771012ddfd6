//! Where a request goes: nowhere while the daemon starts, and then to the router, on one of two runtimes.

use std::convert::Infallible;
use std::sync::{Arc, OnceLock};

use axum::Router;
use axum::body::Body;
use axum::response::{IntoResponse, Response};
use futures_util::future::{BoxFuture, ok};
use futures_util::{FutureExt as _, TryFutureExt as _};
use http::{Request, StatusCode};
use hyper::body::Incoming;
use portolan_consensus::{Member, PEER_PATH};
use portolan_listener::Slot;
use tokio::runtime::Handle;
use tokio_util::task::AbortOnDropHandle;
use tower::{Service as _, ServiceExt as _};

use super::exchange::Exchange;
use crate::form::Form;
use crate::middleware::panicked;
use crate::upload::Upload;
use crate::{ApiError, health};

/// The gate that all requests pass. Until the daemon opens it, it answers that the daemon is starting.
///
/// A member with much data takes seconds to load it. Meanwhile `/healthz` already answers.
#[derive(Clone, Default)]
pub struct StartupGate(Arc<GateState>);

/// What is behind the gate.
#[derive(Default)]
struct GateState {
    router: OnceLock<(Router, Handle)>,
    member: OnceLock<Member>,
}

impl StartupGate {
    /// A gate that is closed.
    pub fn new() -> Self {
        Self::default()
    }

    /// From now on requests reach `router`. Those that may compute for long run on the caller's runtime, not on the
    /// listener's. A second call changes nothing.
    pub fn open(&self, router: Router) {
        let _ = self.0.router.set((router, Handle::current()));
    }

    /// From now on other members reach `member` over TLS. A second call changes nothing.
    pub fn admit_members(&self, member: Member) {
        let _ = self.0.member.set(member);
    }

    pub(super) fn member(&self) -> Option<&Member> {
        self.0.member.get()
    }

    /// Answers a request, and keeps its connection busy meanwhile. It is no `async fn`, whose future would have room
    /// for several copies of the request.
    pub(super) fn pass(
        &self,
        request: Request<Incoming>,
        slot: Arc<Slot>,
    ) -> impl Future<Output = Result<Response, Infallible>> + use<> {
        let (mut request, answered) = Upload::of(request);
        let form = Form::of(request.uri().path());
        let (exchange, answer) = match Exchange::begin(slot, &mut request) {
            Ok(exchange) => (Some(exchange), self.route(request, form)),
            Err(error) => (None, ok(form.respond(error)).boxed()),
        };
        answer.map_ok(move |response| {
            drop(answered);
            let Some(exchange) = exchange else {
                return response;
            };
            exchange
                .end(response)
                .unwrap_or_else(|error| form.respond(error))
        })
    }

    fn route(
        &self,
        request: Request<Body>,
        form: Form,
    ) -> BoxFuture<'static, Result<Response, Infallible>> {
        match self.0.router.get() {
            Some((router, _)) if is_quick(request.uri().path()) => {
                router.clone().call(request).boxed()
            }
            Some((router, runtime)) => {
                let task = AbortOnDropHandle::new(runtime.spawn(router.clone().oneshot(request)));
                task.unwrap_or_else(move |_| Ok(form.respond(panicked())))
                    .boxed()
            }
            None if request.uri().path() == "/healthz" => {
                health::healthz().map(|it| Ok(it.into_response())).boxed()
            }
            None => ok(form.respond(ApiError::new(
                StatusCode::SERVICE_UNAVAILABLE,
                "starting",
                "the daemon is starting and loads its data; try again in a moment",
            )))
            .boxed(),
        }
    }
}

/// Whether a path's work is bounded by the size of its request, and not by that of the store.
fn is_quick(path: &str) -> bool {
    matches!(
        path,
        "/write" | "/read" | "/healthz" | "/readyz" | PEER_PATH
    ) || path.starts_with("/api/v1/kv/")
        || path.ends_with("/keep-alive")
}
