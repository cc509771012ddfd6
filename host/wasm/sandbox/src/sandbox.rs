//! The engine and the other resources that plugins share.

use std::num::NonZeroUsize;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::thread;
use std::time::Duration;

use portolan_types::{ToMessage as _, message};
use tokio::runtime::{Handle, Runtime};
use tokio::sync::Semaphore;
use wasmtime::component::{HasSelf, Linker};
use wasmtime::{Config, Enabled, Engine, InstanceAllocationStrategy, PoolingAllocationConfig};
use wasmtime_wasi::cli::{WasiCli, WasiCliView};
use wasmtime_wasi::p2::bindings::cli;

use crate::cache::CodeCache;
use crate::compiler::Queue;
use crate::guard::{ClientSetup, SystemLookup};
use crate::log::Journal;
use crate::metrics::Metrics;
use crate::state::State;
use crate::wit::DnsProvider;
use crate::wit::migration::MigrationPolicy;
use crate::{Compiler, Lookup, SandboxOptions, SetupError, Tape, no_clock};

/// How often a computing plugin is interrupted to check its limits.
const TICK: Duration = Duration::from_millis(10);

/// Stack space for host functions, in addition to `stack_bytes`.
const HOST_STACK: usize = 512 << 10;

/// The most core instances in one component. The largest known plugins, written in Python, have 38.
const CORE_INSTANCES: u32 = 64;
const MEMORIES: u32 = 4;
const TABLES: u32 = 8;
const TABLE_ELEMENTS: usize = 100_000;

/// How many bytes of a pooled linear memory stay resident between calls.
const KEPT_RESIDENT: usize = 128 << 10;

/// The plugin host. It has its own threads, so that plugins cannot slow down the rest of the
/// daemon.
pub struct Sandbox {
    pub(crate) options: SandboxOptions,
    engine: Engine,
    /// The linker with all imports, for DNS providers, notifiers and site resources.
    pub(crate) full: Linker<State>,
    /// The linker for policies, which get no network, clock or randomness.
    pub(crate) pure: Linker<State>,
    pub(crate) cache: Option<CodeCache>,
    /// The queues of components waiting to be compiled, one for each `Urgency`.
    pub(crate) queues: [Arc<Queue>; 2],
    /// Compiles components in separate processes. If `None`, they are compiled in this process.
    pub(crate) compiler: Option<Compiler>,
    pub(crate) ticker: Ticker,
    /// The Tokio runtime for plugin calls. It is `None` only while the sandbox is being dropped.
    runtime: Option<Runtime>,
    handle: Handle,
    pub(crate) slots: Arc<Semaphore>,
    pub(crate) http: Arc<ClientSetup>,
    pub(crate) metrics: Metrics,
    pub(crate) journal: Arc<Journal>,
}

impl Sandbox {
    /// Sets up the sandbox: reserves Wasmtime's instance pool, starts the sandbox's threads and registers its metrics.
    pub fn new(
        options: SandboxOptions,
        registry: &prometheus::Registry,
    ) -> Result<Arc<Self>, SetupError> {
        Self::set_up(options, registry, Arc::new(SystemLookup), None)
    }

    /// Like [`Sandbox::new`], but compiles plugins in separate processes. An expensive compilation then does not slow
    /// this process, and its memory is freed afterwards.
    pub fn with_compiler(
        options: SandboxOptions,
        registry: &prometheus::Registry,
        compiler: Compiler,
    ) -> Result<Arc<Self>, SetupError> {
        Self::set_up(options, registry, Arc::new(SystemLookup), Some(compiler))
    }

    /// Like [`Sandbox::new`], with a different resolver for host names.
    pub fn with_lookup(
        options: SandboxOptions,
        registry: &prometheus::Registry,
        lookup: Arc<dyn Lookup>,
    ) -> Result<Arc<Self>, SetupError> {
        Self::set_up(options, registry, lookup, None)
    }

