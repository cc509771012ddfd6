//! Runs one plugin call: waits until the concurrency limits allow it, creates a fresh instance, enforces the limits and
//! checks the result.

use std::any::Any;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::{Duration, Instant};

use futures_util::future::BoxFuture;
use portolan_quota::QuotaAccount;
use portolan_types::Message;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};
use tracing::Instrument as _;
use wasmtime::{Store, Trap, UpdateDeadline};
use wasmtime_wasi::I32Exit;

use crate::binding::Binding;
use crate::exports::{Arguments, Exports, Returned};
use crate::guard::{Budget, GuardNotes};
use crate::log::{CallLog, one_line, quoted};
use crate::meter::{Interruption, metered};
use crate::plugin::Inner;
use crate::state::State;
use crate::{CallError, CallSite, Limits, Plugin, PolicyError, ProviderError};

/// A closure that calls the plugin's function in the given Wasmtime store.
type Run = Box<dyn for<'a> FnOnce(&'a Exports, &'a mut Store<State>) -> Running<'a> + Send>;

type Running<'a> = BoxFuture<'a, wasmtime::Result<Untyped>>;

/// The type-erased result of a plugin function. Erasing the type lets the code around a call be compiled once, and only
/// in this crate.
type Untyped = Box<dyn Any + Send>;

/// Why the result of a plugin function counts as a failure.
pub(crate) enum Rejection {
    Provider(ProviderError),
    Policy(PolicyError),
    /// The result is malformed, for the given reason.
    Answer(String),
}

impl From<String> for Rejection {
    fn from(reason: String) -> Self {
        Self::Answer(reason)
    }
}

/// Bytes that one host call may carry in addition to the request body: headers, URL, log fields.
const HOST_CALL_OVERHEAD: usize = 1 << 20;

/// Whether a plugin function may send network requests.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Http {
    Allowed,
    Refused,
}

/// A plugin with the hosts, credentials and settings that an operator granted it for one use, such as one DNS account.
#[derive(Clone)]
pub(crate) struct BoundPlugin {
    pub(crate) plugin: Plugin,
    pub(crate) binding: Arc<Binding>,
    /// The rate limiter that this plugin's requests to the DNS vendor are charged to. With `None`, they may use the
    /// vendor account's whole rate limit.
    account: Option<Arc<QuotaAccount>>,
}

impl BoundPlugin {
    pub(crate) fn new(plugin: &Plugin, binding: Arc<Binding>) -> Self {
        Self { plugin: plugin.clone(), binding, account: None }
    }

    pub(crate) fn charged_to(&self, account: Arc<QuotaAccount>) -> Self {
        Self { account: Some(account), ..self.clone() }
    }

    /// Calls `function` in a fresh instance. `accept` validates the result, and learns what the guard has denied or masked.
    pub(crate) async fn call<R: Returned, T>(
        &self,
        function: &'static str,
        http: Http,
        arguments: impl Arguments,
        accept: impl FnOnce(R, &GuardNotes) -> Result<T, Rejection>,
    ) -> Result<T, CallError> {
        let (inner, at) = (&self.plugin.inner, self.site(function));
        let run: Run = Box::new(move |exports, store| {
            Box::pin(async move {
                let returned: R = exports.call(store, function, arguments).await?;
                Ok(Box::new(returned) as Untyped)
            })
        });
        let span = portolan_trace::child!("plugin.call", plugin = %at.plugin, function);
        let returned = self.run(&at, http, run).instrument(span.clone()).await;
        let result = returned.and_then(|(value, notes)| {
            #[expect(clippy::expect_used, reason = "`run` has just boxed an `R`")]
            let value = value.downcast().expect("the type that was boxed");
            accept(*value, &notes).map_err(|rejection| {
                let at = at.clone();
                let error = match rejection {
                    Rejection::Provider(error) => CallError::Provider { at, error },
                    Rejection::Policy(error) => CallError::Policy { at, error },
                    Rejection::Answer(reason) => {
                        CallError::Answer { at, reason: Message::verbatim(quoted(&reason)) }
                    }
                };
                error.explained_by(&notes)
            })
        });
        if result.is_err() {
            portolan_trace::fail(&span);
        }
        settle(inner, &at, result.as_ref().err());
        result
    }

