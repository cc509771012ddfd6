//! Turns the bytes of a component into a plugin: checked, compiled, linked.

use std::sync::Arc;
use std::time::{Duration, Instant};

use portolan_types::{Message, message};
use wasmtime::component::Component;

use crate::cache::OwnCode;
use crate::compiler::Urgency;
use crate::exports::Exports;
use crate::inspect::inspect;
use crate::world::World;
use crate::{Inspected, LoadError, Plugin, PluginKind, Sandbox, native};

/// A component that has passed all checks that need no compiling.
pub(crate) struct CheckedComponent {
    pub(crate) inspected: Arc<Inspected>,
    bytes: Vec<u8>,
}

impl Sandbox {
    /// Checks a component and compiles it, or takes the compiled code from the cache. The component
    /// does not run.
    pub async fn load(self: &Arc<Self>, component: Vec<u8>) -> Result<Plugin, LoadError> {
        self.load_from(|| Ok(component)).await
    }

    /// Like [`Sandbox::load`], but gets the component by calling `read` on a blocking thread.
    pub(crate) async fn load_from(
        self: &Arc<Self>,
        read: impl FnOnce() -> Result<Vec<u8>, LoadError> + Send + 'static,
    ) -> Result<Plugin, LoadError> {
        let checked = self.check(read).await?;
        match self.cached(&checked).await? {
            Some(plugin) => Ok(plugin),
            None => self.compile(checked, Urgency::Needed).await,
        }
    }

    /// Whether the cache has the plugin's code, so that the next start need not compile it.
    pub fn has_code(&self, plugin: &Plugin) -> bool {
        let cache = self.cache.as_ref();
        cache.is_some_and(|cache| cache.has(&plugin.inspected().code_key))
    }

    /// Sets a callback that the code cache calls with its directory and a size, to check for free space before it
    /// stores code. Later calls are ignored.
    pub fn limit_cache(
        &self,
        has_room: impl Fn(&std::path::Path, u64) -> bool + Send + Sync + 'static,
    ) {
        if let Some(cache) = &self.cache {
            let _ = cache.has_room.set(Box::new(has_room));
        }
    }

    /// Lets the code cache copy code that this user's `portolan plugin test` or `portolan plugin run` has compiled.
    pub fn reuse_user_cache(&self) {
        if let Some((cache, dir)) = self.cache.as_ref().zip(crate::user_cache_dir()) {
            let _ = cache.fallback.set(dir);
        }
    }

    /// The files of the code cache, least recently used first. They can be deleted while plugins run.
    pub fn cached_files(&self) -> Vec<std::path::PathBuf> {
        self.cache.iter().flat_map(|it| it.files()).flatten().map(|it| it.2).collect()
    }

    /// Reads a plugin's WebAssembly component, checks its size, and inspects it without compiling it.
    pub(crate) async fn check(
        self: &Arc<Self>,
        read: impl FnOnce() -> Result<Vec<u8>, LoadError> + Send + 'static,
    ) -> Result<Arc<CheckedComponent>, LoadError> {
        self.blocking(move |sandbox| {
            let (bytes, limit) = (read()?, sandbox.options.component_bytes);
            if bytes.len() > limit {
                return Err(LoadError::TooLarge { size: bytes.len(), limit });
            }
            Ok(Arc::new(CheckedComponent { inspected: Arc::new(inspect(&bytes)?), bytes }))
        })
        .await
    }

    /// Loads the plugin from the code cache. `None` on a cache miss.
    pub(crate) async fn cached(
        self: &Arc<Self>,
        checked: &Arc<CheckedComponent>,
    ) -> Result<Option<Plugin>, LoadError> {
        let checked = checked.clone();
        self.blocking(move |sandbox| {
            let cache = sandbox.cache.as_ref();
            let key = &checked.inspected.code_key;
            match cache.and_then(|cache| cache.load(sandbox.engine(), key)) {
                Some(component) => sandbox.plugin(&checked, &component, None).map(Some),
                None => Ok(None),
            }
        })
        .await
    }