    fn set_up(
        options: SandboxOptions,
        registry: &prometheus::Registry,
        lookup: Arc<dyn Lookup>,
        compiler: Option<Compiler>,
    ) -> Result<Arc<Self>, SetupError> {
        options.check()?;
        let engine = engine(&options).map_err(engine_error)?;
        let full = full(&engine).map_err(engine_error)?;
        let pure = pure(&engine).map_err(engine_error)?;
        let cache = match &options.cache_dir {
            Some(dir) => Some(CodeCache::open(dir, &engine, options.cache_bytes)?),
            None => None,
        };
        let runtime = tokio::runtime::Builder::new_multi_thread()
            .worker_threads(options.threads)
            .thread_name("plugin")
            .enable_all()
            .build()
            .map_err(|error| SetupError::Engine(error.to_message()))?;
        Ok(Arc::new(Self {
            ticker: Ticker::start(&engine)
                .map_err(|error| SetupError::Engine(error.to_message()))?,
            handle: runtime.handle().clone(),
            runtime: Some(runtime),
            slots: Arc::new(Semaphore::new(options.concurrency)),
            http: Arc::new(ClientSetup::new(&options, lookup)?),
            metrics: Metrics::new(registry)?,
            journal: Arc::default(),
            engine,
            full,
            pure,
            cache,
            queues: [(); 2].map(|()| Queue::new(compile_at_once())),
            compiler,
            options,
        }))
    }

    /// Records all HTTP requests of plugins in this recording, or replays them from it. Later calls are ignored.
    pub fn use_tape(&self, tape: Arc<Tape>) {
        self.http.tape.get_or_init(|| tape);
    }

    /// The current options.
    pub fn options(&self) -> &SandboxOptions {
        &self.options
    }

    pub(crate) fn engine(&self) -> &Engine {
        &self.engine
    }

    /// The runtime that plugins run on.
    pub(crate) fn handle(&self) -> &Handle {
        &self.handle
    }
}

impl Drop for Sandbox {
    fn drop(&mut self) {
        // Do not wait for the threads to end: the sandbox may be dropped inside a task, which must not block.
        if let Some(runtime) = self.runtime.take() {
            runtime.shutdown_background();
        }
    }
}

/// How many components are compiled at the same time: half the number of cores, so that the other half stays free.
fn compile_at_once() -> usize {
    let cores = thread::available_parallelism().map_or(1, NonZeroUsize::get);
    (cores / 2).max(1)
}

fn engine_error(error: wasmtime::Error) -> SetupError {
    SetupError::Engine(message!("{error:#}"))
}

/// Creates a Wasmtime engine with these options. It can run code compiled by any engine with the same `memory_bytes`.
pub(crate) fn engine(options: &SandboxOptions) -> wasmtime::Result<Engine> {
    let slots = u32::try_from(options.concurrency)?;
    let mut pool = PoolingAllocationConfig::default();
    pool.total_component_instances(slots)
        .total_core_instances(slots.saturating_mul(CORE_INSTANCES))
        .total_memories(slots.saturating_mul(MEMORIES))
        .total_tables(slots.saturating_mul(TABLES))
        .total_stacks(slots)
        .max_core_instances_per_component(CORE_INSTANCES)
        .max_memories_per_component(MEMORIES)
        .max_tables_per_component(TABLES)
        .max_memory_size(options.memory_bytes)
        .table_elements(TABLE_ELEMENTS);
    // If the kernel can list the memory pages that a call has written (Linux 6.7), keep the memory resident and reset
    // only those pages. That is cheaper than faulting them in again.
    if PoolingAllocationConfig::is_pagemap_scan_available() {
        pool.pagemap_scan(Enabled::Yes)
            .linear_memory_keep_resident(KEPT_RESIDENT)
            .table_keep_resident(KEPT_RESIDENT);
    }
    let mut config = Config::new();
    config
        .allocation_strategy(InstanceAllocationStrategy::Pooling(pool))
        .memory_reservation(options.memory_bytes.next_multiple_of(64 << 10) as u64)
        // Plugin memories come from Wasmtime's pooling allocator, so they never move. Declaring that lets compiled code
        // check memory accesses against a constant bound, and rely on guard pages to trap the other invalid accesses.
        .memory_may_move(false)
        .epoch_interruption(true)
        // Omit address maps and unwind tables: only debuggers and profilers use them, and they take a sixth of a
        // plugin's memory.
        .generate_address_map(false)
        .native_unwind_info(false)
        .max_wasm_stack(options.stack_bytes)
        .async_stack_size(options.stack_bytes + HOST_STACK)
        // Shared memories would bypass the memory limit. And no plugin needs features newer than
        // WASI 0.2.
        .wasm_threads(false)
        .concurrency_support(false)
        // A policy must return the same plan on every machine. These two settings remove WebAssembly's nondeterminism
        // in NaNs and relaxed SIMD.
        .cranelift_nan_canonicalization(true)
        .relaxed_simd_deterministic(true);
    Engine::new(&config)
}

