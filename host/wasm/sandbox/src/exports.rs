//! The functions that a plugin exports.

use wasmtime::Store;
use wasmtime::component::{ComponentExportIndex, ComponentNamedList, InstancePre, Lift, Lower};

use crate::{state::State, world::World};

/// The arguments of a function, as a tuple.
pub(crate) trait Arguments: ComponentNamedList + Lower + Send + Sync + 'static {}
impl<T: ComponentNamedList + Lower + Send + Sync + 'static> Arguments for T {}

/// The return type of a plugin function.
pub(crate) trait Returned: Lift + Send + Sync + 'static {}
impl<T: Lift + Send + Sync + 'static> Returned for T {}

/// A plugin's WebAssembly component with its imports resolved, and the index of the interface that it exports.
pub(crate) struct Exports {
    linked: InstancePre<State>,
    interface: ComponentExportIndex,
}

impl Exports {
    /// Looks up the exported interface in a linked component. Fails if one of its functions is missing.
    pub(crate) fn new(linked: InstancePre<State>, world: World) -> wasmtime::Result<Self> {
        let name = world.interface();
        let interface = linked.component().get_export_index(None, name);
        let interface = interface.ok_or_else(|| missing(name))?;
        let exports = Self { linked, interface };
        for function in world.functions() {
            exports.function(function)?;
        }
        Ok(exports)
    }

    fn function(&self, name: &str) -> wasmtime::Result<ComponentExportIndex> {
        let index = self.linked.component().get_export_index(Some(&self.interface), name);
        index.ok_or_else(|| missing(name))
    }

    /// Creates an instance, and calls one of its functions.
    pub(crate) async fn call<A: Arguments, R: Returned>(
        &self,
        store: &mut Store<State>,
        function: &str,
        arguments: A,
    ) -> wasmtime::Result<R> {
        let instance = self.linked.instantiate_async(&mut *store).await?;
        let typed = instance.get_typed_func::<A, (R,)>(&mut *store, self.function(function)?);
        let typed = typed.map_err(|error| {
            wasmtime::format_err!("the function has another type than in `wit/`: {error:#}")
        })?;
        Ok(typed.call_async(store, arguments).await?.0)
    }
}

fn missing(name: &str) -> wasmtime::Error {
    wasmtime::format_err!("it does not export `{name}`")
}