    /// Joins the compile queue at once. The returned future waits for its turn and then compiles. Dropping it cancels a
    /// compilation in a separate process, but not one in this process.
    pub(crate) fn compile(
        self: &Arc<Self>,
        checked: Arc<CheckedComponent>,
        urgency: Urgency,
    ) -> impl Future<Output = Result<Plugin, LoadError>> + Send + use<> {
        let sandbox = self.clone();
        let permit = self.queues[urgency as usize].join(checked.bytes.len());
        async move {
            // Receiving cannot fail, because the sandbox keeps the queue alive.
            let permit = permit.await.ok();
            // Check the cache again: while this waited, an identical file or another process may have filled it.
            if let Some(plugin) = sandbox.cached(&checked).await? {
                return Ok(plugin);
            }
            let began = Instant::now();
            let code = sandbox.compile_elsewhere(&checked, urgency).await?;
            let compiled = sandbox.blocking(move |sandbox| {
                // The compiling thread holds the permit until it finishes, even if the caller has stopped waiting.
                let _permit = permit;
                let code = match code {
                    Some(code) => code,
                    None => OwnCode::compile(sandbox.engine(), &checked.bytes).map_err(refused)?,
                };
                let component = native::load(sandbox.engine(), &code).map_err(refused)?;
                if let Some(cache) = &sandbox.cache {
                    cache.store(&checked.inspected.code_key, &code);
                }
                sandbox.plugin(&checked, &component, Some(began.elapsed()))
            });
            compiled.await
        }
    }

    /// Compiles in a separate process. Returns `None` if no compiler program is set or it cannot be started.
    async fn compile_elsewhere(
        &self,
        checked: &CheckedComponent,
        urgency: Urgency,
    ) -> Result<Option<OwnCode>, LoadError> {
        let Some(compiler) = &self.compiler else {
            return Ok(None);
        };
        match compiler.compile(&self.options, &checked.bytes, urgency).await {
            Ok(compiled) => {
                compiled.map(Some).map_err(|reason| LoadError::Compile(Message::verbatim(reason)))
            }
            Err(error) => {
                tracing::warn!(%error, "cannot start a process to compile a plugin; compiling in the daemon");
                Ok(None)
            }
        }
    }

    /// Links the compiled component.
    fn plugin(
        self: &Arc<Self>,
        checked: &CheckedComponent,
        component: &Component,
        compiled_in: Option<Duration>,
    ) -> Result<Plugin, LoadError> {
        let inspected = checked.inspected.clone();
        let exports = self.link(inspected.world, component).map_err(refused)?;
        Ok(Plugin::new(self.clone(), inspected, exports, compiled_in))
    }

    fn link(&self, world: World, component: &Component) -> wasmtime::Result<Exports> {
        let linker = match world.kind() {
            PluginKind::DnsProvider | PluginKind::Notifier | PluginKind::SiteResource => &self.full,
            PluginKind::MigrationPolicy | PluginKind::SteeringPolicy | PluginKind::Later(_) => {
                &self.pure
            }
        };
        Exports::new(linker.instantiate_pre(component)?, world)
    }

    /// Runs slow work, such as reading files or compiling, on a blocking thread.
    async fn blocking<T: Send + 'static>(
        self: &Arc<Self>,
        work: impl FnOnce(&Arc<Self>) -> Result<T, LoadError> + Send + 'static,
    ) -> Result<T, LoadError> {
        let sandbox = self.clone();
        let done = self.handle().spawn_blocking(move || work(&sandbox)).await;
        done.unwrap_or_else(|error| {
            Err(LoadError::Compile(message!(
                "plugin-compiler-failed",
                "the compiler failed: {error}"
            )))
        })
    }
}

fn refused(error: wasmtime::Error) -> LoadError {
    LoadError::Compile(message!("{error:#}"))
}
