//! Reads text files however people have saved them: in UTF-8, in UTF-16 with a byte order mark, with CRLF or CR, or
//! with comments in any encoding.
//!
//! Every file that a person gives to Portolan is read here, so that its parser sees UTF-8 with line feeds. Errors
//! name the line and the cause, and never quote the content. The caller adds the name of the file.
//!
//! * `kind`: the kinds of text, with their size limits.
//! * `read`: from a file or a stream to text.
//! * `encoding`: the encoding of a table, and bytes that are not text.
//! * `json`: how much memory a JSON text would take. `growth`: how far a packed file may unpack.
//! * `secret`: passwords and tokens, in which every character counts.

mod encoding;
mod growth;
mod json;
mod kind;
mod read;
mod secret;

pub use encoding::UNDECODED;
pub use growth::max_unpacked;
pub use json::{MAX_FIELD_BYTES, MAX_TREE_BYTES, bounded_tree_bytes, tree_bytes};
pub use kind::Kind;
pub use read::{decode, decode_with_comments, read, read_at_most, read_bytes, read_component};
pub use secret::SecretText;

#[cfg(test)]
mod tests;
