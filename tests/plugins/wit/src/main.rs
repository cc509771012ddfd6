//! `read-wit FOLDER OUT` validates a package as `wasm-tools component wit --wasm` does, and writes the bindings of all
//! its worlds to OUT as `wit-bindgen c` does.

use std::path::PathBuf;
use std::{env, fs};

use anyhow::{Result, bail};
use wasmparser::{Validator, WasmFeatures};
use wit_bindgen_core::Files;
use wit_bindgen_core::wit_parser::Resolve;

fn main() -> Result<()> {
    let arguments: Vec<PathBuf> = env::args_os().skip(1).map(PathBuf::from).collect();
    let [folder, out] = &arguments[..] else {
        bail!("usage: read-wit FOLDER OUT");
    };
    let mut resolve = Resolve::default();
    let (package, _) = resolve.push_path(folder)?;
    let component = wit_component::encode(&resolve, package, false)?;
    Validator::new_with_features(WasmFeatures::all()).validate_all(&component)?;

    fs::create_dir_all(out)?;
    for &world in resolve.packages[package].worlds.values() {
        let mut files = Files::default();
        let mut generator = wit_bindgen_c::Opts::default().build();
        generator.generate(&mut resolve.clone(), world, &mut files)?;
        for (name, content) in files.iter() {
            fs::write(out.join(name), content)?;
        }
    }
    Ok(())
}
