//! The data of DNS records: one canonical form for each content, its wire format, and zone files.
//!
//! The daemon, the embedded server and the plugins all compare records by their contents, so the canonical form must
//! come from one place. The crate has no dependencies, because it is compiled into every provider plugin.
//!
//! * `types`: the known types, and the fields of their contents.
//! * `field`, `rare`, `params`, `location`, `bitmap`: how a field is parsed, encoded and decoded.
//! * `content`: a whole content, as text and as octets; [`common`] if only the common types are needed.
//! * [`name`]: names in wire format.
//! * `text`, `octets`, `radix`: words, character-strings, hexadecimal and base 64.
//! * `typed`: normalizes full-width letters and no-break spaces.
//! * [`zonefile`]: zone files (RFC 1035 §5) as servers and tools export them.

#![forbid(unsafe_code)]
#![warn(missing_docs)]

mod bitmap;
mod content;
mod field;
mod location;
pub mod name;
mod octets;
mod params;
mod radix;
mod rare;
mod text;
mod typed;
mod types;
pub mod zonefile;

pub use content::{as_written, canonical, common, decode, encode, expand, flaw, with_dots};
pub use field::Names;
pub use text::{Words, quote, strings, unescape};
pub use typed::{narrow, plain_spaces};
pub use types::{
    GENERIC, code, is_generic, is_known, is_made_by_servers, name_of, one_name, types,
};
