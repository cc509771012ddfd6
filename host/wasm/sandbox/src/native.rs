//! The only unsafe step: turning bytes from our own cache into executable code.

#![allow(unsafe_code)]

use wasmtime::{Engine, component::Component};

use crate::cache::OwnCode;

/// Deserialises precompiled machine code into a Wasmtime component. The code must be this daemon's own compiler output,
/// because Wasmtime does not validate it.
pub(crate) fn load(engine: &Engine, code: &OwnCode) -> wasmtime::Result<Component> {
    // SAFETY: `deserialize` requires bytes that `Engine::precompile_component` returned. `OwnCode` is created in only
    // two places. `OwnCode::compile` has just called that function. `OwnCode::checked` verifies the digest of such
    // bytes, which come from one of two sources. One is a file in a directory that only this daemon's user can write
    // to, whose name contains the digest of the code and the compatibility hash of an engine with the same settings.
    // The other is the standard output of a child process that runs the same program. wasmtime also checks its version
    // and the engine's settings.
    unsafe { Component::deserialize(engine, code.as_bytes()) }
}
