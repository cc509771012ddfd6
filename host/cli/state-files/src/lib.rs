//! The files of the desired state, in YAML, JSON or TOML. The crate knows their fields only through a JSON Schema.
//!
//! * `walk`: finds the files for the given paths. `format`: detects each file's format. `text`: decodes it.
//! * `yaml`, `json`, `toml` → `node`: parse the files into values with line numbers.
//! * `files`: [`StateFiles`] merges the files, and finds the file and the line of a field.
//! * `resolve`: converts them to JSON. A field's `shape` in the schema decides how `010` or `no` is read, and whether
//!   it takes a reference to a `secret`.
//! * `write`: turns an exported state into the text of a file.

#![forbid(unsafe_code)]

mod files;
mod format;
mod json;
mod node;
mod resolve;
mod secret;
mod shape;
mod text;
mod toml;
mod walk;
mod write;
mod yaml;

pub use files::{Mistake, StateFiles};
pub use format::StateFormat;
pub use resolve::{Resolved, Resolver};
pub use text::read_toml;
pub use write::write;

#[cfg(test)]
mod tests;
