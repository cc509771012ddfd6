//! The imported mapping of IP networks to ISP lines: named lists of networks (line sources), which the group stores and
//! every member merges into one table.
//!
//! * `operations`: the entry point, with the operators' operations. `spec`, `view`: their requests and responses.
//! * `source`: the stored document. `store`: writes it, and its networks in chunks.
//! * `current`: a member's decoded and merged view of the stored sources.
//! * `schedule`: the leader's download schedule. `download` fetches a file.
//!
//! The crate `portolan-networks` parses the files of line sources (lists of IP networks with their ISP lines) and
//! merges their networks.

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
