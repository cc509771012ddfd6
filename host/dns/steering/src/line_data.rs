//! Imported line data: named sources of networks, which the group stores and every member merges into one table.
//!
//! * `operations`: the entry point, with what operators ask for. `spec`, `view`: their requests and the answers.
//! * `source`: the stored document. `store`: writes it, and its networks in chunks.
//! * `current`: what a member makes of the store.
//! * `schedule`: the leader's work. `download` fetches a file.
//!
//! `portolan-networks` reads the files and merges their networks.

mod current;
mod download;
mod error;
mod operations;
mod reader;
mod schedule;
mod settings;
mod source;
mod spec;
mod store;
mod view;

pub use download::{DownloadOptions, Downloader};
pub use error::LineDataError;
pub use operations::LineData;
pub use source::SEALED;
pub use spec::{LineImport, LineSourceSpec};
pub use view::{LineDataView, LineSourceStatus, LineSourceView};

#[cfg(test)]
mod tests;
