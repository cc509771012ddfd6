//! A zone's desired record sets: their form in requests, edits, and search. The module does no I/O; `portolan-steering`
//! reads and writes the store.
//!
//! * `spec`, `value`: record sets in requests, and their validation.
//! * `address`: identifies a record set from a request's path and query. `operation`: what the request does to that
//!   set.
//! * `edits`: applies a list of edits to a zone's per-name documents. `batch`: such a list in a request.
//! * `view`: a set in API responses. `notes`: what clients get in place of a paused set.
//! * `page`: the paginated list of a zone's sets. `matcher`: whether a stored set matches a list's filter.

mod address;
mod batch;
mod edits;
mod matcher;
mod notes;
mod operation;
mod page;
mod spec;
mod value;
mod view;

pub use address::SetAddress;
pub use batch::{EditCounts, EditSpec, EditsSpec, KeySpec};
pub use edits::{EditPlace, MAX_NAME_BYTES, NameChange, apply_edits, check_name_sets, check_tag};
#[cfg(feature = "fuzzing")]
pub use matcher::finds;
pub use notes::instead_of;
pub use operation::{SetOperation, SetPatch, SetSpec, for_shell};
pub use page::{RecordSetPage, SetFilter, SetSource, read_page};
pub use spec::{RecordSpec, RecordsSpec, check_zone};
pub use value::ValueSpec;
pub use view::RecordSetView;

#[cfg(test)]
mod tests;