    fn run<'a>(
        &'a self,
        at: &'a CallSite,
        http: Http,
        run: Run,
    ) -> BoxFuture<'a, Result<(Untyped, GuardNotes), CallError>> {
        let inner = &self.plugin.inner;
        let own = &self.binding.grants.access.limits;
        let limits = own.apply(&inner.limits, &self.plugin.manifest().limits);
        Box::pin(admitted(self, limits, at, http, run))
    }

    pub(crate) fn site(&self, function: &'static str) -> CallSite {
        CallSite {
            plugin: self.plugin.manifest().name.clone(),
            binding: self.binding.grants.binding.clone(),
            function,
        }
    }
}

/// Runs the checks that need no plugin instance, waits until the concurrency limits allow another call, and runs the
/// call. Returns the result, and what the guard has denied or masked.
async fn admitted(
    bound: &BoundPlugin,
    limits: Limits,
    at: &CallSite,
    http: Http,
    run: Run,
) -> Result<(Untyped, GuardNotes), CallError> {
    let (inner, binding) = (&bound.plugin.inner, &bound.binding);
    if let Err(error) = &binding.fits {
        return Err(CallError::Binding { at: at.clone(), error: error.clone() });
    }
    let options = &inner.sandbox.options;
    let limit = ("plugin_concurrency", options.plugin_concurrency);
    let share = slot(inner, at, &binding.slots, limit).await?;
    // Read the credentials before taking the concurrency permits that other callers also need, because reading a file
    // may be slow.
    let credentials = binding.guard.credentials().await;
    let credentials = credentials.map_err(|reason| CallError::Host { at: at.clone(), reason })?;
    let own = slot(inner, at, &inner.slots, limit).await?;
    let limit = ("concurrency", options.concurrency);
    let shared = slot(inner, at, &inner.sandbox.slots, limit).await?;
    // Check the circuit breaker last. An open breaker allows a single trial call, which must not be wasted on a call
    // that then times out waiting for a concurrency permit.
    inner.breakers.admit(at, Instant::now()).map_err(|open| CallError::Breaker {
        at: at.clone(),
        retry_in: open.retry_in,
        failures: open.failures,
        last: Message::verbatim(open.last),
    })?;

    let call = {
        let (inner, binding, at) = (inner.clone(), binding.clone(), at.clone());
        let budget = match http {
            Http::Allowed => Budget::new(&limits, bound.account.clone(), credentials),
            Http::Refused => Budget::none(credentials),
        };
        Box::pin(async move {
            let result = instance(&inner, binding, &limits, at, budget, run).await;
            // Release the concurrency permits only after the call, when its instance has been returned to Wasmtime's
            // pool.
            drop((share, own, shared));
            result
        })
    };
    let ended = inner.launcher.run(inner.sandbox.handle(), call).await;
    ended.map_err(|reason| CallError::Host { at: at.clone(), reason: Message::verbatim(reason) })?
}

