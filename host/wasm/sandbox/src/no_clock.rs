//! WASI's clocks as a policy gets them: it may import them, and each use ends its call.
//!
//! Rust's standard library imports the clocks whether or not a policy uses them, so an import proves nothing.

use wasmtime::component::{HasData, Linker, Resource};
use wasmtime::{Result, format_err};
use wasmtime_wasi::p2::DynPollable;
use wasmtime_wasi::p2::bindings::clocks::{monotonic_clock, wall_clock};

use crate::state::State;

struct NoClock;

impl HasData for NoClock {
    type Data<'a> = Self;
}

pub(crate) fn link(linker: &mut Linker<State>) -> Result<()> {
    wall_clock::add_to_linker::<_, NoClock>(linker, |_| NoClock)?;
    monotonic_clock::add_to_linker::<_, NoClock>(linker, |_| NoClock)
}

fn refused<T>() -> Result<T> {
    Err(format_err!("a policy has no clock: take the time from the snapshot"))
}

impl wall_clock::Host for NoClock {
    fn now(&mut self) -> Result<wall_clock::Datetime> {
        refused()
    }

    fn resolution(&mut self) -> Result<wall_clock::Datetime> {
        refused()
    }
}

impl monotonic_clock::Host for NoClock {
    fn now(&mut self) -> Result<u64> {
        refused()
    }

    fn resolution(&mut self) -> Result<u64> {
        refused()
    }

    fn subscribe_instant(&mut self, _when: u64) -> Result<Resource<DynPollable>> {
        refused()
    }

    fn subscribe_duration(&mut self, _nanoseconds: u64) -> Result<Resource<DynPollable>> {
        refused()
    }
}
