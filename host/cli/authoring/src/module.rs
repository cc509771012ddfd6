//! Makes a component of a core module, as compilers for `wasm32-wasip1` and `wasm32-unknown-unknown` write it.

use std::collections::BTreeMap;
use std::fmt::Display;
use std::path::Path;

use wasi_preview1_component_adapter_provider::{
    WASI_SNAPSHOT_PREVIEW1_ADAPTER_NAME as WASI, WASI_SNAPSHOT_PREVIEW1_REACTOR_ADAPTER as ADAPTER,
};
use wasmparser::types::EntityType;
use wasmparser::{Parser, Payload, Validator};
use wit_component::{ComponentEncoder, StringEncoding, embed_component_metadata};
use wit_parser::Resolve;

/// Interfaces keep their whole versions in their names, by which the host knows a plugin's world.
const CANONICAL_NAMES: bool = false;

/// Converts a WebAssembly core module to a component. Migration and steering policies must not use clocks or
/// randomness, so they get WASI stubs. Other plugins get the standard WASI adapter.
pub(crate) fn to_component(
    mut module: Vec<u8>,
    world: &str,
    wit: &Path,
) -> Result<Vec<u8>, String> {
    let pure = ["portolan:migration/", "portolan:steering/"];
    let adapter = match pure.iter().any(|it| world.starts_with(it)) {
        true => stubs(&module)?,
        false => ADAPTER.to_vec(),
    };
    if !has_types(&module) {
        let mut resolve = Resolve::default();
        let (package, _) =
            resolve.push_path(wit).map_err(|error| format!("{error:#}; see --wit"))?;
        let world = resolve.select_world(&[package], Some(world)).map_err(with_causes)?;
        embed_component_metadata(
            &mut module,
            &resolve,
            world,
            StringEncoding::UTF8,
            CANONICAL_NAMES,
        )
        .map_err(with_causes)?;
    }
    let encode = || {
        ComponentEncoder::default()
            .validate(true)
            .module(&module)?
            .adapter(WASI, &adapter)?
            .encode()
    };
    encode().map_err(with_causes)
}

fn has_types(module: &[u8]) -> bool {
    let mut payloads = Parser::new(0).parse_all(module).map_while(Result::ok);
    payloads.any(
        |it| matches!(it, Payload::CustomSection(it) if it.name().starts_with("component-type")),
    )
}

/// Builds stubs for the WASI functions that a module imports: no arguments, no environment, no files, a clock that only
/// advances by sleeping, and a `random_get` that leaves the buffer unchanged. The module's output goes to the log.
fn stubs(module: &[u8]) -> Result<Vec<u8>, String> {
    let types = Validator::new().validate_all(module).map_err(with_causes)?;
    let mut functions = BTreeMap::new();
    for import in types.as_ref().core_imports().into_iter().flatten() {
        let (WASI, name, EntityType::Func(id)) = import else {
            continue;
        };
        let signature = types[id].unwrap_func();
        let parameters = signature.params().iter().map(|it| format!("(param {it})"));
        let results = signature.results().iter().map(|it| format!("(result {it})"));
        let header: String = parameters.chain(results).collect();
        let body = match name {
            "args_sizes_get" | "environ_sizes_get" => {
                "(i32.store (local.get 0) (i32.const 0)) (i32.store (local.get 1) (i32.const 0)) i32.const 0"
            }
            "clock_time_get" | "poll_oneoff" | "fd_write" => {
                functions.insert(name, format!("(export {name:?} (func ${name}))"));
                continue;
            }
            "args_get" | "environ_get" | "random_get" | "sched_yield" => "i32.const 0",
            "proc_exit" => "unreachable",
            _ if signature.results().is_empty() => "",
            // Every other stub returns 8, which is the WASI error `EBADF`.
            _ => "i32.const 8",
        };
        functions.insert(name, format!("(func (export {name:?}) {header} {body})"));
    }
    let functions: String = functions.into_values().collect();
    let text = format!("(module {} {functions})", include_str!("module/stubs.wat"));
    let mut stubs = wat::parse_str(text).map_err(with_causes)?;
    let mut resolve = Resolve::default();
    let package =
        resolve.push_str("stubs.wit", include_str!("module/stubs.wit")).map_err(with_causes)?;
    let world = resolve.select_world(&[package], None).map_err(with_causes)?;
    embed_component_metadata(&mut stubs, &resolve, world, StringEncoding::UTF8, CANONICAL_NAMES)
        .map_err(with_causes)?;
    Ok(stubs)
}

fn with_causes(error: impl Display) -> String {
    format!("{error:#}")
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Converts a module that imports one WASI function to a component, and returns the names of the component's
    /// imports.
    fn imports(package: &str, function: &str, signature: &str) -> String {
        let module = wat::parse_str(format!(
            r#"(module (import "{WASI}" "{function}" (func {signature})) (memory (export "memory") 1))"#
        ));
        let wit = tempfile::tempdir().unwrap();
        std::fs::write(wit.path().join("a.wit"), format!("package {package}; world any {{}}"))
            .unwrap();
        let component =
            to_component(module.unwrap(), &format!("{package}/any"), wit.path()).unwrap();
        let mut names = String::new();
        for payload in Parser::new(0).parse_all(&component) {
            if let Payload::ComponentImportSection(imports) = payload.unwrap() {
                names.extend(imports.into_iter().map(|it| it.unwrap().name.name));
            }
        }
        names
    }

    #[test]
    fn wasi_is_adapted_for_a_provider_and_stubbed_for_a_policy() {
        let signature = "(param i32 i64 i32) (result i32)";
        let imports = |package| imports(package, "clock_time_get", signature);
        assert!(imports("portolan:records").contains("wasi:clocks/wall-clock@0.2"));
        assert_eq!(imports("portolan:migration"), "");
        assert_eq!(imports("portolan:steering"), "");
    }

    #[test]
    fn a_stub_has_the_signature_of_its_import() {
        let function = "adapter_monotonic_clock_set_paused";
        assert_eq!(imports("portolan:migration", function, "(param i32)"), "");
    }

    #[test]
    fn a_policy_that_prints_imports_standard_error_and_no_clock() {
        let signature = "(param i32 i32 i32 i32) (result i32)";
        assert_eq!(
            imports("portolan:migration", "fd_write", signature),
            "wasi:io/error@0.2.0wasi:io/streams@0.2.0wasi:cli/stderr@0.2.0"
        );
    }
}