/// Waits for a permit to run one more concurrent plugin call, for at most the time limit of a call.
async fn slot(
    inner: &Inner,
    at: &CallSite,
    slots: &Arc<Semaphore>,
    (option, count): (&'static str, usize),
) -> Result<OwnedSemaphorePermit, CallError> {
    let patience = Duration::from_millis(inner.limits.deadline_ms);
    match tokio::time::timeout(patience, slots.clone().acquire_owned()).await {
        Ok(Ok(permit)) => Ok(permit),
        _ => Err(CallError::Busy { at: at.clone(), waited: patience, option, slots: count }),
    }
}

/// Runs the call in its own instance. Nothing that a plugin does to its memory outlives the call, so a fault, a secret
/// or a leak of one call cannot reach the next.
async fn instance(
    inner: &Arc<Inner>,
    binding: Arc<Binding>,
    limits: &Limits,
    at: CallSite,
    budget: Budget,
    run: Run,
) -> Result<(Untyped, GuardNotes), CallError> {
    let _ticking = inner.sandbox.ticker.tick();
    let log = CallLog::new(at.clone(), limits, inner.sandbox.journal.clone());
    let mut store = Store::new(inner.sandbox.engine(), State::new(binding, budget, log, limits));
    store.limiter(|state| &mut state.meter);
    let host_call_bytes = limits.sent_bytes.saturating_add(HOST_CALL_OVERHEAD);
    // Wasmtime has one size limit for each copy out of a plugin, be it the arguments of a host call or the result. The
    // guard's budget enforces `sent_bytes` exactly.
    store.set_hostcall_fuel(host_call_bytes.max(inner.sandbox.options.result_bytes));
    store.call_hook(|mut store, hook| store.data_mut().meter.hook(hook));
    store.set_epoch_deadline(1);
    store.epoch_deadline_callback(|_| Ok(UpdateDeadline::Yield(1)));

    let deadline = Duration::from_millis(limits.deadline_ms);
    let compute = Duration::from_millis(limits.compute_ms);
    let (started, mut computed) = (Instant::now(), Duration::ZERO);
    let running = metered(run(&inner.exports, &mut store), compute, &mut computed);
    let called = tokio::time::timeout(deadline, running).await;
    let metrics = &inner.sandbox.metrics;
    metrics.timed(&at, started.elapsed(), computed);

    let notes = store.data().notes();
    let error = match called {
        Ok(Some(Ok(value))) => return Ok((value, notes)),
        Ok(Some(Err(error))) => ended(inner, limits, at, store.data(), &error),
        Ok(None) => CallError::Compute { at, limit: compute },
        Err(_) => CallError::Deadline { at, limit: deadline },
    };
    Err(error.explained_by(&notes))
}

/// Converts Wasmtime's error for a plugin call that ended without a result into a `CallError`.
fn ended(
    inner: &Inner,
    limits: &Limits,
    at: CallSite,
    state: &State,
    error: &wasmtime::Error,
) -> CallError {
    if state.meter.ended == Some(Interruption::Memory) {
        let limit = limits.memory_bytes;
        return CallError::Memory { at, limit };
    }
    if state.meter.ended == Some(Interruption::HostCalls) {
        let limit = limits.host_calls;
        return CallError::HostCalls { at, limit };
    }
    let trap = error.downcast_ref::<Trap>();
    if let Some(Trap::StackOverflow) = trap {
        let limit = limits.stack_bytes;
        return CallError::Stack { at, limit };
    }
    if let Some(Trap::HostcallFuelExhausted) = trap {
        // A backtrace means that the plugin was still running, so the data was an argument of a host function and not
        // the plugin's result.
        let (limit, option) = match error.is::<wasmtime::WasmBacktrace>() {
            true => (limits.sent_bytes, "sent_bytes"),
            false => (inner.sandbox.options.result_bytes, "result_bytes"),
        };
        return CallError::TooLarge { at, limit, option };
    }
    tracing::debug!(
        plugin = at.plugin,
        binding = at.binding,
        function = at.function,
        ?error,
        "plugin crashed"
    );
    let cause = match (error.downcast_ref::<I32Exit>(), trap) {
        (Some(I32Exit(status)), _) => format!("it called exit({status})"),
        // Compilers keep a shadow stack in the plugin's linear memory. Its overflow shows up as an out-of-bounds
        // access.
        (_, Some(trap @ Trap::MemoryOutOfBounds)) => {
            format!("{trap} (too deep a recursion looks the same)")
        }
        _ => error.root_cause().to_string(),
    };
    let reason = match state.log.output_tail() {
        Some(tail) => format!("{cause}; last output: {}", quoted(&tail)),
        None => cause,
    };
    CallError::Trap { at, reason: Message::verbatim(reason) }
}

/// Records the outcome of a call in the metrics, the failure log and the circuit breaker.
fn settle(inner: &Inner, at: &CallSite, error: Option<&CallError>) {
    let metrics = &inner.sandbox.metrics;
    metrics.call(&at.plugin, at.function, error.map_or("ok", CallError::kind));
    inner.calls.fetch_add(1, Ordering::Relaxed);
    match error {
        Some(error) if error.counts_against_plugin() => {
            tracing::warn!(plugin = at.plugin, binding = at.binding, %error, "plugin call ended");
            let text = one_line(&error.to_string());
            inner.sandbox.journal.add(at, "error", &text);
            inner.failures.add(at, text.clone());
            let open = inner.breakers.failed(at, Instant::now(), text);
            metrics.breaker(at, open);
        }
        None | Some(CallError::Provider { .. } | CallError::Policy { .. }) => {
            inner.breakers.succeeded(at);
            metrics.breaker(at, false);
        }
        // Errors that are not the plugin's fault leave the circuit breaker unchanged.
        Some(_) => {}
    }
}
