//! Secrets in the fields of JSON files, as vendors hand them out: `key.json#private_key`.
//!
//! Errors about secret files name fields and lines, and never quote a value. The caller adds the name of the file.

mod fields;
mod reference;

pub use fields::SecretFields;
pub use reference::read_secret;