/// Creates the linker with all host interfaces that a plugin may import: WASI, HTTP and Portolan's own.
fn full(engine: &Engine) -> wasmtime::Result<Linker<State>> {
    let mut linker = Linker::new(engine);
    wasmtime_wasi::p2::add_to_linker_async(&mut linker)?;
    wasmtime_wasi_http::p2::add_only_http_to_linker_async(&mut linker)?;
    DnsProvider::add_to_linker::<_, HasSelf<State>>(&mut linker, |state| state)?;
    Ok(linker)
}

/// Creates the linker for plugins that only compute. It provides no network, clock, randomness or files, in line with
/// the import check in [`crate::PluginKind::refusal`].
fn pure(engine: &Engine) -> wasmtime::Result<Linker<State>> {
    let mut pure = Linker::new(engine);
    let linker = &mut pure;
    wasmtime_wasi_io::add_to_linker_async(linker)?;
    cli::exit::add_to_linker::<_, WasiCli>(linker, State::cli)?;
    cli::environment::add_to_linker::<_, WasiCli>(linker, State::cli)?;
    cli::stdin::add_to_linker::<_, WasiCli>(linker, State::cli)?;
    cli::stdout::add_to_linker::<_, WasiCli>(linker, State::cli)?;
    cli::stderr::add_to_linker::<_, WasiCli>(linker, State::cli)?;
    cli::terminal_input::add_to_linker::<_, WasiCli>(linker, State::cli)?;
    cli::terminal_output::add_to_linker::<_, WasiCli>(linker, State::cli)?;
    cli::terminal_stdin::add_to_linker::<_, WasiCli>(linker, State::cli)?;
    cli::terminal_stdout::add_to_linker::<_, WasiCli>(linker, State::cli)?;
    cli::terminal_stderr::add_to_linker::<_, WasiCli>(linker, State::cli)?;
    MigrationPolicy::add_to_linker::<_, HasSelf<State>>(linker, |state| state)?;
    no_clock::link(linker)?;
    Ok(pure)
}

/// A thread that regularly interrupts computing plugins. It is not a task, because plugins could
/// starve a task. It sleeps while no plugin runs.
pub(crate) struct Ticker {
    shared: Arc<TickerState>,
    thread: thread::Thread,
}

#[derive(Default)]
struct TickerState {
    running: AtomicUsize,
    stop: AtomicBool,
}

/// Keeps running the thread that regularly interrupts computing plugins.
pub(crate) struct TickerGuard(Arc<TickerState>);

impl Ticker {
    fn start(engine: &Engine) -> std::io::Result<Self> {
        let shared = Arc::new(TickerState::default());
        let (state, engine) = (shared.clone(), engine.clone());
        let thread = thread::Builder::new().name("plugin-ticker".to_owned()).spawn(move || {
            while !state.stop.load(Ordering::Acquire) {
                if state.running.load(Ordering::Acquire) == 0 {
                    thread::park();
                }
                // Each plugin call wakes this timer thread if it is parked. Sleep for a full tick even if that call has
                // already ended. Otherwise a series of short calls would wake the thread once per call.
                thread::sleep(TICK);
                engine.increment_epoch();
            }
        })?;
        Ok(Self { shared, thread: thread.thread().clone() })
    }

    /// Interrupts computing plugins at regular intervals, until the returned value is dropped.
    pub(crate) fn tick(&self) -> TickerGuard {
        if self.shared.running.fetch_add(1, Ordering::AcqRel) == 0 {
            self.thread.unpark();
        }
        TickerGuard(self.shared.clone())
    }
}

impl Drop for TickerGuard {
    fn drop(&mut self) {
        self.0.running.fetch_sub(1, Ordering::AcqRel);
    }
}

impl Drop for Ticker {
    fn drop(&mut self) {
        self.shared.stop.store(true, Ordering::Release);
        self.thread.unpark();
    }
}
