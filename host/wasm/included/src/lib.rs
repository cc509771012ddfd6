//! The plugins bundled with the program: the Rust crates in `plugins/`, which the build script compiles to components
//! and compresses. Only the binary depends on this crate, so a changed plugin recompiles nothing else.

#![forbid(unsafe_code)]

use std::io::{self, Read as _};

use flate2::read::DeflateDecoder;
use portolan_sandbox::IncludedComponent;

/// The included components, in the order of their names.
pub static COMPONENTS: &[IncludedComponent] = &include!(concat!(env!("OUT_DIR"), "/components.rs"));

fn inflate(compressed: &[u8]) -> io::Result<Vec<u8>> {
    let mut component = Vec::new();
    DeflateDecoder::new(compressed).read_to_end(&mut component)?;
    Ok(component)
}
